//! Data directory drills: replaced, deleted, cloned, rolled back and full.

use super::drill;
use super::load::{Load, meanwhile};
use muster_tests::node::copy_folder;
use muster_tests::seen::{SOON, all_up, leader};
use muster_tests::wait::hold;
use muster_tests::{Clock, Cluster, Http, Node, eventually, never};
use std::time::Duration;

/// Writes made while a node is down; enough that catching up takes a moment.
const MUCH: usize = 500;
/// How long a rejected node must stay unready.
const WATCHED: Duration = Duration::from_secs(2);
/// Free bytes on a simulated full disk; less than the reserve that nodes keep.
const LITTLE: u64 = 32 << 20;

fn three() -> Cluster {
    let cluster = Cluster::start(3);
    all_up(&cluster);
    leader(&cluster, 3);
    cluster
}

#[track_caller]
fn three_vote(node: &Http) {
    let members = node.get("/nacos/v3/admin/core/ops/raft").data()["members"].clone();
    let voters = members.as_array().expect("a list").iter().filter(|member| member["voter"] == true).count();
    assert_eq!(voters, 3, "{} lists {members}", node.addr);
}

pub(super) fn is_ready(node: &Http) -> bool {
    node.get("/nacos/v1/console/health/readiness").status == 200
}

/// Restarts a node without its data. It must take its old place, with the others reporting three voters
/// throughout.
#[track_caller]
fn comes_back_empty(cluster: &mut Cluster, load: &Load, node: usize) {
    let others: Vec<Http> = cluster.all().map(Node::http).collect();
    let back = || {
        load.watching(node, || cluster.revive(node));
        load.converges(cluster);
    };
    meanwhile(|| others.iter().for_each(three_vote), back);
    three_vote(cluster.node(node));
    leader(cluster, 3);
}

/// Asserts that the node logs `reason` and stays unready.
#[track_caller]
fn is_refused(node: &Node, why: &str) {
    eventually(SOON, || {
        let log = node.log();
        hold(log.contains("takes no part in its group") && log.contains(why), || log.clone())
    });
    never(WATCHED, || hold(!is_ready(node), || "it is ready".to_owned()));
}

#[test]
fn all_disks_are_replaced_one_after_the_other() {
    drill("replace the disk of each of three", three(), &[], |cluster, load| {
        for node in 0..3 {
            load.event();
            cluster.stop(node);
            cluster.empty(node);
            comes_back_empty(cluster, load, node);
        }
    });
}

#[test]
fn the_folder_of_a_running_node_is_deleted() {
    drill("delete the folder of a running node", three(), &[], |cluster, load| {
        let first = leader(cluster, 3);
        for node in [first, (first + 1) % 3] {
            load.event();
            cluster.node(node).delete_data();
            let clock = Clock::start();
            assert_ne!(cluster.ends(node).code(), Some(0));
            assert!(clock.elapsed() < Duration::from_secs(10), "it went on for {:?}", clock.elapsed());
            eventually(SOON, || {
                let log = cluster.node(node).log();
                hold(log.contains("was deleted or replaced while this node had it open"), || log.clone())
            });
            comes_back_empty(cluster, load, node);
        }
    });
}

/// With stale data and with none, every list that the node serves includes all that the others had when it
/// started.
#[test]
fn a_node_that_missed_much_shows_no_list_without_it() {
    drill("start a node that missed much", three(), &[], |cluster, load| {
        let node = (leader(cluster, 3) + 1) % 3;
        for empty in [false, true] {
            load.event();
            cluster.kill(node);
            if empty {
                cluster.empty(node);
            }
            load.writes(cluster, MUCH);
            load.converges(cluster);
            load.watching(node, || {
                cluster.revive(node);
                load.converges(cluster);
            });
        }
    });
}

#[test]
fn a_copy_of_a_follower_is_started_beside_it() {
    copied("start a copy of a follower", |leads| (leads + 1) % 3);
}

#[test]
fn a_copy_of_the_leader_is_started_beside_it() {
    copied("start a copy of the leader", |leads| leads);
}

#[track_caller]
fn copied(what: &str, whose: impl FnOnce(usize) -> usize) {
    let cluster = Cluster::start_of(3, 4);
    drill(what, cluster, &[], |cluster, load| {
        let copy = cluster.copy_of(whose(leader(cluster, 3)));
        load.writes(cluster, 50);
        load.converges(cluster);
        load.event();
        // The load also writes to and reads from the clone.
        load.watching(3, || {
            let copy = Node::over(cluster.invite(3), |data| copy_folder(copy.path(), data));
            is_refused(&copy, "a copy");
            load.writes(cluster, 50);
            load.converges(cluster);
            assert!(!is_ready(&copy));
        });
        leader(cluster, 3);
    });
}

/// The data predates the node's last start. A member that saw that start rejects the node, even at the cost
/// of the quorum.
#[test]
fn a_folder_is_set_back() {
    drill("set a folder back", three(), &[], |cluster, load| {
        let [old, witness, last] = [0, 1, 2];
        cluster.stop(old);
        let copy = cluster.copy_of(old);
        cluster.revive(old);
        load.converges(cluster);
        load.event();
        cluster.kill(witness);
        load.writes(cluster, 200);
        load.converges(cluster);
        cluster.stop(old);
        cluster.stop(last);
        cluster.set_back(old, &copy);
        load.watching(old, || {
            cluster.revive(old);
            cluster.revive(witness);
            is_refused(cluster.node(old), "older than what the other members have seen of it");
            cluster.revive(last);
            load.proceeds();
            assert!(!is_ready(cluster.node(old)));
        });
        cluster.stop(old);
        cluster.empty(old);
        comes_back_empty(cluster, load, old);
    });
}

#[test]
fn the_disk_of_the_leader_is_full() {
    drill("fill the disk of the leader", three(), &[], |cluster, load| {
        for _ in 0..2 {
            let full = leader(cluster, 3);
            load.event();
            cluster.node(full).limit_growth(Some(LITTLE));
            eventually(SOON, || hold(leader(cluster, 3) != full, || format!("{full} leads")));
            load.writes(cluster, 50);
            cluster.node(full).limit_growth(None);
            load.converges(cluster);
        }
    });
}
