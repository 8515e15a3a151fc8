//! Tests against scripted servers.

mod clusters;
mod lineage;
mod replicas;
mod server;

use super::*;
use muster_sdk::fake::{FakeNet, Script};
use server::*;
use status::ROLE_STATEMENT;

const READ_ONLY: &str = NACOS_STATEMENT;

fn check(pairs: &[(&str, &str)], net: &FakeNet) -> Verdict {
    let login = [("user", "probe"), ("pwd", PASSWORD)];
    let settings = Settings::with_defaults(&MySql::describe(), &[pairs, &login].concat());
    let verdict = MySql::check(&Target::at("10.0.0.1", 3306), &settings, net).unwrap();
    let output = format!("{verdict:?} {:?}", muster_sdk::fake::logged());
    assert!(!output.contains(PASSWORD), "the password leaked: {output}");
    verdict
}

fn outcome_and_code(verdict: &Verdict) -> (Outcome, &str) {
    (verdict.outcome, &verdict.code)
}

fn fact<'a>(verdict: &'a Verdict, key: &str) -> Option<&'a str> {
    verdict.facts.iter().find(|(name, _)| name == key).map(|(_, value)| value.as_str())
}

/// Scripts a `mysql_native_password` server that responds to one statement and expects `COM_QUIT`.
fn native_auth_server(statement: &'static str, response: Vec<u8>) -> FakeNet {
    FakeNet::new().accepts(
        Script::new()
            .send(greeting("8.0.36", "mysql_native_password", CAPABILITIES))
            .answer(|login| {
                assert_eq!(LoginPacket::parse(login, 1).proof, NATIVE_PROOF);
                ok(2)
            })
            .answer(move |query| {
                assert_eq!(query, packet(0, &[&[3], statement.as_bytes()].concat()));
                response
            })
            .expect(QUIT),
    )
}

fn server_with_variables(rows: &[[&str; 2]]) -> FakeNet {
    native_auth_server(ROLE_STATEMENT, result(rows))
}

#[test]
fn writable_server_is_a_healthy_primary() {
    let variables = result(&[
        ["innodb_read_only", "OFF"],
        ["read_only", "OFF"],
        ["super_read_only", "OFF"],
        ["version", "8.0.36"],
    ]);
    let net = FakeNet::new().accepts(
        Script::new()
            .send(greeting("8.0.36", "mysql_native_password", CAPABILITIES))
            .answer(|_| ok(2))
            .answer(|_| variables)
            .answer(|_| result(&[]))
            .expect(QUIT),
    );
    let verdict = check(&[], &net);
    assert_eq!(outcome_and_code(&verdict), (Outcome::Passed, ""));
    assert_eq!((fact(&verdict, "role"), fact(&verdict, "version")), (Some("primary"), Some("8.0.36")));
    assert_eq!((net.unplayed(), net.connections()), (0, 1), "one connection, closed with COM_QUIT");
    assert_eq!(net.kept_with(), Some(QUIT.to_vec()), "sent by the host when it closes the pooled connection");
}

/// Scripts a pooled connection that responds to the role query.
fn pooled_script(response: Vec<u8>) -> Script {
    Script::new().answer(move |query| {
        assert_eq!(query, packet(0, &[&[3], ROLE_STATEMENT.as_bytes()].concat()));
        response
    })
}

#[test]
fn pooled_connection_skips_the_login() {
    let net = FakeNet::new().has_kept(pooled_script(result(&[["read_only", "OFF"]])));
    let verdict = check(&[], &net);
    assert_eq!((outcome_and_code(&verdict).0, fact(&verdict, "role")), (Outcome::Passed, Some("primary")));
    assert_eq!((net.connections(), net.kept_with()), (1, Some(QUIT.to_vec())));
}

#[test]
fn failure_on_a_pooled_connection_is_retried_on_a_new_one() {
    let ended = error(0, 4031, "The client was disconnected by the server because of inactivity.");
    for script in [pooled_script(result(&[["read_only", "ON"]])), pooled_script(ended), Script::new().close()]
    {
        let verdict = check(&[], &server_with_variables(&[["read_only", "OFF"]]).has_kept(script));
        assert_eq!(fact(&verdict, "role"), Some("primary"));
    }
    let demoted = server_with_variables(&[["read_only", "ON"]])
        .has_kept(pooled_script(result(&[["read_only", "OFF"]])));
    assert_eq!(
        outcome_and_code(&check(&[], &demoted)).0,
        Outcome::Passed,
        "the pooled connection still reports a primary"
    );
}

