//! Members that restart at each other's addresses, as pods can. The Raft group's addresses are then stale.

use muster_tests::observe::{
    ELECTION_TIMEOUT, SHORT_TIMEOUT, listed_members, wait_all_list_ports, wait_all_up, wait_for_leader,
};
use muster_tests::wait::ensure;
use muster_tests::{Cluster, Node, eventually, name};
use std::path::PathBuf;

/// Enough for each member to be responsible for some.
const INSTANCES: u64 = 18;

/// Returns the id that `observer`'s Raft group has at the current address of each node.
fn ids_by_node(cluster: &Cluster, observer: &Node) -> Vec<Option<String>> {
    let status = observer.get("/nacos/v3/admin/core/ops/raft").data();
    let members = status["members"].as_array().expect("the members");
    let id = |node: &Node| {
        let address = format!("127.0.0.1:{}", node.port() - 1_000);
        members.iter().find(|member| member["address"] == *address).map(|member| member["id"].to_string())
    };
    cluster.all().map(id).collect()
}

/// Restarts each of `movers` at the address of the next, and waits until the three are one cluster again.
#[track_caller]
fn rotate(cluster: &mut Cluster, movers: &[usize]) {
    let ids = ids_by_node(cluster, cluster.node(wait_for_leader(cluster, 3)));
    let mut addresses: Vec<_> = movers.iter().map(|node| cluster.node(*node).addr.to_string()).collect();
    addresses.rotate_left(1);
    movers.iter().for_each(|node| cluster.kill(*node));
    for (node, address) in movers.iter().zip(&addresses) {
        cluster.revive_with(*node, |config| config.text("http", "bind", address));
    }

    cluster.wait_all_ready();
    let mut all: Vec<_> = cluster.all().map(|node| node.addr.to_string()).collect();
    all.sort();
    eventually(ELECTION_TIMEOUT, || {
        cluster.all().try_for_each(|node| {
            let group = ids_by_node(cluster, node);
            let listed = listed_members(node);
            ensure(group == ids && listed == all, || {
                format!("{movers:?} moved; {} lists {listed:?}, and has {group:?} for {ids:?}", node.addr)
            })
        })
    });
    wait_all_up(cluster);
    assert_writes_reach_all(cluster);
}

#[track_caller]
fn assert_writes_reach_all(cluster: &Cluster) {
    wait_for_leader(cluster, 3);
    for (is_ephemeral, count) in [(true, INSTANCES), (false, 3)] {
        let service = name("web");
        let ports: Vec<u64> = (1..=count).collect();
        for (node, port) in (0..3).cycle().zip(&ports) {
            let instance = format!("serviceName={service}&ip=127.0.0.9&port={port}&ephemeral={is_ephemeral}");
            cluster.node(node).post(format!("/nacos/v1/ns/instance?{instance}")).ok();
        }
        wait_all_list_ports(cluster, &service, &ports, SHORT_TIMEOUT);
    }
}

#[test]
fn members_that_swap_addresses_stay_one_cluster() {
    let mut cluster = Cluster::start_direct(3);
    let leader = wait_for_leader(&cluster, 3);
    rotate(&mut cluster, &[leader, (leader + 1) % 3]);
    rotate(&mut cluster, &[0, 1, 2]);
}

#[test]
fn members_that_the_lookup_omits_can_swap_addresses() {
    let mut cluster = Cluster::start_direct(3);
    let leader = wait_for_leader(&cluster, 3);
    (0..3).for_each(|node| cluster.write_member_list(node, &[leader]));
    rotate(&mut cluster, &[(leader + 1) % 3, (leader + 2) % 3]);
}

#[test]
#[ignore = "needs the last release, which `tests/run upgrade` builds"]
fn members_swap_addresses_during_a_rolling_upgrade() {
    #[allow(clippy::disallowed_methods, reason = "a test has no settings")]
    let release = PathBuf::from(std::env::var("MUSTER_RELEASE_BIN").expect("run by tests/run upgrade"));
    let mut cluster = Cluster::start_direct_with(3, |config| config.with_program(Some(release.clone())));
    // Over both stages, each pair of releases swaps.
    for upgraded in [0, 1] {
        wait_for_leader(&cluster, 3);
        cluster.upgrade(upgraded);
        cluster.wait_all_ready();
        for movers in [&[0, 1][..], &[1, 2], &[0, 1, 2]] {
            rotate(&mut cluster, movers);
        }
    }
}
