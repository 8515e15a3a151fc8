//! Node restarts as seen by clients and subscribers.
//!
//! The last-known lists are served until providers reconnect or the restart hold ends. If those lists are
//! lost, empty lists are not pushed during the hold.

use crate::common::{
    LONG_LIVED, SHORT_TIMEOUT, beat, grpc_list, grpc_register, grpc_subscribe, instance_body, listed_hosts,
    register, secs,
};
use muster_tests::grpc::SETUP;
use muster_tests::wait::ensure;
use muster_tests::{Config, Grpc, Node, Stopwatch, addr, eventually, name, never};
use std::path::PathBuf;

fn connect(node: &Node) -> Grpc {
    Grpc::connect(node.grpc()).set_up(SETUP)
}

/// Returns the file in which the node stores its last-known lists.
fn last_known_path(node: &Node) -> PathBuf {
    node.data().join("remembered.jsonl")
}

/// Waits until all given strings are on disk, so that `kill -9` cannot lose them.
#[track_caller]
fn wait_persisted(node: &Node, expected: &[&str]) {
    eventually(secs(20.0), || {
        let text = std::fs::read_to_string(last_known_path(node)).unwrap_or_default();
        ensure(expected.iter().all(|part| text.contains(part)), || format!("{expected:?} not in {text}"))
    });
}

fn last_known_count(node: &Node) -> usize {
    node.metric("muster_remembered_instances") as usize
}

#[test]
fn subscriber_reconnecting_before_providers_gets_the_last_known_list() {
    let mut node = Node::start();
    let (s, ip) = (name("orders"), addr());
    let host = format!("{ip}:8080=true");
    let (provider, watcher) = (connect(&node), connect(&node));
    grpc_register(&provider, &s, &ip);
    assert_eq!(grpc_subscribe(&watcher, &s), [host.as_str()]);
    watcher.wait_push(SHORT_TIMEOUT, &s, &[&host]);
    watcher.clear_received();
    node.stop();
    assert!(watcher.received().is_empty(), "a stopping node must not push: {:?}", watcher.received());
    node.start_again();
    assert_eq!(last_known_count(&node), 1);
    assert!(node.metric("muster_instances") < 0.1, "no instance is registered");
    let watcher = connect(&node);
    assert_eq!(grpc_subscribe(&watcher, &s), [host.as_str()]);
    watcher.wait_push(SHORT_TIMEOUT, &s, &[&host]);
    never(secs(2.0), || {
        ensure(listed_hosts(&node, &s) == [host.as_str()], || format!("{:?}", listed_hosts(&node, &s)))
    });
    watcher.clear_received();
    let provider = connect(&node);
    grpc_register(&provider, &s, &ip);
    assert_eq!(last_known_count(&node), 0);
    assert!(node.metric("muster_held_empty_pushes_total") < 0.1);
    assert!(node.metric("muster_grpc_pushes_acknowledged_total") >= 1.0);
    assert!(node.metric("muster_grpc_push_latency_seconds_bucket{le=\"+Inf\"}") >= 1.0);
    assert!(node.metric("muster_grpc_push_latency_seconds_sum") >= 0.4);
    // The instance is registered again, so it is removed with its connection once that has lasted 10 s.
    // Until then the list is the same, so nothing is pushed.
    never(secs(10.5), || ensure(watcher.received().is_empty(), || format!("{:?}", watcher.received())));
    drop(provider);
    watcher.wait_push(SHORT_TIMEOUT, &s, &[]);
}

#[test]
fn kill_causes_no_gap_and_missing_providers_expire_with_the_hold() {
    let mut node = Node::with(Config::new().text("naming", "restart-hold", "20s"));
    let (over_grpc, over_http, lost) = (name("orders"), name("stock"), name("lost"));
    let [one, two, three, four] = [(); 4].map(|()| addr());
    let healthy_hosts = |ips: &[&String]| {
        let mut all: Vec<_> = ips.iter().map(|ip| format!("{ip}:8080=true")).collect();
        all.sort();
        all
    };
    let before_restart = [connect(&node), connect(&node), connect(&node)];
    grpc_register(&before_restart[0], &over_grpc, &one);
    grpc_register(&before_restart[1], &over_grpc, &two);
    register(&node, &over_http, &three, "");
    grpc_register(&before_restart[2], &lost, &four);
    wait_persisted(&node, &[&one, &two, &three, &four]);
    node.kill();
    node.start_again();
    let clock = Stopwatch::start();
    let services = [
        (&over_grpc, healthy_hosts(&[&one, &two])),
        (&over_http, healthy_hosts(&[&three])),
        (&lost, healthy_hosts(&[&four])),
    ];
    let watcher = connect(&node);
    for (service, before) in &services {
        assert_eq!((&listed_hosts(&node, service), &grpc_list(&watcher, service, "")), (before, before));
        assert_eq!(&grpc_subscribe(&watcher, service), before);
    }
    assert_eq!(last_known_count(&node), 4);
    // One gRPC provider returns, and so does the HTTP one, whose first heartbeat is rejected as unknown.
    let provider = connect(&node);
    grpc_register(&provider, &over_grpc, &one);
    assert_eq!(beat(&node, &over_http, &three)["code"], 20404);
    register(&node, &over_http, &three, LONG_LIVED);
    assert_eq!(last_known_count(&node), 2);
    while clock.elapsed() < secs(12.0) {
        for (service, before) in &services {
            assert_eq!((&listed_hosts(&node, service), &grpc_list(&watcher, service, "")), (before, before));
        }
        assert!(watcher.received().iter().all(|push| !push.hosts().is_empty()), "{:?}", watcher.received());
        muster_tests::wait::pause(secs(0.2));
    }
    let reconnected = healthy_hosts(&[&one]);
    watcher.wait_push(secs(20.0), &over_grpc, &[&reconnected[0]]);
    watcher.wait_push(secs(20.0), &lost, &[]);
    assert_eq!(
        (listed_hosts(&node, &over_grpc), listed_hosts(&node, &over_http)),
        (reconnected, healthy_hosts(&[&three]))
    );
    assert!(listed_hosts(&node, &lost).is_empty() && grpc_list(&watcher, &lost, "").is_empty());
    assert_eq!(last_known_count(&node), 0);
}

