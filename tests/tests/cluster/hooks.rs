//! Events in a cluster: every member derives them, and one delivers them.

use crate::outsiders::wait_for_output;
use muster_tests::grpc::SETUP;
use muster_tests::observe::{ELECTION_TIMEOUT, wait_all_up, wait_for_leader};
use muster_tests::wait::ensure;
use muster_tests::webhook::Receiver;
use muster_tests::{Cluster, Grpc, Node, encode, eventually};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::net::TcpListener;

/// Waits until all members agree on the one that delivers, and returns it.
fn deliverer(cluster: &Cluster) -> usize {
    eventually(ELECTION_TIMEOUT, || {
        let is_active =
            |index: &usize| cluster.node(*index).metric(r#"muster_hook_active{hook="webhook"}"#) == 1.0;
        match cluster.running().filter(is_active).collect::<Vec<_>>()[..] {
            [only] => Ok(only),
            ref active => Err(format!("active: {active:?}")),
        }
    })
}

/// Waits until the history of `service` on every member has `expected` at `pointer`.
#[track_caller]
fn wait_history(cluster: &Cluster, service: &str, pointer: &str, expected: &str) {
    let history = |node: &Node| {
        node.get(format!("/nacos/v3/admin/muster/history/instances?serviceName={service}")).data()
    };
    eventually(ELECTION_TIMEOUT, || {
        let all: Vec<Value> = cluster.all().map(history).collect();
        ensure(all.iter().all(|history| history.pointer(pointer) == Some(&expected.into())), || {
            json!(all).to_string()
        })
    });
}

/// Waits until the history on `node` has a member that has been down, and is now in `state`.
#[track_caller]
fn wait_failed_member(node: &Node, state: &str) {
    eventually(ELECTION_TIMEOUT, || {
        let members = node.get("/nacos/v3/admin/muster/history/members").data();
        let matches = |item: &Value| {
            let transitions = item["transitions"].as_array().expect("a list");
            transitions.iter().any(|at| at["state"] == "unhealthy") && item["strip"]["state"] == state
        };
        ensure(members["items"].as_array().expect("a list").iter().any(matches), || members.to_string())
    });
}

#[test]
fn one_member_delivers_each_event_and_another_takes_over() {
    let receiver = Receiver::start();
    let hook = format!(
        "[[hook]]\nplugin = \"webhook\"\nbatch-delay = \"50ms\"\nsettings = {{ url = \"{}\" }}\n",
        receiver.url()
    );
    let mut cluster = Cluster::start_with(3, |config| {
        let config = config.set("health", "fall", "1").text("health", "first-delay", "100ms").text(
            "health",
            "first-spread",
            "100ms",
        );
        config
            .text("health", "timeout", "10s")
            .text("health", "min-interval", "300ms")
            .text("health", "max-interval", "300ms")
            .append(&hook)
    });
    wait_all_up(&cluster);
    wait_for_leader(&cluster, 3);
    let first = deliverer(&cluster);
    let other = (first + 1) % 3;

    // Only one member sees the connection and only one runs the check, but all know the cause.
    let client = Grpc::connect(cluster.node(other).grpc()).set_up(SETUP);
    let instance = json!({"ip": "127.0.0.9", "port": 80, "weight": 1.0, "healthy": true, "enabled": true, "ephemeral": true});
    let body = json!({"namespace": "public", "groupName": "DEFAULT_GROUP", "serviceName": "api", "type": "registerInstance", "instance": instance});
    client.call("InstanceRequest", &body.to_string()).ok("InstanceResponse");
    let target = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let port = target.local_addr().expect("an address").port();
    cluster
        .node(other)
        .post(format!("/nacos/v1/ns/instance?serviceName=db&ip=127.0.0.1&port={port}&ephemeral=false"))
        .ok();
    wait_history(&cluster, "api", "/service/state", "healthy");
    wait_history(&cluster, "db", "/service/state", "healthy");
    drop(client);
    wait_history(&cluster, "api", "/transitions/0/cause", "connection");
    drop(target);
    wait_history(&cluster, "db", "/transitions/0/cause", "check");
    cluster.node(other).post("/nacos/v1/cs/configs?dataId=before&group=G&content=x").is(200, "true");
    receiver.wait_for("config.published");
    let events =
        receiver.events().into_iter().filter(|event| !event["kind"].as_str().unwrap().starts_with("member."));
    let seen: Vec<_> = events.map(|event| json!([event["kind"], event["fields"]["cause"]])).collect();
    let expected = json!([
        ["instance.unhealthy", "connection"],
        ["service.down", "connection"],
        ["instance.unhealthy", "check"],
        ["service.down", "check"],
        ["config.published", null]
    ]);
    assert_eq!(json!(seen), expected);

    // The deliverer dies with an undelivered event.
    receiver.respond(503, "");
    cluster.node(other).post("/nacos/v1/cs/configs?dataId=during&group=G&content=x").is(200, "true");
    cluster.kill(first);
    receiver.respond(200, "");
    receiver.wait_for("member.down");
    receiver.wait_until(|event| event["fields"]["dataId"] == "during");
    // Each member notices the failure by itself.
    wait_failed_member(cluster.node(other), "unhealthy");
    cluster.revive(first);
    receiver.wait_for("member.up");
    wait_failed_member(cluster.node(other), "healthy");
    let published = receiver.events().into_iter().filter(|event| event["kind"] == "config.published");
    let ids: BTreeSet<_> = published.map(|event| event["id"].to_string()).collect();
    assert_eq!(ids.len(), 2, "a repeated event has the same id: {:#?}", receiver.requests());

    // A deliverer that is cut off gives up the hook, and reports that it has no quorum.
    let isolated = deliverer(&cluster);
    cluster.isolate(isolated);
    eventually(ELECTION_TIMEOUT, || {
        let active = cluster.node(isolated).metric(r#"muster_hook_active{hook="webhook"}"#);
        ensure(active == 0.0, || "it still delivers".to_owned())
    });
    receiver.wait_until(|event| event["fields"]["code"] == "quorum.lost");
}

/// A member that stalls for a second during a hand-over can repeat a queued event. The tests of the queue
/// show in virtual time that a prompt hand-over repeats none.
#[test]
fn restarts_neither_lose_events_nor_repeat_delivered_ones() {
    let receiver = Receiver::start();
    let hook = format!(
        "[[hook]]\nplugin = \"webhook\"\nevents = [\"config.*\"]\nbatch-delay = \"200ms\"\nsettings = {{ url = \"{}\" }}\n",
        receiver.url()
    );
    let mut cluster = Cluster::start_with(3, |config| config.append(&hook));
    wait_all_up(&cluster);
    wait_for_leader(&cluster, 3);
    let mut published = 0;
    let mut publish = |cluster: &Cluster, node: usize| {
        for _ in 0..5 {
            let path = format!("/nacos/v1/cs/configs?dataId=c{published:02}&group=G&content=x");
            cluster.node(node).post(path).is(200, "true");
            published += 1;
        }
    };
    let wait_delivered = |count: usize| {
        let names: Vec<_> = (0..count).map(|number| format!("c{number:02}")).collect();
        names.iter().for_each(|name| _ = receiver.wait_until(|event| event["fields"]["dataId"] == **name));
        names
    };
    // Just after the start, the members may not know of each other's hook.
    publish(&cluster, 0);
    wait_delivered(5);
    let first = deliverer(&cluster);
    let other = (first + 1) % 3;

    // The deliverer stops with recently delivered events, and with a backlog that it gets back.
    publish(&cluster, other);
    wait_delivered(10);
    receiver.respond(503, "");
    publish(&cluster, other);
    cluster.stop(first);
    wait_for_leader(&cluster, 3);
    publish(&cluster, other);
    cluster.revive(first);
    publish(&cluster, other);
    wait_all_up(&cluster);
    eventually(ELECTION_TIMEOUT, || {
        let queued = cluster.node(first).metric(r#"muster_hook_queued_events{hook="webhook"}"#);
        ensure(queued >= 15.0, || format!("{queued} events are queued"))?;
        ensure(receiver.requests().iter().any(|request| request.status == 503), || "no attempt".into())
    });

    // The last member to stop saves the backlog.
    (0..3).for_each(|offset| cluster.stop((first + offset) % 3));
    receiver.respond(200, "");
    cluster.revive_all();
    wait_all_up(&cluster);
    wait_for_leader(&cluster, 3);
    wait_delivered(25);
    publish(&cluster, other);
    let names = wait_delivered(30);

    let name = |event: &Value| event["fields"]["dataId"].clone();
    let mut delivered = receiver.events();
    for earlier in &names[5..10] {
        assert_eq!(delivered.iter().filter(|event| name(event) == *earlier).count(), 1, "{delivered:?}");
    }
    let refused = receiver.requests().into_iter().filter(|request| request.status == 503);
    let refused: Vec<_> = refused.map(|request| request.json()["events"][0].clone()).collect();
    assert!(refused.iter().any(|event| delivered.contains(event)), "ids and times are kept: {refused:?}");

    // The manual tells receivers to ignore an id that they have seen.
    let mut ids = BTreeSet::new();
    delivered.retain(|event| ids.insert(event["id"].to_string()));
    let delivered: Vec<_> = delivered.iter().map(name).collect();
    assert_eq!(delivered.len(), 30, "{delivered:?}");
    // Events just after a member's start may swap places.
    assert_eq!(delivered[10..20], names[10..20]);
}

#[test]
fn outage_outlasts_a_restart_of_all_members_and_ends_with_service_up() {
    let receiver = Receiver::start();
    let hook = format!("[[hook]]\nplugin = \"webhook\"\nsettings = {{ url = \"{}\" }}\n", receiver.url());
    let mut cluster = Cluster::start_with(3, |config| config.append(&hook));
    wait_all_up(&cluster);
    deliverer(&cluster);
    let register = |node: &Node, timeout: u64| {
        let metadata = json!({
            "preserved.heart.beat.interval": "500",
            "preserved.heart.beat.timeout": timeout.to_string(),
            "preserved.ip.delete.timeout": timeout.to_string(),
        });
        let query =
            format!("serviceName=orders&ip=127.0.0.9&port=80&metadata={}", encode(&metadata.to_string()));
        node.post(format!("/nacos/v1/ns/instance?{query}")).is(200, "ok");
    };
    let wait_for_outage = |cluster: &Cluster| {
        for node in cluster.all() {
            eventually(ELECTION_TIMEOUT, || {
                let saved = std::fs::read_to_string(node.data().join("remembered.jsonl")).unwrap_or_default();
                let is_down = node.metric("muster_services_down") == 1.0;
                ensure(is_down && saved.contains(r#""is_reported":true"#), || saved)
            });
            wait_for_output(node, "incidents", 0, &["orders"]);
        }
    };
    register(cluster.node(0), 2_000);
    receiver.wait_for("service.down");
    wait_for_outage(&cluster);

    cluster.stop(0);
    [1, 2].into_iter().for_each(|index| cluster.kill(index));
    cluster.revive_all();
    cluster.wait_all_ready();
    deliverer(&cluster);
    wait_for_outage(&cluster);
    register(cluster.node(1), 600_000);
    receiver.wait_for("service.up");
    let events = receiver.events();
    let down = events.iter().filter(|event| event["kind"] == "service.down");
    assert_eq!(down.map(|event| event["id"].to_string()).collect::<BTreeSet<_>>().len(), 1, "{events:?}");
}
