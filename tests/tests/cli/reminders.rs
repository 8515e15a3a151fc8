//! The status and the metrics tell when an API key or a backup is due.

use super::DEADLINE;
use super::approval::muster;
use super::naming::exits;
use muster_tests::login::{UserSession, bootstrap_admin};
use muster_tests::wait::{ensure, now_ms};
use muster_tests::{Node, eventually};

#[test]
fn a_key_that_is_about_to_expire_is_reported_until_it_is_removed() {
    let node = Node::start();
    bootstrap_admin(&node);
    let admin = UserSession::admin(&node);
    let days_left = || {
        let seconds = node.metric("muster_api_key_expiry_timestamp_seconds") as u64 - now_ms() / 1_000;
        seconds.div_ceil(3_600) / 24
    };
    muster(&admin, 0, "access key add successor --allow backups/*=r --days 15", "");
    muster(&admin, 0, "access key add nightly --allow backups/*=r --days 13", "");
    assert!(muster(&admin, 0, "status", "an API key expires at").contains("UTC: nightly"));
    assert_eq!(days_left(), 13);
    let anonymous = node.get("/nacos/v3/admin/muster/status?scope=cluster&problems=true").body;
    assert!(anonymous.contains("api-key-expiring") && !anonymous.contains("nightly"), "{anonymous}");

    muster(&admin, 0, "access key remove nightly", "");
    assert!(!muster(&admin, 0, "status", "healthy").contains("API key"));
    assert_eq!(days_left(), 15);

    let created =
        admin.send("POST", "/nacos/v3/admin/muster/access/key?name=old&permissions=audit/*%3Dr&days=0");
    assert!(muster(&admin, 0, "status", "an API key expired at").contains("UTC: old"));
    let holder = UserSession { node: &node, token: created.data()["key"].as_str().expect("a key").into() };
    assert!(!muster(&holder, 1, "audit", "the API key in MUSTER_TOKEN has expired").contains("muster login"));
    muster(&admin, 0, "access key remove old", "");
    muster(&holder, 1, "audit", "the API key in MUSTER_TOKEN is removed");
}

#[test]
fn the_time_of_the_last_backup_is_a_metric() {
    const METRIC: &str = "muster_last_backup_timestamp_seconds";
    let start = now_ms() / 1_000;
    let node = Node::start();
    let is_reported = || node.get("/metrics").body.contains(METRIC);
    assert!(!is_reported());
    exits(&node, 0, "backup --out backup.jsonl");
    eventually(DEADLINE, || ensure(is_reported(), || node.log()));
    assert!((start..=now_ms().div_ceil(1_000)).contains(&(node.metric(METRIC) as u64)));
}
