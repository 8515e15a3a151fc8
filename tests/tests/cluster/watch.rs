//! Monitoring a cluster that loses members: `muster status`, metrics and the log.

use muster_tests::node::binary;
use muster_tests::seen::{all_up, leader};
use muster_tests::wait::hold;
use muster_tests::{Cluster, Node, eventually};
use std::process::Command;
use std::time::Duration;

const SOON: Duration = Duration::from_secs(60);

/// Runs `muster status` against `node` and returns the exit code and output.
fn status(node: &Node) -> (Option<i32>, String) {
    let server = format!("http://127.0.0.1:{}", node.port());
    let output =
        Command::new(binary()).args(["status", "--server", &server]).output().expect("muster starts");
    let both = [output.stdout, output.stderr].concat();
    (output.status.code(), String::from_utf8(both).expect("text"))
}

#[track_caller]
fn wait_said(node: &Node, code: i32, wanted: &[&str]) -> String {
    eventually(SOON, || {
        let (ended, said) = status(node);
        let is_it = ended == Some(code) && wanted.iter().all(|text| said.contains(text));
        if is_it { Ok(said) } else { Err(said) }
    })
}

fn lines(node: &Node) -> usize {
    node.log().lines().filter(|line| line.contains("openraft")).count()
}

#[test]
fn a_member_that_dies_is_seen_at_a_glance_and_does_not_fill_the_log() {
    let mut cluster = Cluster::start(3);
    all_up(&cluster);
    let leads = leader(&cluster, 3);
    let (gone, left) = ((leads + 1) % 3, (leads + 2) % 3);
    for node in cluster.all() {
        let said = wait_said(node, 0, &["The cluster is healthy."]);
        assert_eq!(said.lines().filter(|line| line.contains(" UP ")).count(), 3, "{said}");
    }
    let (before, held) =
        (lines(cluster.node(leads)), cluster.node(leads).metric("muster_log_held_lines_total"));

    cluster.kill(gone);
    let said = wait_said(cluster.node(leads), 1, &["Problems:", " is DOWN: unreachable"]);
    assert!(!said.contains("durable writes fail"), "two of three can write: {said}");
    let node = cluster.node(leads);
    eventually(SOON, || {
        let now = node.metric("muster_log_held_lines_total") - held;
        hold(now > 40.0, || format!("{now} lines were held back"))
    });
    let written = lines(node) - before;
    assert!(written <= 3, "{written} lines of the library\n{}", node.log());
    assert!((node.metric("muster_writes_possible") - 1.0).abs() < 0.1);

    cluster.kill(left);
    wait_said(cluster.node(leads), 1, &["durable writes fail"]);
    assert!(cluster.node(leads).metric("muster_writes_possible") < 0.1);
    for _ in 0..10 {
        let (_, said) = status(cluster.node(leads));
        assert!(said.contains("2 of the 3 voters"), "who is needed is said for as long as it is so: {said}");
    }
    cluster.revive_all();
    wait_said(cluster.node(left), 0, &["The cluster is healthy."]);
}
