//! Replication and durability of persistent instances.

use muster_tests::observe::{
    SHORT_TIMEOUT, ports, ports_strong, wait_all_list_ports, wait_all_up, wait_for_leader,
};

use muster_tests::wait::ensure;
use muster_tests::{Cluster, Node, Request, eventually, name};
use serde_json::json;
use std::time::Duration;

/// Registers a persistent instance and returns whether the write was acknowledged.
fn try_register(node: &Node, service: &str, port: u64) -> bool {
    let target =
        format!("/nacos/v1/ns/instance?serviceName={service}&ip=127.0.0.9&port={port}&ephemeral=false");
    node.try_send(&Request::new("POST", target)).is_ok_and(|reply| reply.status == 200 && reply.body == "ok")
}

#[track_caller]
fn register_with_retry(node: &Node, service: &str, port: u64) {
    eventually(SHORT_TIMEOUT, || {
        ensure(try_register(node, service, port), || format!("{port} was not acknowledged"))
    });
}

#[test]
fn n319_n345_n346_n347_n353_writes_are_replicated_and_survive_a_full_restart() {
    let mut cluster = Cluster::start(3);
    wait_all_up(&cluster);
    let leader_index = wait_for_leader(&cluster, 3);
    let service = name("db");
    let follower = cluster.node((leader_index + 1) % 3);
    for port in 3_306..3_309 {
        assert!(try_register(follower, &service, port));
        // A node reads its own writes immediately; other nodes do with a strong read.
        assert!(ports(follower, &service).contains(&port));
        assert!(ports_strong(cluster.node((leader_index + 2) % 3), &service).contains(&port));
    }
    let expected = [3_306, 3_307, 3_308];
    wait_all_list_ports(&cluster, &service, &expected, SHORT_TIMEOUT);
    follower.put(format!("/nacos/v1/ns/service?serviceName={service}&protectThreshold=0.4")).ok();
    let wrong = format!("/nacos/v1/ns/instance/list?serviceName={service}&consistency=eventual");
    follower.get(wrong).has(400, "consistency");

    for node in 0..3 {
        cluster.kill(node);
    }
    cluster.revive_all();
    wait_for_leader(&cluster, 3);
    wait_all_list_ports(&cluster, &service, &expected, SHORT_TIMEOUT);
    eventually(SHORT_TIMEOUT, || {
        let detail = |node: &Node| node.get(format!("/nacos/v1/ns/service?serviceName={service}")).value();
        let seen: Vec<_> = cluster.all().map(|node| detail(node)["protectThreshold"].clone()).collect();
        ensure(seen.iter().all(|threshold| *threshold == json!(0.4)), || format!("{seen:?}"))
    });
    register_with_retry(cluster.node(0), &service, 3_309);
}

#[test]
fn a_write_finds_what_another_member_has_just_acknowledged() {
    let cluster = Cluster::start(3);
    wait_all_up(&cluster);
    let index = wait_for_leader(&cluster, 3);
    let [leader, follower] = [0, 1].map(|next| cluster.node((index + next) % 3));
    let checker = muster_tests::encode(r#"{"type":"NONE"}"#);
    let edits = [
        ("PUT", "cluster", "ok"),
        ("PUT", "service", "ok"),
        ("PUT", "instance", "ok"),
        ("PATCH", "instance", "ok"),
        ("PUT", "instance/metadata/batch", "127.0.0.9"),
    ];
    for (round, (method, route, expected)) in edits.into_iter().cycle().take(20).enumerate() {
        let query = format!(
            "namespaceId=n{round}&serviceName=db&ip=127.0.0.9&port=80&ephemeral=false&clusterName=DEFAULT\
             &checkPort=80&useInstancePort4Check=true&healthChecker={checker}&protectThreshold=0&metadata=a%3Db"
        );
        let request = |method, route| Request::new(method, format!("/nacos/v1/ns/{route}?{query}"));
        let write_past_follower = |method, route| {
            follower.pause_while(|| {
                leader.send(&request(method, route)).ok();
            });
        };
        write_past_follower("POST", "instance");
        follower.send(&request(method, route)).has(200, expected);
        write_past_follower("PUT", "cluster");
        follower.put(format!("/nacos/v1/ns/health/instance?{query}&healthy=false")).ok();
        write_past_follower("DELETE", "instance");
        if round % 2 == 0 {
            follower.send(&request("DELETE", "service")).ok();
        } else {
            follower.delete(format!("/nacos/v1/console/namespaces?namespaceId=n{round}")).is(200, "true");
        }
    }
}

/// Partitions the leader and then a follower, which detect the partition differently.
#[test]
fn n349_n350_minority_accepts_ephemeral_and_rejects_persistent_writes() {
    let cluster = Cluster::start(3);
    wait_all_up(&cluster);
    check_minority_partition(&cluster, wait_for_leader(&cluster, 3));
    check_minority_partition(&cluster, (wait_for_leader(&cluster, 3) + 1) % 3);
}

fn check_minority_partition(cluster: &Cluster, index: usize) {
    let isolated = cluster.node(index);
    let majority = [1, 2].map(|next| cluster.node((index + next) % 3));
    let (durable, ephemeral) = (name("db"), name("web"));
    register_with_retry(isolated, &durable, 1);
    wait_all_list_ports(cluster, &durable, &[1], SHORT_TIMEOUT);

    cluster.isolate(index);
    let target = format!("/nacos/v1/ns/instance?serviceName={durable}&ip=127.0.0.9&port=2&ephemeral=false");
    // Until it steps down, the old leader only reports a timeout.
    eventually(Duration::from_secs(60), || {
        let reply =
            isolated.try_send(&Request::new("POST", target.clone())).map_err(|error| error.to_string())?;
        let reports_no_leader = reply.body.contains("did not find the Leader node");
        assert_eq!(reply.header("muster-error-reason") == Some(r#"{"code":"no-leader"}"#), reports_no_leader);
        ensure(reply.status == 500 && reports_no_leader, || format!("{} {}", reply.status, reply.body))
    });
    let strong = format!("/nacos/v1/ns/instance/list?serviceName={durable}&consistency=strong");
    isolated.get(strong).has(500, "Leader");
    isolated.post(format!("/nacos/v1/ns/instance?serviceName={ephemeral}&ip=127.0.0.9&port=7")).ok();
    assert_eq!(ports(isolated, &ephemeral), [7]);
    assert_eq!(ports(isolated, &durable), [1], "it keeps serving its local data");

    // The majority keeps accepting writes.
    register_with_retry(majority[0], &durable, 3);
    register_with_retry(majority[1], &durable, 4);
    cluster.heal(index);
    wait_for_leader(cluster, 3);
    eventually(SHORT_TIMEOUT, || {
        let seen: Vec<_> = cluster.all().map(|node| ports(node, &durable)).collect();
        // A write that timed out may have been committed, and must then be on all nodes.
        let is_valid = |ports: &Vec<u64>| *ports == [1, 3, 4] || *ports == [1, 2, 3, 4];
        ensure(is_valid(&seen[0]) && seen.iter().all(|ports| *ports == seen[0]), || format!("{seen:?}"))
    });
    wait_all_list_ports(cluster, &ephemeral, &[7], SHORT_TIMEOUT);
}
