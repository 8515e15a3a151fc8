//! Data directory drills that the accident drill lacks: a directory that is deleted under its node,
//! far behind or cloned, and the full disk of a leader.

use super::drill;
use super::load::{DrillLoad, poll_during};
use muster_tests::node::copy_dir;
use muster_tests::observe::{SHORT_TIMEOUT, wait_all_up, wait_for_leader};
use muster_tests::wait::ensure;
use muster_tests::{Cluster, Http, Node, eventually, never};
use std::time::Duration;

/// Writes made while a node is down; enough that catching up takes a moment.
const BACKLOG_WRITES: usize = 500;
/// The time for which a rejected node must stay unready.
const OBSERVATION_TIME: Duration = Duration::from_secs(2);
/// Free bytes on a simulated full disk; less than the reserve that nodes keep.
const FULL_DISK_HEADROOM: u64 = 32 << 20;

fn start_cluster() -> Cluster {
    let cluster = Cluster::start(3);
    wait_all_up(&cluster);
    wait_for_leader(&cluster, 3);
    cluster
}

#[track_caller]
fn assert_three_voters(node: &Http) {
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
fn rejoin_with_empty_disk(cluster: &mut Cluster, load: &DrillLoad, node: usize) {
    let others: Vec<Http> = cluster.all().map(Node::http).collect();
    let rejoin = || {
        load.read_during(node, || cluster.revive(node));
        load.wait_converged(cluster);
    };
    poll_during(|| others.iter().for_each(assert_three_voters), rejoin);
    assert_three_voters(cluster.node(node));
    wait_for_leader(cluster, 3);
}

/// Asserts that the node logs `reason` and stays unready.
#[track_caller]
fn assert_rejected(node: &Node, reason: &str) {
    eventually(SHORT_TIMEOUT, || {
        let log = node.log();
        ensure(log.contains("takes no part in its group") && log.contains(reason), || log.clone())
    });
    never(OBSERVATION_TIME, || ensure(!is_ready(node), || "it is ready".to_owned()));
}

#[test]
fn node_exits_and_rejoins_after_its_data_dir_is_deleted() {
    drill("delete the data directory of a running node", start_cluster(), &[], |cluster, load| {
        let first = wait_for_leader(cluster, 3);
        for node in [first, (first + 1) % 3] {
            load.record_event();
            cluster.node(node).delete_data();
            assert_ne!(cluster.wait_exit(node).code(), Some(0));
            eventually(SHORT_TIMEOUT, || {
                let log = cluster.node(node).log();
                ensure(log.contains("was deleted or replaced while this node had it open"), || log.clone())
            });
            rejoin_with_empty_disk(cluster, load, node);
        }
    });
}

/// With stale data and with none, every list that the node serves includes all that the others had when it
/// started.
#[test]
fn lagging_node_never_serves_a_stale_list() {
    drill("start a node that is far behind", start_cluster(), &[], |cluster, load| {
        let node = (wait_for_leader(cluster, 3) + 1) % 3;
        for empty in [false, true] {
            load.record_event();
            cluster.kill(node);
            if empty {
                cluster.wipe_data(node);
            }
            load.write_many(cluster, BACKLOG_WRITES);
            load.wait_converged(cluster);
            load.read_during(node, || {
                cluster.revive(node);
                load.wait_converged(cluster);
            });
        }
    });
}

#[test]
fn clone_of_a_follower_is_rejected() {
    run_clone_drill("start a copy of a follower", |leader_index| (leader_index + 1) % 3);
}

#[test]
fn clone_of_the_leader_is_rejected() {
    run_clone_drill("start a copy of the leader", |leader_index| leader_index);
}

#[track_caller]
fn run_clone_drill(title: &str, pick_source: impl FnOnce(usize) -> usize) {
    let cluster = Cluster::start_partial(3, 4);
    drill(title, cluster, &[], |cluster, load| {
        let copy = cluster.copy_data(pick_source(wait_for_leader(cluster, 3)));
        load.write_many(cluster, 50);
        load.wait_converged(cluster);
        load.record_event();
        // The load also writes to and reads from the clone.
        load.read_during(3, || {
            let copy = Node::with_data(cluster.invite(3), |data| copy_dir(copy.path(), data));
            assert_rejected(&copy, "a copy");
            load.write_many(cluster, 50);
            load.wait_converged(cluster);
            assert!(!is_ready(&copy));
        });
        wait_for_leader(cluster, 3);
    });
}

#[test]
fn leader_with_a_full_disk_steps_down() {
    drill("fill the disk of the leader", start_cluster(), &[], |cluster, load| {
        for _ in 0..2 {
            let full = wait_for_leader(cluster, 3);
            load.record_event();
            cluster.node(full).limit_file_growth(Some(FULL_DISK_HEADROOM));
            eventually(SHORT_TIMEOUT, || {
                ensure(wait_for_leader(cluster, 3) != full, || format!("{full} leads"))
            });
            load.write_many(cluster, 50);
            cluster.node(full).limit_file_growth(None);
            load.wait_converged(cluster);
        }
    });
}
