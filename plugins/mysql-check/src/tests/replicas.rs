//! Replication states. `tests/tests/mariadb.rs` has those of real servers.

use super::*;

pub(super) const COLUMNS: [&str; 4] =
    ["Replica_IO_Running", "Replica_SQL_Running", "Seconds_Behind_Source", "Channel_Name"];
pub(super) const RUNNING: [&str; 4] = ["Yes", "Yes", "7", ""];
const CONNECTING: [&str; 4] = ["Connecting", "Yes", "NULL", ""];
const STOPPED: [&str; 4] = ["No", "No", "NULL", ""];
const ANY: (&str, &str) = ("mode", "any");

/// Scripts a server with this response to the replication statement, on a pooled and on a new connection.
fn mysql_8(read_only: &'static str, response: &[u8]) -> FakeNet {
    let statements = |script: Script| {
        let response = response.to_vec();
        script.answer(move |_| result(&[["read_only", read_only], ["version", "8.4.3"]])).answer(|query| {
            assert_eq!(query, packet(0, b"\x03SHOW REPLICA STATUS"));
            response
        })
    };
    let login =
        Script::new().send(greeting("8.4.3", "mysql_native_password", CAPABILITIES)).answer(|_| ok(2));
    FakeNet::new().has_kept(statements(Script::new())).accepts(statements(login))
}

/// Returns the outcome, the code and the facts `role`, `link` and `lag-seconds`.
fn summary(settings: &[(&str, &str)], read_only: &'static str, channels: &[[&str; 4]]) -> String {
    let verdict = check(settings, &mysql_8(read_only, &table(COLUMNS, channels)));
    let facts = ["role", "link", "lag-seconds"].map(|key| fact(&verdict, key));
    let outcome = format!("{:?}", verdict.outcome).replace("Outcome::", "");
    let words = [&*outcome, &verdict.code].into_iter().chain(facts.into_iter().flatten());
    words.filter(|word| !word.is_empty()).collect::<Vec<_>>().join(" ")
}

#[test]
fn replica_reports_its_link_and_lag() {
    let (max_7, max_6) = ([ANY, ("max-lag", "7")], [ANY, ("max-lag", "6")]);
    assert_eq!(summary(&[], "ON", &[RUNNING]), "Failed mysql.read-only replica up 7");
    assert_eq!(summary(&max_7, "ON", &[RUNNING]), "Passed replica up 7");
    assert_eq!(summary(&max_6, "ON", &[RUNNING]), "Failed mysql.lag replica up 7");
    for channel in [CONNECTING, STOPPED, ["Yes", "No", "NULL", ""], ["Connecting", "Yes", "0", ""]] {
        assert_eq!(summary(&[ANY], "ON", &[channel]), "Warning mysql.link-down replica down");
        assert_eq!(summary(&max_7, "ON", &[channel]), "Failed mysql.lag replica down");
    }
    assert_eq!(summary(&[ANY], "ON", &[]), "Passed replica");
    assert_eq!(summary(&max_7, "ON", &[]), "Warning mysql.lag-unknown replica");
}

#[test]
fn worst_channel_counts() {
    assert_eq!(summary(&[ANY], "ON", &[RUNNING, ["Yes", "Yes", "9", "b"]]), "Passed replica up 9");
    assert_eq!(summary(&[ANY], "OFF", &[STOPPED, RUNNING]), "Warning mysql.link-down replica down");
    assert_eq!(summary(&[], "OFF", &[["No", "Yes", "0", "group_replication_applier"]]), "Passed primary");
}

#[test]
fn writable_server_is_a_replica_while_it_replicates() {
    let (strict, ring) = (("writable-replica", "replica"), ("writable-replica", "primary"));
    assert_eq!(summary(&[], "OFF", &[RUNNING]), "Warning mysql.writable-replica replica up 7");
    assert_eq!(summary(&[strict], "OFF", &[RUNNING]), "Failed mysql.read-only replica up 7");
    assert_eq!(summary(&[strict], "OFF", &[CONNECTING]), "Failed mysql.read-only replica down");
    assert_eq!(summary(&[strict, ANY], "OFF", &[RUNNING]), "Passed replica up 7");
    assert_eq!(summary(&[ring], "OFF", &[RUNNING]), "Passed primary");
    assert_eq!(summary(&[strict], "OFF", &[STOPPED]), "Warning mysql.replication-stopped primary");
}

#[test]
fn account_without_the_privilege_passes_and_keeps_its_connection() {
    let net = mysql_8("OFF", &error(1, 1227, "Access denied"));
    assert_eq!(outcome_and_code(&check(&[], &net)), (Outcome::Passed, ""));
    assert_eq!((net.connections(), net.kept_with()), (1, Some(QUIT.to_vec())));
}

#[test]
fn statement_does_not_hide_the_wrong_role() {
    let verdict = check(
        &[("mode", "master"), ("cmd", "delete from t")],
        &server_with_variables(&[["read_only", "ON"]]),
    );
    assert_eq!((&*verdict.code, fact(&verdict, "role")), ("mysql.read-only", Some("replica")));
}

#[test]
fn statement_depends_on_the_version() {
    for (version, statement) in [
        ("5.7.44-log", "SHOW SLAVE STATUS"),
        ("8.0.21", "SHOW SLAVE STATUS"),
        ("8.0.22-13", "SHOW REPLICA STATUS"),
        ("9.1.0", "SHOW REPLICA STATUS"),
        ("10.11.6-MariaDB-log", "SHOW ALL SLAVES STATUS"),
    ] {
        assert_eq!(replication::statement(version), statement);
    }
}

#[test]
fn damaged_status_gives_a_verdict() {
    let response = table(COLUMNS, &[RUNNING]);
    for at in 0..response.len() {
        assert_eq!(check(&[ANY], &mysql_8("ON", &response[..at])).code, "mysql.closed");
        for byte in [0, 1, 0xfb, 0xfe, 0xff] {
            let mut damaged = response.clone();
            damaged[at] = byte;
            check(&[ANY], &mysql_8("ON", &damaged));
        }
    }
}
