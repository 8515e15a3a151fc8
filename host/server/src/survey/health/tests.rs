use super::*;
use crate::survey::cluster::ClusterSurvey;
use crate::survey::rules;
use muster_api::members::StatusResponse;
use muster_core::cluster::NodeId;
use muster_core::cluster::agreement::{Comparison, Difference, Topic};
use serde_json::Value;
use std::sync::Arc;

fn report(id: u64) -> Value {
    let ok = json!({"ok": true, "reason": null});
    let voter = |id: u64| json!({"id": id, "address": format!("127.0.0.{id}:7848"), "voter": true});
    let (role, lag) = if id == 1 { ("leader", json!({"2": 0, "3": 7})) } else { ("follower", json!({})) };
    json!({
        "member": format!("127.0.0.{id}:8848"), "id": id, "state": "UP", "version": "muster-0.4.0",
        "older": false, "error": null,
        "status": {
            "ready": ok, "dataCurrent": ok, "writesPossible": ok,
            "raft": {
                "group": "00ab", "role": role, "term": 4, "lag": lag, "lastLog": 2_000,
                "leader": voter(1), "members": [voter(1), voter(2), voter(3)],
            },
            "disk": {"fileBytes": 1_600_000, "freeBytes": 1_u64 << 40},
        },
    })
}

fn reports(change: impl FnOnce(&mut Value)) -> Value {
    let mut reports = json!([report(1), report(2), report(3)]);
    change(&mut reports);
    reports
}

fn health(change: impl FnOnce(&mut Value)) -> ClusterHealth {
    compared(Comparison::default(), change)
}

fn compared(comparison: Comparison, change: impl FnOnce(&mut Value)) -> ClusterHealth {
    let members: Vec<MemberReport> = serde_json::from_value(reports(change)).unwrap();
    let survey = ClusterSurvey { comparison: Arc::new(comparison), ..ClusterSurvey::from_reports(&members) };
    let mut problems = rules::of_members(&survey);
    problems.extend(rules::of_quorum(&survey));
    problems.extend(rules::of_plugins(&survey, |_| true));
    problems.extend(rules::of_rollouts(&survey, |_| true, |_| None));
    verdict(problems, members)
}

fn without_leader() -> Value {
    json!({"ok": false, "reason": "no leader", "cause": {"code": "no-leader"}})
}

fn differing(topic: Topic) -> Comparison {
    let difference = Difference { topic, member: "127.0.0.3:8848".into(), detail: "detail".into() };
    Comparison { differences: vec![difference], ..Comparison::default() }
}

fn mark_down(report: &mut Value) {
    (report["status"], report["error"]) = (Value::Null, "unreachable".into());
}

fn failing(reason: &str) -> Value {
    json!({"ok": false, "reason": reason})
}

/// Checks that each finding, written as `code: what -> advice`, contains its expected text.
#[track_caller]
fn assert_findings(health: &ClusterHealth, expected: &[&str]) -> String {
    let line = |one: &CodedFinding| format!("{}: {} -> {}", one.code, one.what, one.advice);
    let lines: Vec<_> = health.findings.iter().map(line).collect();
    assert_eq!((lines.len(), health.well), (expected.len(), expected.is_empty()), "{lines:#?}");
    assert!(lines.iter().zip(expected).all(|(line, expected)| line.contains(expected)), "{lines:#?}");
    lines.join("\n")
}

#[test]
fn members_without_differences_agree() {
    let current = compared(Comparison::default(), |_| ());
    assert!(current.agreed && current.warnings.is_empty(), "{current:?}");
    let received = |data| serde_json::from_value::<StatusResponse>(data).unwrap();
    assert_eq!(received(json!(current.members)), StatusResponse::Members(current.members.clone()));
    assert_eq!(received(json!(current)), StatusResponse::Health(current));
}

#[test]
fn only_what_is_normal_in_a_rolling_change_is_a_warning() {
    for &topic in Topic::ALL {
        let health = compared(differing(topic), |_| ());
        let is_normal = matches!(topic, Topic::Settings | Topic::Plugins | Topic::LastKnown);
        assert_eq!(
            (health.well, health.agreed, health.warning_count),
            (is_normal, false, is_normal.into()),
            "{topic:?}"
        );
    }
}

#[test]
fn a_member_with_other_ephemeral_instances_is_a_problem() {
    let health = compared(differing(Topic::EphemeralData), |_| ());
    let text =
        assert_findings(&health, &["instances-differ: 127.0.0.3:8848 differs from the others: detail"]);
    assert!(text.contains("restart it"), "{text}");
}

