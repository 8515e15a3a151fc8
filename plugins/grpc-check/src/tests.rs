use super::*;
use muster_sdk::fake::{FakeNet, Script};

/// Returns the frames that a server sends before its response.
fn server_preface() -> Vec<u8> {
    [
        frame(SETTINGS, 0, 0, &[0, 3, 0, 0, 0, 100]),
        frame(SETTINGS, END, 0, &[]),
        frame(PING, 0, 0, b"12345678"),
    ]
    .concat()
}

const STATUS_OK: &[u8] = b"\x00\x0bgrpc-status\x010";

/// Returns headers with the HTTP status 200.
fn head() -> Vec<u8> {
    frame(HEADERS, END_HEADERS, 1, &[0x88])
}

/// Returns a response with `message`, followed by trailers.
fn response(message: &[u8]) -> Vec<u8> {
    let length = u8::try_from(message.len()).unwrap();
    let data = [&[0, 0, 0, 0, length], message].concat();
    [head(), frame(DATA, 0, 1, &data), frame(HEADERS, END | END_HEADERS, 1, STATUS_OK)].concat()
}

fn check(service: &str, script: Script) -> (Outcome, String) {
    let net = FakeNet::new().accepts(script);
    let settings = Settings::with_defaults(&Grpc::describe(), &[("service", service)]);
    let verdict = Grpc::check(&Target::at("10.0.0.1", 50051), &settings, &net).unwrap();
    (verdict.outcome, verdict.code)
}

#[test]
fn serving_status_determines_the_verdict() {
    for (message, expected, code) in [
        (&[0x08, 1][..], Outcome::Passed, ""),
        (&[0x08, 2], Outcome::Failed, "grpc.not-serving"),
        (&[0x08, 3], Outcome::Failed, "grpc.unknown-service"),
        (&[], Outcome::Failed, "grpc.unknown"),
        (&[0x12, 1, b'a', 0x08, 1], Outcome::Passed, ""),
        (&[0x08, 1, 0x08, 2], Outcome::Failed, "grpc.not-serving"),
        (&[0x08, 1, 0x12, 5], Outcome::Failed, "grpc.bad-response"),
    ] {
        let script = Script::new().send(server_preface()).send(response(message));
        assert_eq!(check("", script), (expected, code.to_owned()), "{message:?}");
    }
}

#[test]
fn server_without_health_service_fails() {
    let error_trailers = frame(HEADERS, END | END_HEADERS, 1, &[0x88]);
    let goaway = frame(GOAWAY, 0, 0, &[0; 8]);
    for last in [error_trailers, goaway, frame(RESET, 0, 1, &[0; 4])] {
        let script = Script::new().send(server_preface()).send(last);
        assert_eq!(check("", script), (Outcome::Failed, "grpc.no-status".into()));
    }
}

#[test]
fn non_http2_response_is_a_failure_not_a_fault() {
    for bytes in [&b"HTTP/1.1 400 Bad Request\r\n\r\n"[..], &[0xff; 64], b"SSH-2.0-OpenSSH_9.2\r\n"] {
        assert_eq!(check("", Script::new().send(bytes)).0, Outcome::Failed);
    }
    assert_eq!(check("", Script::new().close()), (Outcome::Failed, "grpc.closed".into()));
    let many = Script::new().send(frame(8, 0, 0, &[0, 0, 0, 1]).repeat(MAX_FRAMES + 1));
    assert_eq!(check("", many), (Outcome::Failed, "grpc.bad-response".into()));
}

#[test]
fn padding_is_stripped() {
    let padded = frame(DATA, PADDED, 1, &[2, 0, 0, 0, 0, 2, 0x08, 1, 0, 0]);
    let trailers = frame(HEADERS, END | END_HEADERS, 1, STATUS_OK);
    assert_eq!(check("", Script::new().send(head()).send(padded).send(trailers)).0, Outcome::Passed);
}

#[test]
fn serving_counts_only_if_the_call_succeeds() {
    let serving = frame(DATA, 0, 1, &[0, 0, 0, 0, 2, 0x08, 1]);
    let (first, rest) = STATUS_OK.split_at(5);
    let split = [frame(HEADERS, END, 1, first), frame(CONTINUATION, END_HEADERS, 1, rest)].concat();
    for (ending, code) in [
        (split, ""),
        (serving.clone(), "grpc.bad-response"),
        (frame(HEADERS, END | END_HEADERS, 1, b"\x00\x0bgrpc-status\x0214"), "grpc.no-status"),
        (frame(HEADERS, END | END_HEADERS, 1, &[]), "grpc.no-status"),
        (frame(DATA, END, 1, &[]), "grpc.no-status"),
        (frame(RESET, 0, 1, &[0; 4]), "grpc.no-status"),
    ] {
        let script = Script::new().send(head()).send(serving.clone()).send(ending.clone());
        assert_eq!(check("", script).1, code, "{ending:?}");
    }
}

