//! Failure and maintenance drills under real client load: leaders are lost, and nodes are cloned, replaced
//! and added. The accident drill in `tests/production` covers the other faults.
//!
//! Each drill writes a report for `tests/drills`: acknowledged and lost writes, total and incorrect lists,
//! convergence time, and the longest gap between durable writes.

mod configs;
mod cutover;
mod data_dirs;
mod links;
mod load;
mod upgrade;

use crate::changes::subscribe_and_wait;
use crate::common::healthy_host;
use configs::ConfigLoad;
use load::{DrillLoad, StableService};
use muster_tests::client::{Client, GO_GRPC, JAVA_3, PYTHON_3, Sdk};
use muster_tests::observe::{wait_all_up, wait_for_leader};
use muster_tests::{Cluster, Request, addr, name};
use serde_json::json;
use std::time::Duration;

/// The SDKs of a provider and a consumer.
type SdkPair = (&'static Sdk, &'static Sdk);

/// Runs `work` on the cluster under client load, then checks the invariants.
#[track_caller]
fn drill(title: &str, mut cluster: Cluster, pairs: &[SdkPair], work: impl FnOnce(&mut Cluster, &DrillLoad)) {
    let nodes: Vec<u16> = cluster.running().map(|node| cluster.ports()[node]).collect();
    let clients: Vec<[Client; 2]> = pairs
        .iter()
        .map(|(provider, consumer)| Client::start_for_cluster([*provider, *consumer], &nodes))
        .collect();
    let stable: Vec<StableService> = clients
        .iter()
        .map(|[provider, consumer]| {
            let stable = StableService { service: name("stable"), ip: addr() };
            provider.register(&stable.service, &stable.ip, 8080).expect("the SDK supports it");
            muster_tests::observe::wait_all_list_host(&cluster, &stable.service, &stable.ip);
            subscribe_and_wait(consumer, &stable.service, &[healthy_host(&stable.ip, 8080)])
                .expect("the SDK supports it");
            stable
        })
        .collect();
    let load = DrillLoad::new(cluster.ports(), stable);
    let configs = ConfigLoad::new(cluster.all().map(|node| node.http()).collect());
    std::thread::scope(|scope| {
        load.start(scope, clients.iter().map(|[provider, _]| provider));
        configs.start(scope, &load);
        // Stops the load even if a step panics.
        let _over = load.stopped();
        load.wait_for_progress();
        load.wait_converged(&cluster);
        work(&mut cluster, &load);
    });
    load.assert_no_lost_writes(&cluster);
    configs.assert_no_lost_writes(&cluster);
    for ([_, consumer], stable) in clients.iter().zip(&load.stable) {
        load.check_notifications(&consumer.changes(&stable.service), stable);
    }
    load.report(title);
}

/// Durable writes wait for an election. The report has its duration.
#[test]
fn writes_resume_after_the_leader_is_killed() {
    run_leader_loss_drill("kill the leader", Cluster::kill);
}

/// The leader transfers leadership before it exits.
#[test]
fn writes_resume_after_the_leader_is_stopped() {
    run_leader_loss_drill("stop the leader", Cluster::stop);
}

/// The time for which a member refuses votes after hearing from a leader.
const LEADER_LEASE: Duration = Duration::from_millis(600);

#[track_caller]
fn run_leader_loss_drill(title: &str, stop_node: fn(&mut Cluster, usize)) {
    let cluster = Cluster::start(3);
    wait_all_up(&cluster);
    wait_for_leader(&cluster, 3);
    drill(title, cluster, &[], |cluster, load| {
        for _ in 0..3 {
            let leader_index = wait_for_leader(cluster, 3);
            // A newly elected leader also refuses votes for that long.
            load.wait_for_progress_during(LEADER_LEASE);
            load.record_event();
            stop_node(cluster, leader_index);
            load.wait_for_progress();
            cluster.revive(leader_index);
            load.wait_converged(cluster);
        }
    });
}

#[test]
fn a_node_is_replaced() {
    let cluster = Cluster::start_partial(3, 4);
    wait_all_up(&cluster);
    let removed = wait_for_leader(&cluster, 3);
    drill("replace one of three", cluster, &[(&PYTHON_3, &JAVA_3)], |cluster, load| {
        let address = format!("127.0.0.1:{}", cluster.node(removed).port() - 1_000);
        load.record_event();
        cluster.kill(removed);
        let leader_index = wait_for_leader(cluster, 3);
        let remove = json!({"command": "removePeer", "value": address});
        cluster
            .node(leader_index)
            .send(&Request::new("POST", "/nacos/v3/admin/core/ops/raft").json(&remove))
            .data();
        load.wait_for_progress();
        cluster.replace(removed, 3);
        wait_for_leader(cluster, 3);
        load.wait_converged(cluster);
    });
}

#[test]
fn n306_n336_a_cluster_grows_from_one_node_to_three_and_five() {
    let cluster = Cluster::start_first_of(5);
    wait_for_leader(&cluster, 1);
    drill("grow from one to three and five", cluster, &[(&GO_GRPC, &JAVA_3)], |cluster, load| {
        for size in [3, 5] {
            load.record_event();
            cluster.grow(size);
            wait_for_leader(cluster, size);
            wait_all_up(cluster);
            load.wait_converged(cluster);
        }
    });
}