#[test]
fn only_clean_connections_are_pooled() {
    let with_status = |status: u8| packet(1, &[0, 0, 0, status, 0, 0, 0]);
    for (response, is_pooled) in [
        (with_status(2), true),
        (with_status(2 | 1), false), // a transaction is open
        (with_status(2 | 8), false), // more results follow
        ([with_status(2), with_status(2)].concat(), false),
        (error(1, 1064, "You have an error in your SQL syntax"), false),
    ] {
        let net = native_auth_server("do 1", response);
        check(&[("cmd", "do 1")], &net);
        assert_eq!(net.kept_with().is_some(), is_pooled);
    }
    let net = server_with_variables(&[["read_only", "ON"]]);
    check(&[], &net);
    assert_eq!(net.kept_with(), None, "connections to replicas are not pooled");
}

#[test]
fn any_read_only_variable_is_a_soft_failure() {
    for (rows, variables) in [
        (vec![["read_only", "ON"], ["super_read_only", "OFF"]], "read_only"),
        (vec![["read_only", "ON"], ["super_read_only", "ON"]], "read_only, super_read_only"),
        (vec![["innodb_read_only", "ON"], ["read_only", "OFF"]], "innodb_read_only"),
        (vec![["read_only", "1"]], "read_only"),
        (vec![["read_only", "NO_LOCK_NO_ADMIN"]], "read_only"),
    ] {
        let verdict = check(&[], &server_with_variables(&rows));
        assert_eq!(outcome_and_code(&verdict), (Outcome::Failed, "mysql.read-only"));
        assert_eq!((fact(&verdict, "role"), fact(&verdict, "read-only")), (Some("replica"), Some(variables)));
    }
}

#[test]
fn mariadb_lacks_two_of_the_variables() {
    let verdict = check(&[], &server_with_variables(&[["read_only", "OFF"]]));
    assert_eq!((outcome_and_code(&verdict).0, fact(&verdict, "role")), (Outcome::Passed, Some("primary")));
}

#[test]
fn missing_read_only_variables_are_inconclusive() {
    assert_eq!(
        outcome_and_code(&check(&[], &server_with_variables(&[]))),
        (Outcome::Inconclusive, "mysql.role-unknown")
    );
}

#[test]
fn n295_read_only_is_a_soft_failure_with_the_nacos_statement() {
    let verdict =
        check(&[("cmd", READ_ONLY)], &native_auth_server(READ_ONLY, result(&[["read_only", "ON"]])));
    assert_eq!(outcome_and_code(&verdict), (Outcome::Failed, "mysql.read-only"));
    assert_eq!(verdict.message, "current node is slave!");
    let verdict =
        check(&[("cmd", READ_ONLY)], &native_auth_server(READ_ONLY, result(&[["read_only", "OFF"]])));
    assert_eq!((outcome_and_code(&verdict).0, fact(&verdict, "role")), (Outcome::Passed, Some("primary")));
}

#[test]
fn n295_nacos_statement_must_match_exactly() {
    let other = "show global variables where variable_name = 'read_only'";
    let verdict = check(&[("cmd", other)], &native_auth_server(other, result(&[["read_only", "ON"]])));
    assert_eq!(outcome_and_code(&verdict), (Outcome::Passed, ""));
}

#[test]
fn n295_no_row_is_a_driver_error() {
    let verdict = check(&[("cmd", READ_ONLY)], &native_auth_server(READ_ONLY, result(&[])));
    assert_eq!(outcome_and_code(&verdict), (Outcome::FailedNow, "mysql.no-row"));
}

/// Scripts a server that rejects the login.
fn rejecting_login(code: u16, message: &'static str) -> FakeNet {
    FakeNet::new().accepts(
        Script::new()
            .send(greeting("5.7.44", "mysql_native_password", CAPABILITIES))
            .answer(move |_| error(2, code, message))
            .close(),
    )
}

#[test]
fn n296_login_error_fails_immediately_in_nacos_mode() {
    let net = rejecting_login(1045, "Access denied for user 'probe'@'10.0.0.9' (using password: YES)");
    let verdict = check(&[("cmd", "select 1")], &net);
    assert_eq!(outcome_and_code(&verdict), (Outcome::FailedNow, "mysql.access-denied"));
    assert!(verdict.message.starts_with("error 1045: Access denied for user 'probe'"));
}

