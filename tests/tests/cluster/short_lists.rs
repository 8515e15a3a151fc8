//! Lookups that omit members of the Raft group, which stay members.

use muster_tests::cli::muster_at;
use muster_tests::observe::{
    listed_members, raft_metadata, wait_all_list_ports, wait_all_up, wait_for_fitness, wait_for_leader,
};
use muster_tests::wait::ensure;
use muster_tests::{Cluster, Node, eventually, name, never};
use std::time::Duration;

const DEADLINE: Duration = Duration::from_secs(60);

/// Registers an instance at each of the three members, and waits until all have all.
#[track_caller]
fn assert_one_registry(cluster: &Cluster) {
    wait_for_leader(cluster, 3);
    cluster.wait_all_ready();
    wait_all_up(cluster);
    let service = name("web");
    let lasting = "metadata=preserved.heart.beat.timeout%3D600000,preserved.ip.delete.timeout%3D600000";
    for (node, port) in cluster.all().zip(1..) {
        let instance = format!("serviceName={service}&ip=127.0.0.9&port={port}&{lasting}");
        node.post(format!("/nacos/v1/ns/instance?{instance}")).ok();
    }
    wait_all_list_ports(cluster, &service, &[1, 2, 3], DEADLINE);
}

#[track_caller]
fn wait_for_status(node: &Node, expected: &str) -> String {
    eventually(DEADLINE, || {
        let (_, text) = muster_at(node, &["status"]);
        if text.contains(expected) { Ok(text) } else { Err(text) }
    })
}

/// Kills the third member, and takes it out of the others' lists.
fn lose_third_member() -> Cluster {
    let mut cluster = Cluster::start_direct(3);
    wait_for_leader(&cluster, 3);
    cluster.kill(2);
    (0..2).for_each(|index| cluster.write_member_list(index, &[0, 1]));
    for node in cluster.all() {
        wait_for_status(node, "it is in the Raft group, but the lookup omits it");
    }
    cluster
}

#[test]
fn members_that_restart_under_an_empty_list_stay_together() {
    let mut cluster = Cluster::start_direct(3);
    wait_for_leader(&cluster, 3);
    let cache = cluster.node(0).data().join("members.json");
    let saved = std::fs::read(&cache).unwrap();
    (0..3).for_each(|index| cluster.write_member_list(index, &[]));
    wait_for_status(cluster.node(0), "the member lookup has failed");
    (0..3).for_each(|index| cluster.kill(index));
    for index in [1, 2] {
        std::fs::remove_file(cluster.node(index).data().join("members.json")).unwrap();
    }
    cluster.revive_all();
    assert_one_registry(&cluster);
    assert_eq!(std::fs::read(&cache).unwrap(), saved);
}

#[test]
fn a_member_that_no_list_names_returns() {
    let mut cluster = lose_third_member();
    cluster.write_member_list(2, &[0, 1]);
    cluster.revive(2);
    assert_one_registry(&cluster);
}

#[test]
fn a_follower_whose_list_lacks_a_new_member_exchanges_instances_with_it() {
    let mut cluster = Cluster::start_partial(2, 3);
    let follower = 1 - wait_for_leader(&cluster, 2);
    let file = cluster.node(follower).directory().join("old.conf");
    std::fs::write(&file, listed_members(cluster.node(follower)).join("\n")).unwrap();
    let mut config = cluster.node(follower).config().clone();
    config = config.text("lookup.settings", "file", &file.to_string_lossy());
    cluster.node_mut(follower).write_settings(config);
    cluster.node(follower).post("/nacos/v1/core/cluster/switch/lookup?type=file").json();
    cluster.grow(3);
    assert_one_registry(&cluster);
}

#[test]
fn a_lost_voter_is_a_member_until_it_is_removed() {
    let cluster = lose_third_member();
    let leader = cluster.node(wait_for_leader(&cluster, 3));
    assert_eq!(["muster_members", "muster_peers_connected"].map(|name| leader.metric(name)), [3.0, 1.0]);
    let text = wait_for_status(leader, "`muster raft remove ");
    let advice = text.split('`').find_map(|part| part.strip_prefix("muster raft remove ")).unwrap();
    let (code, text) = muster_at(leader, &["raft", "remove", advice]);
    assert_eq!(code, Some(0), "{text}");
    wait_all_up(&cluster);
}

#[test]
fn an_empty_node_at_the_address_of_a_lost_voter_joins_only_once_it_is_listed() {
    let mut cluster = lose_third_member();
    cluster.wipe_data(2);
    cluster.revive(2);
    never(Duration::from_secs(3), || {
        let group = raft_metadata(cluster.node(2))["raftGroupMember"].clone();
        ensure(group.as_array().is_none_or(Vec::is_empty), || group.to_string())
    });
    let text = wait_for_status(cluster.node(0), "add it to every member's list");
    assert!(!text.contains("raft remove"), "{text}");
    cluster.grow(3);
    assert_one_registry(&cluster);
}

#[test]
fn another_cluster_at_the_address_of_a_lost_voter_makes_no_member_withdraw() {
    let mut cluster = lose_third_member();
    cluster.wipe_data(2);
    cluster.write_member_list(2, &[2]);
    cluster.revive_with(2, |config| {
        config.set("cluster", "bootstrap-expect", "1").text("cluster", "secret", "Marked-Secret of others")
    });
    wait_for_fitness(cluster.node(2), "fit");
    (0..2).for_each(|index| cluster.kill(index));
    cluster.revive(0);
    wait_for_fitness(cluster.node(0), "isolated");
    wait_for_fitness(cluster.node(2), "fit");
}
