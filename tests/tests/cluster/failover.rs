//! Acknowledged registrations, deregistrations and heartbeats take effect when a member or a link fails.

use muster_tests::cli::muster_at;
use muster_tests::grpc::SETUP;
use muster_tests::observe::{member_states, ports, wait_all_list_ports, wait_all_up, wait_for_leader};
use muster_tests::target::HttpTarget;
use muster_tests::wait::{ensure, pause};
use muster_tests::{Cluster, Grpc, Node, Stopwatch, eventually, name, never};
use serde_json::{Value, json};
use std::time::Duration;

/// Generous, and well below the 180 s after which a retained instance expires by itself.
const DEADLINE: Duration = Duration::from_secs(60);

fn connect(node: &Node) -> Grpc {
    Grpc::connect(node.grpc()).set_up(SETUP)
}

fn write(client: &Grpc, kind: &str, service: &str, port: u16, version: &str) {
    let instance = json!({"ip": "127.0.0.1", "port": port, "weight": 1.0, "healthy": true, "enabled": true,
        "ephemeral": true, "clusterName": "DEFAULT", "metadata": {"v": version}});
    let body = json!({"namespace": "public", "groupName": "DEFAULT_GROUP", "serviceName": service, "type": kind,
        "instance": instance});
    client.call("InstanceRequest", &body.to_string()).ok("InstanceResponse");
}

fn register(client: &Grpc, service: &str, port: u16, version: &str) {
    write(client, "registerInstance", service, port, version);
}

fn deregister(client: &Grpc, service: &str, port: u16) {
    write(client, "deregisterInstance", service, port, "");
}

fn subscribe(node: &Node, service: &str) -> Grpc {
    let client = connect(node);
    client.subscribe(service, "");
    client
}

fn list(node: &Node, service: &str) -> Value {
    node.get(format!("/nacos/v1/ns/instance/list?serviceName={service}")).json()
}

/// Returns the metadata `v` of each host of a list.
fn versions(list: &Value) -> Vec<&str> {
    let hosts = list["hosts"].as_array().into_iter().flatten();
    hosts.filter_map(|host| host["metadata"]["v"].as_str()).collect()
}

#[track_caller]
fn wait_pushed(subscriber: &Grpc, expected: &[&str]) {
    subscriber.wait_for(DEADLINE, |push| {
        push.kind == "NotifySubscriberRequest" && versions(&push.json["serviceInfo"]) == expected
    });
}

#[test]
fn the_newest_of_two_connections_to_one_node_is_listed_and_pushed() {
    let (node, service) = (Node::start(), name("orders"));
    let (old, new) = (connect(&node), connect(&node));
    register(&old, &service, 5, "old");
    let subscriber = subscribe(&node, &service);
    wait_pushed(&subscriber, &["old"]);
    register(&new, &service, 5, "new");
    assert_eq!(versions(&list(&node, &service)), ["new"]);
    wait_pushed(&subscriber, &["new"]);
}

/// Returns a cluster whose first member was killed while it held a connection with an instance at port 5.
fn cluster_after_crash(service: &str) -> Cluster {
    let mut cluster = Cluster::start(3);
    wait_all_up(&cluster);
    let client = connect(cluster.node(0));
    register(&client, service, 5, "old");
    wait_all_list_ports(&cluster, service, &[5], DEADLINE);
    cluster.kill(0);
    cluster
}

#[test]
fn a_registration_after_a_failover_is_listed_and_pushed_by_all_members() {
    let service = name("orders");
    let mut cluster = cluster_after_crash(&service);
    let subscriber = subscribe(cluster.node(2), &service);
    wait_pushed(&subscriber, &["old"]);
    let client = connect(cluster.node(1));
    register(&client, &service, 5, "new");
    assert_eq!(versions(&list(cluster.node(1), &service)), ["new"]);
    wait_pushed(&subscriber, &["new"]);
    cluster.revive(0);
    cluster.wait_all_ready();
    eventually(DEADLINE, || {
        let lists: Vec<Value> = cluster.all().map(|node| list(node, &service)).collect();
        ensure(lists.iter().all(|list| versions(list) == ["new"]), || format!("{lists:?}"))
    });
}

#[test]
fn a_drain_does_not_count_an_instance_that_another_member_retains() {
    let drain = |node: &Node, expected_code, expected_text| {
        eventually(DEADLINE, || {
            let (code, text) = muster_at(node, &["instance", "drain", "127.0.0.1:6", "--dry-run"]);
            ensure(code == Some(expected_code) && text.contains(expected_text), || text)
        });
    };
    // Longer than the deadline, so that no refusal is due to an expiry.
    let cluster = Cluster::start_with(3, |config| config.text("naming", "reconnect-grace", "120s"));
    wait_all_up(&cluster);
    let survivor = connect(cluster.node(2));
    let service = name("orders");
    register(&survivor, &service, 6, "survivor");

    // The client leaves two members in turn.
    for member in [cluster.node(0), cluster.node(1)] {
        let leaving = connect(member);
        register(&leaving, &service, 5, "leaving");
        cluster.all().for_each(|node| drain(node, 0, "Would disable"));
        member.post("/nacos/v3/admin/core/loader/reloadCurrent?count=0").data();
        leaving.wait_for(DEADLINE, |message| message.kind == "ConnectResetRequest");
        drop(leaving);
        for node in cluster.all() {
            drain(node, 1, "other instances: 1 departing");
            let (_, listed) = muster_at(node, &["instance", "list", &service]);
            assert!(listed.contains("retained"), "{listed}");
            assert_eq!(ports(node, &service), [5, 6]);
        }
    }

    let restarted = connect(cluster.node(2));
    register(&restarted, &service, 5, "restarted");
    drain(cluster.node(2), 0, "Would disable");
}

