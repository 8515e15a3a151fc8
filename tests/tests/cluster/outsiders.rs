//! Nodes that the cluster rejects: those with another secret or another Raft group, and removed members.

use muster_tests::login::bootstrap_admin;
use muster_tests::node::{binary, copy_dir};
use muster_tests::observe::{
    assert_withdrawn, ports, wait_all_list_ports, wait_all_up, wait_for_fitness, wait_for_leader,
};
use muster_tests::process::Process;
use muster_tests::wait::ensure;
use muster_tests::{Cluster, Node, eventually, never};
use std::process::Command;
use std::time::Duration;

const DEADLINE: Duration = Duration::from_secs(60);
const READINESS: &str = "/nacos/actuator/health/readiness";

/// Repeats a command until it has this exit code and its output contains all `texts`. Returns the output.
#[track_caller]
pub(crate) fn wait_for_output(node: &Node, line: &str, code: i32, texts: &[&str]) -> String {
    eventually(DEADLINE, || {
        let mut command = Command::new(binary());
        command.args(line.split(' ')).args(["--server", &format!("http://{}", node.addr)]);
        let (status, output) = Process::start(&mut command, None).finish(DEADLINE);
        let is_expected = status.code() == Some(code) && texts.iter().all(|text| output.contains(text));
        ensure(is_expected, || format!("{line}: {status} {output}")).map(|()| output)
    })
}

fn instance(port: u16) -> String {
    let lasting = "preserved.heart.beat.timeout%3D600000,preserved.ip.delete.timeout%3D600000";
    format!("/nacos/v1/ns/instance?serviceName=orders&ip=127.0.0.5&port={port}&metadata={lasting}")
}

#[test]
fn member_with_another_secret_withdraws_even_if_the_other_has_no_quorum() {
    let mut cluster = Cluster::start(3);
    cluster.stop(0);
    cluster.revive_with(0, |config| config.text("cluster", "secret", "Marked-Secret of another cluster"));
    assert_withdrawn(cluster.node(0));
    for index in [0, 1] {
        wait_for_output(
            cluster.node(index),
            "status",
            1,
            &["the same cluster.secret", "cluster.previous-secret"],
        );
    }

    cluster.kill(2);
    wait_for_fitness(cluster.node(1), "isolated");
    never(Duration::from_secs(3), || {
        let statuses = [0, 1].map(|index| cluster.node(index).get(READINESS).status);
        ensure(statuses == [503, 200], || format!("{statuses:?}"))
    });
}

#[test]
fn node_with_a_group_of_its_own_withdraws_and_exchanges_no_data() {
    let cluster = Cluster::start_partial(2, 3);
    cluster.node(0).post(instance(1)).ok();
    // The third node forms a group of its own before it lists the others.
    let settings = cluster.invite(2).set("cluster", "bootstrap-expect", "1");
    cluster.write_member_list(2, &[2]);
    [0, 1].into_iter().for_each(|index| cluster.write_member_list(index, &[0, 1]));
    wait_all_up(&cluster);
    let foreign = Node::with(settings);
    wait_for_fitness(&foreign, "fit");
    foreign.post(instance(2)).ok();
    cluster.invite(2);

    for node in [cluster.node(0), &foreign] {
        let output =
            wait_for_output(node, "status", 1, &["is not connected: it belongs to another Raft group"]);
        assert!(!output.contains("quorum"), "{output}");
    }
    wait_for_fitness(&foreign, "refused");
    wait_all_list_ports(&cluster, "orders", &[1], DEADLINE);
    never(Duration::from_secs(6), || {
        let seen = [0, 1].map(|index| ports(cluster.node(index), "orders"));
        ensure(seen == [[1], [1]], || format!("{seen:?}"))
    });
}

#[test]
fn reinstalled_first_member_that_ran_standalone_takes_no_write_and_displaces_no_member() {
    let standalone_data = || {
        let mut node = Node::start();
        node.stop();
        node.copy_data()
    };
    let mut cluster = Cluster::start_with_data(3, |data| copy_dir(standalone_data().path(), data));
    wait_for_leader(&cluster, 3);
    cluster.stop(0);
    // The new data has the member's id, as that of every standalone node does.
    cluster.restore_data(0, &standalone_data());
    cluster.revive(0);
    assert_eq!(cluster.node(0).post("/nacos/v1/cs/configs?dataId=lost&group=shop&content=1").status, 503);
    assert_withdrawn(cluster.node(0));

    cluster.stop(1);
    cluster.revive(1);
    wait_for_fitness(cluster.node(1), "fit");
    assert_withdrawn(cluster.node(0));
}

#[test]
fn empty_node_joins_only_a_cluster_that_it_lists() {
    let cluster = Cluster::start_partial(2, 3);
    let settings = cluster.invite(2);
    cluster.write_member_list(2, &[2]);
    let empty = Node::with(settings);
    never(Duration::from_secs(4), || {
        let status = empty.get(READINESS).status;
        ensure(status == 503, || format!("readiness is {status}"))
    });
    cluster.write_member_list(2, &[0, 1, 2]);
    wait_for_fitness(&empty, "fit");
}

#[test]
fn removed_member_that_still_runs_withdraws_and_all_say_why() {
    let cluster = Cluster::start_with(3, |config| config.text("access", "clients", "login"));
    let index = wait_for_leader(&cluster, 3);
    let (leader, removed) = (cluster.node(index), cluster.node((index + 1) % 3));
    bootstrap_admin(leader);
    wait_for_output(leader, "status", 0, &[]);
    wait_for_output(leader, &format!("raft remove 127.0.0.1:{}", removed.port()), 0, &[]);

    wait_for_output(removed, "status", 1, &["this member was removed from the group"]);
    wait_for_output(removed, "raft status", 0, &[]);
    assert_withdrawn(removed);
    let output =
        wait_for_output(leader, "status", 1, &["it was removed from the Raft group, but still runs"]);
    assert!(!output.contains("raft remove"), "{output}");
    assert_eq!(wait_for_output(leader, "raft status", 0, &[]).matches("voter").count(), 2);
}
