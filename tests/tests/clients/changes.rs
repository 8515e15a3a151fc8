//! Subscriptions. N194, N250, N259, N265.

use crate::common::{SHORT_TIMEOUT, healthy_host, node, pair, register_anchor, secs, wait_listed};
use muster_tests::client::{Client, ScenarioResult, Sdk};
use muster_tests::wait::{ensure, never};
use muster_tests::{Node, addr, eventually, name};
use serde_json::json;

/// Subscribes and waits for the initial notification, if the SDK sends one.
#[track_caller]
pub(crate) fn subscribe_and_wait(
    consumer: &Client,
    service: &str,
    current_hosts: &[String],
) -> ScenarioResult {
    consumer.subscribe(service)?;
    if consumer.sdk.notifies_on_subscribe {
        consumer.wait_change(service, SHORT_TIMEOUT, current_hosts);
    }
    Ok(())
}

/// The subscriber is notified of every change. The node asks it to poll once an hour, so only a push is in time.
/// `python-http` takes no pushes, and polls at its own interval.
pub(crate) fn subscribe(sdk: &'static Sdk) -> ScenarioResult {
    let node = Node::start();
    node.put("/nacos/v1/ns/operator/switches?entry=pushCacheMillis&value=3600000").ok();
    let consumer = Client::start(sdk, node.port(), "");
    let (s, first, second, third) = (name("orders"), addr(), addr(), addr());
    let mut hosts = vec![register_anchor(&node, &s, "public", &first)];
    subscribe_and_wait(&consumer, &s, &hosts)?;
    for ip in [&second, &third] {
        hosts.push(register_anchor(&node, &s, "public", ip));
        consumer.wait_change(&s, SHORT_TIMEOUT, &hosts);
    }
    node.delete(format!("/nacos/v1/ns/instance?serviceName={s}&ip={first}&port=1")).ok();
    hosts.remove(0);
    consumer.wait_change(&s, SHORT_TIMEOUT, &hosts);
    // Large enough to be compressed.
    hosts.extend((0..50).map(|_| register_anchor(&node, &s, "public", &addr())));
    hosts.sort();
    consumer.wait_change(&s, SHORT_TIMEOUT, &hosts);
    Ok(())
}

/// After unsubscribing, a client misses a change that another subscriber receives.
pub(crate) fn unsubscribe(sdk: &'static Sdk) -> ScenarioResult {
    let pair = pair(sdk);
    let (s, first, second) = (name("orders"), addr(), addr());
    pair.provider.register(&s, &first, 8080)?;
    let one_host = [healthy_host(&first, 8080)];
    wait_listed(node(), &s, SHORT_TIMEOUT, &one_host);
    subscribe_and_wait(&pair.consumer, &s, &one_host)?;
    subscribe_and_wait(&pair.provider, &s, &one_host)?;
    pair.consumer.call_ok("unsubscribe", json!({"service": s}))?;
    pair.consumer.register(&s, &second, 8080)?;
    pair.provider.wait_change(&s, SHORT_TIMEOUT, &[healthy_host(&first, 8080), healthy_host(&second, 8080)]);
    never(secs(3.0), || {
        let changes = pair.consumer.changes(&s);
        let received = changes.iter().any(|change| change.hosts.contains(&healthy_host(&second, 8080)));
        ensure(!received, || format!("{changes:?}"))
    });
    Ok(())
}

/// A subscriber is notified when only the metadata changes.
pub(crate) fn metadata(sdk: &'static Sdk) -> ScenarioResult {
    let pair = pair(sdk);
    let (s, ip) = (name("orders"), addr());
    let instance_with =
        |version: &str| json!({"service": s, "ip": ip, "port": 8080, "metadata": {"version": version}});
    pair.provider.call_ok("register", instance_with("1"))?;
    wait_listed(node(), &s, SHORT_TIMEOUT, &[healthy_host(&ip, 8080)]);
    subscribe_and_wait(&pair.consumer, &s, &[healthy_host(&ip, 8080)])?;
    pair.provider.call_ok("update", instance_with("2"))?;
    eventually(SHORT_TIMEOUT, || {
        let changes = pair.consumer.changes(&s);
        let latest = changes.last().map(|change| &change.metadata[format!("{ip}:8080")]["version"]);
        ensure(latest == Some(&json!("2")), || format!("{changes:?}"))
    });
    assert_eq!(pair.consumer.list(json!({"service": s}))?, [healthy_host(&ip, 8080)]);
    Ok(())
}