#[test]
fn a_deregistration_after_a_failover_takes_effect() {
    let service = name("orders");
    let cluster = cluster_after_crash(&service);
    let subscriber = subscribe(cluster.node(2), &service);
    wait_pushed(&subscriber, &["old"]);
    deregister(&connect(cluster.node(1)), &service, 5);
    wait_all_list_ports(&cluster, &service, &[], DEADLINE);
    wait_pushed(&subscriber, &[]);
}

#[test]
fn instances_of_a_stopped_member_stay_only_for_the_reconnect_grace() {
    const GRACE: Duration = Duration::from_secs(5);
    let mut cluster = Cluster::start_with(3, |config| config.text("naming", "reconnect-grace", "5s"));
    wait_all_up(&cluster);
    let (client, service) = (connect(cluster.node(0)), name("orders"));
    register(&client, &service, 5, "old");
    wait_all_list_ports(&cluster, &service, &[5], DEADLINE);
    let clock = Stopwatch::start();
    cluster.stop(0);
    eventually(DEADLINE, || {
        let seen: Vec<_> = cluster.all().map(|node| ports(node, &service)).collect();
        assert!(seen == [[5], [5]] || clock.elapsed() >= GRACE, "removed within the grace: {seen:?}");
        ensure(seen.iter().all(Vec::is_empty), || format!("{seen:?}"))
    });
}

#[test]
fn broken_link_keeps_heartbeating_instances_healthy() {
    const TIMEOUT: Duration = Duration::from_secs(12);
    let (cluster, service) = (Cluster::start(3), name("orders"));
    wait_all_up(&cluster);
    // With this many, some are almost certainly owned by the other end of the link.
    let all: Vec<u64> = (8_000..8_024).collect();
    // A member that cannot reach the leader would withdraw.
    let leader = wait_for_leader(&cluster, 3);
    let ends = [(leader + 1) % 3, (leader + 2) % 3];
    let node_of = |port: u64| cluster.node(ends[usize::from(port.is_multiple_of(2))]);
    let instance = |port: u64| format!("serviceName={service}&ip=127.0.0.1&port={port}");
    let beat_and_check = || {
        for &port in &all {
            let reply = node_of(port).put(format!("/nacos/v1/ns/instance/beat?{}", instance(port))).value();
            assert_eq!(reply["code"], 10_200);
        }
        for node in cluster.all() {
            let list = list(node, &service);
            let mut hosts = list["hosts"].as_array().into_iter().flatten();
            assert!(hosts.all(|host| host["healthy"] == true), "{list}");
        }
        pause(Duration::from_millis(300));
    };
    let metadata = format!("preserved.heart.beat.timeout%3D{}", TIMEOUT.as_millis());
    for &port in &all {
        node_of(port).post(format!("/nacos/v1/ns/instance?{}&metadata={metadata}", instance(port))).ok();
    }
    eventually(DEADLINE, || {
        beat_and_check();
        ensure(cluster.all().all(|node| ports(node, &service) == all), || "not listed everywhere".to_owned())
    });
    cluster.cut_link(ends[0], ends[1]);
    eventually(DEADLINE, || {
        beat_and_check();
        let seen = ends.map(|end| member_states(cluster.node(end)));
        ensure(seen.iter().all(|states| states.iter().any(|state| state == "DOWN")), || format!("{seen:?}"))
    });
    // The ends of the link now disagree with the third member about ownership.
    never(TIMEOUT + TIMEOUT / 3, || {
        beat_and_check();
        ensure(cluster.all().all(|node| ports(node, &service) == all), || {
            "an instance was removed".to_owned()
        })
    });
}

#[test]
fn a_sole_survivor_acts_on_its_own_probes_and_asks_its_clients_to_move() {
    let mut cluster = Cluster::start(3);
    wait_all_up(&cluster);
    wait_for_leader(&cluster, 3);
    let service = name("survivor");
    let targets = [HttpTarget::open(200), HttpTarget::open(200)];
    let providers = [connect(cluster.node(0)), connect(cluster.node(1))];
    register(&providers[0], &service, targets[0].port, "own");
    register(&providers[1], &service, targets[1].port, "other");
    let (code, output) = muster_at(cluster.node(0), &["service", "check", &service, "HTTP", "path=/"]);
    assert_eq!(code, Some(0), "{output}");
    let subscriber = subscribe(cluster.node(0), &service);
    for address in targets.each_ref().map(|target| format!("127.0.0.1:{}", target.port)) {
        let (code, output) = muster_at(cluster.node(0), &["instance", "wait", &service, &address]);
        assert_eq!(code, Some(0), "{output}");
    }
    (1..3).for_each(|member| cluster.kill(member));

    targets[1].set_status(500);
    wait_pushed(&subscriber, &["own"]);
    subscriber.clear_received();
    targets[1].set_status(200);
    subscriber.wait_for(DEADLINE, |push| versions(&push.json["serviceInfo"]).len() == 2);

    // Only a connection that is a minute old is asked.
    providers[0].wait_for(2 * DEADLINE, |message| message.kind == "ConnectResetRequest");
    drop(providers);
    cluster.node(0).get("/nacos/actuator/health/readiness").has(200, "UP");
    never(Duration::from_secs(2), || {
        let listed = ports(cluster.node(0), &service);
        ensure(listed.len() == 2, || format!("{listed:?}"))
    });
}