#[test]
fn deregistration_removes_last_known_instances() {
    let mut node = Node::start();
    let (s, one, two) = (name("orders"), addr(), addr());
    register(&node, &s, &one, LONG_LIVED);
    let before_restart = connect(&node);
    grpc_register(&before_restart, &s, &two);
    wait_persisted(&node, &[&one, &two]);
    node.kill();
    node.start_again();
    assert_eq!(listed_hosts(&node, &s).len(), 2);
    crate::common::deregister(&node, &s, &one, "");
    assert_eq!(listed_hosts(&node, &s), [format!("{two}:8080=true")]);
    let client = connect(&node);
    let watcher = connect(&node);
    assert_eq!(grpc_subscribe(&watcher, &s).len(), 1);
    let response = client.call("InstanceRequest", &instance_body("deregisterInstance", &s, &two, ""));
    response.ok("InstanceResponse");
    assert!(listed_hosts(&node, &s).is_empty());
    watcher.wait_push(SHORT_TIMEOUT, &s, &[]);
}

#[test]
fn second_kill_during_the_hold_loses_nothing() {
    let mut node = Node::start();
    let (s, ip) = (name("orders"), addr());
    register(&node, &s, &ip, LONG_LIVED);
    wait_persisted(&node, &[&ip]);
    for _ in 0..2 {
        node.kill();
        node.start_again();
        assert_eq!(listed_hosts(&node, &s), [format!("{ip}:8080=true")]);
    }
}

#[test]
fn node_starts_with_corrupt_last_known_lists_and_pushes_no_empty_list() {
    let mut node = Node::start();
    let (s, ip) = (name("orders"), addr());
    let host = format!("{ip}:8080=true");
    let before_restart = connect(&node);
    grpc_register(&before_restart, &s, &ip);
    wait_persisted(&node, &[&ip]);
    node.kill();
    std::fs::write(last_known_path(&node), [0xff; 10_000]).expect("written");
    node.start_again();
    assert!(node.log().contains("cannot read last-known instances"), "{}", node.log());
    let watcher = connect(&node);
    assert!(grpc_subscribe(&watcher, &s).is_empty());
    never(secs(3.0), || ensure(watcher.received().is_empty(), || format!("{:?}", watcher.received())));
    assert!(node.metric("muster_held_empty_pushes_total") >= 1.0);
    assert!((node.metric("muster_held_services") - 1.0).abs() < 0.1);
    let provider = connect(&node);
    grpc_register(&provider, &s, &ip);
    let (push, _) = watcher.wait_push(SHORT_TIMEOUT, &s, &[&host]);
    assert_eq!(watcher.received(), [push]);
    assert!(node.metric("muster_held_services") < 0.1);
    wait_persisted(&node, &[&ip]);
}

#[test]
fn empty_list_is_pushed_when_the_hold_ends() {
    let node = Node::with(Config::new().text("naming", "restart-hold", "6s"));
    let (s, t) = (name("orders"), name("stock"));
    let (watcher, provider) = (connect(&node), connect(&node));
    for service in [&s, &t] {
        assert!(grpc_subscribe(&watcher, service).is_empty());
    }
    grpc_register(&provider, &t, &addr());
    watcher.wait_for(SHORT_TIMEOUT, |message| message.hosts().len() == 1);
    watcher.wait_push(secs(20.0), &s, &[]);
    assert!(node.metric("muster_held_services") < 0.1);
    // A service that becomes empty while the node is running is pushed immediately, as usual.
    drop(provider);
    watcher.wait_push(SHORT_TIMEOUT, &t, &[]);
    // So is a first subscription, now that the hold has ended.
    let late = name("late");
    assert!(grpc_subscribe(&watcher, &late).is_empty());
    watcher.wait_push(SHORT_TIMEOUT, &late, &[]);
}

#[test]
fn redo_after_a_restart_leaves_the_same_registry() {
    let mut node = Node::start();
    let services: Vec<_> = (0..5).map(|_| (name("orders"), addr())).collect();
    let publish = |node: &Node| {
        services
            .iter()
            .map(|(s, ip)| {
                let client = connect(node);
                grpc_register(&client, s, ip);
                // A repeated registration changes nothing.
                grpc_register(&client, s, ip);
                client
            })
            .collect::<Vec<_>>()
    };
    let before = publish(&node);
    node.kill();
    node.start_again();
    drop(before);
    let after = publish(&node);
    for (s, ip) in &services {
        eventually(SHORT_TIMEOUT, || {
            let list = grpc_list(&after[0], s, "");
            ensure(list == [format!("{ip}:8080=true")], || format!("{s}: {list:?}"))
        });
    }
}
