//! A wrong system clock deletes nothing, and has no effect once it is corrected.

use muster_tests::clock::{DAY, FakeClock};
use muster_tests::login::{UserSession, start_with_auth};
use muster_tests::node::binary;
use muster_tests::observe::{SHORT_TIMEOUT, wait_all_list_ports, wait_for_leader};
use muster_tests::process::run;
use muster_tests::requests::publish;
use muster_tests::wait::{ensure, now_ms};
use muster_tests::{Cluster, Config, Node, eventually, never};
use serde_json::Value;
use std::process::Command;
use std::time::Duration;

const YEAR: i64 = 365 * DAY;
const HISTORY: &str = "/nacos/v3/admin/muster/history/instances?serviceName=orders";

fn history_length(node: &Node, data_id: &str) -> Value {
    node.get(format!("/nacos/v1/cs/history?search=accurate&dataId={data_id}&group=G")).json()["totalCount"]
        .clone()
}

/// Returns whether `time` is `offset` seconds ahead of the right time, give or take a few minutes.
fn is_near(time: &Value, offset: i64) -> bool {
    time.as_u64().is_some_and(|time| time.abs_diff(now_ms().saturating_add_signed(offset * 1_000)) < 300_000)
}

/// Returns the date of a node.
fn date(node: &Node) -> Value {
    node.get("/nacos/v3/admin/muster/members").data()["time"].clone()
}

#[track_caller]
fn wait_for_date(node: &Node, offset: i64) {
    eventually(SHORT_TIMEOUT, || ensure(is_near(&date(node), offset), || date(node).to_string()));
}

fn list_time(node: &Node) -> Value {
    node.get("/nacos/v1/ns/instance/list?serviceName=orders").json()["lastRefTime"].clone()
}

fn instance(port: u16) -> String {
    let timeouts = r#"{"preserved.heart.beat.timeout":"600000","preserved.ip.delete.timeout":"600000"}"#;
    let metadata = muster_tests::encode(timeouts);
    format!("/nacos/v1/ns/instance?serviceName=orders&ip=127.0.0.9&port={port}&metadata={metadata}")
}

#[test]
fn a_standalone_node_follows_its_clock_and_keeps_its_history() {
    let clock = FakeClock::new();
    let node = Node::with(clock.apply(Config::new()));
    (0..5).for_each(|content| publish(&node, "kept", &content.to_string()));
    node.post(instance(1)).ok();
    let mut last_list_time = 0;
    for (offset, port) in [(YEAR, 2), (0, 3), (-YEAR, 4), (0, 5)] {
        clock.set_offset(offset);
        wait_for_date(&node, offset);
        publish(&node, "other", &port.to_string());
        assert_eq!(history_length(&node, "kept"), 5);

        node.post(instance(port)).ok();
        eventually(SHORT_TIMEOUT, || {
            let history = node.get(HISTORY).data();
            let instances = history["instances"].as_array().unwrap();
            let is_current = instances.iter().all(|instance| is_near(&instance["strip"]["since"], offset));
            ensure(instances.len() == usize::from(port) && is_current, || history.to_string())
        });
        let time = list_time(&node);
        assert!(is_near(&time, 0) && time.as_u64().unwrap() > last_list_time, "{time}");
        last_list_time = time.as_u64().unwrap();
    }
}

#[test]
fn list_times_rise_across_restarts_after_the_clock_was_corrected() {
    let clock = FakeClock::new();
    clock.set_offset(DAY / 3);
    let mut node = Node::with(clock.apply(Config::new()));
    let mut last = list_time(&node);
    clock.set_offset(0);
    wait_for_date(&node, 0);
    // The second process serves no list, and must still pass the time on.
    for restarts in [1, 2] {
        for _ in 0..restarts {
            node.stop();
            node.start_again();
        }
        let time = list_time(&node);
        assert!(time.as_u64() > last.as_u64() && is_near(&time, DAY / 3), "{time} after {last}");
        assert!(is_near(&date(&node), 0));
        last = time;
    }
}

#[test]
fn logins_work_after_a_node_started_with_a_wrong_clock() {
    let clock = FakeClock::new();
    clock.set_offset(YEAR);
    let node = start_with_auth(clock.apply(Config::new()));
    let earlier = UserSession::admin(&node);
    clock.set_offset(0);
    eventually(SHORT_TIMEOUT, || {
        let members = earlier.data("/nacos/v3/admin/muster/members");
        ensure(is_near(&members["time"], 0), || members.to_string())
    });
    let session = UserSession::admin(&node).data("/nacos/v3/auth/session");
    assert!(is_near(&session["expiresAt"], 5 * 3_600), "{session}");
    let server = format!("http://{}", node.addr);
    run(Command::new(binary()).args(["access", "whoami", "--server", &server]), SHORT_TIMEOUT);
}

