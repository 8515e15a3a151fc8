//! Scripted servers. `tests/tests/servers/dnsmasq.rs` runs the check against a real one.

use super::*;
use muster_sdk::fake::{FakeNet, Script};

/// Returns a response to `query` with the address 127.0.0.7.
fn answer(query: &[u8]) -> Vec<u8> {
    let record = b"\xc0\x0c\0\x01\0\x01\0\0\0\x3c\0\x04\x7f\0\0\x07";
    [&query[..2], b"\x81\x80\0\x01\0\x01\0\0\0\0", &query[12..], record].concat()
}

/// Returns a response with one byte replaced.
fn answer_with(at: usize, byte: u8) -> impl FnOnce(&[u8]) -> Vec<u8> {
    move |query| {
        let mut response = answer(query);
        response[at] = byte;
        response
    }
}

fn settings(pairs: &[(&str, &str)]) -> Settings {
    Settings::with_defaults(&Dns::describe(), &[pairs, &[("name", "db.test")]].concat())
}

fn code(pairs: &[(&str, &str)], net: &FakeNet) -> String {
    Dns::check(&Target::at("127.0.0.1", 53), &settings(pairs), net).unwrap().code
}

#[test]
fn response_determines_the_verdict() {
    let server = || FakeNet::new().answers_datagram(answer);
    assert_eq!(code(&[("expect", "127.0.0.7")], &server()), "");
    assert_eq!(code(&[("expect", "127.0.0.8")], &server()), "dns.mismatch");
    assert_eq!(code(&[("record", "AAAA")], &server()), "dns.no-answer");
    for (rcode, expected) in [(2, "dns.servfail"), (3, "dns.nxdomain"), (5, "dns.error")] {
        assert_eq!(code(&[], &FakeNet::new().answers_datagram(answer_with(3, rcode))), expected);
    }
    assert_eq!(code(&[], &FakeNet::new().answers_datagram(answer_with(6, 0xff))), "dns.bad-response");
}

#[test]
fn query_is_repeated_after_a_lost_or_foreign_datagram() {
    let net =
        FakeNet::new().datagram(Err(DialError::TimedOut)).datagram(Ok(vec![1])).answers_datagram(answer);
    assert_eq!((code(&[], &net).as_str(), net.datagrams().len()), ("", 3));
    assert_eq!(code(&[], &FakeNet::new()), "dns.timed-out");
    let echo = (0..3).fold(FakeNet::new(), |net, _| net.answers_datagram(<[u8]>::to_vec));
    assert_eq!(code(&[], &echo), "dns.bad-response");
}

#[test]
fn truncated_response_is_fetched_over_tcp() {
    let tcp = Script::new().answer(|query| {
        let response = answer(&query[2..]);
        [&u16::try_from(response.len()).unwrap().to_be_bytes()[..], &response].concat()
    });
    let net = FakeNet::new().answers_datagram(answer_with(2, 0x83)).accepts(tcp);
    assert_eq!((code(&[], &net).as_str(), net.unplayed()), ("", 0));
}

#[test]
fn invalid_settings_are_rejected() {
    for (key, value) in [("name", ""), ("name", "a b"), ("name", &"a".repeat(64)), ("expect", "::1")] {
        assert_eq!(Dns::validate(&settings(&[(key, value)]))[0].key, key, "{value}");
    }
    for name in ["_sip._tcp.example.com.", "."] {
        assert_eq!(Dns::validate(&settings(&[("name", name)])), []);
    }
}

#[test]
fn damaged_responses_give_a_verdict() {
    // 12 bytes of header, 13 of question and 16 of record.
    for (at, byte) in (0..41).flat_map(|at| (0..=u8::MAX).map(move |byte| (at, byte))) {
        code(&[("expect", "127.0.0.7")], &FakeNet::new().answers_datagram(answer_with(at, byte)));
    }
}
