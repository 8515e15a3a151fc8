//! `muster service primary`, and what else tells an operator of a conflict.

use crate::databases::Database;
use crate::drill::{create_service, muster, wait_for_health, with_secret};
use crate::writers::{DEADLINE, list_over_http};
use muster_tests::redis::Redis;
use muster_tests::wait::ensure;
use muster_tests::{Config, Node, eventually};

const CONFLICT: &str = r#"muster_service_primary_problem{namespace="public",group="DEFAULT_GROUP",service="db",problem="conflict"} 1"#;

/// Runs a command, and checks its exit code and its output.
pub(crate) fn prints(node: &Node, line: &str, code: i32, texts: &[&str]) -> Result<(), String> {
    let (status, output) = muster(node, line);
    ensure(status == Some(code) && texts.iter().all(|text| output.contains(text)), || {
        format!("{line}: expected {code} and {texts:?}, got {status:?} and\n{output}")
    })
}

#[track_caller]
pub(crate) fn wait_for_gauge(node: &Node, has_conflict: bool) {
    eventually(DEADLINE, || {
        let metrics = node.get("/metrics").has(200, "muster_").body.clone();
        ensure(metrics.contains(CONFLICT) == has_conflict, || metrics)
    });
}

#[test]
fn operator_sees_and_resolves_a_conflict() -> Result<(), String> {
    let (first, second) = Redis::pair();
    let [old, new] = [&first, &second].map(|server| format!("127.0.0.1:{}", server.port));
    let node = Node::with(with_secret::<Redis>(Config::new()));
    let show = "service primary db";
    let choose = format!("{show} {new}");
    let audit_entries = || muster(&node, "audit").1.matches("primary of service").count();

    prints(&node, show, 1, &["there is no service db"])?;
    prints(&node, "service create web", 0, &[])?;
    prints(&node, "service primary web", 1, &["muster service update -n public web --single-primary"])?;

    create_service(&node, ("db", "--single-primary"), Redis::CHECK, [&first, &second]);
    wait_for_health(&node, second.port, "standby");
    eventually(DEADLINE, || prints(&node, show, 0, &[&format!("is {old}, since")]));
    prints(&node, &choose, 1, &["its check has not seen it accept writes"])?;
    prints(&node, &format!("{show} 127.0.0.1:1"), 1, &["127.0.0.1:1"])?;
    wait_for_gauge(&node, false);

    second.promote();
    eventually(DEADLINE, || prints(&node, show, 1, &[&format!("is {old}, since"), "Conflict", &new]));
    prints(
        &node,
        "status",
        0,
        &[&format!("{old} is recorded since"), "muster service primary -n public db HOST:PORT"],
    )?;
    wait_for_gauge(&node, true);
    assert_eq!(list_over_http(&node), Some(vec![first.port]));
    assert_eq!(audit_entries(), 0);

    let warning = format!("{old} still accepts writes");
    prints(&node, &choose, 0, &[&format!("Recorded {new}"), &warning])?;
    assert_eq!(list_over_http(&node), Some(vec![second.port]));
    assert_eq!(audit_entries(), 1);
    prints(&node, &choose, 0, &["already is the recorded primary", &warning])?;
    assert_eq!(audit_entries(), 1);

    first.replicate_from(&second);
    eventually(DEADLINE, || prints(&node, show, 0, &[&format!("is {new}, since")]));
    wait_for_gauge(&node, false);

    let file = node.directory().join("services.toml");
    let apply = format!("apply {} --prune --dry-run", file.display());
    let warning = "Without a check that reports roles";
    for (setting, expected) in [("", warning), ("single-primary = false", "loses its single primary")] {
        std::fs::write(&file, format!("[[service]]\nname = 'db'\n{setting}")).expect("written");
        prints(&node, &apply, 0, &[expected])?;
    }
    prints(&node, "service check db --reset", 0, &[warning, "-n public db --undo"])
}
