//! Subscriptions. N194, N250, N259, N265.

use crate::common::{SHORT_TIMEOUT, healthy_host, node, pair, secs, wait_listed};
use muster_tests::client::{Client, NotifyMode, ScenarioResult, Sdk};
use muster_tests::wait::{ensure, never};
use muster_tests::{Stopwatch, addr, eventually, name};
use serde_json::json;
use std::time::Duration;

/// A pushed change arrives within this time.
const MAX_PUSH_LATENCY: Duration = Duration::from_millis(1500);

/// Number of changes made, and how many must arrive in time. A subscriber that polls every 6 s or more would
/// not pass by chance, while a busy machine may delay some pushes.
const MAX_ATTEMPTS: usize = 8;
const MIN_TIMELY_PUSHES: usize = 3;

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

/// The subscriber is notified of every change, promptly if by push.
pub(crate) fn subscribe(sdk: &'static Sdk) -> ScenarioResult {
    let pair = pair(sdk);
    let (s, first, second) = (name("orders"), addr(), addr());
    pair.provider.register(&s, &first, 8080)?;
    let one_host = [healthy_host(&first, 8080)];
    let two_hosts = [healthy_host(&first, 8080), healthy_host(&second, 8080)];
    wait_listed(node(), &s, SHORT_TIMEOUT, &one_host);
    subscribe_and_wait(&pair.consumer, &s, &one_host)?;
    let mut latencies = Vec::new();
    for attempt in 0..MAX_ATTEMPTS {
        let clock = Stopwatch::start();
        // The consumer registers it, since over gRPC a client has one instance per service.
        if attempt % 2 == 0 {
            pair.consumer.register(&s, &second, 8080)?;
            pair.consumer.wait_change(&s, SHORT_TIMEOUT, &two_hosts);
        } else {
            pair.consumer.deregister(&s, &second, 8080)?;
            pair.consumer.wait_change(&s, SHORT_TIMEOUT, &one_host);
        }
        latencies.push(clock.elapsed());
        let in_time = latencies.iter().filter(|time| **time < MAX_PUSH_LATENCY).count();
        if attempt > 0 && (sdk.notify_mode == NotifyMode::Polling || in_time >= MIN_TIMELY_PUSHES) {
            return Ok(());
        }
    }
    assert_eq!(sdk.notify_mode, NotifyMode::Polling, "notified after {latencies:?}");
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
