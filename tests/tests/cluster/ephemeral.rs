//! Replication of ephemeral instances.

use muster_tests::observe::{SHORT_TIMEOUT, member_states, ports, wait_all_list_ports, wait_all_up};
use muster_tests::requests::register;
use muster_tests::wait::ensure;
use muster_tests::{Cluster, Node, eventually, name, never};
use serde_json::{Value, json};
use std::time::Duration;

/// Allows for 30 s of missed heartbeats and the removal that follows.
const EXPIRY_TIMEOUT: Duration = Duration::from_secs(75);

/// Registers an instance that stays for three minutes without heartbeats.
fn register_lasting(node: &Node, service: &str, port: u16) {
    let lasting = "preserved.heart.beat.timeout%3D600000,preserved.ip.delete.timeout%3D600000";
    let instance = format!("serviceName={service}&ip=127.0.0.5&port={port}");
    node.post(format!("/nacos/v1/ns/instance?{instance}&metadata={lasting}")).ok();
}

fn deregister(node: &Node, service: &str, port: u16) {
    node.delete(format!("/nacos/v1/ns/instance?serviceName={service}&ip=127.0.0.5&port={port}")).ok();
}

/// Sends a light heartbeat and returns the response code.
fn heartbeat(node: &Node, service: &str, port: u16) -> Value {
    let target = format!("/nacos/v1/ns/instance/beat?serviceName={service}&ip=127.0.0.5&port={port}");
    node.put(target).value()["code"].clone()
}

#[test]
fn n307_n318_n328_n329_instances_are_replicated_to_all_nodes() {
    let cluster = Cluster::start(3);
    wait_all_up(&cluster);
    let service = name("orders");
    for port in 8_000..8_003 {
        register(cluster.node(usize::from(port - 8_000)), &service, "127.0.0.5", port, "");
    }
    wait_all_list_ports(&cluster, &service, &[8_000, 8_001, 8_002], SHORT_TIMEOUT);
    // Deregister at a different node.
    deregister(cluster.node(2), &service, 8_000);
    wait_all_list_ports(&cluster, &service, &[8_001, 8_002], SHORT_TIMEOUT);
}

#[test]
fn member_that_started_alone_has_all_instances_once_it_is_ready() {
    let mut cluster = Cluster::start(3);
    wait_all_up(&cluster);
    let service = name("orders");
    for (node, port) in cluster.all().zip(8_000..) {
        register_lasting(node, &service, port);
    }
    wait_all_list_ports(&cluster, &service, &[8_000, 8_001, 8_002], SHORT_TIMEOUT);
    let last_known = cluster.node(2).data().join("remembered.jsonl");
    cluster.kill(2);
    std::fs::write(last_known, "").unwrap();
    cluster.isolate(2);
    cluster.revive(2);
    cluster.heal(2);
    cluster.wait_all_ready();
    assert_eq!(ports(cluster.node(2), &service), [8_000, 8_001, 8_002]);
}

#[test]
fn n317_n336_instances_survive_a_node_crash() {
    // The restarted node ignores its last known instances only if the hold of the others has ended.
    let mut cluster = Cluster::start_with(3, |config| config.text("naming", "restart-hold", "30s"));
    wait_all_up(&cluster);
    let service = name("orders");
    for port in 8_000..8_009 {
        register(cluster.node(2), &service, "127.0.0.5", port, "");
    }
    let all: Vec<u64> = (8_000..8_009).collect();
    wait_all_list_ports(&cluster, &service, &all, SHORT_TIMEOUT);
    cluster.kill(2);
    eventually(SHORT_TIMEOUT, || {
        let seen = [member_states(cluster.node(0)), member_states(cluster.node(1))];
        let down = |states: &Vec<String>| states.iter().filter(|state| *state == "DOWN").count() == 1;
        ensure(seen.iter().all(down), || format!("{seen:?}"))
    });
    // Heartbeats go to nodes that may not be responsible for the instance, and none is lost. N105: only the
    // responsible node evaluates heartbeats.
    never(Duration::from_secs(35), || {
        for port in 8_000..8_008 {
            let code = heartbeat(cluster.node(usize::from(port % 2)), &service, port);
            ensure(code == json!(10_200), || format!("beat of {port}: {code}"))?;
        }
        let seen = [ports(cluster.node(0), &service), ports(cluster.node(1), &service)];
        ensure(seen.iter().all(|ports| ports[..8] == all[..8]), || format!("{seen:?}"))
    });
    // The silent instance expires on both nodes, and the restarted node syncs before it is ready.
    let rest = &all[..8];
    eventually(EXPIRY_TIMEOUT, || {
        (8_000..8_008).for_each(|port| drop(heartbeat(cluster.node(0), &service, port)));
        let seen = [ports(cluster.node(0), &service), ports(cluster.node(1), &service)];
        ensure(seen.iter().all(|ports| ports == rest), || format!("{seen:?}"))
    });
    cluster.revive(2);
    cluster.wait_all_ready();
    assert_eq!(ports(cluster.node(2), &service), rest);
    assert!(!cluster.node(2).log().contains("last-known instances"), "{}", cluster.node(2).log());
    wait_all_up(&cluster);
}

#[test]
fn partitioned_node_accepts_writes_and_converges() {
    let cluster = Cluster::start(3);
    wait_all_up(&cluster);
    let service = name("orders");
    register(cluster.node(0), &service, "127.0.0.5", 8_000, "");
    wait_all_list_ports(&cluster, &service, &[8_000], SHORT_TIMEOUT);
    cluster.isolate(2);
    register(cluster.node(0), &service, "127.0.0.5", 8_001, "");
    register(cluster.node(2), &service, "127.0.0.5", 8_002, "");
    deregister(cluster.node(1), &service, 8_000);
    eventually(SHORT_TIMEOUT, || {
        let seen: Vec<_> = cluster.all().map(|node| ports(node, &service)).collect();
        ensure(seen == [vec![8_001], vec![8_001], vec![8_000, 8_002]], || format!("{seen:?}"))
    });
    cluster.heal(2);
    wait_all_list_ports(&cluster, &service, &[8_001, 8_002], SHORT_TIMEOUT);
    wait_all_up(&cluster);
}

/// Every member serves its last-known instances during the restart hold, then only those registered again.
#[test]
fn a_restart_of_all_members_at_once_leaves_no_gap() {
    // The hold of the first member must outlast three starts and an election.
    let mut cluster = Cluster::start_with(3, |config| config.text("naming", "restart-hold", "40s"));
    wait_all_up(&cluster);
    let service = name("orders");
    let all = [8_000, 8_001, 8_002];
    for port in 8_000..8_003 {
        register(cluster.node(usize::from(port - 8_000)), &service, "127.0.0.5", port, "");
    }
    wait_all_list_ports(&cluster, &service, &all, SHORT_TIMEOUT);
    // A kill may lose the changes of the last second.
    eventually(SHORT_TIMEOUT, || {
        let has_persisted = |node: &Node| {
            let text = std::fs::read_to_string(node.data().join("remembered.jsonl")).unwrap_or_default();
            all.iter().all(|port| text.contains(&port.to_string())) && text.contains(&*service)
        };
        ensure(cluster.all().all(has_persisted), || "not all members have persisted their lists".to_owned())
    });
    (0..3).for_each(|node| cluster.kill(node));
    cluster.revive_all();
    for node in cluster.all() {
        assert_eq!(
            ports(node, &service),
            all,
            "the last-known list is complete before any client registers again"
        );
    }
    register_lasting(cluster.node(1), &service, 8_001);
    wait_all_list_ports(&cluster, &service, &[8_001], Duration::from_secs(60));
}
