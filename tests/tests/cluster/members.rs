//! Member reports and cluster-wide changes.

use muster_tests::grpc::SETUP;
use muster_tests::observe::{
    SHORT_TIMEOUT, member_states, ports, wait_all_list_ports, wait_all_up, wait_for_leader,
};
use muster_tests::wait::ensure;
use muster_tests::{Cluster, Grpc, Request, eventually, name};
use serde_json::json;

#[test]
fn n312_n313_n320_http_report_returns_the_receiver_as_a_string() {
    let cluster = Cluster::start(2);
    wait_all_up(&cluster);
    let (one, other) = (cluster.node(0), cluster.node(1));
    let report = |ip: &str, port: i64| {
        let body = json!({"ip": ip, "port": port, "address": format!("{ip}:{port}"), "state": "UP"});
        one.send(&Request::new("POST", "/nacos/v1/core/cluster/report").json(&body)).value()
    };
    let response = report("127.0.0.1", i64::from(other.port()));
    let text = response["data"].as_str().expect("a member as text");
    let member: serde_json::Value = serde_json::from_str(text).expect("JSON");
    assert_eq!((&response["code"], &member["port"]), (&json!(200), &json!(one.port())));
    for (ip, port) in [("127.0.0.1", -1), ("", 8848)] {
        let response = report(ip, port);
        assert_eq!(
            (&response["code"], &response["message"]),
            (&json!(400), &json!("Node information is illegal"))
        );
    }
    assert_eq!(one.get("/nacos/v1/core/cluster/health").value()["data"], "UP");
}

#[test]
fn n330_n311_closing_a_connection_removes_its_instances_on_all_nodes() {
    let cluster = Cluster::start(3);
    wait_all_up(&cluster);
    let service = name("web");
    let client = Grpc::connect(cluster.node(1).grpc()).set_up(SETUP);
    client.wait_registered();
    let body = json!({
        "namespace": "public", "groupName": "DEFAULT_GROUP", "serviceName": service, "type": "registerInstance",
        "instance": {"ip": "10.0.0.7", "port": 80, "weight": 1.0, "healthy": true, "enabled": true, "ephemeral": true},
    });
    client.call("InstanceRequest", &body.to_string()).ok("InstanceResponse");
    wait_all_list_ports(&cluster, &service, &[80], SHORT_TIMEOUT);
    drop(client);
    wait_all_list_ports(&cluster, &service, &[], SHORT_TIMEOUT);
    // Reports continued, so no member is suspected.
    for node in cluster.all() {
        assert_eq!(member_states(node), ["UP"; 3]);
    }
}

#[test]
fn n355_switches_are_replicated_and_a_dead_member_can_be_removed() {
    let mut cluster = Cluster::start(3);
    wait_all_up(&cluster);
    let leader_index = wait_for_leader(&cluster, 3);
    cluster
        .node(leader_index)
        .put("/nacos/v1/ns/operator/switches?entry=distroThreshold&value=0.6&debug=false")
        .ok();
    eventually(SHORT_TIMEOUT, || {
        let get = |node: &muster_tests::Node| {
            node.get("/nacos/v1/ns/operator/switches").value()["distroThreshold"].clone()
        };
        let seen: Vec<_> = cluster.all().map(get).collect();
        ensure(seen.iter().all(|value| *value == json!(0.6)), || format!("{seen:?}"))
    });

    let removed = (leader_index + 1) % 3;
    let address = format!("127.0.0.1:{}", cluster.node(removed).port() - 1_000);
    cluster.kill(removed);
    let raft_command = |node: usize, command: &str| {
        let body = json!({"command": command, "value": address});
        cluster.node(node).send(&Request::new("POST", "/nacos/v3/admin/core/ops/raft").json(&body))
    };
    raft_command(leader_index, "transferLeader").has(400, "not available");
    raft_command(leader_index, "shuffle").has(400, "removePeer");
    raft_command((leader_index + 2) % 3, "removePeer").has(400, "is not the leader");
    raft_command(leader_index, "removePeer").data();
    wait_for_leader(&cluster, 2);
    raft_command(leader_index, "removePeer").has(400, "is not in the group");
    raft_command(leader_index, "doSnapshot").data();
    let service = name("db");
    let other = cluster.node((leader_index + 2) % 3);
    other
        .post(format!("/nacos/v1/ns/instance?serviceName={service}&ip=127.0.0.9&port=5&ephemeral=false"))
        .ok();
    assert_eq!(ports(other, &service), [5]);
}

#[test]
fn listed_members_bootstrap_one_group_although_one_member_is_expected() {
    let cluster = Cluster::start_with(3, |config| config.set("cluster", "bootstrap-expect", "1"));
    wait_for_leader(&cluster, 3);
}
