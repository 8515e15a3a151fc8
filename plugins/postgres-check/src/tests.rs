//! Scripted servers. `tests/tests/servers/postgres.rs` runs the check against real ones.

use super::*;
use muster_sdk::fake::{FakeNet, Script};

fn message(tag: u8, body: &[u8]) -> Vec<u8> {
    [&[tag][..], &u32::try_from(body.len() + 4).unwrap().to_be_bytes(), body].concat()
}

fn logged_in() -> Vec<u8> {
    [message(b'R', &[0; 4]), message(b'S', b"a\0b\0"), message(b'Z', b"I")].concat()
}

fn row<const N: usize>(columns: [&str; N]) -> Vec<u8> {
    let column = |text: &str| [&u32::try_from(text.len()).unwrap().to_be_bytes(), text.as_bytes()].concat();
    let body = [vec![0, u8::try_from(N).unwrap()], columns.map(column).concat()].concat();
    [message(b'D', &body), message(b'C', b"SELECT 1\0"), message(b'Z', b"I")].concat()
}

/// Returns the responses of a server with this row of the replication query.
fn status(columns: [&str; 3]) -> Vec<u8> {
    if columns[0] == "f" { row(["f", "f"]) } else { [row(["t", "f"]), row(columns)].concat() }
}

fn error(sqlstate: &str, text: &str) -> Vec<u8> {
    message(b'E', format!("SFATAL\0C{sqlstate}\0M{text}\0\0").as_bytes())
}

fn check(pairs: &[(&str, &str)], net: &FakeNet) -> Verdict {
    let settings = Settings::with_defaults(&Postgres::describe(), pairs);
    assert_eq!(Postgres::validate(&settings), []);
    Postgres::check(&Target::at("127.0.0.1", 5432), &settings, net).unwrap()
}

fn server(bytes: Vec<u8>) -> FakeNet {
    FakeNet::new().accepts(Script::new().send(bytes))
}

#[test]
fn role_and_lag_determine_the_verdict() {
    for (columns, role, outcome, code) in [
        (["f", "f", "0"], "any", Outcome::Passed, ""),
        (["f", "f", "0"], "replica", Outcome::Failed, "postgres.role"),
        (["t", "t", "10"], "replica", Outcome::Passed, ""),
        (["t", "t", "0"], "primary", Outcome::Failed, "postgres.role"),
        (["t", "t", "11"], "any", Outcome::Failed, "postgres.lag"),
        (["t", "f", "3"], "any", Outcome::Warning, "postgres.link-down"),
        (["t", "", "0"], "any", Outcome::Warning, "postgres.lag-unknown"),
        (["t", "", "11"], "any", Outcome::Failed, "postgres.lag"),
    ] {
        let net = server([logged_in(), status(columns)].concat());
        let verdict = check(&[("role", role), ("max-lag", "10")], &net);
        assert_eq!((verdict.outcome, verdict.code.as_str()), (outcome, code), "{columns:?} {role}");
        assert_eq!(verdict.facts[0].1, if columns[0] == "t" { "replica" } else { "primary" });
        assert_eq!(net.kept_with().as_deref(), Some(session::TERMINATE));
    }
}

#[test]
fn only_a_streaming_replica_has_a_lag_of_zero() {
    for (streaming, outcome, facts) in [
        ("t", Outcome::Passed, "replica up 0"),
        ("", Outcome::Passed, "replica up"),
        ("f", Outcome::Warning, "replica down"),
    ] {
        let verdict = check(&[], &server([logged_in(), status(["t", streaming, "0"])].concat()));
        let values: Vec<_> = verdict.facts.iter().map(|(_, value)| value.as_str()).collect();
        assert_eq!((verdict.outcome, &*values.join(" ")), (outcome, facts));
    }
}

#[test]
fn primary_has_an_id_only_if_the_account_would_see_sources() {
    let (primary, replica) = (["f", "f", "0"], ["t", "t", "0"]);
    for (state, response, code, last_fact) in [
        (primary, row(["7/2", "t", "t"]), "", ("id", "7/2")),
        (primary, row(["7/2", "f", "t"]), "postgres.missing-grant", ("role", "primary")),
        (primary, row(["7/2", "f", "f"]), "", ("role", "primary")),
        (primary, [error("42501", "no"), message(b'Z', b"I")].concat(), "", ("role", "primary")),
        (replica, row(["7/2"]), "", ("source", "7/2")),
        (replica, message(b'Z', b"I"), "", ("lag-seconds", "0")),
    ] {
        let net = server([logged_in(), status(state), response].concat());
        let verdict = check(&[("replication", "follow")], &net);
        let (key, value) = verdict.facts.last().unwrap();
        assert_eq!((&*verdict.code, (&**key, &**value)), (code, last_fact));
        for name in ["origin", "installation"] {
            assert_eq!(verdict.facts.contains(&(name.into(), "7/".into())), key == "id");
        }
    }
}

