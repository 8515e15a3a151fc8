//! A member that restarts is never mistaken for a copy of itself.

use muster_tests::seen::{ELECTION, leader};
use muster_tests::wait::hold;
use muster_tests::{Cluster, Request, eventually};

/// Bytes a second of a line on which a backlog takes seconds to arrive.
const SLOW: u64 = 16 << 10;

#[test]
fn bytes_that_a_killed_member_had_sent_do_not_lock_it_out() {
    let mut cluster = Cluster::start(3);
    let killed = leader(&cluster, 3);

    // Ephemeral registrations are sent to the other members at once, and wait on the slow line.
    cluster.throttle(killed, Some(SLOW));
    let metadata = format!("k%3D{}", "x".repeat(900));
    for port in 1..=120 {
        let form = format!("serviceName=web&ip=127.0.0.1&port={port}&metadata={metadata}");
        cluster.node(killed).send(&Request::new("POST", "/nacos/v1/ns/instance").form(form)).is(200, "ok");
    }
    cluster.kill(killed);
    cluster.revive(killed);
    cluster.throttle(killed, None);

    let node = cluster.node(killed);
    eventually(ELECTION, || {
        let reply = node.post("/nacos/v1/cs/configs?dataId=app&group=G&content=text");
        hold(reply.status == 200, || reply.body.clone())
    });
    assert!(!node.log().contains("takes no part in its group"), "{}", node.log());
}
