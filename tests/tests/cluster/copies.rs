//! Data directories at new addresses: a member has moved only if a lookup says so.

use crate::outsiders::wait_for_output;
use muster_tests::node::copy_dir;
use muster_tests::observe::{ELECTION_TIMEOUT, raft_metadata, wait_for_fitness, wait_for_leader};
use muster_tests::ports::free_port;
use muster_tests::wait::ensure;
use muster_tests::{Cluster, Node, eventually};

const CONFIG: &str = "/nacos/v1/cs/configs?dataId=orders&group=shop";

/// Starts a copy of the stopped `original` on `port`, with a member list of the ports `listed`.
#[track_caller]
fn start_copy(original: &Node, port: u16, listed: &[u16]) -> Node {
    let file = original.directory().join("copy.conf");
    let list: Vec<String> = listed.iter().map(|port| format!("127.0.0.1:{port}")).collect();
    std::fs::write(&file, list.join("\n")).expect("the list is written");
    let config = original.config().clone().text("http", "bind", &format!("127.0.0.1:{port}"));
    let config = config.text("lookup.settings", "file", &file.to_string_lossy());
    Node::with_data(config, |data| copy_dir(&original.data(), data))
}

#[track_caller]
fn wait_until_recorded(observer: &Node, moved: &Node) {
    let address = format!("127.0.0.1:{}", moved.port() - 1_000);
    eventually(ELECTION_TIMEOUT, || {
        let group = raft_metadata(observer)["raftGroupMember"].to_string();
        ensure(group.contains(&address), || group.clone())
    });
}

#[test]
fn copy_that_lists_only_itself_does_not_displace_its_stopped_original() {
    let mut cluster = Cluster::start_direct(3);
    wait_for_leader(&cluster, 3);
    cluster.stop(2);
    let port = free_port();
    let copy = start_copy(cluster.node(2), port, &[port]);
    wait_for_output(&copy, "status", 1, &["knows this node under another address"]);

    cluster.revive(2);
    for node in cluster.all() {
        wait_for_fitness(node, "fit");
    }
    assert_eq!(copy.metric("muster_peers_connected"), 0.0);
}

#[test]
fn copies_with_a_quorum_do_not_capture_the_third_member() {
    let mut cluster = Cluster::start_direct(3);
    wait_for_leader(&cluster, 3);
    (0..3).for_each(|index| cluster.kill(index));
    let ports = [free_port(), free_port()];
    let copies = [0, 1].map(|index| start_copy(cluster.node(index), ports[index], &ports));
    for copy in &copies {
        wait_until_recorded(copy, copy);
        wait_for_fitness(copy, "fit");
    }
    copies[0].post(format!("{CONFIG}&content=staging")).has(200, "true");

    cluster.revive(2);
    let third = cluster.node(2);
    eventually(ELECTION_TIMEOUT, || ensure(third.log().contains("may run on a copy"), || third.log()));
    cluster.revive_all();
    for node in cluster.all() {
        wait_for_fitness(node, "fit");
        assert_eq!(node.get(CONFIG).status, 404);
    }
}

#[test]
fn member_that_missed_a_move_connects_although_neither_lists_the_other() {
    let mut cluster = Cluster::start_direct(3);
    let mover = wait_for_leader(&cluster, 3);
    let witness = (mover + 1) % 3;
    let lagging = (mover + 2) % 3;
    cluster.kill(lagging);
    cluster.kill(mover);
    let moved = start_copy(cluster.node(mover), free_port(), &[cluster.ports()[witness]]);
    wait_until_recorded(cluster.node(witness), &moved);

    cluster.revive(lagging);
    wait_until_recorded(cluster.node(lagging), &moved);
    eventually(ELECTION_TIMEOUT, || {
        let connected = moved.metric("muster_peers_connected");
        ensure(connected == 2.0, || connected.to_string())
    });
}
