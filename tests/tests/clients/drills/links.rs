//! Network drills: links that are cut during a write, or are slow.

use super::drill;
use muster_tests::observe::{ELECTION_TIMEOUT, SHORT_TIMEOUT, wait_all_up, wait_for_leader};
use muster_tests::wait::ensure;
use muster_tests::{Cluster, Node, Request, eventually, name};
use serde_json::Value;
use std::time::Duration;

/// Size of a write that gets its own log entry.
const LARGE_WRITE_BYTES: usize = 250_000;
/// Bytes per second at which only a few large entries fit between two heartbeats.
const SLOW_LINK_RATE: u64 = 10_000_000;

/// Starts three nodes that accept large instances.
fn start_cluster(snapshot_after: &str) -> Cluster {
    let cluster = Cluster::start_with(3, |config| {
        config.set("naming", "param-check", "false").set("raft", "snapshot-after", snapshot_after)
    });
    wait_all_up(&cluster);
    cluster
}

/// Rewrites one instance with new metadata, so that only the log grows.
fn write_large(node: &Node, service: &str, number: usize) -> Result<(), String> {
    let instance = format!("serviceName={service}&ip=127.0.0.9&port=1&ephemeral=false");
    let metadata = format!("{number}%3D{}", "x".repeat(LARGE_WRITE_BYTES));
    let request =
        Request::new("POST", "/nacos/v1/ns/instance").form(format!("{instance}&metadata={metadata}"));
    let reply = node.try_send(&request).map_err(|error| error.to_string())?;
    ensure(reply.status == 200, || format!("{} {}", reply.status, reply.body))
}

fn raft_status_field(node: &Node, field: &str) -> u64 {
    let status: Value = node.get("/nacos/v3/admin/core/ops/raft").data();
    status[field].as_u64().unwrap_or_default()
}

/// The old leader rejoins by snapshot, because the others have purged the log that it lacks. Its pending
/// write gets no response from that, and must not block its writes when it leads again.
#[test]
fn leader_partitioned_during_a_write_can_lead_again() {
    drill("partition the leader and let it lead again", start_cluster("100"), &[], |cluster, load| {
        let old = wait_for_leader(cluster, 3);
        let (isolated, other) = (cluster.node(old), cluster.node((old + 1) % 3));
        load.record_event();
        cluster.isolate(old);
        eventually(SHORT_TIMEOUT, || {
            let (written, applied) =
                (raft_status_field(isolated, "lastLog"), raft_status_field(isolated, "lastApplied"));
            ensure(written > applied, || format!("it wrote {written}, {applied} are committed"))
        });
        load.wait_for_progress();
        let (service, last) = (name("large"), raft_status_field(isolated, "lastLog"));
        // It takes about a hundred writes, however long those take.
        let is_purged = (0..1_000).any(|number| {
            eventually(ELECTION_TIMEOUT, || write_large(other, &service, number));
            raft_status_field(other, "purged") > last
        });
        assert!(is_purged, "the log still has the entry {last}");
        cluster.heal(old);
        load.wait_converged(cluster);
        // Of the two members that run in the end, only the old leader has all writes, so only it can be elected.
        let (lagging, absent) = ((old + 1) % 3, (old + 2) % 3);
        cluster.stop(lagging);
        load.wait_for_progress();
        cluster.stop(absent);
        cluster.revive(lagging);
        load.write_many(cluster, 50);
        cluster.revive(absent);
    });
}

#[test]
fn member_on_a_slow_link_catches_up() {
    drill("catch up over a link of 10 MB per second", start_cluster("10000"), &[], |cluster, load| {
        let leader_index = wait_for_leader(cluster, 3);
        let (slow, service) = ((leader_index + 1) % 3, name("large"));
        load.record_event();
        cluster.stop(slow);
        for number in 0..60 {
            eventually(SHORT_TIMEOUT, || write_large(cluster.node(leader_index), &service, number));
        }
        cluster.throttle(slow, Some(SLOW_LINK_RATE));
        cluster.revive(slow);
        load.wait_converged(cluster);
        cluster.throttle(slow, None);
    });
}

/// Other writes interleave with the chunks. Their latency is mostly due to the disk that all three nodes
/// share: 1.0 to 2.2 s in debug builds, up to 4 s on slow cores.
#[test]
fn large_content_does_not_block_other_writes() {
    drill("publish 10 MB over links of 10 MB per second", start_cluster("10000"), &[], |cluster, load| {
        let leader_index = wait_for_leader(cluster, 3);
        let others = [(leader_index + 1) % 3, (leader_index + 2) % 3];
        others.iter().for_each(|slow| cluster.throttle(*slow, Some(SLOW_LINK_RATE)));
        load.record_event();
        load.wait_for_progress();
        for letter in ["x", "y"] {
            let form = format!("dataId={}&group=G&content={}", name("long"), letter.repeat(10 << 20));
            let request = Request::new("POST", "/nacos/v1/cs/configs").form(form).long_poll();
            cluster.node(leader_index).http().send(&request).is(200, "true");
        }
        let write_gap = load.max_write_gap();
        others.iter().for_each(|slow| cluster.throttle(*slow, None));
        assert!(write_gap < Duration::from_secs(10), "no durable write for {write_gap:?}");
    });
}