#[test]
fn a_member_that_is_down_is_one_problem() {
    let down = compared(differing(Topic::Unknown), |all| mark_down(&mut all[2]));
    let text = assert_findings(&down, &["member-down: 127.0.0.3:8848 is DOWN: unreachable"]);
    assert!(text.contains("raft remove"), "{text}");
}

#[test]
fn removal_is_not_suggested_for_a_member_that_others_reach() {
    let reached = || Comparison { reached: [NodeId(3)].into(), ..Comparison::default() };
    let unlisted = compared(reached(), |all| all.as_array_mut().unwrap().truncate(2));
    let down = compared(reached(), |all| mark_down(&mut all[2]));
    let text = assert_findings(&unlisted, &["member-unlisted: 3 at"]) + &assert_findings(&down, &["is DOWN"]);
    let never_reached = compared(reached(), |all| {
        mark_down(&mut all[2]);
        all[2]["id"] = Value::Null;
    });
    let text = text + &assert_findings(&never_reached, &["is DOWN"]);
    assert!(!text.contains("raft remove"), "{text}");
}

#[test]
fn a_short_member_list_is_no_lost_quorum() {
    let health = health(|all| all.as_array_mut().unwrap().truncate(1));
    assert_findings(&health, &["member-unlisted: 2 at", "member-unlisted: 3 at"]);
}

#[test]
fn a_lost_quorum_is_reported_once_and_nobody_can_be_removed() {
    let health = health(|all| {
        mark_down(&mut all[2]);
        for index in [0, 1] {
            all[index]["status"]["writesPossible"] = without_leader();
            all[index]["status"]["raft"]["leader"] = Value::Null;
        }
    });
    let expected =
        ["no-quorum: durable writes fail through 127.0.0.1:8848, 127.0.0.2:8848: no leader", "is DOWN"];
    let text = assert_findings(&health, &expected);
    assert!(text.contains("raft recover") && !text.contains("raft remove"), "{text}");
}

#[test]
fn a_follower_that_cannot_reach_the_leader_is_no_lost_quorum() {
    let health = health(|all| {
        mark_down(&mut all[0]);
        all[1]["status"]["writesPossible"] = without_leader();
        all[1]["status"]["raft"]["leader"] = Value::Null;
    });
    let text =
        assert_findings(&health, &["writes-failing: durable writes fail through 127.0.0.2", "is DOWN"]);
    assert!(!text.contains("raft recover"), "{text}");
}

#[test]
fn members_that_are_refused_are_not_to_be_started_or_removed() {
    let health = health(|all| {
        for index in [1, 2] {
            mark_down(&mut all[index]);
            (all[index]["error"], all[index]["advice"]) = ("it is refused".into(), "replace its data".into());
        }
        all[0]["status"]["writesPossible"] = without_leader();
    });
    let refused = "is not connected: it is refused -> replace its data";
    assert_findings(&health, &["Recover from the loss of a quorum", refused, refused]);
}

#[test]
fn what_a_member_reports_is_a_problem_with_advice() {
    let no = failing("because");
    let disk = |file: Option<u64>, free: u64| json!({"fileBytes": file, "freeBytes": free});
    let cases: [(Value, &[&str]); 11] = [
        (json!({"ready": no}), &["member-not-ready: 127.0.0.3:8848 is not ready: because"]),
        (json!({"ready": no, "dataLoaded": no}), &["is not ready and refuses clients: because"]),
        (json!({"writesPossible": without_leader()}), &["-> other members accept writes"]),
        (
            json!({"writesPossible": {"ok": false, "reason": "other words", "cause": {"code": "disk-full"}}}),
            &["other words -> free or add space on the disk"],
        ),
        (json!({"writesPossible": no}), &["through 127.0.0.3:8848: because -> check the logs"]),
        (
            json!({"lag": "withdrawn", "dataFresh": no, "ready": no, "writesPossible": no}),
            &["is stale and has sent"],
        ),
        (
            json!({"lag": "serving", "dataFresh": no, "writesPossible": no}),
            &["is stale and serves old data: because"],
        ),
        (json!({"disk": disk(None, 1 << 40)}), &["data-file-missing"]),
        (json!({"disk": disk(Some(1), 1_024)}), &["1.0 KiB left"]),
        (json!({"quarantinedPlugins": ["HTTP"]}), &["has quarantined the plugin HTTP"]),
        (
            json!({"certificates": [{"port": "grpc", "notAfter": 0, "secondsLeft": 0}]}),
            &["grpc.tls expired at 1970"],
        ),
    ];
    for (fields, expected) in cases {
        let fields = fields.as_object().unwrap().clone();
        assert_findings(&health(|all| all[2]["status"].as_object_mut().unwrap().extend(fields)), expected);
    }
}

