//! Queries for the state of cluster nodes, and helpers that wait for an expected state.

use crate::wait::ensure;
use crate::{Cluster, Grpc, Node, eventually};
use serde_json::Value;
use std::time::Duration;

/// Timeout for events that take milliseconds on an idle machine.
pub const SHORT_TIMEOUT: Duration = Duration::from_secs(20);
/// Timeout for events that require a leader election.
pub const ELECTION_TIMEOUT: Duration = Duration::from_secs(40);

/// The ports of a service's instances.
pub fn ports(node: &Node, service: &str) -> Vec<u64> {
    list_ports(node, &format!("/nacos/v1/ns/instance/list?serviceName={service}"))
}

/// Returns the listed instances, or none if the node refuses the list for the state of its durable data.
fn list_hosts(node: &Node, target: &str) -> Vec<Value> {
    let reply = node.get(target);
    if reply.status == 503 {
        reply.has(503, "the durable data of this node is ");
        return Vec::new();
    }
    reply.value()["hosts"].as_array().cloned().unwrap_or_default()
}

fn list_ports(node: &Node, target: &str) -> Vec<u64> {
    let hosts = list_hosts(node, target);
    let mut ports: Vec<u64> = hosts.iter().filter_map(|host| host["port"].as_u64()).collect();
    ports.sort_unstable();
    ports
}

/// The addresses of a service's instances.
pub fn hosts(node: &Node, service: &str) -> Vec<String> {
    let hosts = list_hosts(node, &format!("/nacos/v1/ns/instance/list?serviceName={service}"));
    hosts.iter().filter_map(|host| host["ip"].as_str().map(str::to_owned)).collect()
}

/// Waits until all nodes list only this instance.
#[track_caller]
pub fn wait_all_list_host(cluster: &Cluster, service: &str, ip: &str) {
    eventually(SHORT_TIMEOUT, || {
        let seen: Vec<Vec<String>> = cluster.all().map(|node| hosts(node, service)).collect();
        ensure(seen.iter().all(|hosts| *hosts == [ip]), || format!("{seen:?}, not {ip}"))
    });
}

/// Like [`ports`], with a strongly consistent read.
pub fn ports_strong(node: &Node, service: &str) -> Vec<u64> {
    list_ports(node, &format!("/nacos/v1/ns/instance/list?serviceName={service}&consistency=strong"))
}

/// Waits until all nodes list exactly these ports.
#[track_caller]
pub fn wait_all_list_ports(cluster: &Cluster, service: &str, expected: &[u64], deadline: Duration) {
    eventually(deadline, || {
        let seen: Vec<Vec<u64>> = cluster.all().map(|node| ports(node, service)).collect();
        ensure(seen.iter().all(|ports| ports == expected), || format!("{seen:?}, not {expected:?}"))
    });
}

fn members(node: &Node) -> Vec<Value> {
    node.get("/nacos/v1/core/cluster/nodes").value()["data"].as_array().cloned().unwrap_or_default()
}

/// Returns the sorted member addresses that `node` lists.
pub fn listed_members(node: &Node) -> Vec<String> {
    let mut all: Vec<String> =
        members(node).iter().filter_map(|member| member["address"].as_str().map(str::to_owned)).collect();
    all.sort();
    all
}

/// Returns the member states that `node` reports.
pub fn member_states(node: &Node) -> Vec<String> {
    members(node).iter().filter_map(|member| member["state"].as_str().map(str::to_owned)).collect()
}

/// Waits until every node reports exactly the running nodes, all `UP`.
#[track_caller]
pub fn wait_all_up(cluster: &Cluster) {
    let count = cluster.all().count();
    eventually(SHORT_TIMEOUT, || {
        let seen: Vec<_> = cluster.all().map(member_states).collect();
        ensure(seen.iter().all(|states| *states == vec!["UP"; count]), || format!("{seen:?}"))
    });
}

/// Returns the node's own `raftMetaData` for persistent instances.
pub fn raft_metadata(node: &Node) -> Value {
    let this_node = node.get("/nacos/v1/core/cluster/self").value();
    this_node["data"]["extendInfo"]["raftMetaData"]["metaDataMap"]["naming_persistent_service_v2"].clone()
}

/// Waits until all running nodes agree on the leader and the member count. Returns the leader's index.
#[track_caller]
pub fn wait_for_leader(cluster: &Cluster, members: usize) -> usize {
    eventually(ELECTION_TIMEOUT, || {
        let seen: Vec<(usize, Value)> =
            cluster.running().map(|index| (index, raft_metadata(cluster.node(index)))).collect();
        let leader_address =
            seen.first().and_then(|(_, metadata)| metadata["leader"].as_str()).unwrap_or_default().to_owned();
        let agree = seen.iter().all(|(_, metadata)| {
            metadata["leader"] == *leader_address
                && metadata["raftGroupMember"].as_array().is_some_and(|all| all.len() == members)
        });
        let leader_index = cluster
            .running()
            .find(|index| leader_address == format!("127.0.0.1:{}", cluster.node(*index).port() - 1_000));
        leader_index.filter(|_| agree).ok_or_else(|| format!("{seen:?}"))
    })
}

/// Waits until `node` reports this fitness.
#[track_caller]
pub fn wait_for_fitness(node: &Node, expected: &str) {
    eventually(Duration::from_secs(60), || {
        let status = node.get("/nacos/v3/admin/muster/status").data();
        ensure(status["fitness"] == expected, || {
            format!("{}, not {expected}: {}", status["fitness"], status["ready"])
        })
    });
}

/// Asserts that `node` is not ready, and takes no clients of either protocol.
#[track_caller]
pub fn assert_withdrawn(node: &Node) {
    assert_eq!(node.get("/nacos/actuator/health/readiness").status, 503);
    node.post("/nacos/v1/ns/instance?serviceName=web&ip=127.0.0.1&port=80").has(503, "Ask another member");
    Grpc::connect(node.grpc()).call("ServerCheckRequest", "{}").fails("ErrorResponse", 500, 300);
}
