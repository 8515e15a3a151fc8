//! Members of clusters. `tests/states` has real ones, except for Percona's.

use super::replicas::{COLUMNS, RUNNING};
use super::*;

pub(super) fn server_with_responses<const N: usize>(responses: [Vec<u8>; N]) -> FakeNet {
    let login =
        Script::new().send(greeting("8.4.3", "mysql_native_password", CAPABILITIES)).answer(|_| ok(2));
    let script = responses.into_iter().fold(login, |script, response| script.answer(move |_| response));
    FakeNet::new().accepts(script)
}

fn group_member(read_only: &str, channels: &[[&str; 4]], state: [&str; 2]) -> FakeNet {
    let variables = [["read_only", read_only], ["version", "8.4.3"], ["group_replication_group_name", "a"]];
    server_with_responses([result(&variables), table(COLUMNS, channels), result(&[state])])
}

#[test]
fn member_without_its_group_fails_if_it_is_writable() {
    for (state, code) in [
        (["ONLINE", "0"], "mysql.no-quorum"),
        (["OFFLINE", "1"], "mysql.outside-group"),
        (["ERROR", "1"], "mysql.outside-group"),
    ] {
        for mode in ["master", "any"] {
            let verdict = check(&[("mode", mode)], &group_member("OFF", &[], state));
            assert_eq!((outcome_and_code(&verdict), fact(&verdict, "role")), ((Outcome::Failed, code), None));
        }
        let verdict = check(&[("mode", "any")], &group_member("ON", &[], state));
        assert_eq!(outcome_and_code(&verdict), (Outcome::Warning, "mysql.link-down"));
    }
}

#[test]
fn writable_replica_with_the_settings_of_a_group_serves_only_readers() {
    for (mode, outcome, role) in
        [("any", Outcome::Warning, Some("replica")), ("master", Outcome::Failed, None)]
    {
        let verdict = check(&[("mode", mode)], &group_member("OFF", &[RUNNING], ["OFFLINE", "1"]));
        assert_eq!((verdict.outcome, fact(&verdict, "role")), (outcome, role));
    }
}

#[test]
fn percona_node_in_maintenance_fails() {
    let drained = (Outcome::Failed, "mysql.maintenance");
    for (mode, expected) in
        [("DISABLED", (Outcome::Passed, "")), ("MAINTENANCE", drained), ("SHUTDOWN", drained)]
    {
        let net = server_with_responses([
            result(&[["read_only", "OFF"], ["wsrep_provider", "libgalera_smm.so"], ["pxc_maint_mode", mode]]),
            result(&[["wsrep_cluster_status", "Primary"], ["wsrep_local_state", "4"]]),
        ]);
        assert_eq!(outcome_and_code(&check(&[], &net)), expected);
    }
}
