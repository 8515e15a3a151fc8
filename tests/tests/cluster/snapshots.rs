//! A member with a new disk receives a snapshot.

use muster_tests::observe::{ELECTION_TIMEOUT, wait_for_leader};
use muster_tests::wait::ensure;
use muster_tests::{Cluster, Request, eventually, name};
use serde_json::json;

const CONFIGS: &str = "/nacos/v1/cs/configs";

/// Publishes so much that a new member needs the snapshot, behind which the log keeps 16 MiB. Returns the content.
fn outgrow_the_log(cluster: &Cluster) -> String {
    let text = "x".repeat(9 << 20);
    for id in ["one", "two"] {
        let request =
            Request::new("POST", CONFIGS).form(format!("dataId={id}&group=G&content={text}")).long_poll();
        eventually(ELECTION_TIMEOUT, || {
            let reply = cluster.node(0).send(&request);
            ensure(reply.status == 200, || reply.body.clone())
        });
    }
    text
}

/// Gives a member a new disk after the others have purged their logs.
fn replace_disk(cluster: &mut Cluster, replaced: usize) {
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
}

/// Has the leader hand over to `successor`, by leaving it no other choice.
fn hand_over(cluster: &mut Cluster, successor: usize) {
    let leader = wait_for_leader(cluster, 3);
    if leader == successor {
        return;
    }
    let third = 3 - leader - successor;
    cluster.stop(third);
    cluster
        .node(successor)
        .post(format!("{CONFIGS}?dataId=missed&group=G&content={}", name("text")))
        .is(200, "true");
    cluster.stop(leader);
    // A member that lacks the last write cannot win an election.
    cluster.revive(third);
    assert_eq!(wait_for_leader(cluster, 3), successor);
    cluster.revive(leader);
    cluster.wait_all_ready();
}

#[test]
#[ignore = "needs the last release, which `tests/run upgrade` builds"]
fn each_release_leads_the_other_and_sends_it_a_snapshot() {
    #[allow(clippy::disallowed_methods, reason = "a test has no settings")]
    let release = std::env::var("MUSTER_RELEASE_BIN").expect("run by tests/run upgrade");
    let mut cluster = Cluster::start_with(3, |config| config.with_program(Some((&release).into())));
    let (new, old) = (0, 1);
    wait_for_leader(&cluster, 3);
    cluster.upgrade(new);
    cluster.wait_all_ready();
    // A restart after these writes would put off the purge until the log grows again.
    hand_over(&mut cluster, new);
    let text = outgrow_the_log(&cluster);
    for (leader, replaced) in [(new, old), (old, new)] {
        hand_over(&mut cluster, leader);
        replace_disk(&mut cluster, replaced);
        assert_eq!(wait_for_leader(&cluster, 3), leader);
        let node = cluster.node(replaced);
        assert!(node.get(format!("{CONFIGS}?dataId=two&group=G")).body == text);
        node.post(format!("{CONFIGS}?dataId=forwarded&group=G&content={leader}")).is(200, "true");
        super::access::assert_roles_outlive_users(&cluster, new);
    }
}

#[test]
fn snapshot_is_sent_as_raw_bytes_and_both_ends_log_progress() {
    let mut cluster = Cluster::start_with(3, |config| config.env("MUSTER_LOG", "warn,muster_raft=info"));
    let text = outgrow_the_log(&cluster);
    let replaced = (wait_for_leader(&cluster, 3) + 1) % 3;
    replace_disk(&mut cluster, replaced);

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
