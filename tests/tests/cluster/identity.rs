//! A member that restarts is never mistaken for a copy of itself.

use muster_tests::observe::{ELECTION_TIMEOUT, wait_for_leader};
use muster_tests::wait::ensure;
use muster_tests::{Cluster, Request, eventually};
use std::thread;

const CONFIGS: &str = "/nacos/v1/cs/configs";
/// Bytes per second at which a backlog takes seconds to arrive.
const SLOW_LINK_RATE: u64 = 8 << 10;

#[test]
fn delayed_messages_of_a_killed_member_do_not_lock_it_out() {
    let mut cluster = Cluster::start(3);
    let leader_index = wait_for_leader(&cluster, 3);
    let killed = (leader_index + 1) % 3;

    // Each write is forwarded to the leader in its own message and queues on the slow link.
    cluster.throttle(killed, Some(SLOW_LINK_RATE));
    cluster.linger(killed);
    let http = cluster.node(killed).http();
    thread::scope(|scope| {
        for number in 0..100 {
            let form = format!("dataId=late-{number}&group=G&content={}", "x".repeat(2_000));
            // The member is killed before it responds to most of them.
            scope.spawn(move || http.try_send(&Request::new("POST", CONFIGS).form(form).long_poll()));
        }
        eventually(ELECTION_TIMEOUT, || {
            let listed = cluster
                .node(leader_index)
                .get(format!("{CONFIGS}?search=blur&dataId=&group=G&pageNo=1&pageSize=1"));
            ensure(listed.value()["totalCount"].as_u64() >= Some(10), || listed.body.clone())
        });
        cluster.kill(killed);
    });
    cluster.revive(killed);
    cluster.throttle(killed, None);
    cluster.heal(killed);

    let node = cluster.node(killed);
    eventually(ELECTION_TIMEOUT, || {
        let reply = node.post(format!("{CONFIGS}?dataId=app&group=G&content=text"));
        ensure(reply.status == 200, || reply.body.clone())
    });
    assert!(!node.log().contains("takes no part in its group"), "{}", node.log());
}
