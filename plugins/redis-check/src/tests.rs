//! Scripted servers. `tests/tests/servers/redis.rs` runs the check against real ones.

use super::*;
use muster_sdk::fake::{FakeNet, Script};

fn replies(info: &str) -> String {
    format!("+PONG\r\n${}\r\n{info}\r\n", info.len())
}

fn server(bytes: impl Into<Vec<u8>>) -> FakeNet {
    FakeNet::new().accepts(Script::new().send(bytes))
}

fn check(pairs: &[(&str, &str)], net: &FakeNet) -> Verdict {
    let settings = Settings::with_defaults(&Redis::describe(), pairs);
    Redis::check(&Target::at("127.0.0.1", 6379), &settings, net).unwrap()
}

#[test]
fn role_and_link_determine_the_verdict() {
    let down = "role:slave\r\nmaster_link_status:down\r\nmaster_link_down_since_seconds";
    for (info, role, outcome, code) in [
        ("role:master\r\n", "any", Outcome::Passed, ""),
        ("role:master\r\n", "replica", Outcome::Failed, "redis.role"),
        ("role:slave\r\nmaster_link_status:up\r\n", "replica", Outcome::Passed, ""),
        ("role:slave\r\nmaster_link_status:up\r\n", "primary", Outcome::Failed, "redis.role"),
        (&format!("{down}:4\r\n"), "any", Outcome::Warning, "redis.link-down"),
        (&format!("{down}:-1\r\n"), "any", Outcome::Failed, "redis.syncing"),
        ("", "any", Outcome::Inconclusive, "redis.role-unknown"),
    ] {
        let verdict = check(&[("role", role)], &server(replies(info)));
        assert_eq!((verdict.outcome, verdict.code.as_str()), (outcome, code), "{info} {role}");
    }
}

#[test]
fn only_a_new_connection_logs_in() {
    let login = [("user", "u"), ("password", "pw")];
    let net = server(format!("+OK\r\n{}", replies("role:master"))).has_kept(Script::new().close());
    assert_eq!(check(&login, &net).outcome, Outcome::Passed);
    assert!(net.written(0).starts_with(b"*1\r\n$4\r\nPING\r\n"));
    assert!(net.written(1).starts_with(b"*3\r\n$4\r\nAUTH\r\n$1\r\nu\r\n$2\r\npw\r\n"));
    assert!(net.kept_with().is_some());
}

#[test]
fn account_errors_are_inconclusive_and_never_show_the_password() {
    for (reply, outcome) in [
        ("WRONGPASS invalid username-password pair", Outcome::Inconclusive),
        ("ERR unknown command 'AUTH', with args beginning with: 'sesa", Outcome::Inconclusive),
        ("ERR max number of clients reached", Outcome::Inconclusive),
        ("LOADING Redis is loading the dataset in memory", Outcome::FailedNow),
        ("BUSY with sesame", Outcome::Failed),
    ] {
        let net = server(format!("-{reply}\r\n"));
        let verdict = check(&[("password", "sesame")], &net);
        assert_eq!((verdict.outcome, net.kept_with()), (outcome, None), "{reply}");
        assert!(!verdict.message.contains("sesa"), "{verdict:?}");
    }
}

#[test]
fn other_protocols_and_endless_replies_fail() {
    let endless = format!("$2000000000\r\n{}", "a".repeat(100_000));
    for bytes in ["HTTP/1.1 400 Bad Request\r\n", &"*1\r\n".repeat(10_000), "$-7\r\n", &endless] {
        assert_eq!(check(&[], &server(bytes)).code, "redis.protocol");
    }
}

#[test]
fn damaged_replies_give_a_verdict() {
    let response = replies("role:master\r\n").into_bytes();
    for at in 0..response.len() {
        assert_ne!(check(&[], &server(&response[..at])).outcome, Outcome::Passed);
        for byte in *b"\0\r\n-$9\xff" {
            let mut damaged = response.clone();
            damaged[at] = byte;
            check(&[], &server(damaged));
        }
    }
}
