//! Helpers shared by the scenarios.

use muster_tests::client::{Client, Sdk};
use muster_tests::udp::hosts;
use muster_tests::wait::ensure;
use muster_tests::{Node, eventually};
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, OnceLock, PoisonError, Weak};
use std::time::Duration;

/// Timeout for an immediate effect on a machine that is also starting JVMs.
pub(crate) const SHORT_TIMEOUT: Duration = Duration::from_secs(25);

/// Metadata that lets an HTTP instance outlive its test without heartbeats.
pub(crate) const LONG_TTL_METADATA: &str =
    "preserved.heart.beat.timeout%3D600000%2Cpreserved.ip.delete.timeout%3D600000";

pub(crate) fn secs(seconds: f64) -> Duration {
    Duration::from_secs_f64(seconds)
}

/// Returns the node shared by all tests that do not stop it.
pub(crate) fn node() -> &'static Node {
    static NODE: OnceLock<Node> = OnceLock::new();
    NODE.get_or_init(Node::start)
}

/// Two running clients of one SDK in the default namespace.
#[derive(Debug)]
pub(crate) struct ClientPair {
    pub(crate) provider: Client,
    pub(crate) consumer: Client,
}

/// Returns the pair that the running tests of one SDK share.
#[track_caller]
pub(crate) fn pair(sdk: &'static Sdk) -> Arc<ClientPair> {
    type PairCache = BTreeMap<&'static str, Arc<Mutex<Weak<ClientPair>>>>;
    static PAIRS: Mutex<PairCache> = Mutex::new(BTreeMap::new());
    let slot = PAIRS.lock().unwrap_or_else(PoisonError::into_inner).entry(sdk.name).or_default().clone();
    // Held during startup, so that concurrent callers get the same pair.
    let mut shared = slot.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(pair) = shared.upgrade() {
        return pair;
    }
    let port = node().port();
    let [provider, consumer] = Client::start_all([(sdk, port, ""), (sdk, port, "")]);
    let pair = Arc::new(ClientPair { provider, consumer });
    *shared = Arc::downgrade(&pair);
    pair
}

/// Registers a long-lived instance and returns its `ip:port=healthy`. Some SDKs ignore an empty list and keep
/// the last non-empty one. It expires after 180 s (N107), so start the clients first: they may wait that long for a slot.
#[track_caller]
pub(crate) fn register_anchor(node: &Node, service: &str, namespace: &str, ip: &str) -> String {
    let query =
        format!("serviceName={service}&ip={ip}&port=1&namespaceId={namespace}&metadata={LONG_TTL_METADATA}");
    node.post(format!("/nacos/v1/ns/instance?{query}")).ok();
    format!("{ip}:1=true")
}

/// Returns the full instance list from the HTTP API.
#[track_caller]
pub(crate) fn service_info(node: &Node, query: &str) -> Value {
    node.get(format!("/nacos/v1/ns/instance/list?{query}")).json()
}

/// `ip:port=healthy` of each host, as the node lists them over HTTP.
#[track_caller]
pub(crate) fn listed(node: &Node, service: &str) -> Vec<String> {
    hosts(&service_info(node, &format!("serviceName={service}")))
}

/// Waits until the node lists exactly these hosts.
#[track_caller]
pub(crate) fn wait_listed(node: &Node, service: &str, deadline: Duration, expected: &[String]) {
    eventually(deadline, || {
        let actual = listed(node, service);
        ensure(actual == expected, || format!("{actual:?}, not {expected:?}"))
    });
}

/// `ip:port=true` of an instance.
pub(crate) fn healthy_host(ip: &str, port: u16) -> String {
    format!("{ip}:{port}=true")
}
