//! Fuzzy watch in the 3.x SDKs.

use crate::common::{SHORT_TIMEOUT, pair, secs};
use muster_tests::client::{Client, JAVA_3};
use muster_tests::wait::ensure;
use muster_tests::{Config, Node, Proxy, addr, eventually, name};
use serde_json::json;

const ADDED: &str = "ADD_SERVICE";
const DELETED: &str = "DELETE_SERVICE";

/// Covers existing, added and deleted services, and ignores names that do not match. N269, N270, N272, N276,
/// N278.
#[test]
fn n270_n276_java_3_is_notified_of_matching_services() {
    let pair = pair(&JAVA_3);
    let (consumer, provider) = (&pair.consumer, &pair.provider);
    let (prefix, other) = (name("fuzzy"), name("other"));
    let (existing, added) = (format!("{prefix}-stays"), format!("{prefix}-comes"));
    let wait_events = |service: &str, expected: &[&str]| {
        eventually(SHORT_TIMEOUT, || {
            let changes = consumer.fuzzy_events(service);
            ensure(changes == expected, || format!("{service}: {changes:?}, not {expected:?}"))
        });
    };
    let ip = addr();
    provider.register(&existing, &ip, 80).expect("registers");
    consumer.call_ok("fuzzy", json!({"pattern": format!("{prefix}-*")})).expect("watches");
    wait_events(&existing, &[ADDED]);
    provider.register(&other, &ip, 80).expect("registers");
    provider.register(&added, &ip, 80).expect("registers");
    wait_events(&added, &[ADDED]);
    provider.deregister(&added, &ip, 80).expect("deregisters");
    wait_events(&added, &[ADDED, DELETED]);
    wait_events(&existing, &[ADDED]);
    wait_events(&other, &[]);
}

#[test]
fn c093_c094_java_3_is_notified_of_matching_configurations() {
    let pair = pair(&JAVA_3);
    let (consumer, provider) = (&pair.consumer, &pair.provider);
    let prefix = name("fuzzy");
    let (existing, added) = (format!("{prefix}-stays"), format!("{prefix}-comes"));
    let publish = |id: &str| {
        provider.call_ok("publish", json!({"config": id, "text": "x", "type": "text"})).expect("publishes");
    };
    let wait_events = |id: &str, expected: &[&str]| {
        eventually(SHORT_TIMEOUT, || {
            let changes = consumer.fuzzy_events(id);
            ensure(changes == expected, || format!("{id}: {changes:?}, not {expected:?}"))
        });
    };
    publish(&existing);
    consumer.call_ok("fuzzy-configs", json!({"pattern": format!("{prefix}-*")})).expect("watches");
    wait_events(&existing, &["ADD_CONFIG"]);
    publish(&added);
    wait_events(&added, &["ADD_CONFIG"]);
    provider.call_ok("remove", json!({"config": added})).expect("removes");
    wait_events(&added, &["ADD_CONFIG", "DELETE_CONFIG"]);
}

/// The deletion is sent after the reconnect, because nacos-client 3.2.1 overlooks it in the diff. N275.
#[test]
fn n275_java_3_is_notified_of_a_service_deleted_while_disconnected() {
    // Deletions would otherwise be held back after startup.
    let node = Node::with(Config::new().text("naming", "restart-hold", "0s"));
    let proxy = Proxy::for_clients(node.port());
    let [provider, consumer] = Client::start_all([(&JAVA_3, node.port(), ""), (&JAVA_3, proxy.port(), "")]);
    let (prefix, ip) = (name("fuzzy"), addr());
    let (existing, removed) = (format!("{prefix}-stays"), format!("{prefix}-goes"));
    let wait_events = |service: &str, expected: &[&str]| {
        eventually(secs(60.0), || {
            let changes = consumer.fuzzy_events(service);
            ensure(changes == expected, || format!("{service}: {changes:?}, not {expected:?}"))
        });
    };
    for service in [&existing, &removed] {
        provider.register(service, &ip, 80).expect("registers");
    }
    consumer.call_ok("fuzzy", json!({"pattern": format!("{prefix}-*")})).expect("watches");
    wait_events(&existing, &[ADDED]);
    wait_events(&removed, &[ADDED]);
    assert!(proxy.cut() > 0, "nothing to cut");
    provider.deregister(&removed, &ip, 80).expect("deregisters");
    proxy.heal();
    wait_events(&removed, &[ADDED, DELETED]);
    wait_events(&existing, &[ADDED]);
}