#[test]
fn account_errors_are_inconclusive_in_master_mode() {
    for (code, expected) in [
        (1045, (Outcome::Inconclusive, "mysql.access-denied")),
        (3118, (Outcome::Inconclusive, "mysql.access-denied")),
        // Blocked after too many wrong passwords (MySQL, MariaDB).
        (3955, (Outcome::Inconclusive, "mysql.blocked")),
        (4150, (Outcome::Inconclusive, "mysql.blocked")),
        // A code that a future release may add.
        (4999, (Outcome::Inconclusive, "mysql.access-denied")),
        (1043, (Outcome::Inconclusive, "mysql.unknown-auth")),
        (1040, (Outcome::Inconclusive, "mysql.too-many-connections")),
        (1203, (Outcome::Inconclusive, "mysql.too-many-connections")),
        (3159, (Outcome::Inconclusive, "mysql.tls-needed")),
        (1053, (Outcome::FailedNow, "mysql.shutting-down")),
        (2000, (Outcome::Failed, "mysql.error")),
        // Offline mode; a proxy without a backend.
        (3032, (Outcome::Failed, "mysql.error")),
        (2003, (Outcome::Failed, "mysql.error")),
        (9001, (Outcome::Failed, "mysql.error")),
    ] {
        assert_eq!(outcome_and_code(&check(&[], &rejecting_login(code, "no"))), expected);
        assert_eq!(
            outcome_and_code(&check(
                &[("mode", "master"), ("cmd", "select 1")],
                &rejecting_login(code, "no")
            )),
            expected
        );
    }
}

#[test]
fn too_many_connections_may_come_before_the_greeting() {
    let early = [&[0xff, 0x10, 0x04], "Too many connections".as_bytes()].concat();
    let net = || FakeNet::new().accepts(Script::new().send(packet(0, &early)).close());
    let verdict = check(&[], &net());
    assert_eq!(outcome_and_code(&verdict), (Outcome::Inconclusive, "mysql.too-many-connections"));
    assert_eq!(verdict.message, "error 1040: Too many connections");
    let verdict = check(&[("cmd", "select 1")], &net());
    assert_eq!(outcome_and_code(&verdict), (Outcome::FailedNow, "mysql.too-many-connections"));
}

#[test]
fn connection_refused_fails_immediately() {
    for (error, master, nacos) in [
        (DialError::Refused, (Outcome::FailedNow, "mysql.refused"), Outcome::FailedNow),
        (DialError::TimedOut, (Outcome::Failed, "mysql.timed-out"), Outcome::FailedNow),
        (DialError::Unreachable, (Outcome::Failed, "mysql.unreachable"), Outcome::FailedNow),
        (DialError::Denied, (Outcome::Inconclusive, "mysql.denied"), Outcome::Inconclusive),
    ] {
        assert_eq!(outcome_and_code(&check(&[], &FakeNet::new().fails(error.clone()))), master);
        let verdict = check(&[("cmd", "select 1")], &FakeNet::new().fails(error));
        assert_eq!(outcome_and_code(&verdict), (nacos, master.1));
    }
}

#[test]
fn custom_statement_only_has_to_succeed() {
    for response in [ok(1), result(&[["a", "b"]]), result(&[])] {
        let verdict = check(&[("cmd", "do 1")], &native_auth_server("do 1", response));
        assert_eq!(outcome_and_code(&verdict), (Outcome::Passed, ""));
    }
    let verdict = check(&[("cmd", "do 1")], &native_auth_server("do 1", error(1, 1064, "You have an error")));
    assert_eq!(outcome_and_code(&verdict), (Outcome::FailedNow, "mysql.error"));
}

#[test]
fn master_mode_runs_the_statement_after_the_role_query() {
    let server = |response: Vec<u8>| {
        FakeNet::new().accepts(
            Script::new()
                .send(greeting("8.0.36", "mysql_native_password", CAPABILITIES))
                .answer(|_| ok(2))
                .answer(|_| result(&[["read_only", "OFF"]]))
                .answer(|query| {
                    assert_eq!(query, packet(0, b"\x03select 1"));
                    response
                })
                .expect(QUIT),
        )
    };
    let settings = [("mode", "master"), ("cmd", "select 1")];
    let verdict = check(&settings, &server(result(&[["1", "1"]])));
    assert_eq!((outcome_and_code(&verdict).0, fact(&verdict, "role")), (Outcome::Passed, Some("primary")));
    let verdict = check(&settings, &server(error(1, 1146, "Table 'a.b' doesn't exist")));
    assert_eq!(outcome_and_code(&verdict), (Outcome::Failed, "mysql.error"));
}

