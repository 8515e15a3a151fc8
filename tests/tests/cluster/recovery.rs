//! A recovery stands when the members that it has left return.

use crate::outsiders::wait_for_output;
use muster_tests::cli::muster;
use muster_tests::observe::{ELECTION_TIMEOUT, assert_withdrawn, wait_for_fitness, wait_for_leader};
use muster_tests::wait::ensure;
use muster_tests::{Cluster, Node, eventually, never};
use std::time::Duration;

const CONFIG: &str = "/nacos/v1/cs/configs?dataId=orders&group=shop";
const FORMER: [usize; 2] = [0, 1];
const SURVIVOR: usize = 2;

#[track_caller]
fn publish(node: &Node, content: &str) {
    eventually(ELECTION_TIMEOUT, || {
        let reply = node.post(format!("{CONFIG}&content={content}"));
        ensure(reply.status == 200, || reply.body)
    });
}

/// Recovers a stopped member, and starts it.
#[track_caller]
fn recover(cluster: &mut Cluster, index: usize) {
    let data = cluster.node(index).data();
    let (code, output) = muster(&["raft", "recover", "--yes", "--data-dir", data.to_str().expect("a path")]);
    assert_eq!(code, Some(0), "{output}");
    cluster.revive(index);
}

/// Returns a cluster in which a group with a quorum has met the member that was recovered without it.
fn cluster_after_recovery() -> Cluster {
    let mut cluster = Cluster::start(3);
    wait_for_leader(&cluster, 3);
    publish(cluster.node(SURVIVOR), "common");
    cluster.isolate(SURVIVOR);
    cluster.stop(SURVIVOR);
    recover(&mut cluster, SURVIVOR);
    publish(cluster.node(0), "former");
    publish(cluster.node(SURVIVOR), "recovered");
    cluster.heal(SURVIVOR);
    FORMER.into_iter().for_each(|index| wait_for_fitness(cluster.node(index), "refused"));
    cluster
}

#[test]
fn former_members_with_a_quorum_withdraw_and_stay_withdrawn_until_they_are_emptied() {
    let mut cluster = cluster_after_recovery();
    cluster.node(SURVIVOR).get(CONFIG).is(200, "recovered");
    wait_for_output(cluster.node(SURVIVOR), "status", 1, &["has given up", "move its data directory"]);
    wait_for_output(
        cluster.node(0),
        "status",
        1,
        &["in the place of this member's", "move its data directory"],
    );

    (0..3).for_each(|index| cluster.kill(index));
    FORMER.into_iter().for_each(|index| cluster.revive(index));
    never(Duration::from_secs(3), || {
        let statuses = FORMER.map(|index| cluster.node(index).post(format!("{CONFIG}&content=lost")).status);
        ensure(statuses == [503; 2], || format!("{statuses:?}"))
    });
    FORMER.into_iter().for_each(|index| assert_withdrawn(cluster.node(index)));

    cluster.revive(SURVIVOR);
    for index in FORMER {
        cluster.stop(index);
        cluster.wipe_data(index);
        cluster.revive(index);
        wait_for_fitness(cluster.node(index), "fit");
        cluster.node(index).get(CONFIG).is(200, "recovered");
    }
    wait_for_output(cluster.node(0), "status", 0, &[]);
}

#[test]
fn former_members_withdraw_for_a_member_that_has_joined_the_recovered_one() {
    let mut cluster = Cluster::start_partial(3, 4);
    wait_for_leader(&cluster, 3);
    (0..3).for_each(|index| cluster.kill(index));
    recover(&mut cluster, SURVIVOR);
    cluster.grow(4);
    wait_for_fitness(cluster.node(3), "fit");
    cluster.cut_link(0, SURVIVOR);
    cluster.revive(0);
    wait_for_output(cluster.node(3), "status", 1, &["has given up"]);

    [0, SURVIVOR, 3].into_iter().for_each(|index| cluster.kill(index));
    [3, 1].into_iter().for_each(|index| cluster.revive(index));
    wait_for_output(cluster.node(1), "status", 1, &["its Raft group was given up"]);
}

#[test]
fn second_recovery_chooses_the_data_of_the_former_members() {
    let mut cluster = cluster_after_recovery();
    (0..3).for_each(|index| cluster.stop(index));
    let (code, report) = muster(&["raft", "doctor", "--data-dir", &cluster.node(0).data().to_string_lossy()]);
    assert!(code == Some(1) && report.contains("its group was given up"), "{report}");
    [1, SURVIVOR].into_iter().for_each(|index| cluster.wipe_data(index));
    recover(&mut cluster, 0);
    cluster.revive_all();
    cluster.wait_all_ready();
    for node in cluster.all() {
        node.get(CONFIG).is(200, "former");
    }
}

#[test]
fn former_members_return_when_the_recovered_one_has_its_previous_data_again() {
    let mut cluster = Cluster::start(3);
    wait_for_leader(&cluster, 3);
    cluster.stop(SURVIVOR);
    let previous = cluster.node(SURVIVOR).copy_data();
    recover(&mut cluster, SURVIVOR);
    FORMER.into_iter().for_each(|index| wait_for_fitness(cluster.node(index), "refused"));

    cluster.stop(SURVIVOR);
    cluster.restore_data(SURVIVOR, &previous);
    cluster.revive(SURVIVOR);
    wait_for_output(cluster.node(0), "status", 0, &[]);
    [0, SURVIVOR].into_iter().for_each(|index| cluster.stop(index));
    cluster.revive(0);
    publish(cluster.node(0), "resumed");
}

#[test]
fn recovered_copy_that_lists_the_cluster_withdraws_no_member() {
    let mut cluster = Cluster::start_partial(3, 4);
    wait_for_leader(&cluster, 3);
    cluster.stop(SURVIVOR);
    let copy = cluster.node(SURVIVOR).copy_data();
    let path = copy.path().to_str().expect("a path");
    assert_eq!(muster(&["raft", "recover", "--yes", "--data-dir", path]).0, Some(0));
    cluster.write_member_list(3, &[0, 1, 2, 3]);
    cluster.start_node(3, |data| muster_tests::node::copy_dir(copy.path(), data));
    let status = wait_for_output(cluster.node(3), "status", 1, &["leave that one alone"]);
    assert!(!status.contains("move its data directory"), "{status}");
    FORMER.into_iter().for_each(|index| publish(cluster.node(index), "unaffected"));
}
