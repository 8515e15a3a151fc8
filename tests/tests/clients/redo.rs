//! Clients redo their registrations and subscriptions after a restart or disconnect.

use crate::changes::subscribe_and_wait;
use crate::common::{healthy_host, listed, register_anchor, service_info, wait_listed};
use muster_tests::client::{ALL, Client, ScenarioResult, Sdk, Transport, Unsupported};
use muster_tests::ports::free_port;
use muster_tests::wait::{ensure, pause};
use muster_tests::{Config, Node, Proxy, addr, eventually, name};
use serde_json::{Value, json};
use std::time::Duration;

/// SDKs run their redo task every 3 s and reconnect with backoff.
const REDO_TIMEOUT: Duration = Duration::from_secs(60);

/// Two services with an instance each, and a subscriber of one.
struct RedoFixture {
    provider: Client,
    consumer: Client,
    orders: String,
    stock: String,
    host: String,
    before: [Value; 2],
}

impl RedoFixture {
    fn new(sdk: &'static Sdk, node: &Node, port: u16) -> Result<Self, Unsupported> {
        let [provider, consumer] = Client::start_all([(sdk, port, ""), (sdk, port, "")]);
        let (orders, stock, ip) = (name("orders"), name("stock"), addr());
        let instance = |service: &str| {
            json!({"service": service, "ip": ip, "port": 8080, "weight": 2,
                "metadata": {"of": service}})
        };
        provider.call_ok("register", instance(&orders))?;
        provider.call_ok("register", instance(&stock))?;
        let host = healthy_host(&ip, 8080);
        wait_listed(node, &orders, REDO_TIMEOUT, std::slice::from_ref(&host));
        wait_listed(node, &stock, REDO_TIMEOUT, std::slice::from_ref(&host));
        subscribe_and_wait(&consumer, &orders, std::slice::from_ref(&host))?;
        let before = [list_hosts(node, &orders), list_hosts(node, &stock)];
        Ok(Self { provider, consumer, orders, stock, host, before })
    }

    /// Waits until every field of every instance is restored.
    fn wait_restored(&self, node: &Node) {
        eventually(REDO_TIMEOUT, || {
            let actual = [list_hosts(node, &self.orders), list_hosts(node, &self.stock)];
            ensure(actual == self.before, || format!("{actual:?}, not {:?}", self.before))
        });
    }

    /// Checks that the subscriber is notified of a new HTTP registration.
    fn check_subscription(&self, node: &Node) -> ScenarioResult {
        if let Some(reason) = self.consumer.sdk.loses_subscriptions {
            return Err(Unsupported(reason.to_owned()));
        }
        let added = register_anchor(node, &self.orders, "public", &addr());
        self.consumer.wait_change(&self.orders, REDO_TIMEOUT, &[self.host.clone(), added]);
        self.provider.register(&name("another"), &addr(), 1)
    }
}

fn list_hosts(node: &Node, service: &str) -> Value {
    service_info(node, &format!("serviceName={service}"))["hosts"].clone()
}

/// The node restarts with the same ports and data. It serves the last-known list from its first response,
/// subscribers see no other, and clients register again.
pub(crate) fn restart(sdk: &'static Sdk) -> ScenarioResult {
    let bind = format!("127.0.0.1:{}", free_port());
    // Long enough that last-known instances are only replaced by registration, never expired.
    let config = Config::new().text("http", "bind", &bind).text("naming", "restart-hold", "10m");
    let mut node = Node::with(config);
    let fixture = RedoFixture::new(sdk, &node, node.port())?;
    let port = node.port();
    node.stop();
    pause(sdk.disconnect_detection_time);
    node.start_again();
    assert_eq!(node.port(), port);
    eventually(REDO_TIMEOUT, || {
        let actual = [list_hosts(&node, &fixture.orders), list_hosts(&node, &fixture.stock)];
        assert_eq!(actual, fixture.before, "a gap");
        let last_known = node.metric("muster_remembered_instances");
        ensure(last_known < 0.5, || format!("{last_known} last-known instances have not registered again"))
    });
    let result = fixture.check_subscription(&node);
    let changes = fixture.consumer.changes(&fixture.orders);
    let gap = changes.iter().any(|change| !change.hosts.contains(&fixture.host));
    assert!(!gap, "{changes:?}");
    result
}

/// All connections break, and new ones fail for a while.
pub(crate) fn cut(sdk: &'static Sdk) -> ScenarioResult {
    // Instances outlast a trusted proxy, and would be listed even if the SDK did not register them again.
    let node = Node::with(Config::new().set("http", "proxies", "[]"));
    let proxy = Proxy::for_clients(node.port());
    let fixture = RedoFixture::new(sdk, &node, proxy.port())?;
    let cut = proxy.cut();
    if sdk.transport == Transport::Grpc {
        assert!(cut > 0, "nothing to cut");
        wait_listed(&node, &fixture.orders, REDO_TIMEOUT, &[]);
    }
    pause(sdk.disconnect_detection_time);
    proxy.heal();
    fixture.wait_restored(&node);
    fixture.check_subscription(&node)
}

#[test]
fn n230_every_grpc_sdk_leaves_a_drained_connection() {
    let node = Node::start();
    let sdks = ALL.iter().filter(|sdk| sdk.transport == Transport::Grpc);
    let clients = Client::start_each(sdks.map(|sdk| (*sdk, node.port(), "")).collect());
    let services: Vec<_> = clients.iter().map(|client| name(client.sdk.name)).collect();
    for (client, service) in clients.iter().zip(&services) {
        assert_eq!(client.register(service, &addr(), 8080), Ok(()));
    }
    let connections = || node.get("/nacos/v3/admin/core/loader/current").data().as_object().unwrap().clone();
    let before = connections();
    assert!(before.len() >= clients.len(), "{before:?}");
    node.post("/nacos/v3/admin/core/loader/reloadCurrent?count=0").data();
    eventually(REDO_TIMEOUT, || {
        for service in &services {
            assert_eq!(listed(&node, service).len(), 1, "a gap in {service}");
        }
        let current = connections();
        ensure(current.keys().all(|id| !before.contains_key(id)), || format!("not drained: {current:?}"))?;
        services.iter().try_for_each(|service| {
            let publishers =
                node.get(format!("/nacos/v2/ns/client/service/publisher/list?serviceName={service}")).data();
            let has_moved = publishers[0]["clientId"].as_str().is_some_and(|id| current.contains_key(id));
            ensure(has_moved, || format!("{service} is not registered again: {publishers}"))
        })
    });
}

/// The instances of a silent connection are removed, and its client registers them again when the network
/// recovers. N222, N223.
#[test]
fn n223_silent_connections_are_dropped_and_redone() {
    let node = Node::start();
    let proxy = Proxy::for_clients(node.port());
    let sdks = ALL.iter().filter(|sdk| sdk.transport == Transport::Grpc);
    let clients = Client::start_each(sdks.map(|sdk| (*sdk, proxy.port(), "")).collect());
    let services: Vec<_> = clients.iter().map(|client| (name(client.sdk.name), addr())).collect();
    for (client, (service, ip)) in clients.iter().zip(&services) {
        assert_eq!(client.register(service, ip, 8080), Ok(()));
        wait_listed(&node, service, REDO_TIMEOUT, &[healthy_host(ip, 8080)]);
    }
    proxy.silence();
    for (service, _) in &services {
        wait_listed(&node, service, REDO_TIMEOUT, &[]);
    }
    proxy.heal();
    for (service, ip) in &services {
        wait_listed(&node, service, REDO_TIMEOUT, &[healthy_host(ip, 8080)]);
    }
}
