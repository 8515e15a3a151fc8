//! A member with a new disk receives a snapshot.

use muster_tests::observe::{ELECTION_TIMEOUT, wait_for_leader};
use muster_tests::wait::ensure;
use muster_tests::{Cluster, Request, eventually};
use serde_json::json;

const CONFIGS: &str = "/nacos/v1/cs/configs";

#[test]
fn snapshot_is_sent_as_raw_bytes_and_both_ends_log_progress() {
    let mut cluster = Cluster::start_with(3, |config| config.env("MUSTER_LOG", "warn,muster_raft=info"));
    // The log keeps 16 MiB behind a snapshot, so with more a new member needs the snapshot.
    let text = "x".repeat(9 << 20);
    for id in ["one", "two"] {
        let request =
            Request::new("POST", CONFIGS).form(format!("dataId={id}&group=G&content={text}")).long_poll();
        eventually(ELECTION_TIMEOUT, || {
            let reply = cluster.node(0).send(&request);
            ensure(reply.status == 200, || reply.body.clone())
        });
    }
    let replaced = (wait_for_leader(&cluster, 3) + 1) % 3;
    cluster.stop(replaced);
    for node in cluster.all() {
        // A snapshot covers only what this member has applied.
        eventually(ELECTION_TIMEOUT, || {
            let reply = node.get(format!("{CONFIGS}?dataId=two&group=G"));
            ensure(reply.status == 200, || reply.body.clone())
        });
        let command = json!({"command": "doSnapshot"});
        node.send(&Request::new("POST", "/nacos/v3/admin/core/ops/raft").json(&command).long_poll()).data();
        eventually(ELECTION_TIMEOUT, || {
            let status = node.get("/nacos/v3/admin/core/ops/raft").data();
            ensure(status["purged"].is_u64(), || status.to_string())
        });
    }
    cluster.wipe_data(replaced);
    cluster.revive(replaced);
    cluster.wait_all_ready();

    let node = cluster.node(replaced);
    assert!(node.get(format!("{CONFIGS}?dataId=two&group=G")).body == text);
    let files = std::fs::read_dir(node.data()).unwrap().map(Result::unwrap);
    let snapshots = files.filter(|file| file.file_name().to_string_lossy().starts_with("muster.snapshot-"));
    let snapshot = snapshots.map(|file| file.metadata().unwrap().len()).max().unwrap() as f64;
    let received = node.metric("muster_peer_received_bytes_total");
    assert!(received > snapshot && received < 2.0 * snapshot, "{received} bytes for {snapshot}");
    assert!(node.log().contains("receiving snapshot") && node.log().contains("snapshot received"));
    let others: String = cluster.all().map(|node| node.log()).collect();
    assert!(others.contains("sending snapshot") && others.contains("snapshot sent and installed"));
}