#[test]
fn handshake_response_follows_the_protocol() {
    let net = server_with_variables(&[["read_only", "OFF"]]);
    check(&[], &net);
    let written = net.written(0);
    let login = LoginPacket::parse(&written, 1);
    assert_eq!((login.user, login.plugin), ("probe".to_owned(), "mysql_native_password".to_owned()));
    assert_eq!(login.capabilities & CAPABILITIES, login.capabilities, "nothing that the server lacks");
    assert_eq!(login.character_set, 45);
}

#[test]
fn caching_sha2_fast_auth() {
    let net = FakeNet::new().accepts(
        Script::new()
            .send(greeting("8.4.0", "caching_sha2_password", CAPABILITIES))
            .answer(|login| {
                let login = LoginPacket::parse(login, 1);
                assert_eq!((login.proof.as_slice(), &*login.plugin), (SHA2_PROOF, "caching_sha2_password"));
                [packet(2, &[1, 3]), ok(3)].concat()
            })
            .answer(|_| result(&[["read_only", "OFF"]]))
            .expect(QUIT),
    );
    assert_eq!(outcome_and_code(&check(&[], &net)).0, Outcome::Passed);
}

#[test]
fn caching_sha2_full_auth_over_tls_sends_cleartext() {
    let net = FakeNet::new().accepts(
        Script::new()
            .send(greeting("8.4.0", "caching_sha2_password", CAPABILITIES | SSL))
            .expect(ssl_request(CAPABILITIES | SSL))
            .tls()
            .answer(|login| {
                assert_eq!(LoginPacket::parse(login, 2).proof, SHA2_PROOF);
                packet(3, &[1, 4])
            })
            .answer(|full| {
                assert_eq!(full, packet(4, &[PASSWORD.as_bytes(), &[0]].concat()));
                ok(5)
            })
            .answer(|_| result(&[["read_only", "OFF"]]))
            .expect(QUIT),
    );
    assert_eq!(outcome_and_code(&check(&[], &net)).0, Outcome::Passed);
    assert!(net.encrypted(0));
}

/// A server without TLS that has not cached the password.
fn full_auth_without_tls() -> Script {
    Script::new()
        .send(greeting("8.4.0", "caching_sha2_password", CAPABILITIES))
        .answer(|_| packet(2, &[1, 4]))
}

#[test]
fn caching_sha2_full_auth_without_tls_requires_key_retrieval() {
    let net = FakeNet::new().accepts(full_auth_without_tls());
    assert_eq!(outcome_and_code(&check(&[], &net)), (Outcome::Inconclusive, "mysql.tls-needed"));
    assert_eq!(
        net.written(0).len(),
        LoginPacket::packet_length(&net.written(0)),
        "nothing follows the login"
    );
}

#[test]
fn caching_sha2_full_auth_without_tls_encrypts_the_password() {
    let pem = include_bytes!("../../tests/server.pub");
    let net = FakeNet::new().accepts(
        full_auth_without_tls()
            .answer(|request| {
                assert_eq!(request, packet(3, &[2]));
                packet(4, &[&[1], pem.as_slice()].concat())
            })
            .answer(|encrypted| {
                assert_eq!((encrypted.len(), &encrypted[..4]), (260, [0, 1, 0, 5].as_slice()));
                ok(6)
            })
            .answer(|_| result(&[["read_only", "OFF"]]))
            .expect(QUIT),
    );
    assert_eq!(outcome_and_code(&check(&[("public-key-retrieval", "true")], &net)).0, Outcome::Passed);
}

#[test]
fn invalid_public_key_is_a_protocol_failure() {
    let net =
        FakeNet::new().accepts(full_auth_without_tls().answer(|_| packet(4, b"\x01-----BEGIN NONSENSE")));
    let verdict = check(&[("public-key-retrieval", "true")], &net);
    assert_eq!(outcome_and_code(&verdict), (Outcome::Failed, "mysql.protocol"));
}

fn auth_switch_script(plugin: &str, capabilities: u32) -> Script {
    let switch = [b"\xfe", plugin.as_bytes(), &[0], NONCE, &[0]].concat();
    Script::new()
        .send(greeting_with_stale_nonce("10.11.6-MariaDB", "caching_sha2_password", capabilities))
        .answer(move |_| packet(2, &switch))
}