#[test]
fn service_name_and_long_strings_are_encoded() {
    let sent = request(HTTP, "10.0.0.1:50051", "orders.v1.Orders");
    assert!(sent.ends_with(&[&[0, 0, 0, 0, 18, 0x0a, 16], &b"orders.v1.Orders"[..]].concat()));
    let mut long = Vec::new();
    write_hpack_string(&mut long, &"a".repeat(300));
    assert_eq!(long[..3], [127, 0xad, 1]);
    let settings = |name: &str| Settings::with_defaults(&Grpc::describe(), &[("service", name)]);
    assert_eq!(
        (Grpc::validate(&settings("a")).len(), Grpc::validate(&settings(&"a".repeat(257))).len()),
        (0, 1)
    );
}

#[test]
fn connect_errors_use_the_standard_outcomes() {
    let check = |error| {
        let net = FakeNet::new().fails(error);
        Grpc::check(&Target::at("10.0.0.1", 1), &Settings::with_defaults(&Grpc::describe(), &[]), &net)
            .unwrap()
    };
    assert_eq!(check(DialError::Refused).outcome, Outcome::FailedNow);
    assert_eq!(check(DialError::Denied).outcome, Outcome::Inconclusive);
}

#[test]
fn tls_negotiates_h2_and_uses_the_server_name_as_authority() {
    let check = |pairs: &[(&str, &str)], script: Script| {
        let net = FakeNet::new().accepts(script);
        let pairs = [&[("tls", "true")], pairs].concat();
        let settings = Settings::with_defaults(&Grpc::describe(), &pairs);
        assert_eq!(Grpc::validate(&settings), []);
        let verdict = Grpc::check(&Target::at("10.0.0.1", 443), &settings, &net).unwrap();
        (verdict.code, net)
    };
    let serves = || Script::new().tls().send(server_preface()).send(response(&[0x08, 1]));
    let (code, net) = check(&[("tls-server-name", "rpc.example")], serves());
    let tls_options = Tls::new().authorities("tls-ca").identity("tls-certificate", "tls-key");
    let tls_options = tls_options.server_name("rpc.example").protocols(&["h2"]);
    assert_eq!((code.as_str(), net.encrypted(0), net.wishes()), ("", true, vec![tls_options]));
    assert!(net.written(0).starts_with(&request(HTTPS, "rpc.example", "")));
    let (_, net) = check(&[], serves());
    assert!(net.written(0).starts_with(&request(HTTPS, "10.0.0.1:443", "")));
    assert_eq!(check(&[], Script::new().tls_without_protocol()).0, "grpc.no-http2");
    assert_eq!(check(&[], Script::new().tls_fails("expired")).0, "grpc.tls");
}

#[test]
fn goaway_that_covers_the_call_does_not_end_it() {
    for last_stream in [[0, 0, 0, 1], [0x7f, 0xff, 0xff, 0xff]] {
        let goaway = frame(GOAWAY, 0, 0, &[last_stream, [0; 4]].concat());
        let script = Script::new().send(server_preface()).send(goaway).send(response(&[0x08, 1]));
        assert_eq!(check("", script).0, Outcome::Passed);
    }
}

#[test]
fn status_in_the_trailers_determines_the_verdict() {
    for (status, outcome, code) in [
        ("05", Outcome::Failed, "grpc.unknown-service"),
        ("14", Outcome::Failed, "grpc.no-status"),
        ("07", Outcome::Inconclusive, "grpc.access-denied"),
        ("16", Outcome::Inconclusive, "grpc.access-denied"),
    ] {
        let block = [&b"\x88\x00\x0bgrpc-status\x02"[..], status.as_bytes()].concat();
        let script = Script::new().send(server_preface()).send(frame(HEADERS, END | END_HEADERS, 1, &block));
        assert_eq!(check("typo", script), (outcome, code.into()));
    }
}

#[test]
fn ipv6_authority_has_brackets() {
    for address in ["fd00::5", "[fd00::5]", "fd00::5%eth0"] {
        let net = FakeNet::new().accepts(Script::new());
        Grpc::check(&Target::at(address, 5052), &Settings::default(), &net).unwrap();
        assert!(net.written(0).starts_with(&request(HTTP, "[fd00::5]:5052", "")), "{address}");
    }
}

#[test]
fn web_page_is_reported_with_its_http_status() {
    for (status, page, expected) in [
        (&b"\x48\x03502"[..], "<html>", "HTTP status 502"),
        (b"\x8d", "", "HTTP status 404"),
        (b"\x88", "<html>", "not a gRPC message"),
    ] {
        let frames = [frame(HEADERS, END_HEADERS, 1, status), frame(DATA, END, 1, page.as_bytes())];
        let net = FakeNet::new().accepts(Script::new().send(frames.concat()));
        let verdict = Grpc::check(&Target::at("10.0.0.1", 1), &Settings::default(), &net).unwrap();
        assert_eq!(verdict.outcome, Outcome::Failed);
        assert!(verdict.message.ends_with(expected), "{}", verdict.message);
    }
}
