//! Members whose addresses lead to the wrong node for a while, as with stale DNS records.

use muster_tests::observe::{
    ELECTION_TIMEOUT, SHORT_TIMEOUT, listed_members, wait_all_list_ports, wait_all_up, wait_for_leader,
};
use muster_tests::wait::ensure;
use muster_tests::{Cluster, Node, eventually, name, never};
use std::collections::BTreeMap;
use std::time::Duration;

/// Stops both followers. Returns the leader and them.
fn stop_followers(cluster: &mut Cluster) -> [usize; 3] {
    let leader = wait_for_leader(cluster, 3);
    let [one, other] = [(leader + 1) % 3, (leader + 2) % 3];
    cluster.kill(one);
    cluster.kill(other);
    [leader, one, other]
}

/// Waits until each member has the instances of all, and then until the others can do without `leader`.
#[track_caller]
fn assert_heals(cluster: &mut Cluster, leader: usize) {
    eventually(ELECTION_TIMEOUT, || {
        let links: Vec<f64> = cluster.all().map(|node| node.metric("muster_peers_connected")).collect();
        ensure(links == [2.0; 3], || format!("{links:?}"))
    });
    wait_all_up(cluster);
    let service = name("web");
    for (node, port) in cluster.all().zip(1..) {
        node.post(format!("/nacos/v1/ns/instance?serviceName={service}&ip=127.0.0.9&port={port}")).ok();
    }
    wait_all_list_ports(cluster, &service, &[1, 2, 3], SHORT_TIMEOUT);
    cluster.kill(leader);
    wait_for_leader(cluster, 3);
}

/// Returns the addresses of the Raft group's members, by id.
fn group_members(node: &Node) -> BTreeMap<String, String> {
    let status = node.get("/nacos/v3/admin/core/ops/raft").data();
    let members = status["members"].as_array().expect("the members").iter();
    members.map(|member| (member["id"].to_string(), member["address"].to_string())).collect()
}

#[test]
fn member_returns_to_the_list_when_its_address_no_longer_leads_to_this_node() {
    let mut cluster = Cluster::start(3);
    let [leader, one, other] = stop_followers(&mut cluster);
    cluster.repoint(one, other, one);
    cluster.repoint(other, one, other);
    cluster.revive_all();
    eventually(SHORT_TIMEOUT, || {
        let lists = [one, other].map(|node| listed_members(cluster.node(node)));
        // No listed address leads to the other one, so it has the address that the Raft group knows.
        let recorded = [other, one].map(|node| format!("127.0.0.1:{}", cluster.ports()[node]));
        let is_merged =
            lists.iter().zip(&recorded).all(|(list, peer)| list.len() == 3 && list.contains(peer));
        ensure(is_merged, || format!("{lists:?}"))
    });

    cluster.repoint(one, other, other);
    cluster.repoint(other, one, one);
    assert_heals(&mut cluster, leader);
}

#[test]
fn members_connect_when_their_addresses_no_longer_lead_to_a_third() {
    let mut cluster = Cluster::start(3);
    let [leader, one, other] = stop_followers(&mut cluster);
    cluster.repoint(one, other, leader);
    cluster.repoint(other, one, leader);
    cluster.revive_all();
    cluster.wait_all_ready();

    cluster.repoint(one, other, other);
    cluster.repoint(other, one, one);
    assert_heals(&mut cluster, leader);
}

#[test]
fn address_of_another_voter_is_never_an_alias() {
    let mut cluster = Cluster::start_direct(3);
    let [_, one, other] = stop_followers(&mut cluster);
    let bind = format!("127.0.0.1:{}", cluster.ports()[other] + 1_001);
    cluster.revive_with(one, |config| config.text("cluster", "bind", &bind));

    let node = cluster.node(one);
    eventually(SHORT_TIMEOUT, || ensure(node.log().contains("leads to a different member"), || node.log()));
    assert_eq!(listed_members(node).len(), 3);
}

#[test]
fn voters_that_swap_addresses_both_stay_in_the_group() {
    let mut cluster = Cluster::start_direct(3);
    let before = group_members(cluster.node(wait_for_leader(&cluster, 3)));
    let [leader, one, other] = stop_followers(&mut cluster);
    let [first, second] = [other, one].map(|node| format!("127.0.0.1:{}", cluster.ports()[node]));

    cluster.revive_with(one, |config| config.text("http", "bind", &first));
    cluster.wait_all_ready();
    never(Duration::from_secs(2), || {
        let members = group_members(cluster.node(leader));
        ensure(members == before, || format!("{members:?}"))
    });

    cluster.revive_with(other, |config| config.text("http", "bind", &second));
    cluster.wait_all_ready();
    eventually(ELECTION_TIMEOUT, || {
        let members = group_members(cluster.node(leader));
        let moved = members.iter().filter(|(id, address)| before.get(*id).is_some_and(|old| old != *address));
        ensure(members.len() == 3 && moved.count() == 2, || format!("{members:?}, before {before:?}"))
    });
}
