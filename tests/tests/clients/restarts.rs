//! Restarts under real clients. Some of many Java providers reconnect twice, mostly on a busy machine.

use crate::common::{healthy_host, register_anchor};
use muster_tests::client::{Client, GO_GRPC, JAVA_2, JAVA_3, PYTHON_3, Sdk};
use muster_tests::clock::FakeClock;
use muster_tests::ports::free_port;
use muster_tests::wait::{ensure, pause};
use muster_tests::{Cluster, Config, Node, eventually};
use serde_json::json;
use std::time::Duration;

const PROVIDERS: usize = 20;
const RESTARTS: usize = 30;
const TIMEOUT: Duration = Duration::from_secs(120);
/// Time in which the SDK abandons a connection, and an empty list would be pushed.
const OBSERVATION: Duration = Duration::from_secs(4);
const IP: &str = "127.0.0.1";

/// Providers with a service each, and a subscriber of all.
struct Applications {
    _providers: Client,
    consumer: Client,
}

fn services() -> impl Iterator<Item = String> {
    (0..PROVIDERS).map(|number| format!("orders-{number}"))
}

impl Applications {
    fn start(ports: &[u16]) -> Self {
        let [providers, consumer] = Client::start_for_cluster([&JAVA_2, &JAVA_3], ports);
        for service in services() {
            assert_eq!(
                providers.call_ok("provide", json!({"service": service, "ip": IP, "port": 80})),
                Ok(())
            );
            assert_eq!(consumer.subscribe(&service), Ok(()));
            consumer.wait_change(&service, TIMEOUT, &[healthy_host(IP, 80)]);
        }
        // The lists are saved once a second.
        pause(OBSERVATION);
        Self { _providers: providers, consumer }
    }

    /// Waits until all clients have returned, and asserts that no list was empty since its first instance.
    fn assert_return(&self, node: &Node, restart: usize) {
        for service in services() {
            let get =
                |route: &str| node.get(format!("/nacos/v3/admin/muster/{route}serviceName={service}")).json();
            eventually(TIMEOUT, || {
                let explanation = get(&format!("explain?ip={IP}&port=80&"));
                ensure(explanation["data"]["origin"]["kind"] == "registered", || explanation.to_string())?;
                let found = get("services/subscribers?");
                ensure(found["data"]["subscribers"][0].is_object(), || found.to_string())
            });
        }
        pause(OBSERVATION);
        for service in services() {
            let changes = self.consumer.changes(&service);
            let mut lists = changes.iter().map(|change| &change.hosts).skip_while(|hosts| hosts.is_empty());
            assert!(lists.all(|hosts| !hosts.is_empty()), "restart {restart} emptied {service}: {changes:?}");
        }
    }
}

#[test]
fn restarts_of_a_node_push_no_empty_list() {
    let mut node = Node::with(Config::new().text("http", "bind", &format!("{IP}:{}", free_port())));
    let applications = Applications::start(&[node.port()]);
    for restart in 0..RESTARTS {
        if restart.is_multiple_of(2) {
            node.kill()
        } else {
            node.stop()
        }
        node.start_again();
        applications.assert_return(&node, restart);
        println!("restart {restart} of the node emptied no list");
    }
}

#[test]
fn restarts_of_a_cluster_push_no_empty_list() {
    let mut cluster = Cluster::start(3);
    cluster.wait_all_ready();
    let applications = Applications::start(cluster.ports());
    for restart in 0..RESTARTS {
        for member in 0..3 {
            if restart.is_multiple_of(2) { cluster.kill(member) } else { cluster.stop(member) }
        }
        cluster.revive_all();
        cluster.wait_all_ready();
        applications.assert_return(cluster.node(0), restart);
        println!("restart {restart} of the cluster emptied no list");
    }
}

#[test]
fn subscribers_hold_the_current_list_after_each_member_has_restarted() {
    change_while_subscribers_move([0, 0, 0], [&JAVA_3, &GO_GRPC, &PYTHON_3]);
}

/// The Java SDK would store such a list without calling its listeners, which `pushes.md` states as a limit.
#[test]
fn subscribers_hold_the_current_list_after_a_move_to_a_slower_clock() {
    change_while_subscribers_move([0, 4, 8], [&GO_GRPC, &PYTHON_3]);
}

#[test]
fn subscribers_get_lists_after_they_leave_a_member_that_started_with_a_wrong_clock() {
    let clocks = [(); 3].map(|()| FakeClock::new());
    let mut cluster = Cluster::start_with_clocks(&clocks);
    cluster.wait_all_ready();
    let mut hosts = Vec::new();
    let mut add = |node: &Node| {
        hosts.push(register_anchor(node, "orders", "public", &format!("127.0.1.{}", hosts.len() + 1)));
        hosts.clone()
    };

    // After a power cut, a machine whose hardware clock is in local time returns first.
    (0..3).for_each(|member| cluster.kill(member));
    clocks[0].set_offset(8 * 3_600);
    cluster.revive(0);
    let consumers = Client::start_for_cluster([&JAVA_3, &GO_GRPC, &PYTHON_3], cluster.ports());
    let expected = add(cluster.node(0));
    for consumer in &consumers {
        assert_eq!(consumer.subscribe("orders"), Ok(()));
        consumer.wait_change("orders", TIMEOUT, &expected);
    }
    clocks[0].set_offset(0);
    cluster.revive_all();
    cluster.wait_all_ready();

    cluster.stop(0);
    let expected = add(cluster.node(1));
    consumers.iter().for_each(|consumer| consumer.wait_change("orders", TIMEOUT, &expected));
}

/// Restarts each member, from the last to the first, and changes the list while it is down.
fn change_while_subscribers_move<const N: usize>(clock_leads: [i64; 3], sdks: [&'static Sdk; N]) {
    let clocks = clock_leads.map(|seconds| {
        let clock = FakeClock::new();
        clock.set_offset(seconds);
        clock
    });
    let mut cluster = Cluster::start_with_clocks(&clocks);
    cluster.wait_all_ready();
    let consumers = Client::start_for_cluster(sdks, cluster.ports());
    let mut hosts = Vec::new();
    let mut add = |node: &Node, count: usize| {
        for _ in 0..count {
            hosts.push(register_anchor(node, "orders", "public", &format!("127.0.1.{}", hosts.len() + 1)));
        }
        hosts.sort();
        hosts.clone()
    };
    add(cluster.node(0), 30);
    consumers.iter().for_each(|consumer| assert_eq!(consumer.subscribe("orders"), Ok(())));
    for member in [2, 1, 0] {
        let expected = add(cluster.node(member), 1);
        consumers.iter().for_each(|consumer| consumer.wait_change("orders", TIMEOUT, &expected));
        cluster.stop(member);
        let expected = add(cluster.node((member + 1) % 3), 1);
        cluster.revive(member);
        cluster.wait_all_ready();
        consumers.iter().for_each(|consumer| consumer.wait_change("orders", TIMEOUT, &expected));
    }
}
