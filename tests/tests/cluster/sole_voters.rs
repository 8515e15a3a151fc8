//! Nodes that are each the only voter of a Raft group, and list each other.

use crate::outsiders::wait_for_output;
use muster_tests::node::{binary, copy_dir};
use muster_tests::observe::{assert_withdrawn, wait_for_fitness, wait_for_leader};
use muster_tests::process::Process;
use muster_tests::wait::ensure;
use muster_tests::{Cluster, Node, never};
use std::path::Path;
use std::process::Command;
use std::time::Duration;
use tempfile::TempDir;

const CONFIG: &str = "/nacos/v1/cs/configs?dataId=orders&group=shop";

#[track_caller]
fn publish(node: &Node, content: &str) {
    node.post(format!("{CONFIG}&content={content}")).has(200, "true");
}

#[track_caller]
fn assert_yielded(node: &Node) {
    node.post(format!("{CONFIG}&content=lost")).has(503, "has yielded to 127.0.0.1:");
    assert_withdrawn(node);
}

fn standalone_data(content: Option<&str>) -> TempDir {
    let mut node = Node::start();
    content.inspect(|content| publish(&node, content));
    node.stop();
    node.copy_data()
}

fn empty(cluster: &mut Cluster, index: usize) {
    cluster.kill(index);
    cluster.wipe_data(index);
    cluster.revive(index);
}

fn copy_of(data: &TempDir) -> impl FnOnce(&Path) {
    |to| copy_dir(data.path(), to)
}

#[test]
fn first_of_three_clones_serves_whichever_boots_first_and_admits_the_emptied_others() {
    let data = standalone_data(Some("cloned"));
    let mut cluster = Cluster::unstarted(3);
    (0..3).for_each(|index| cluster.start_node(index, copy_of(&data)));
    [1, 2].into_iter().for_each(|index| assert_yielded(cluster.node(index)));
    publish(cluster.node(0), "newer");
    wait_for_output(cluster.node(0), "status", 1, &["has this node's id", "may have the newest data"]);
    wait_for_output(
        cluster.node(1),
        "status",
        1,
        &["has yielded to", "may be the newest", "sole-voter.json"],
    );

    (0..3).for_each(|index| cluster.kill(index));
    cluster.revive(2);
    assert_yielded(cluster.node(2));
    // The new node meets the clone before the winner, which has the same id.
    cluster.wipe_data(1);
    cluster.revive(1);
    cluster.revive(0);
    cluster.node(0).get(CONFIG).has(200, "newer");
    assert_yielded(cluster.node(2));
    empty(&mut cluster, 2);
    wait_for_leader(&cluster, 3);
    wait_for_fitness(cluster.node(1), "fit");
    cluster.node(1).get(CONFIG).has(200, "newer");
}

#[test]
fn test_node_or_outdated_clone_that_starts_first_admits_no_member_until_the_operator_decides() {
    let mut original = Node::start();
    publish(&original, "fee1");
    original.stop();
    let clone = original.copy_data();
    original.start_again();
    publish(&original, "fee7");
    original.stop();
    let production = original.copy_data();
    for rival in [standalone_data(Some("hello")), clone] {
        let mut cluster = Cluster::unstarted(3);
        cluster.start_node(0, copy_of(&rival));
        cluster.start_node(1, |_| ());
        wait_for_output(cluster.node(0), "status", 1, &["admits no node until"]);
        cluster.start_node(2, copy_of(&production));
        assert_yielded(cluster.node(2));
        for index in [0, 2] {
            wait_for_output(cluster.node(index), "status", 1, &["`mv DATA-DIR DATA-DIR.unwanted`"]);
        }
        never(Duration::from_secs(3), || {
            let reply = cluster.node(1).get(CONFIG);
            ensure(reply.status == 503, || format!("{reply:?}"))
        });

        empty(&mut cluster, 0);
        cluster.wait_all_ready();
        wait_for_leader(&cluster, 3);
        cluster.all().for_each(|node| _ = node.get(CONFIG).has(200, "fee7"));
    }
}

#[test]
fn one_node_serves_a_backup_that_all_have_restored_and_the_operator_can_choose_another() {
    let source = Node::start();
    publish(&source, "saved");
    let backup = source.directory().join("backup");
    wait_for_output(&source, &format!("backup --out {}", backup.display()), 0, &[]);
    let restore = |data: &Path| {
        let mut command = Command::new(binary());
        command.arg("restore").arg(&backup).arg("--data-dir").arg(data);
        let (status, output) = Process::start(&mut command, None).finish(Duration::from_secs(60));
        assert!(status.success(), "{output}");
    };
    let mut cluster = Cluster::unstarted(3);
    (0..3).for_each(|index| cluster.start_node(index, restore));
    [1, 2].into_iter().for_each(|index| assert_yielded(cluster.node(index)));
    publish(cluster.node(0), "unwanted");

    for index in [1, 0] {
        cluster.kill(index);
        cluster.wipe_data(index);
    }
    cluster.revive_all();
    cluster.wait_all_ready();
    wait_for_leader(&cluster, 3);
    cluster.node(0).get(CONFIG).has(200, "saved");
}

#[test]
fn empty_nodes_that_started_first_yield_before_the_node_with_data_serves() {
    let mut cluster = Cluster::unstarted(3);
    for (index, content) in [None, None, Some("kept")].into_iter().enumerate() {
        cluster.start_node(index, copy_of(&standalone_data(content)));
    }
    [0, 1].into_iter().for_each(|index| assert_yielded(cluster.node(index)));
    cluster.node(2).get(CONFIG).has(200, "kept");
    publish(cluster.node(2), "newer");
}

#[test]
fn empty_node_admits_no_member_before_the_node_with_data_has_answered() {
    let mut cluster = Cluster::unstarted(3);
    cluster.start_node(0, copy_of(&standalone_data(None)));
    cluster.start_node(1, |_| ());
    wait_for_output(cluster.node(0), "status", 1, &["admits no node until"]);

    cluster.start_node(2, copy_of(&standalone_data(Some("kept"))));
    wait_for_fitness(cluster.node(1), "fit");
    cluster.node(1).get(CONFIG).has(200, "kept");
    assert_yielded(cluster.node(0));
}

#[test]
fn node_that_has_yielded_to_a_cluster_stays_withdrawn_alone_until_its_record_is_deleted() {
    let mut cluster = Cluster::start_partial(2, 3);
    cluster.invite(2);
    cluster.start_node(2, copy_of(&standalone_data(Some("own"))));
    assert_yielded(cluster.node(2));

    (0..3).for_each(|index| cluster.kill(index));
    cluster.write_member_list(2, &[2]);
    cluster.revive(2);
    assert_yielded(cluster.node(2));

    cluster.kill(2);
    std::fs::remove_file(cluster.node(2).data().join("sole-voter.json")).expect("the record");
    cluster.revive(2);
    cluster.node(2).get(CONFIG).has(200, "own");
}