#[test]
fn auth_switch_uses_the_new_challenge() {
    let net = FakeNet::new().accepts(
        auth_switch_script("mysql_native_password", CAPABILITIES)
            .answer(|proof| {
                assert_eq!(proof, packet(3, NATIVE_PROOF));
                ok(4)
            })
            .answer(|_| result(&[["read_only", "OFF"]]))
            .expect(QUIT),
    );
    assert_eq!(outcome_and_code(&check(&[], &net)).0, Outcome::Passed);
}

#[test]
fn unknown_auth_method_is_inconclusive() {
    let net = FakeNet::new().accepts(auth_switch_script("client_ed25519", CAPABILITIES));
    let verdict = check(&[], &net);
    assert_eq!(outcome_and_code(&verdict), (Outcome::Inconclusive, "mysql.unknown-auth"));
    assert!(verdict.message.contains("client_ed25519"));
    let script = Script::new()
        .send(greeting("5.7.44", "mysql_native_password", CAPABILITIES))
        .answer(|_| packet(2, &[0xfe]));
    let verdict = check(&[], &FakeNet::new().accepts(script));
    assert_eq!(outcome_and_code(&verdict), (Outcome::Inconclusive, "mysql.unknown-auth"));
}

#[test]
fn cleartext_auth_without_tls_is_refused() {
    let net = FakeNet::new().accepts(auth_switch_script("mysql_clear_password", CAPABILITIES));
    assert_eq!(outcome_and_code(&check(&[], &net)), (Outcome::Inconclusive, "mysql.tls-needed"));
    let written = net.written(0);
    assert!(!written.windows(PASSWORD.len()).any(|part| part == PASSWORD.as_bytes()));
}

#[test]
fn tls_can_be_required_or_disabled() {
    let plain = || greeting("8.0.36", "mysql_native_password", CAPABILITIES);
    let net = FakeNet::new().accepts(Script::new().send(plain()));
    assert_eq!(
        outcome_and_code(&check(&[("tls", "required")], &net)),
        (Outcome::Inconclusive, "mysql.no-tls")
    );
    let with_tls = greeting("8.0.36", "mysql_native_password", CAPABILITIES | SSL);
    let net = FakeNet::new().accepts(
        Script::new()
            .send(with_tls)
            .answer(|_| ok(2))
            .answer(|_| result(&[["read_only", "OFF"]]))
            .expect(QUIT),
    );
    assert_eq!(outcome_and_code(&check(&[("tls", "disabled")], &net)).0, Outcome::Passed);
    assert!(!net.encrypted(0));
}

#[test]
fn preferred_tls_falls_back_to_a_plaintext_connection() {
    let broken = || {
        Script::new()
            .send(greeting("5.7.20", "mysql_native_password", CAPABILITIES | SSL))
            .expect(ssl_request(CAPABILITIES | SSL))
            .tls_fails("protocol version")
    };
    let plain = Script::new()
        .send(greeting("5.7.20", "mysql_native_password", CAPABILITIES | SSL))
        .answer(|_| ok(2))
        .answer(|_| result(&[["read_only", "OFF"]]))
        .expect(QUIT);
    let net = FakeNet::new().accepts(broken()).accepts(plain);
    let verdict = check(&[], &net);
    assert_eq!(outcome_and_code(&verdict).0, Outcome::Passed);
    assert_eq!((net.connections(), net.unplayed()), (2, 0));
    assert_eq!(fact(&verdict, "tls"), Some("failed, went on without: protocol version"));
    let net = FakeNet::new().accepts(broken());
    assert_eq!(
        outcome_and_code(&check(&[("tls", "required")], &net)),
        (Outcome::Inconclusive, "mysql.tls-failed")
    );
}

#[test]
fn password_is_redacted_from_server_messages() {
    let net = FakeNet::new().accepts(
        Script::new()
            .send(greeting("8.0.36", "mysql_native_password", CAPABILITIES))
            .answer(|_| error(2, 2000, &format!("you said {PASSWORD}!\n"))),
    );
    assert_eq!(check(&[], &net).message, "error 2000: you said ***! ");
}

