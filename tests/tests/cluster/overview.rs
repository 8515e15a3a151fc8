//! The console's routes show the whole cluster on every member, also while members are down.

use muster_tests::grpc::SETUP;
use muster_tests::node::binary;
use muster_tests::observe::{wait_all_up, wait_for_leader};
use muster_tests::openapi::OpenApi;
use muster_tests::process::Process;
use muster_tests::target::HttpTarget;
use muster_tests::wait::{ensure, now_ms};
use muster_tests::{Cluster, Grpc, Node, encode, eventually};
use serde_json::{Value, json};
use std::process::Command;
use std::time::Duration;

const DEADLINE: Duration = Duration::from_secs(60);

/// Waits until the values at the pointers of `expected` are as given, and returns the response. Every response must
/// match its schema.
#[track_caller]
fn wait_for(document: &OpenApi, node: &Node, route: &str, expected: &Value) -> Value {
    let target = format!("/nacos/v3/admin/muster/{route}");
    eventually(DEADLINE, || {
        let reply = node.get(&target);
        ensure(reply.status == 200, || reply.body.clone())?;
        let data = document.data("GET", &target, &reply);
        let mut pairs = expected.as_object().expect("an object").iter();
        match pairs.find(|(pointer, value)| data.pointer(pointer).unwrap_or(&Value::Null) != *value) {
            Some((pointer, value)) => Err(format!("{pointer} is not {value}: {data}")),
            None => Ok(data),
        }
    })
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

#[test]
fn every_member_shows_the_whole_cluster_until_and_after_it_loses_its_quorum() {
    let mut cluster = Cluster::start_with(3, |config| {
        let config = config.text("health", "first-spread", "1s").text("health", "min-interval", "300ms");
        config.text("health", "max-interval", "600ms").text("health", "timeout", "20s")
    });
    wait_all_up(&cluster);
    let document = OpenApi::of(cluster.node(0));
    let target = HttpTarget::open(503);
    let instance = format!("serviceName=stock&ip=127.0.0.1&port={}", target.port);
    cluster.node(0).post(format!("/nacos/v1/ns/instance?{instance}&ephemeral=false")).ok();
    let check = format!(
        "clusterName=DEFAULT&checkPort=80&useInstancePort4Check=true&healthChecker={}",
        encode(r#"{"type":"HTTP"}"#)
    );
    cluster.node(0).put(format!("/nacos/v3/admin/ns/cluster?serviceName=stock&{check}")).data();
    let _clients = [0, 1, 2].map(|index| {
        let client = Grpc::connect(cluster.node(index).grpc()).set_up(SETUP);
        let body = json!({"namespace": "public", "groupName": "DEFAULT_GROUP", "serviceName": "stock", "subscribe": true});
        client.call("SubscribeServiceRequest", &body.to_string()).ok("SubscribeServiceResponse");
        client
    });
    for node in cluster.all() {
        shows_the_incident(&document, node, &instance);
        shows_all_members_up(&document, node);
    }

    let leader = wait_for_leader(&cluster, 3);
    let killed_at = now_ms();
    cluster.kill((leader + 1) % 3);
    shows_one_member_down(&document, cluster.node(leader), killed_at);
    cluster.kill((leader + 2) % 3);
    shows_no_quorum(&document, cluster.node(leader));
}

fn shows_the_incident(document: &OpenApi, node: &Node, instance: &str) {
    let wait = |route: &str, expected| wait_for(document, node, route, &expected);
    let overview = wait(
        "overview",
        json!({
            "/problems/0/code": "service-down", "/problems/0/service/subscribers": 3, "/problems/0/service/checkers": ["HTTP"],
            "/incident/instances/0/cause/kind": "check", "/incident/applications/0/subscribers": 3,
            "/cluster/membersUp": 3, "/cluster/connections": 3, "/missingMembers": null,
        }),
    );
    assert!(
        overview["incident"]["instances"][0]["cause"]["message"].as_str().expect("text").contains("503"),
        "{overview}"
    );
    wait(
        "services/detail?serviceName=stock",
        json!({"/instances/0/cause/checker": "HTTP", "/clusters/0/checked": true}),
    );
    wait(&format!("explain?{instance}"), json!({"/healthy": false, "/probe/passes": 0}));
    wait("services/subscribers?serviceName=stock", json!({"/subscribers/2/push/state": "acknowledged"}));
    let clients = wait("clients", json!({"/clients/2/subscriptions": 1, "/clients/3": null}));
    for client in items(&clients["clients"]) {
        let route = format!("clients/detail?clientId={}", client["clientId"].as_str().expect("text"));
        wait(&route, json!({"/client/member": client["member"], "/subscriptions/0/serviceName": "stock"}));
    }
}

fn shows_all_members_up(document: &OpenApi, node: &Node) {
    let quorum = json!({"available": true, "voters": 3, "up": 3, "needed": 2});
    eventually(DEADLINE, || {
        let data = wait_for(
            document,
            node,
            "members",
            &json!({"/quorum": quorum, "/lookup/type": "file", "/missingMembers": null}),
        );
        let checks: u64 =
            items(&data["members"]).filter_map(|member| member["details"]["checks"].as_u64()).sum();
        let is_complete = |member: &Value| {
            let is_leader = member["address"] == data["leader"];
            member["role"] == if is_leader { "leader" } else { "follower" }
                && member["lag"].is_null() == is_leader
                && member["ifStopped"]["election"] == is_leader
                && member["ifStopped"]["writes"] == "no-margin"
                && member["details"]["connections"] == 1
                && member["details"]["memoryBytes"].is_u64()
                && member["lastRefreshTime"].is_u64()
                && member["raftMetaData"].is_object()
        };
        ensure(
            checks == 1 && data["leaderSince"].is_u64() && items(&data["members"]).all(is_complete),
            || data.to_string(),
        )
    });
}

fn shows_one_member_down(document: &OpenApi, node: &Node, killed_at: u64) {
    let expected = json!({"/quorum/up": 2, "/quorum/available": true, "/problems/0/code": "member-down"});
    let data = wait_for(document, node, "members", &expected);
    let down = items(&data["members"]).find(|member| member["state"] == "DOWN").expect("one is down");
    assert!(down["role"].is_null() && down["ifStopped"].is_null() && down["voter"] == true, "{down}");
    assert!(down["downSince"].as_u64().is_some_and(|since| since.abs_diff(killed_at) < 60_000), "{down}");
    assert_eq!(
        items(&data["members"]).filter(|member| member["ifStopped"]["writes"] == "stop").count(),
        2,
        "{data}"
    );
    let missing = json!({"/missingMembers/0/member": down["address"], "/missingMembers/0/code": "unreachable", "/missingMembers/1": null});
    for route in [
        "overview",
        "services",
        "services/detail?serviceName=stock",
        "services/subscribers?serviceName=stock",
        "clients",
    ] {
        wait_for(document, node, route, &missing);
    }
    node.get("/nacos/v3/admin/muster/clients/detail?clientId=1_127.0.0.1_1").has(500, "may be connected to");
}

fn shows_no_quorum(document: &OpenApi, node: &Node) {
    let data = wait_for(
        document,
        node,
        "members",
        &json!({"/quorum/up": 1, "/leader": null, "/writesPossible": false}),
    );
    assert!(
        items(&data["members"]).all(|member| member["role"] != "leader" && member["lag"].is_null()),
        "{data}"
    );
    wait_for(document, node, "overview", &json!({"/problems/0/code": "no-quorum", "/services/total": 1}));
    eventually(DEADLINE, || {
        let mut command = Command::new(binary());
        command.args(["status", "--server", &format!("http://{}/nacos", node.addr)]);
        let (_, text) = Process::start(&mut command, None).finish(DEADLINE);
        let is_right =
            text.contains("no leader") && !text.contains("  leader  ") && !text.contains("raft remove");
        ensure(is_right, || text)
    });
}
