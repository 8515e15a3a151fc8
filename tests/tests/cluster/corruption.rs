//! Data file corruption: corrupt data is never served or copied, the finding is reported and persisted, and
//! the member can be rebuilt.

use muster_tests::cli::muster;
use muster_tests::node::command;
use muster_tests::observe::wait_for_leader;
use muster_tests::process::Process;
use muster_tests::wait::ensure;
use muster_tests::{Cluster, Config, Node, eventually};
use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::time::Duration;

const DEADLINE: Duration = Duration::from_secs(60);
const CONFIGS: &str = "/nacos/v1/cs/configs";

fn url(node: &Node) -> String {
    format!("http://127.0.0.1:{}/nacos", node.port())
}

/// Large enough for a page of its own, which a start does not read into the cache.
fn content(id: &str) -> String {
    format!("content-of-{id}-{}", "x".repeat(9_000))
}

fn publish_some(node: &Node) {
    for id in ["a", "b", "c"] {
        eventually(DEADLINE, || {
            let reply = node.post(format!("{CONFIGS}?dataId={id}&group=G&content={}", content(id)));
            ensure(reply.status == 200, || reply.body.clone())
        });
    }
}

fn wait_serves(node: &Node, id: &str) {
    eventually(DEADLINE, || {
        let reply = node.get(format!("{CONFIGS}?dataId={id}&group=G"));
        ensure(reply.status == 200 && reply.body == content(id), || reply.status.to_string())
    });
}

/// Corrupts every copy of the content of `b` in the data file, and makes the node read it.
fn corrupt_and_detect(node: &Node) {
    let path = node.data().join("muster.redb");
    let bytes = fs::read(&path).expect("the data file");
    let file = File::options().write(true).open(&path).expect("the data file");
    for offset in (0..bytes.len()).filter(|offset| bytes[*offset..].starts_with(b"content-of-b")) {
        file.write_all_at(b"C", offset as u64).expect("written");
    }
    let reply = node.get(format!("{CONFIGS}?dataId=b&group=G"));
    assert!(reply.status >= 500, "status {}", reply.status);
}

#[test]
fn corrupt_leader_steps_down_reports_and_is_rebuilt() {
    let mut cluster = Cluster::start(3);
    publish_some(cluster.node(0));
    cluster.all().for_each(|node| wait_serves(node, "c"));
    // A restart empties the caches.
    for index in 0..3 {
        cluster.stop(index);
        cluster.revive(index);
        cluster.wait_all_ready();
    }
    let damaged = wait_for_leader(&cluster, 3);
    let (node, other) = (cluster.node(damaged), cluster.node((damaged + 1) % 3));
    wait_serves(node, "a");
    corrupt_and_detect(node);

    eventually(DEADLINE, || {
        let statuses = ["a", "missing"].map(|id| node.get(format!("{CONFIGS}?dataId={id}&group=G")).status);
        ensure(statuses == [503; 2], || format!("{statuses:?}"))
    });
    assert!((node.metric("muster_raft_corrupt") - 1.0).abs() < f64::EPSILON);
    assert!(other.metric("muster_raft_corrupt").abs() < f64::EPSILON);
    eventually(DEADLINE, || ensure(node.log().contains("muster raft rebuild --data-dir"), || node.log()));
    eventually(DEADLINE, || {
        let (code, output) = muster(&["status", "--server", &url(other)]);
        ensure(
            code == Some(1) && output.contains("is damaged") && output.contains("muster raft rebuild"),
            || output,
        )
    });
    assert_eq!(muster(&["raft", "status", "--server", &url(node)]).0, Some(0));
    assert_eq!(muster(&["backup", "--server", &url(node), "--out", "-"]).0, Some(1));
    publish_some(other);

    let (data, damaged_url, other) = (node.data().display().to_string(), url(node), url(other));
    cluster.stop(damaged);
    let (code, output) = muster(&["raft", "doctor", "--data-dir", &data]);
    assert!(
        code == Some(1) && output.contains("damaged") && output.contains("muster raft rebuild"),
        "{output}"
    );
    let (code, output) = muster(&["raft", "rebuild", "--data-dir", &data, "--server", &damaged_url]);
    assert!(code == Some(1) && output.contains("nothing was changed"), "{output}");
    eventually(DEADLINE, || {
        let (code, output) = muster(&["raft", "rebuild", "--data-dir", &data, "--server", &other]);
        ensure(code == Some(0), || output)
    });
    assert!(cluster.node(damaged).data().join("before-rebuild-1/muster.redb").is_file());
    cluster.revive(damaged);
    cluster.all().for_each(|node| wait_serves(node, "b"));
    eventually(DEADLINE, || {
        let (_, output) = muster(&["status", "--server", &other]);
        ensure(
            !output.contains("damaged")
                && !output.contains("is not a voter")
                && !output.contains("not ready"),
            || output,
        )
    });
}

#[test]
fn corrupt_single_node_suggests_restore_and_refuses_to_start() {
    let mut node = Node::start();
    publish_some(&node);
    node.stop();
    node.start_again();
    corrupt_and_detect(&node);
    let (code, output) = muster(&["status", "--server", &url(&node)]);
    assert!(code == Some(1) && output.contains("muster restore") && !output.contains("raft re"), "{output}");
    node.kill();
    let config = Config::new().with_port(|| node.port());
    let mut again = Process::start(&mut command(&config, node.directory()), None);
    assert!(!again.wait(DEADLINE).success());
    eventually(DEADLINE, || ensure(again.log.text().contains("muster.redb.corrupt"), || again.log.text()));
}
