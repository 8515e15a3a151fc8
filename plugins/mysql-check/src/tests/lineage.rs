//! The facts and verdicts under `replication=follow`. `tests/tests/primary` has real servers.

use super::clusters::server_with_responses;
use super::*;

const COLUMNS: [&str; 4] = ["Slave_IO_Running", "Slave_SQL_Running", "Last_SQL_Errno", "Master_Server_Id"];
const STREAMING: [&str; 4] = ["Yes", "Yes", "0", "1"];
const STOPPED: [&str; 4] = ["No", "No", "0", "1"];
const FOLLOW: (&str, &str) = ("replication", "follow");
const ANY: (&str, &str) = ("mode", "any");

fn variables(read_only: &str, more: &[[&str; 2]]) -> Vec<u8> {
    result(&[&[["read_only", read_only], ["version", "10.11.6-MariaDB"], ["server_id", "2"]], more].concat())
}

fn summary(settings: &[(&str, &str)], net: &FakeNet) -> String {
    let verdict = check(settings, net);
    let facts = ["role", "channel", "id", "source", "installation", "topology"]
        .into_iter()
        .filter_map(|key| Some(format!(" {key}={}", fact(&verdict, key)?)));
    let outcome = format!("{:?}", verdict.outcome).replace("Outcome::", "");
    format!("{outcome} {}", verdict.code).trim_end().to_owned() + &facts.collect::<String>()
}

fn of_channels(settings: &[(&str, &str)], read_only: &str, channels: &[[&str; 4]]) -> String {
    summary(settings, &server_with_responses([variables(read_only, &[]), table(COLUMNS, channels)]))
}

#[test]
fn source_is_reported_only_while_the_receiver_runs() {
    assert_eq!(of_channels(&[FOLLOW], "OFF", &[]), "Passed role=primary id=2");
    assert_eq!(
        of_channels(&[FOLLOW], "ON", &[STREAMING]),
        "Failed mysql.read-only role=replica id=2 source=1"
    );
    for channel in [STOPPED, ["Connecting", "Yes", "0", "1"]] {
        assert_eq!(
            of_channels(&[FOLLOW, ANY], "ON", &[channel]),
            "Warning mysql.link-down role=replica id=2"
        );
    }
    assert_eq!(of_channels(&[ANY], "ON", &[STREAMING]), "Passed role=replica");
}

#[test]
fn mysql_is_named_by_its_uuid() {
    let columns = ["Slave_IO_Running", "Slave_SQL_Running", "Master_Server_Id", "Master_UUID"];
    let responses = [variables("ON", &[["server_uuid", "b"]]), table(columns, &[["Yes", "Yes", "1", "a"]])];
    assert_eq!(
        summary(&[FOLLOW, ANY], &server_with_responses(responses)),
        "Passed role=replica id=b source=a installation=b"
    );
}

#[test]
fn mariadb_without_a_binary_log_is_not_taken_for_a_source() {
    let net = server_with_responses([variables("OFF", &[["log_bin", "OFF"]]), table(COLUMNS, &[])]);
    assert_eq!(summary(&[FOLLOW], &net), "Passed role=primary id=2-without-binlog");
}

#[test]
fn stopped_applier_fails_a_replica() {
    for channel in [["Yes", "No", "0", "1"], ["No", "No", "1062", "1"]] {
        assert!(
            of_channels(&[FOLLOW, ANY], "ON", &[channel]).starts_with("FailedNow mysql.lag role=replica")
        );
        assert_eq!(of_channels(&[ANY], "ON", &[channel]), "Warning mysql.link-down role=replica");
    }
}

#[test]
fn writable_server_with_a_channel_leaves_its_role_to_the_node() {
    for (settings, channel, expected) in [
        (&[FOLLOW][..], STREAMING, "Warning mysql.writable-replica role=primary channel=true id=2 source=1"),
        (&[FOLLOW], STOPPED, "Warning mysql.replication-stopped role=primary channel=true id=2"),
        (
            &[FOLLOW, ANY],
            ["Yes", "No", "0", "1"],
            "FailedNow mysql.lag role=primary channel=true id=2 source=1",
        ),
        (&[FOLLOW, ("writable-replica", "primary")], STREAMING, "Passed role=primary id=2 source=1"),
        (&[FOLLOW, ("writable-replica", "replica")], STOPPED, "Failed mysql.read-only role=replica id=2"),
    ] {
        assert_eq!(of_channels(settings, "OFF", &[channel]), expected);
    }
}

#[test]
fn only_the_check_for_readers_would_pass_that_server_as_a_replica() {
    for (mode, expected) in [("any", Some("true")), ("master", None)] {
        let net = server_with_responses([variables("OFF", &[]), table(COLUMNS, &[STREAMING])]);
        assert_eq!(fact(&check(&[FOLLOW, ("mode", mode)], &net), "replica-passes"), expected);
    }
}

#[test]
fn missing_grant_warns_and_leaves_only_the_role() {
    for (code, expected) in
        [(1227, "Warning mysql.missing-grant role=primary"), (1064, "Passed role=primary")]
    {
        let net = server_with_responses([variables("OFF", &[]), error(1, code, "no")]);
        assert_eq!(summary(&[FOLLOW], &net), expected);
    }
}

#[test]
fn clusters_report_no_id() {
    let online = || result(&[["ONLINE", "1"]]);
    let group =
        |mode| [["group_replication_group_name", "g"], ["group_replication_single_primary_mode", mode]];
    let synced = result(&[["wsrep_cluster_status", "Primary"], ["wsrep_local_state", "4"]]);
    for (more, state, expected) in [
        (&group("ON")[..], online(), "Passed role=primary"),
        (&group("OFF"), online(), "Passed role=primary topology=multi-primary"),
        (&[["wsrep_provider", "libgalera_smm.so"]], synced, "Passed role=primary topology=multi-primary"),
        (&[["aurora_version", "3.05"]], Vec::new(), "Passed role=primary"),
    ] {
        let net = server_with_responses([variables("OFF", more), error(1, 1227, "no"), state]);
        assert_eq!(summary(&[FOLLOW], &net), expected);
    }
}
