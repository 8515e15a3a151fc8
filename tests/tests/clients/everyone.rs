//! Interoperability: all SDKs register in and subscribe to one service.

use crate::common::{SHORT_TIMEOUT, healthy_host, node, register_anchor};
use muster_tests::client::{ALL, Client, ScenarioResult, Sdk};
use muster_tests::wait::ensure;
use muster_tests::{addr, eventually, name};
use serde_json::json;
use std::panic::catch_unwind;
use std::sync::OnceLock;

/// Every SDK lists, and is notified of, the instances of every other. It runs once for the tests of all SDKs.
pub(crate) fn all_see_each_other(_: &'static Sdk) -> ScenarioResult {
    static HAS_PASSED: OnceLock<bool> = OnceLock::new();
    let has_passed = *HAS_PASSED.get_or_init(|| matches!(catch_unwind(register_and_deregister), Ok(Ok(()))));
    assert!(has_passed, "the scenario failed: see the first of these tests");
    Ok(())
}

fn register_and_deregister() -> ScenarioResult {
    let (namespace, s) = (name("together"), name("orders"));
    let port = node().port();
    let clients = Client::start_each(ALL.iter().map(|sdk| (*sdk, port, namespace.as_str())).collect());
    let mut hosts = vec![register_anchor(node(), &s, &namespace, &addr())];
    for client in &clients {
        crate::changes::subscribe_and_wait(client, &s, &hosts)?;
    }
    let ips: Vec<_> = clients.iter().map(|_| addr()).collect();
    for (client, ip) in clients.iter().zip(&ips) {
        client.register(&s, ip, 8080)?;
        hosts.push(healthy_host(ip, 8080));
    }
    wait_all_notified(&clients, &s, &hosts);
    for client in &clients {
        client.wait_list(&json!({"service": s}), SHORT_TIMEOUT, &hosts)?;
    }
    for (client, ip) in clients.iter().zip(&ips) {
        client.deregister(&s, ip, 8080)?;
    }
    wait_all_notified(&clients, &s, &hosts[..1]);
    Ok(())
}

/// Waits until this list is the last that each client has received.
#[track_caller]
fn wait_all_notified(clients: &[Client], service: &str, expected: &[String]) {
    for client in clients {
        eventually(SHORT_TIMEOUT, || {
            let actual = client.changes(service).pop().map(|change| change.hosts).unwrap_or_default();
            ensure(actual == expected, || {
                format!("{} received {actual:?}, not {expected:?}", client.sdk.name)
            })
        });
    }
}
