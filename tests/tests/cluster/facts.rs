//! Facts of health checks as replicated instance metadata, and as metrics.

use muster_tests::observe::{ELECTION_TIMEOUT, wait_all_up, wait_for_leader};
use muster_tests::target::HttpTarget;
use muster_tests::wait::ensure;
use muster_tests::{Cluster, Config, Node, encode, eventually};
use serde_json::{Value, json};
use std::path::PathBuf;

fn quick_checks(config: Config) -> Config {
    let keys = ["first-delay", "first-spread", "min-interval", "max-interval"];
    keys.iter()
        .fold(config, |config, key| config.text("health", key, "200ms"))
        .text("health", "timeout", "20s")
}

/// Registers `target` in a service that publishes and exports the fact `status`. Returns its parameters.
fn register(node: &Node, target: &HttpTarget) -> String {
    let facts = encode("muster.facts=status,muster.metrics=status");
    node.post(format!("/nacos/v1/ns/service?serviceName=web&metadata={facts}")).ok();
    let cluster = "serviceName=web&clusterName=DEFAULT&checkPort=1&useInstancePort4Check=true";
    node.put(format!("/nacos/v1/ns/cluster?{cluster}&healthChecker={}", encode(r#"{"type":"HTTP"}"#))).ok();
    let instance = format!("serviceName=web&ip=127.0.0.1&port={}&ephemeral=false", target.port);
    node.post(format!("/nacos/v1/ns/instance?{instance}")).ok();
    instance
}

/// Returns the instance's metadata, or the refusal of a restarted member that has not caught up yet.
fn metadata(node: &Node) -> Value {
    let reply = node.get("/nacos/v1/ns/instance/list?serviceName=web");
    if reply.status == 503 {
        return Value::String(reply.body);
    }
    reply.value()["hosts"][0]["metadata"].clone()
}

#[track_caller]
fn wait_all_list(cluster: &Cluster, expected: &Value) {
    eventually(ELECTION_TIMEOUT, || {
        let seen: Vec<Value> = cluster.all().map(metadata).collect();
        ensure(seen.iter().all(|one| one == expected), || format!("{seen:?}"))
    });
}

#[test]
fn facts_are_replicated_protected_and_follow_a_takeover() {
    let mut cluster = Cluster::start_with(3, quick_checks);
    wait_all_up(&cluster);
    wait_for_leader(&cluster, 3);
    let target = HttpTarget::open(200);
    let instance = register(cluster.node(0), &target);
    wait_all_list(&cluster, &json!({"muster.fact.status": "200"}));

    let forged = encode("muster.fact.status=1,muster.fact.role=primary,zone=a");
    cluster.node(1).put(format!("/nacos/v1/ns/instance?{instance}&metadata={forged}")).ok();
    assert_eq!(metadata(cluster.node(1)), json!({"muster.fact.status": "200", "zone": "a"}));

    let sample = format!(
        r#"muster_check_fact{{namespace="public",group="DEFAULT_GROUP",service="web",cluster="DEFAULT",address="127.0.0.1:{}",fact="status"}} 200"#,
        target.port
    );
    let checking = eventually(ELECTION_TIMEOUT, || {
        let exports = |index: &usize| cluster.node(*index).get("/metrics").body.contains(&sample);
        match cluster.running().filter(exports).collect::<Vec<_>>()[..] {
            [only] => Ok(only),
            ref others => Err(format!("exported by {others:?}")),
        }
    });
    cluster.kill(checking);
    target.set_status(404);
    let expected = json!({"muster.fact.status": "404", "zone": "a"});
    wait_all_list(&cluster, &expected);
    cluster.revive(checking);
    wait_all_list(&cluster, &expected);

    // Without a quorum, the change cannot be published.
    let others = [(checking + 1) % 3, (checking + 2) % 3];
    others.iter().for_each(|other| cluster.kill(*other));
    drop(target);
    wait_all_list(&cluster, &json!({"muster.fact.status": "404", "muster.facts.stale": "true", "zone": "a"}));
    cluster.revive(others[0]);
    wait_all_list(&cluster, &json!({"zone": "a"}));
}

#[test]
fn first_facts_are_published_after_the_leader_is_lost() {
    let mut cluster = Cluster::start_with(3, quick_checks);
    wait_all_up(&cluster);
    cluster.kill(wait_for_leader(&cluster, 3));
    let target = HttpTarget::open(200);
    register(cluster.node(wait_for_leader(&cluster, 3)), &target);
    wait_all_list(&cluster, &json!({"muster.fact.status": "200"}));
}

#[test]
fn facts_change_after_only_a_quorum_has_restarted() {
    let mut cluster = Cluster::start_with(3, quick_checks);
    wait_all_up(&cluster);
    let target = HttpTarget::open(200);
    register(cluster.node(wait_for_leader(&cluster, 3)), &target);
    wait_all_list(&cluster, &json!({"muster.fact.status": "200"}));
    (0..3).for_each(|index| cluster.stop(index));
    target.set_status(404);
    (0..2).for_each(|index| cluster.revive(index));
    wait_all_list(&cluster, &json!({"muster.fact.status": "404"}));
}

#[test]
fn facts_outlive_a_restart_but_not_the_registration() {
    let (mut node, target) = (Node::with(quick_checks(Config::new())), HttpTarget::open(200));
    let instance = register(&node, &target);
    let expected = json!({"muster.fact.status": "200"});
    eventually(ELECTION_TIMEOUT, || ensure(metadata(&node) == expected, || metadata(&node).to_string()));
    node.kill();
    node.start_again_with(Config::new().text("health", "first-delay", "1h"));
    assert_eq!(metadata(&node), expected);
    node.delete(format!("/nacos/v1/ns/instance?{instance}")).ok();
    node.post(format!("/nacos/v1/ns/instance?{instance}")).ok();
    assert_eq!(metadata(&node), json!({}));
}

#[test]
#[ignore = "needs the last release, which `tests/run upgrade` builds"]
fn facts_stay_published_during_a_rolling_upgrade() {
    #[allow(clippy::disallowed_methods, reason = "a test has no settings")]
    let release = PathBuf::from(std::env::var("MUSTER_RELEASE_BIN").expect("run by tests/run upgrade"));
    let mut cluster =
        Cluster::start_with(3, |config| quick_checks(config).with_program(Some(release.clone())));
    wait_all_up(&cluster);
    wait_for_leader(&cluster, 3);
    let target = HttpTarget::open(200);
    let instance = register(cluster.node(0), &target);
    // The checking member is upgraded first, so that the older members receive its facts.
    let explain = format!("/nacos/v3/admin/muster/explain?{instance}&aggregation=false");
    let first = eventually(ELECTION_TIMEOUT, || {
        let checks = |index: &usize| cluster.node(*index).get(&explain).value()["data"]["judgedHere"] == true;
        cluster.running().find(checks).ok_or_else(|| "no member checks it".to_owned())
    });
    let expected = json!({"muster.fact.status": "200"});
    wait_all_list(&cluster, &expected);
    for offset in 0..3 {
        cluster.upgrade((first + offset) % 3);
        wait_for_leader(&cluster, 3);
        wait_all_up(&cluster);
        let probes = target.requests().len();
        eventually(ELECTION_TIMEOUT, || {
            ensure(target.requests().len() > probes + 10, || "few probes".into())
        });
        wait_all_list(&cluster, &expected);
    }
}