#[test]
fn the_other_members_outvote_a_wrong_clock() {
    let clocks = [(); 3].map(|()| FakeClock::new());
    let mut cluster = Cluster::start_with_clocks(&clocks);
    let leader = wait_for_leader(&cluster, 3);
    let follower = (leader + 1) % 3;
    (0..5).for_each(|content| publish(cluster.node(leader), "kept", &content.to_string()));

    let mut ports = Vec::new();
    let mut check = |cluster: &Cluster, wrong: usize| {
        let (node, port) = (cluster.node(wrong), u16::try_from(ports.len()).unwrap() + 1);
        wait_for_date(node, 0);
        publish(node, "other", &port.to_string());
        assert_eq!(history_length(node, "kept"), 5);
        let stored = node.get("/nacos/v1/cs/configs?show=all&dataId=other&group=G").json();
        assert!(is_near(&stored["modifyTime"], 0), "{stored}");
        node.post(instance(port)).ok();
        ports.push(u64::from(port));
        wait_all_list_ports(cluster, "orders", &ports, SHORT_TIMEOUT);
    };
    for (wrong, offset) in [(follower, YEAR), (leader, YEAR), (follower, -YEAR)] {
        let warnings = || cluster.node(wrong).log().matches("the system clock disagrees").count();
        let before = warnings();
        clocks[wrong].set_offset(offset);
        eventually(SHORT_TIMEOUT, || ensure(warnings() > before, || cluster.node(wrong).log()));
        check(&cluster, wrong);
        clocks[wrong].set_offset(0);
        // The others must have read this clock again before the next one goes wrong.
        never(Duration::from_secs(2), || {
            ensure(cluster.all().all(|node| is_near(&date(node), 0)), || "a date jumped".into())
        });
    }

    cluster.stop(follower);
    clocks[follower].set_offset(3 * DAY);
    cluster.revive(follower);
    cluster.wait_all_ready();
    check(&cluster, follower);
}

#[test]
fn all_members_continue_from_the_list_time_of_one_that_started_with_a_wrong_clock() {
    let clocks = [(); 3].map(|()| FakeClock::new());
    let mut cluster = Cluster::start_with_clocks(&clocks);
    cluster.wait_all_ready();
    wait_for_leader(&cluster, 3);
    (0..3).for_each(|member| cluster.kill(member));
    clocks[0].set_offset(DAY);
    cluster.revive(0);
    // Right after its start, a member may still refuse clients.
    eventually(SHORT_TIMEOUT, || {
        let reply = cluster.node(0).post(instance(1));
        ensure(reply.status == 200, || reply.body)
    });
    let held = list_time(cluster.node(0));
    assert!(is_near(&held, DAY), "{held}");

    clocks[0].set_offset(0);
    cluster.revive_all();
    cluster.wait_all_ready();
    for node in cluster.all() {
        wait_for_date(node, 0);
        eventually(SHORT_TIMEOUT, || {
            let time = list_time(node);
            ensure(time.as_u64() >= held.as_u64(), || format!("{time} is earlier than {held}"))
        });
    }
}

#[test]
fn instances_replicate_after_most_clocks_were_a_year_ahead() {
    let clocks = [(); 3].map(|()| FakeClock::new());
    let cluster = Cluster::start_with_clocks(&clocks);
    clocks[..2].iter().for_each(|clock| clock.set_offset(YEAR));
    wait_for_date(cluster.node(0), YEAR);
    eventually(SHORT_TIMEOUT, || ensure(is_near(&list_time(cluster.node(0)), YEAR), || "not yet".into()));
    cluster.node(0).post(instance(1)).ok();
    wait_all_list_ports(&cluster, "orders", &[1], SHORT_TIMEOUT);

    clocks.iter().for_each(|clock| clock.set_offset(0));
    cluster.all().for_each(|node| wait_for_date(node, 0));
    cluster.node(0).post(instance(2)).ok();
    cluster.node(2).delete(instance(1)).ok();
    wait_all_list_ports(&cluster, "orders", &[2], SHORT_TIMEOUT);
}
