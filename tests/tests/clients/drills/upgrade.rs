//! Rolling upgrade from the previous release under write load.

use super::data_dirs::is_ready;
use super::load::poll_during;
use super::{drill, wait_all_up, wait_for_leader};
use muster_tests::client::{GO_GRPC, JAVA_3};
use muster_tests::node::binary;
use muster_tests::wait::{ensure, eventually, never};
use muster_tests::{Cluster, Http, Node, Request, name};
use std::path::PathBuf;
use std::process::Command;
use std::sync::Mutex;
use std::time::Duration;

/// Path of the last release's binary, which `tests/run upgrade` builds.
const RELEASE_BIN: &str = "MUSTER_RELEASE_BIN";
/// Number of requests that [`publish_everywhere`] sends to three members.
const PUBLISHES: usize = 21;
/// Longer than a difference between members must last to be reported.
const OBSERVATION_TIME: Duration = Duration::from_secs(20);

/// Returns the content of a configuration on every node.
fn contents(cluster: &Cluster, data_id: &str) -> Vec<String> {
    let path = format!("/nacos/v1/cs/configs?dataId={data_id}&group=G");
    cluster.all().map(|node| node.http().get(path.clone()).body).collect()
}

/// Publishes through every node, and returns how many requests were acknowledged.
fn publish_everywhere(cluster: &Cluster) -> usize {
    let publish = Request::new("POST", "/nacos/v1/cs/configs?dataId=history&group=G&content=x");
    (0..7).flat_map(|_| cluster.all()).filter(|node| node.send(&publish).status == 200).count()
}

/// Waits until every node has `count` history entries from [`publish_everywhere`].
fn wait_history_len(cluster: &Cluster, count: usize) {
    for node in cluster.all() {
        eventually(Duration::from_secs(60), || {
            let body = node
                .http()
                .get("/nacos/v1/cs/history?search=accurate&dataId=history&group=G&pageSize=200")
                .body;
            ensure(body.matches("opType").count() == count, || format!("not {count}: {body}"))
        });
    }
}

/// Asserts that `muster status` exits with 0 at every member, and keeps doing so.
fn assert_no_alarm(cluster: &Cluster) {
    let is_well = || {
        cluster.all().try_for_each(|node| {
            let server = format!("http://{}", node.addr);
            let output =
                Command::new(binary()).args(["status", "--server", &server]).output().expect("it starts");
            ensure(output.status.success(), || format!("{output:?}"))
        })
    };
    eventually(Duration::from_secs(60), is_well);
    never(OBSERVATION_TIME, is_well);
}

/// Members of the previous release would ignore the rule, and keep listing the host's instances.
fn assert_host_drain_waits_for_the_upgrade(node: &Node) {
    let server = format!("http://{}", node.addr);
    let drain = ["instance", "drain", "127.0.0.9", "--until-undo", "--force", "--server", &server];
    let output = Command::new(binary()).args(drain).output().expect("it starts");
    let names_the_cause = String::from_utf8_lossy(&output.stderr).contains("on every member");
    assert!(!output.status.success() && names_the_cause, "{output:?}");
}

#[test]
#[ignore = "needs the last release, which `tests/run upgrade` builds"]
fn rolling_upgrade_from_the_previous_release() {
    #[allow(clippy::disallowed_methods, reason = "a test has no settings")]
    let release = std::env::var(RELEASE_BIN).expect("run by tests/run upgrade");
    let cluster = Cluster::start_with(3, |config| config.with_program(Some(PathBuf::from(&release))));
    wait_all_up(&cluster);
    wait_for_leader(&cluster, 3);
    drill("upgrade three members in turn", cluster, &[(&JAVA_3, &GO_GRPC)], |cluster, load| {
        assert_eq!(publish_everywhere(cluster), PUBLISHES);
        // Every member must be ready all the time, except from its own stop until it is first ready again.
        let members: Vec<Http> = cluster.all().map(Node::http).collect();
        let restarting = Mutex::new(None);
        let set_restarting = |node| *restarting.lock().expect("no member has lost its readiness") = node;
        let assert_ready = || {
            let restarting = restarting.lock().expect("not poisoned");
            for (_, member) in members.iter().enumerate().filter(|(node, _)| Some(*node) != *restarting) {
                assert!(is_ready(member), "{} has lost its readiness", member.addr);
            }
        };
        poll_during(assert_ready, || {
            for node in 0..3 {
                load.record_event();
                set_restarting(Some(node));
                cluster.upgrade(node);
                cluster.wait_all_ready();
                set_restarting(None);
                wait_for_leader(cluster, 3);
                wait_all_up(cluster);
                load.wait_converged(cluster);
                assert_no_alarm(cluster);
                // The newest features of the previous release work beside its members.
                let checker = muster_tests::encode(r#"{"type":"SCRIPT","script":"now() > 0"}"#);
                let validate =
                    format!("/nacos/v3/admin/muster/check/validate?serviceName=s&healthChecker={checker}");
                cluster.node(0).post(validate).has(200, "stored");
                let scope = serde_json::json!({"namespace": format!("bound-{node}")});
                let check = serde_json::json!({"healthChecker": {"type": "TCP"}, "readiness": true});
                let binding = serde_json::json!({"scope": scope, "check": check});
                let bind = Request::new("POST", "/nacos/v3/admin/muster/check/bindings/bind").json(&binding);
                cluster.node(0).send(&bind).has(200, "TCP");
                if node < 2 {
                    assert_host_drain_waits_for_the_upgrade(cluster.node(0));
                }
                assert_eq!(publish_everywhere(cluster), PUBLISHES);
                wait_history_len(cluster, PUBLISHES * (node + 2));
            }
        });
        let data_id = name("upgraded");
        let publish = format!("/nacos/v1/cs/configs?dataId={data_id}&group=G&content=after");
        eventually(Duration::from_secs(60), || {
            let reply = cluster.node(0).send(&Request::new("POST", publish.clone()));
            ensure(reply.status == 200, || reply.body)
        });
        eventually(Duration::from_secs(60), || {
            let found = contents(cluster, &data_id);
            ensure(found.iter().all(|text| text == "after"), || format!("{found:?}"))
        });
    });
}