#[test]
fn pooled_connection_is_reused_and_replaced_if_it_fails() {
    let net = FakeNet::new().has_kept(Script::new().send(row(["f", "f"])));
    assert_eq!((check(&[], &net).outcome, net.connections()), (Outcome::Passed, 1));
    let terminated = Script::new().send(error("57P01", "terminating connection"));
    let net = server([logged_in(), row(["f", "f"])].concat()).has_kept(terminated);
    assert_eq!((check(&[], &net).outcome, net.connections()), (Outcome::Passed, 2));
}

#[test]
fn account_errors_are_inconclusive_and_never_show_the_password() {
    for (sqlstate, outcome) in [
        ("28P01", Outcome::Inconclusive),
        ("53300", Outcome::Inconclusive),
        ("57P03", Outcome::FailedNow),
        ("XX000", Outcome::Failed),
    ] {
        let verdict = check(&[("password", "sesame")], &server(error(sqlstate, "not sesame")));
        assert_eq!((verdict.outcome, verdict.message), (outcome, format!("error {sqlstate}: not ***")));
    }
}

#[test]
fn replica_that_is_promoted_between_the_queries_is_a_primary() {
    let verdict =
        check(&[("max-lag", "1")], &server([logged_in(), row(["t", "f"]), row(["f", "f", "9"])].concat()));
    assert_eq!((verdict.outcome, &*verdict.facts[0].1), (Outcome::Passed, "primary"));
}

#[test]
fn only_a_refused_replication_query_is_ignored() {
    for (sqlstate, code) in [("0A000", ""), ("42501", ""), ("42883", ""), ("53200", "postgres.error")] {
        let net = server([logged_in(), row(["t", "f"]), error(sqlstate, "no"), message(b'Z', b"I")].concat());
        assert_eq!((&*check(&[], &net).code, net.kept_with().is_some()), (code, code.is_empty()));
    }
}

#[test]
fn pgbouncer_errors_are_told_apart_by_their_message() {
    let cached = |text| format!("server login has been failing, cached error: {text} (server_login_retry)");
    for (text, code) in [
        ("SASL authentication failed", "postgres.access-denied"),
        ("SSL required", "postgres.access-denied"),
        (&cached("password authentication failed for user \"probe\""), "postgres.access-denied"),
        (&cached("sorry, too many clients already"), "postgres.too-many-connections"),
        ("client connections exceeded (max_db_client_connections)", "postgres.too-many-connections"),
        (&cached("connect failed"), "postgres.error"),
        ("query_wait_timeout", "postgres.error"),
        ("database \"shop\" is disabled", "postgres.error"),
    ] {
        assert_eq!(check(&[("password", "failed")], &server(error("08P01", text))).code, code, "{text}");
    }
}

#[test]
fn password_is_not_sent_in_plain_text_without_tls() {
    let net = server(message(b'R', &[0, 0, 0, 3]));
    assert_eq!(check(&[("password", "sesame")], &net).code, "postgres.tls-needed");
    assert!(!String::from_utf8_lossy(&net.written(0)).contains("sesame"));
}

#[test]
fn other_protocols_and_endless_responses_fail() {
    let notices = message(b'N', b"\0").repeat(20_000);
    for bytes in [b"HTTP/1.1 400 Bad Request\r\n\r\n".to_vec(), b"R\x7f\xff\xff\xff".to_vec(), notices] {
        assert_eq!(check(&[], &server(bytes)).code, "postgres.protocol");
    }
}

#[test]
fn damaged_responses_give_a_verdict() {
    let scram = [message(b'R', b"\0\0\0\x0aSCRAM-SHA-256\0\0"), message(b'R', b"\0\0\0\x0br=a,s=YQ==,i=1")];
    for response in [[logged_in(), status(["t", "t", "5"])].concat(), error("28P01", "no"), scram.concat()] {
        for at in 0..response.len() {
            assert_ne!(check(&[], &server(response[..at].to_vec())).outcome, Outcome::Passed);
            for byte in [0, 1, 0x7f, 0x80, 0xff] {
                let mut damaged = response.clone();
                damaged[at] = byte;
                check(&[], &server(damaged));
            }
        }
    }
}

#[test]
fn connection_is_not_kept_in_a_transaction() {
    for (state, is_kept) in [(b'I', true), (b'T', false)] {
        let mut responses = [logged_in(), row(["f", "f"]), row(["1"])].concat();
        *responses.last_mut().unwrap() = state;
        let net = server(responses);
        assert_eq!(check(&[("query", "select 1"), ("expect", "1")], &net).outcome, Outcome::Passed);
        assert_eq!(net.kept_with().is_some(), is_kept);
    }
}
