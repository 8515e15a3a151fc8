//! Interoperability: all SDKs register in and subscribe to one service.

use crate::common::{SHORT_TIMEOUT, healthy_host, node, register_anchor, secs};
use muster_tests::client::{ALL, Client, NotifyMode, ScenarioResult, Sdk, Unsupported};
use muster_tests::wait::ensure;
use muster_tests::{Stopwatch, addr, eventually, name};
use serde_json::json;
use std::panic::catch_unwind;
use std::sync::OnceLock;
use std::time::Duration;

/// A pushed change arrives within this time.
const MAX_PUSH_LATENCY: Duration = Duration::from_millis(1500);

/// Maximum attempts per provider for every subscriber to be notified in time once. A busy machine may delay
/// some.
const MAX_ROUNDS: usize = 4;

/// Lowest latency from a provider's change to a subscriber; `None` if a change was missed.
struct PushLatency {
    provider: &'static Sdk,
    consumer: &'static Sdk,
    best: Option<Duration>,
}

impl PushLatency {
    fn in_time(&self) -> bool {
        let limit =
            if self.consumer.notify_mode == NotifyMode::Push { MAX_PUSH_LATENCY } else { SHORT_TIMEOUT };
        self.best.is_some_and(|best| best < limit)
    }
}

/// Measures once for the tests of all SDKs. Empty if the measurement failed.
fn latencies() -> &'static [PushLatency] {
    static LATENCIES: OnceLock<Vec<PushLatency>> = OnceLock::new();
    // A panic is reported with the first test.
    LATENCIES.get_or_init(|| catch_unwind(measure_latencies).ok().and_then(Result::ok).unwrap_or_default())
}

fn measure_latencies() -> Result<Vec<PushLatency>, Unsupported> {
    let (namespace, s, first) = (name("together"), name("orders"), addr());
    let port = node().port();
    let clients = Client::start_each(ALL.iter().map(|sdk| (*sdk, port, namespace.as_str())).collect());
    let anchor = register_anchor(node(), &s, &namespace, &first);
    for client in &clients {
        crate::changes::subscribe_and_wait(client, &s, std::slice::from_ref(&anchor))?;
    }
    let mut latencies = Vec::new();
    for provider in &clients {
        let mut best = vec![None; clients.len()];
        let ip = addr();
        for _ in 0..MAX_ROUNDS {
            provider.register(&s, &ip, 8080)?;
            record_latencies(&clients, &s, &[anchor.clone(), healthy_host(&ip, 8080)], &mut best);
            provider.deregister(&s, &ip, 8080)?;
            record_latencies(&clients, &s, std::slice::from_ref(&anchor), &mut best);
            let to_latency = |(consumer, best): (&Client, &Option<Duration>)| PushLatency {
                provider: provider.sdk,
                consumer: consumer.sdk,
                best: *best,
            };
            if clients.iter().zip(&best).map(to_latency).all(|latencies| latencies.in_time()) {
                break;
            }
        }
        let pairs = clients.iter().zip(best);
        latencies.extend(pairs.map(|(consumer, best)| PushLatency {
            provider: provider.sdk,
            consumer: consumer.sdk,
            best,
        }));
    }
    assert_all_list_each_other(&clients, &s, anchor)?;
    Ok(latencies)
}

/// Waits until all clients have received this list, and keeps the lowest latency of each.
fn record_latencies(clients: &[Client], service: &str, expected: &[String], best: &mut [Option<Duration>]) {
    let clock = Stopwatch::start();
    let mut missing: Vec<usize> = (0..clients.len()).collect();
    while !missing.is_empty() && clock.elapsed() < SHORT_TIMEOUT {
        missing.retain(|&n| {
            let changes = clients[n].changes(service);
            let arrived = changes.last().is_some_and(|change| change.hosts == expected);
            if arrived {
                best[n] = Some(best[n].map_or(clock.elapsed(), |best| best.min(clock.elapsed())));
            }
            !arrived
        });
        muster_tests::wait::pause(secs(0.02));
    }
    for n in missing {
        best[n] = None;
    }
}

/// With all registered at once, every SDK lists the instances of all others.
#[track_caller]
fn assert_all_list_each_other(clients: &[Client], service: &str, anchor: String) -> ScenarioResult {
    let mut expected = vec![anchor];
    for client in clients {
        let ip = addr();
        client.register(service, &ip, 8080)?;
        expected.push(healthy_host(&ip, 8080));
    }
    for client in clients {
        client.wait_list(&json!({"service": service}), SHORT_TIMEOUT, &expected)?;
        eventually(SHORT_TIMEOUT, || {
            let changes = client.changes(service);
            let actual = changes.last().map(|change| change.hosts.clone()).unwrap_or_default();
            ensure(actual == expected, || {
                format!("{} received {actual:?}, not {expected:?}", client.sdk.name)
            })
        });
    }
    Ok(())
}

#[track_caller]
fn assert_all_in_time(selected: impl Fn(&PushLatency) -> bool) {
    let selected: Vec<&PushLatency> = latencies().iter().filter(|latency| selected(latency)).collect();
    assert_eq!(selected.len(), ALL.len(), "the measurement failed: see the first of these tests");
    let late = selected.iter().filter(|latency| !latency.in_time());
    let late: Vec<String> = late
        .map(|h| format!("{} was notified of {} after {:?}", h.consumer.name, h.provider.name, h.best))
        .collect();
    assert!(late.is_empty(), "{late:#?}");
}

/// Subscribers of every SDK are notified of this SDK's instances.
pub(crate) fn is_seen_by_all(sdk: &'static Sdk) -> ScenarioResult {
    assert_all_in_time(|latency| latency.provider.name == sdk.name);
    Ok(())
}

/// This SDK's subscribers are notified of every SDK's instances.
pub(crate) fn hears_all(sdk: &'static Sdk) -> ScenarioResult {
    assert_all_in_time(|latency| latency.consumer.name == sdk.name);
    Ok(())
}
