//! A member that restarts is never mistaken for a copy of itself.

use muster_tests::seen::{ELECTION, leader};
use muster_tests::wait::hold;
use muster_tests::{Cluster, Request, eventually};
use std::thread;

const CONFIGS: &str = "/nacos/v1/cs/configs";
/// Bytes per second at which a backlog takes seconds to arrive.
const SLOW: u64 = 8 << 10;

#[test]
fn bytes_that_a_killed_member_had_sent_do_not_lock_it_out() {
    let mut cluster = Cluster::start(3);
    let leads = leader(&cluster, 3);
    let killed = (leads + 1) % 3;

    // Each write is forwarded to the leader in its own message and queues on the slow link.
    cluster.throttle(killed, Some(SLOW));
    cluster.linger(killed);
    let http = cluster.node(killed).http();
    thread::scope(|scope| {
        for number in 0..100 {
            let form = format!("dataId=late-{number}&group=G&content={}", "x".repeat(2_000));
            // The member is killed before it responds to most of them.
            scope.spawn(move || http.try_send(&Request::new("POST", CONFIGS).form(form).held()));
        }
        eventually(ELECTION, || {
            let listed =
                cluster.node(leads).get(format!("{CONFIGS}?search=blur&dataId=&group=G&pageNo=1&pageSize=1"));
            hold(listed.value()["totalCount"].as_u64() >= Some(10), || listed.body.clone())
        });
        cluster.kill(killed);
    });
    cluster.revive(killed);
    cluster.throttle(killed, None);
    cluster.heal(killed);

    let node = cluster.node(killed);
    eventually(ELECTION, || {
        let reply = node.post(format!("{CONFIGS}?dataId=app&group=G&content=text"));
        hold(reply.status == 200, || reply.body.clone())
    });
    assert!(!node.log().contains("takes no part in its group"), "{}", node.log());
}