#[test]
fn malformed_packets_yield_a_verdict() {
    let good = greeting("8.0.36", "caching_sha2_password", CAPABILITIES);
    for length in 0..good.len() {
        let verdict = check(&[], &FakeNet::new().accepts(Script::new().send(&good[..length]).close()));
        assert_eq!(outcome_and_code(&verdict).0, Outcome::Failed, "cut at {length}");
    }
    let bytes: Vec<u8> = (0..=255).collect();
    for index in 4..good.len() {
        for &byte in &bytes {
            let mut bad = good.clone();
            bad[index] = byte;
            let net =
                FakeNet::new().accepts(Script::new().send(bad).answer(move |_| packet(2, &[byte, 1, 2])));
            check(&[("public-key-retrieval", "true")], &net);
        }
    }
    for head in &bytes {
        for tail in [&[][..], &[0], &[0xff; 9], &[0xfe, 0xff, 0xff], &[0xfc, 1]] {
            let packets =
                [packet(1, &[&[*head], tail].concat()), packet(2, tail), packet(3, &[*head])].concat();
            check(&[], &native_auth_server(ROLE_STATEMENT, packets));
        }
    }
}

#[test]
fn non_mysql_servers_get_distinct_codes() {
    let http = FakeNet::new().accepts(Script::new().send(*b"HTTP/1.1 400 Bad Request\r\n\r\n").close());
    assert_eq!(outcome_and_code(&check(&[], &http)), (Outcome::Failed, "mysql.protocol"));
    let silent = FakeNet::new().accepts(Script::new().wait(Duration::from_secs(1)));
    assert_eq!(outcome_and_code(&check(&[], &silent)), (Outcome::Failed, "mysql.timed-out"));
    let closed = FakeNet::new().accepts(Script::new().close());
    assert_eq!(outcome_and_code(&check(&[], &closed)), (Outcome::Failed, "mysql.closed"));
}

#[test]
fn large_result_is_read_only_up_to_the_limit() {
    let long = "x".repeat(60_000);
    let rows: Vec<[&str; 2]> = vec![["a", &long]; 5];
    let mut response = result(&rows);
    response.truncate(response.len() - 9); // drop the EOF packet
    assert_eq!(
        outcome_and_code(&check(&[("cmd", "do 1")], &native_auth_server("do 1", response))).0,
        Outcome::Passed
    );
}

#[test]
fn conflicting_settings_are_rejected() {
    let problems = |pairs: &[(&str, &str)]| {
        let settings = Settings::with_defaults(&MySql::describe(), pairs);
        MySql::validate(&settings).into_iter().map(|problem| problem.key).collect::<Vec<_>>()
    };
    assert_eq!(problems(&[("mode", "nacos")]), ["cmd"]);
    assert_eq!(problems(&[("query", "select 1")]), ["query"]);
    assert_eq!(problems(&[("expect", "1")]), ["expect"]);
    assert_eq!(problems(&[("cmd", "do 1"), ("query", "select 1"), ("expect", "1")]), ["query"]);
    assert_eq!(problems(&[("max-lag", "5")]), ["max-lag"]);
    assert_eq!(problems(&[("cmd", "do 1"), ("writable-replica", "primary")]), ["writable-replica"]);
    assert_eq!(problems(&[("tls-verify", "true")]), ["tls-verify"]);
    assert!(problems(&[("tls-verify", "true"), ("tls", "required")]).is_empty());
    assert!(problems(&[("cmd", READ_ONLY)]).is_empty());
    let secrets = MySql::describe().settings.into_iter().filter(|s| matches!(s.kind, Kind::Secret));
    assert_eq!(secrets.map(|s| s.key).collect::<Vec<_>>(), ["pwd"]);
}

#[test]
fn block_is_named_with_its_cure() {
    for (code, cure) in [(1129, "flush-hosts"), (3955, "FLUSH PRIVILEGES"), (4150, "FLUSH PRIVILEGES")] {
        let master = check(&[], &rejecting_login(code, "no"));
        let nacos = check(&[("cmd", "do 1")], &rejecting_login(code, "no"));
        assert_eq!(outcome_and_code(&master), (Outcome::Inconclusive, "mysql.blocked"));
        assert_eq!(outcome_and_code(&nacos), (Outcome::FailedNow, "mysql.access-denied"));
        assert!(master.message.contains(cure) && nacos.message.contains(cure));
    }
}

#[test]
fn galera_is_ignored_unless_it_runs() {
    for (is_on, provider) in [("ON", "none"), ("OFF", "libgalera_smm.so")] {
        let variables = [["read_only", "OFF"], ["wsrep_on", is_on], ["wsrep_provider", provider]];
        assert_eq!(check(&[], &server_with_variables(&variables)).outcome, Outcome::Passed);
    }
}
