//! The health-check target allow-list. All addresses are loopback; the tests deny part of that range.

use crate::common::{SHORT_TIMEOUT, host, instance_body, secs};
use muster_tests::cli::muster_at;
use muster_tests::grpc::SETUP;
use muster_tests::node::binary;
use muster_tests::process::{TARGETS, run};
use muster_tests::target::TcpTarget;
use muster_tests::wait::ensure;
use muster_tests::{Config, Grpc, Node, encode, eventually};
use serde_json::Value;
use std::process::Command;

const DENIED_MESSAGE: &str =
    "may not dial 127.0.0.1 for health checks: the setting health.targets excludes it";

fn without_127_0_0_1() -> Config {
    Config::new().env(TARGETS, "loopback, !127.0.0.1, !::1")
}

#[test]
fn denied_target_is_rejected_by_every_api_with_a_reason() {
    let node = Node::with(without_127_0_0_1());
    let instance_query =
        |service: &str, ip: &str| format!("serviceName={service}&ip={ip}&port=1&ephemeral=false");
    for api in ["v1/ns", "v2/ns", "v3/admin/ns", "v3/client/ns"] {
        node.post(format!("/nacos/{api}/instance?{}", instance_query("db", "127.0.0.1")))
            .has(400, DENIED_MESSAGE);
        node.post(format!("/nacos/{api}/instance?{}", instance_query("db", "::ffff:127.0.0.1")))
            .has(400, DENIED_MESSAGE);
    }
    let body = instance_body("registerInstance", "db", "127.0.0.1", "").replace("true", "false");
    let response = Grpc::connect(node.grpc()).set_up(SETUP).call("PersistentInstanceRequest", &body);
    assert!(response.fails("ErrorResponse", 400, 400).contains(DENIED_MESSAGE), "{}", response.text);

    node.post(format!("/nacos/v1/ns/instance?{}", instance_query("db", "127.0.0.2"))).ok();
    node.put(format!("/nacos/v1/ns/instance?{}", instance_query("db", "127.0.0.1"))).has(400, DENIED_MESSAGE);
    node.put(format!("/nacos/v1/ns/instance?{}&weight=2", instance_query("db", "127.0.0.2"))).ok();
    assert_eq!(host(&node, "db")["ip"], "127.0.0.2");
    node.post("/nacos/v1/ns/instance?serviceName=web&ip=127.0.0.1&port=1").ok();
}

#[test]
fn checker_cannot_be_enabled_for_a_denied_target() {
    let node = Node::with(without_127_0_0_1());
    node.post("/nacos/v1/ns/service?serviceName=db").ok();
    let set = |api: &str, kind: &str| {
        let cluster = "serviceName=db&clusterName=DEFAULT&checkPort=80&useInstancePort4Check=true";
        let checker = encode(&format!(r#"{{"type":"{kind}"}}"#));
        node.put(format!("/nacos/{api}/ns/cluster?{cluster}&healthChecker={checker}"))
    };
    set("v1", "NONE").ok();
    node.post("/nacos/v1/ns/instance?serviceName=db&ip=127.0.0.1&port=1&ephemeral=false").ok();
    set("v1", "TCP").has(400, DENIED_MESSAGE);
    set("v3/admin", "HTTP").has(400, DENIED_MESSAGE);
}

/// An instance stored earlier, or registered by host name, keeps its health and is not probed.
#[test]
fn existing_denied_target_is_listed_and_explained_but_never_probed() {
    let target = TcpTarget::open();
    let mut node = Node::start();
    // A check without settings makes no connection that the target could count.
    assert_eq!(
        muster_at(&node, &["check", "bind", "TCP", "send=ping", "--instances", "persistent"]).0,
        Some(0)
    );
    let register = |node: &Node, service: &str, ip: &str| {
        let query = format!("serviceName={service}&ip={ip}&port={}&ephemeral=false", target.port);
        node.post(format!("/nacos/v1/ns/instance?{query}")).ok();
    };
    register(&node, "db", "127.0.0.1");
    eventually(secs(60.0), || ensure(target.accepted() > 0, || "not dialled yet".into()));
    node.stop();
    let before = target.accepted();
    node.start_again_with(without_127_0_0_1());
    register(&node, "named", "localhost");
    for (service, ip) in [("db", "127.0.0.1"), ("named", "localhost")] {
        let query = format!("serviceName={service}&ip={ip}&port={}", target.port);
        let probe = eventually(secs(60.0), || {
            let explanation: Value = node.get(format!("/nacos/v3/admin/muster/explain?{query}")).data();
            let probe = explanation["probe"].clone();
            ensure(probe["inconclusive"].as_u64() >= Some(2), || explanation.to_string()).map(|()| probe)
        });
        assert_eq!(probe["last"]["code"], "host.off-limits", "{probe}");
        assert!(
            probe["last"]["message"].as_str().is_some_and(|reason| reason.contains("health.targets")),
            "{probe}"
        );
        assert_eq!(host(&node, service)["healthy"], true);
    }
    let server = format!("http://127.0.0.1:{}/nacos", node.port());
    let instance = format!("127.0.0.1:{}", target.port);
    let explanation = run(
        Command::new(binary()).args(["explain", "instance", "db", &instance, "--server", &server]),
        SHORT_TIMEOUT,
    );
    assert!(
        explanation.contains("inconclusive host.off-limits") && explanation.contains(DENIED_MESSAGE),
        "{explanation}"
    );
    assert_eq!(target.accepted(), before, "it was dialled");
}
