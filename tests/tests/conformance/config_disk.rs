//! Disk usage of configurations, and recovery from a full disk.
//!
//! A full disk is simulated with a file size limit, which the node treats as its free space.

use muster_tests::cli::muster_at;
use muster_tests::wait::ensure;
use muster_tests::{Node, Reply, Request, eventually};
use std::os::unix::fs::MetadataExt;
use std::time::Duration;

const CONFIGS: &str = "/nacos/v1/cs/configs";
const MIB: u64 = 1 << 20;
const TIMEOUT: Duration = Duration::from_secs(120);

fn publish(node: &Node, id: &str, content: &str) -> Reply {
    node.send(
        &Request::new("POST", CONFIGS).form(format!("dataId={id}&group=G&content={content}")).long_poll(),
    )
}

fn target(id: &str) -> String {
    format!("{CONFIGS}?dataId={id}&group=G")
}

fn history_count(node: &Node, id: &str) -> u64 {
    node.get(format!("/nacos/v3/admin/cs/history/list?dataId={id}&groupName=G")).data()["totalCount"]
        .as_u64()
        .expect("a number")
}

/// Returns the disk usage of the data directory in bytes.
fn disk_usage(node: &Node) -> u64 {
    let files = std::fs::read_dir(node.data())
        .expect("the data directory")
        .filter_map(|file| file.ok()?.metadata().ok());
    files.filter(|file| file.is_file()).map(|file| file.blocks() * 512).sum()
}

/// Returns the free space that the node reserves, in bytes.
fn reserved_bytes(node: &Node) -> u64 {
    (node.metric("muster_disk_size_bytes") as u64 / 20).clamp(4 * MIB, 64 * MIB)
}

#[test]
fn large_content_takes_at_most_three_times_its_size() {
    for size in [MIB + 1, 10 * MIB] {
        let mut node = Node::start();
        publish(&node, "small", "x").is(200, "true");
        let (before, content) = (disk_usage(&node), "x".repeat(size as usize));
        publish(&node, "large", &content).is(200, "true");
        // Stopping flushes the rows that are still in memory.
        node.stop();
        let growth = disk_usage(&node).saturating_sub(before);
        println!("{size} bytes take {growth}");
        assert!(growth <= 3 * size, "{size} bytes take {growth}");
        node.start_again();
        assert!(node.get(target("large")).body == content);
    }
}

#[test]
fn a_deletion_on_a_full_disk_keeps_the_history_until_it_is_purged() {
    let node = Node::start();
    publish(&node, "app", "one").is(200, "true");
    node.limit_file_growth(Some(reserved_bytes(&node) / 2));
    eventually(TIMEOUT, || {
        let reply = publish(&node, "other", "x");
        ensure(reply.body.contains("no room for more durable data"), || reply.body.clone())
    });
    node.delete(target("app")).is(200, "true");
    assert_eq!((node.get(target("app")).status, history_count(&node, "app")), (404, 2));
    let (code, output) = muster_at(&node, &["config", "delete", "app", "-g", "G", "--purge"]);
    assert!(code == Some(0) && output.contains("2 history records"), "{output}");
    assert_eq!(history_count(&node, "app"), 0);
}

#[test]
fn oversized_write_is_rejected_atomically_and_a_purge_frees_space() {
    let node = Node::start();
    let content = "x".repeat(MIB as usize);
    publish(&node, "deleted", &content.repeat(2)).is(200, "true");
    publish(&node, "kept", &content).is(200, "true");
    // The node measures ample space only periodically, and scarce space for every write.
    node.limit_file_growth(Some(reserved_bytes(&node) + MIB / 16));
    eventually(TIMEOUT, || {
        let reply = publish(&node, "small", "x");
        ensure(reply.body.contains("no room for more durable data"), || reply.body.clone())
    });
    // Compaction may add the unwritten half of the file to this, which is still too little for 10 MiB of
    // content.
    node.limit_file_growth(Some(reserved_bytes(&node) + 8 * MIB));
    publish(&node, "small", "y").is(200, "true");
    let last_log_index = || node.get("/nacos/v3/admin/core/ops/raft").data()["lastLog"].clone();
    let before = last_log_index();
    publish(&node, "large", &content.repeat(10)).has(500, "no room for more durable data");
    assert_eq!((last_log_index(), node.get(target("large")).status), (before, 404), "nothing was committed");

    let full = disk_usage(&node);
    node.delete("/nacos/v3/admin/cs/config?dataId=deleted&groupName=G&purge=true").data();
    eventually(TIMEOUT, || {
        ensure(disk_usage(&node) < full - 2 * MIB, || format!("{} of {full}", disk_usage(&node)))
    });
    assert!(node.get(target("kept")).body == content);
    assert_eq!((history_count(&node, "deleted"), history_count(&node, "kept")), (0, 1));
}