#[test]
fn a_disk_on_which_writes_time_out_is_a_warning() {
    for (millis, warnings) in [(1_999, 0), (2_000, 1)] {
        let health =
            compared(Comparison::default(), |all| all[2]["status"]["disk"]["syncMs"] = millis.into());
        assert_eq!((health.well, health.warning_count), (true, warnings));
    }
}

#[test]
fn a_certificate_that_expires_soon_is_a_warning() {
    for (days, warnings) in [(13, 1), (14, 0)] {
        let certificates = json!([{"port": "http", "notAfter": 0, "secondsLeft": days * 24 * 3600}]);
        let health = compared(Comparison::default(), |all| all[2]["status"]["certificates"] = certificates);
        assert_eq!((health.agreed, health.warning_count), (true, warnings));
    }
}

#[test]
fn problems_of_the_raft_group_are_reported() {
    let with = |index: usize, change: fn(&mut Value)| health(|all| change(&mut all[index]["status"]["raft"]));
    assert_findings(&with(2, |raft| raft["quarantined"] = 2.into()), &["could not apply 2"]);
    assert_findings(
        &with(0, |raft| raft["lag"]["3"] = 1_001.into()),
        &["127.0.0.3:8848 is 1001 log entries behind"],
    );
    assert_findings(
        &with(0, |raft| raft["members"][2]["voter"] = false.into()),
        &["127.0.0.3:8848 is not a voter"],
    );
    let replaced = with(0, |raft| raft["members"][2]["id"] = 9.into());
    assert_findings(&replaced, &["127.0.0.3:8848 is not a voter", "former id 9 in the Raft group yet"]);
    let corrupt = health(|all| {
        all[2]["status"]["raft"]["corruption"] =
            json!({"what": "muster.redb is damaged", "remedy": "rebuild it"});
        (all[2]["status"]["ready"], all[2]["status"]["writesPossible"]) = (failing("x"), failing("x"));
    });
    assert_findings(
        &corrupt,
        &["127.0.0.3:8848 serves no durable data: muster.redb is damaged -> rebuild it"],
    );
}

#[test]
fn members_that_lack_a_plugin_are_named_and_hide_no_other_version() {
    let warnings = |second: Value| {
        let health = compared(differing(Topic::Plugins), |all| {
            all[0]["status"]["ownPlugins"] = json!({});
            all[1]["status"]["ownPlugins"] = second;
            all[2]["status"]["ownPlugins"] = json!({"ping": "a"});
        });
        assert!(health.well && !health.agreed);
        health.warnings.into_iter().map(|warning| warning.what).collect::<Vec<_>>()
    };
    let lacks = |id: u8| format!("127.0.0.{id}:8848 lacks ping, which another member runs");
    assert_eq!(warnings(json!({})), [lacks(1), lacks(2)]);
    for second in [json!({"ping": "b"}), Value::Null] {
        assert_eq!(warnings(second), [lacks(1), "127.0.0.3:8848 differs from the others: detail".to_owned()]);
    }
}

#[test]
fn a_paused_rollout_is_reported_once() {
    let health =
        health(|all| (0..3).for_each(|index| all[index]["status"]["pausedRollouts"] = json!(["ping"])));
    assert_findings(&health, &["the rollout of the plugin ping is paused"]);
}

#[test]
fn a_failure_of_an_unknown_kind_does_not_hide_the_others() {
    let failure = |kind| json!({"kind": kind, "plugin": "dns", "code": "c", "message": "m", "count": 3, "since": 0, "last": 0});
    let failures = json!({"total": 2, "items": [failure("future"), failure("lookup")]});
    let health = health(|all| all[2]["status"]["pluginFailures"] = failures);
    assert_findings(&health, &["the lookup dns has failed 3 times", "has 1 more"]);
}

#[test]
fn checks_without_verdicts_are_no_fault_of_the_cluster() {
    let failure = json!({"kind": "check", "plugin": "REDIS", "code": "c", "message": "m", "count": 3, "since": 0, "last": 0});
    let health = health(|all| all[2]["status"]["pluginFailures"] = json!({"total": 30, "items": [failure]}));
    assert!(health.well, "{health:?}");
}
