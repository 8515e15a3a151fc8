//! Network drills: links that are cut during a write, are slow, or lead to an unauthenticated node.

use super::drill;
use super::folders::is_ready;
use muster_tests::seen::{ELECTION, SOON, all_up, leader};
use muster_tests::wait::hold;
use muster_tests::{Cluster, Node, Request, eventually, name, never};
use serde_json::Value;
use std::time::Duration;

/// Size of a write that gets its own log entry.
const LARGE: usize = 250_000;
/// Bytes per second at which only a few large entries fit between two heartbeats.
const SLOW: u64 = 10_000_000;

/// Starts three nodes that accept large instances.
fn three(snapshot_after: &str) -> Cluster {
    let cluster = Cluster::start_with(3, |config| {
        config.set("naming", "param-check", "false").set("raft", "snapshot-after", snapshot_after)
    });
    all_up(&cluster);
    cluster
}

/// Rewrites one instance with new metadata, so that only the log grows.
fn write_large(node: &Node, service: &str, number: usize) -> Result<(), String> {
    let instance = format!("serviceName={service}&ip=127.0.0.9&port=1&ephemeral=false");
    let metadata = format!("{number}%3D{}", "x".repeat(LARGE));
    let request =
        Request::new("POST", "/nacos/v1/ns/instance").form(format!("{instance}&metadata={metadata}"));
    let reply = node.try_send(&request).map_err(|error| error.to_string())?;
    hold(reply.status == 200, || format!("{} {}", reply.status, reply.body))
}

fn raft(node: &Node, field: &str) -> u64 {
    let status: Value = node.get("/nacos/v3/admin/core/ops/raft").data();
    status[field].as_u64().unwrap_or_default()
}

/// The old leader rejoins by snapshot, because the others have purged the log that it lacks. Its pending
/// write gets no response from that, and must not block its writes when it leads again.
#[test]
fn a_leader_that_was_cut_off_in_a_write_leads_again() {
    drill("cut the leader off and let it lead again", three("100"), &[], |cluster, load| {
        let old = leader(cluster, 3);
        let (cut_off, other) = (cluster.node(old), cluster.node((old + 1) % 3));
        load.event();
        cluster.isolate(old);
        eventually(SOON, || {
            let (written, applied) = (raft(cut_off, "lastLog"), raft(cut_off, "lastApplied"));
            hold(written > applied, || format!("it wrote {written}, {applied} are committed"))
        });
        load.proceeds();
        let (service, last) = (name("large"), raft(cut_off, "lastLog"));
        let mut number = 0;
        eventually(ELECTION, || {
            number += 1;
            write_large(other, &service, number)?;
            let purged = raft(other, "purged");
            hold(purged > last, || format!("the log begins at {purged}, not after {last}"))
        });
        cluster.heal(old);
        load.converges(cluster);
        eventually(ELECTION, || {
            let leads = leader(cluster, 3);
            if leads == old {
                return Ok(());
            }
            cluster.stop(leads);
            load.proceeds();
            cluster.revive(leads);
            Err(format!("{leads} led, not {old}"))
        });
        load.writes(cluster, 50);
    });
}

#[test]
fn a_member_behind_a_slow_line_catches_up() {
    drill("catch up behind a line of 10 MB a second", three("10000"), &[], |cluster, load| {
        let leads = leader(cluster, 3);
        let (slow, service) = ((leads + 1) % 3, name("large"));
        load.event();
        cluster.stop(slow);
        for number in 0..60 {
            eventually(SOON, || write_large(cluster.node(leads), &service, number));
        }
        cluster.throttle(slow, Some(SLOW));
        cluster.revive(slow);
        load.converges(cluster);
        cluster.throttle(slow, None);
    });
}

/// Other writes interleave with the chunks. Their latency is mostly due to the disk that all three nodes
/// share: 1.0 to 2.2 s in debug builds, up to 4 s on slow cores.
#[test]
fn a_long_text_holds_up_no_other_write() {
    drill("publish 10 MB behind lines of 10 MB a second", three("10000"), &[], |cluster, load| {
        let leads = leader(cluster, 3);
        let others = [(leads + 1) % 3, (leads + 2) % 3];
        others.iter().for_each(|slow| cluster.throttle(*slow, Some(SLOW)));
        load.event();
        load.proceeds();
        for letter in ["x", "y"] {
            let form = format!("dataId={}&group=G&content={}", name("long"), letter.repeat(10 << 20));
            let request = Request::new("POST", "/nacos/v1/cs/configs").form(form).held();
            cluster.node(leads).http().send(&request).is(200, "true");
        }
        let silence = load.silence();
        others.iter().for_each(|slow| cluster.throttle(*slow, None));
        assert!(silence < Duration::from_secs(10), "no durable write for {silence:?}");
    });
}

#[test]
fn a_node_with_another_secret_is_kept_out() {
    let cluster = Cluster::start_of(3, 4);
    leader(&cluster, 3);
    drill("start a node with another secret", cluster, &[], |cluster, load| {
        load.event();
        let config = cluster.invite(3).text("cluster", "secret", "Marked-Secret of others");
        // The load also writes to and reads from this node.
        let stranger = Node::with(config);
        never(Duration::from_secs(3), || hold(!is_ready(&stranger), || "it is ready".to_owned()));
        let list = format!("/nacos/v1/ns/instance/list?serviceName={}", name("db"));
        stranger.get(list).has(503, "the durable data of this node are not up to date");
        load.writes(cluster, 50);
        leader(cluster, 3);
    });
}
