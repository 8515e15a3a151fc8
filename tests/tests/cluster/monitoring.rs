//! Monitoring a cluster that loses members: `muster status`, metrics and the log.

use muster_tests::node::binary;
use muster_tests::observe::{wait_all_up, wait_for_leader};
use muster_tests::wait::ensure;
use muster_tests::{Cluster, Node, eventually};
use std::process::Command;
use std::time::Duration;

const SHORT_TIMEOUT: Duration = Duration::from_secs(60);

/// Runs `muster status` against `node` and returns the exit code and output.
fn status(node: &Node) -> (Option<i32>, String) {
    let server = format!("http://127.0.0.1:{}", node.port());
    let output =
        Command::new(binary()).args(["status", "--server", &server]).output().expect("muster starts");
    let both = [output.stdout, output.stderr].concat();
    (output.status.code(), String::from_utf8(both).expect("text"))
}

#[track_caller]
fn wait_status(node: &Node, code: i32, expected: &[&str]) -> String {
    eventually(SHORT_TIMEOUT, || {
        let (exit_code, output) = status(node);
        let matches = exit_code == Some(code) && expected.iter().all(|text| output.contains(text));
        if matches { Ok(output) } else { Err(output) }
    })
}

/// Counts openraft's lines, except those about a running member that answers late on a busy machine.
fn openraft_line_count(node: &Node) -> usize {
    node.log()
        .lines()
        .filter(|line| line.contains("openraft") && !line.contains("no response within"))
        .count()
}

#[test]
fn dead_member_shows_in_status_and_does_not_flood_the_log() {
    let mut cluster = Cluster::start(3);
    wait_all_up(&cluster);
    let leader_index = wait_for_leader(&cluster, 3);
    let (killed, survivor) = ((leader_index + 1) % 3, (leader_index + 2) % 3);
    for node in cluster.all() {
        let output = wait_status(node, 0, &["The cluster is healthy."]);
        assert_eq!(output.lines().filter(|line| line.contains(" UP ")).count(), 3, "{output}");
    }
    let (before, suppressed) = (
        openraft_line_count(cluster.node(leader_index)),
        cluster.node(leader_index).metric("muster_log_held_lines_total"),
    );

    cluster.kill(killed);
    let output = wait_status(cluster.node(leader_index), 1, &["Problems:", " is DOWN: unreachable"]);
    assert!(!output.contains("durable writes fail"), "two of three can write: {output}");
    let node = cluster.node(leader_index);
    // The leader keeps trying to replicate this.
    node.post("/nacos/v1/cs/configs?dataId=unreplicated&group=g&content=x").is(200, "true");
    eventually(SHORT_TIMEOUT, || {
        let newly_suppressed = node.metric("muster_log_held_lines_total") - suppressed;
        ensure(newly_suppressed > 40.0, || format!("{newly_suppressed} lines were suppressed"))
    });
    let written = openraft_line_count(node) - before;
    assert!(written <= 3, "{written} lines from openraft\n{}", node.log());
    assert!((node.metric("muster_writes_possible") - 1.0).abs() < 0.1);

    cluster.kill(survivor);
    wait_status(cluster.node(leader_index), 1, &["durable writes fail"]);
    assert!(cluster.node(leader_index).metric("muster_writes_possible") < 0.1);
    for _ in 0..10 {
        let (_, output) = status(cluster.node(leader_index));
        assert!(
            output.contains("2 of the 3 voters"),
            "the quorum is reported for as long as it is lost: {output}"
        );
    }
    cluster.revive_all();
    wait_status(cluster.node(survivor), 0, &["The cluster is healthy."]);
}
