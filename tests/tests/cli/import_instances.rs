//! Instances under `muster import --follow`, with a second node in the place of Nacos.

use super::DEADLINE;
use super::import::start;
use muster_tests::grpc::SETUP;
use muster_tests::process::{Process, wait_for_line};
use muster_tests::wait::ensure;
use muster_tests::{Config, Grpc, Node, encode, eventually};
use serde_json::{Value, json};

/// Starts a node without the restart hold, during which it hides shrinking lists and does not know who has left.
fn start_node() -> Node {
    Node::with(Config::new().text("naming", "restart-hold", "0s"))
}

fn follow(node: &Node, source: &Node, flags: &str) -> Process {
    let line = format!("http://127.0.0.1:{} --follow --skip-users --interval 100ms{flags}", source.port());
    let follower = start(node, &line);
    wait_for_line(&follower.log, "caught up", DEADLINE);
    follower
}

fn send(client: &Grpc, kind: &str, port: u16, weight: f64) {
    let instance = json!({"ip": "127.0.0.1", "port": port, "weight": weight, "healthy": true, "enabled": true,
        "ephemeral": true, "clusterName": "east", "metadata": {"version": "1"}});
    let body = json!({"namespace": "public", "groupName": "DEFAULT_GROUP", "serviceName": "web", "type": kind,
        "instance": instance});
    client.call("InstanceRequest", &body.to_string()).ok("InstanceResponse");
}

fn provider(node: &Node, port: u16, weight: f64) -> Grpc {
    let client = Grpc::connect(node.grpc()).set_up(SETUP);
    send(&client, "registerInstance", port, weight);
    client
}

/// Returns the port, weight and `lane` of each instance, and whether it is an exported instance.
fn listed(node: &Node) -> Value {
    let list = node.get("/nacos/v1/ns/instance/list?serviceName=web&clusters=east").json();
    let view = |host: &Value| {
        json!([
            host["port"],
            host["weight"],
            host["metadata"]["lane"],
            host["metadata"]["muster.copy"].is_string()
        ])
    };
    list["hosts"].as_array().expect("hosts").iter().map(view).collect()
}

#[track_caller]
fn wait_for(node: &Node, expected: &Value) {
    eventually(DEADLINE, || ensure(listed(node) == *expected, || listed(node).to_string()));
}

#[test]
fn values_of_operators_survive_the_move_and_those_of_clients_stay_theirs() {
    let (source, node) = (start_node(), start_node());
    let _providers = [provider(&source, 1, 1.0), provider(&source, 2, 0.5)];
    let (instance, lane) =
        ("serviceName=web&ip=127.0.0.1&port=1&clusterName=east", encode(r#"{"lane":"gray"}"#));
    source.put(format!("/nacos/v1/ns/instance?{instance}&weight=0&metadata={lane}")).ok();
    let _follower = follow(&node, &source, "");
    let moved = [provider(&node, 1, 1.0), provider(&node, 2, 0.5)];
    send(&moved[1], "registerInstance", 2, 7.0);
    assert_eq!(listed(&node), json!([[1, 0.0, "gray", false], [2, 7.0, null, false]]));
}

#[test]
fn restart_of_the_command_takes_nothing_from_any_list() {
    let (source, node) = (start_node(), start_node());
    let _providers = [provider(&source, 1, 1.0), provider(&node, 2, 2.0)];
    let stopping = provider(&node, 3, 3.0);
    let mut first = follow(&node, &source, " --two-way");
    let consumers = [&source, &node].map(|side| {
        let consumer = Grpc::connect(side.grpc()).set_up(SETUP);
        let subscribe = r#"{"groupName":"DEFAULT_GROUP","serviceName":"web","subscribe":true}"#;
        assert_eq!(consumer.call("SubscribeServiceRequest", subscribe).hosts().len(), 3);
        consumer
    });
    first.terminate();
    assert!(first.wait(DEADLINE).success(), "{}", first.log.text());

    // The second command must find out what happened meanwhile.
    send(&stopping, "deregisterInstance", 3, 3.0);
    let _late = provider(&source, 4, 4.0);
    let _second = follow(&node, &source, " --two-way");
    let expected = ["127.0.0.1:1=true", "127.0.0.1:2=true", "127.0.0.1:4=true"];
    for consumer in consumers {
        consumer.wait_push(DEADLINE, "web", &expected);
        for hosts in consumer.received_of("NotifySubscriberRequest").iter().map(|push| push.hosts()) {
            let count = |host: &str| hosts.iter().filter(|listed| *listed == host).count();
            assert_eq!([count(expected[0]), count(expected[1])], [1, 1], "{hosts:?}");
        }
    }
}

#[test]
fn provider_that_returns_to_an_edited_export_is_not_taken_for_one() {
    let (source, node) = (start_node(), start_node());
    let moving = provider(&node, 1, 1.0);
    let follower = follow(&node, &source, " --two-way");
    // It would undo the edit.
    follower.signal("STOP");
    // As Nacos's console does, send back all the metadata that is shown.
    let shown = source.get("/nacos/v1/ns/instance/list?serviceName=web").json();
    let metadata = encode(&shown["hosts"][0]["metadata"].to_string());
    let instance = "serviceName=web&ip=127.0.0.1&port=1&clusterName=east";
    source.put(format!("/nacos/v1/ns/instance?{instance}&weight=3&metadata={metadata}")).ok();
    let _returned = provider(&source, 1, 1.0);
    follower.signal("CONT");
    send(&moving, "deregisterInstance", 1, 1.0);
    wait_for(&node, &json!([[1, 3.0, null, false]]));
}
