//! The recipients and times of pushes, in virtual time.

#![allow(clippy::unwrap_used, reason = "a test")]

use muster_core::cluster::NodeId;
use muster_core::model::switches::Switches;
use muster_core::naming::{Effect, Naming, Subscription};
use muster_core::{ClientId, Instance, Millis, ServiceKey};

fn service() -> ServiceKey {
    ServiceKey::new("", "", "web")
}

fn client(name: &str) -> ClientId {
    ClientId::Connection(name.into())
}

#[derive(Default)]
struct TestNode {
    naming: Naming,
    now: Millis,
    /// The time and the subscriber of each push.
    pushes: Vec<(u64, String)>,
}

impl TestNode {
    /// Returns a node at 60 s whose subscribers have had their first pushes. Each is named after its
    /// clusters.
    fn with_subscribers(clusters: &[&str]) -> Self {
        let mut node = Self::default();
        node.register("a", instance(1, "A"));
        node.register("b", instance(2, "B"));
        clusters.iter().for_each(|clusters| node.subscribe(clusters, clusters));
        node.run_to(60_000);
        node
    }

    fn step(&mut self, work: impl FnOnce(&mut Naming, Millis)) {
        work(&mut self.naming, self.now);
        for effect in self.naming.take_effects(self.now) {
            if let Effect::Push { to, .. } = effect {
                self.pushes.extend(to.iter().map(|to| (self.now.0, to.client.to_string())));
            }
        }
    }

    /// Returns the pushes since the last call.
    fn run_to(&mut self, end: u64) -> Vec<(u64, String)> {
        while let Some(due) = self.naming.next_deadline().filter(|due| due.0 <= end) {
            self.now = due.max(self.now);
            self.step(Naming::tick);
        }
        self.now = Millis(end);
        std::mem::take(&mut self.pushes)
    }

    #[track_caller]
    fn assert_pushes(&mut self, end: u64, expected: &[(u64, &str)]) {
        let pushes = self.run_to(end);
        assert_eq!(Vec::from_iter(pushes.iter().map(|(at, to)| (*at, to.as_str()))), expected);
    }

    fn register(&mut self, provider: &str, instance: Instance) {
        self.step(|naming, now| naming.register(now, &client(provider), &service(), instance).unwrap());
    }

    fn subscribe(&mut self, name: &str, clusters: &str) {
        let subscription = Subscription {
            client: client(name),
            login: None,
            service: service(),
            ip: "127.0.0.1".into(),
            port: 0,
            clusters: clusters.into(),
            agent: "".into(),
            app: "".into(),
        };
        self.step(|naming, now| naming.subscribe(now, subscription));
    }
}

fn instance(port: u16, cluster: &str) -> Instance {
    Instance { cluster: cluster.into(), ..Instance::new("127.0.0.1", port) }
}

#[test]
fn n262_n263_failed_push_is_retried_after_a_second_for_its_client_only() {
    let mut node = TestNode::with_subscribers(&["A", "A,B"]);
    node.step(|naming, now| naming.push_failed(now, &client("A"), &service()));
    node.assert_pushes(99_000, &[(61_000, "A")]);
}

#[test]
fn only_subscribers_whose_list_changed_get_a_push() {
    // With an unhealthy instance, whole lists are compared.
    for is_healthy in [true, false] {
        let mut node = TestNode::with_subscribers(&["A", "A,B", "B"]);
        node.register("c", Instance { healthy: is_healthy, ..instance(3, "C") });
        node.register("a again", instance(1, "A"));
        node.step(|naming, now| naming.disconnect(now, &client("a")));
        node.register("disabled", Instance { enabled: false, ..instance(4, "A") });
        node.assert_pushes(70_000, &[]);
        node.register("b", Instance { weight: 2.0, ..instance(2, "B") });
        node.assert_pushes(80_000, &[(70_000, "A,B"), (70_000, "B")]);
    }
}

#[test]
fn change_that_was_undone_is_pushed_because_a_query_may_have_seen_it() {
    let mut node = TestNode::with_subscribers(&["A"]);
    for weight in [2.0, 3.0, 2.0] {
        node.register("a", Instance { weight, ..instance(1, "A") });
    }
    node.assert_pushes(99_000, &[(60_000, "A"), (60_500, "A")]);
}

#[test]
fn costly_service_waits_longer_unless_it_loses_an_instance() {
    let mut node = TestNode::with_subscribers(&[]);
    (10..208).for_each(|port| node.register(&port.to_string(), instance(port, "A")));
    (0..100).for_each(|number| node.subscribe(&format!("subscriber {number}"), ""));
    node.run_to(100_000);
    let mut times = Vec::new();
    for (weight, end) in [(2.0, 100_100), (3.0, 101_100), (0.0, 109_000)] {
        node.register("a", Instance { weight, ..instance(1, "A") });
        times.extend(node.run_to(end).iter().map(|(at, _)| *at));
    }
    times.dedup();
    assert_eq!(times, [100_000, 101_000, 101_500]);
}

#[test]
fn list_that_changed_around_a_subscription_is_pushed_again_after_ten_seconds() {
    for is_member in [false, true] {
        let mut node = TestNode::with_subscribers(&[]);
        if is_member {
            node.naming.join(NodeId(1));
        }
        node.subscribe("calm", "");
        node.assert_pushes(80_000, &[(60_500, "calm")]);
        node.step(|naming, now| naming.disconnect(now, &client("calm")));

        node.subscribe("early", "");
        node.run_to(85_000);
        node.register("c", instance(3, "A"));
        node.run_to(86_000);
        node.subscribe("late", "");
        let pushes = [(86_500, "late"), (90_500, "early"), (96_500, "late")];
        node.assert_pushes(120_000, &pushes[..if is_member { 3 } else { 2 }]);
    }
}

#[test]
fn lists_are_pushed_when_pushes_are_switched_on_again() {
    let mut node = TestNode::with_subscribers(&["A"]);
    let switch = |node: &mut TestNode, push_enabled| {
        node.step(|naming, now| {
            naming.override_switches(now, Switches { push_enabled, ..Switches::default() })
        });
    };
    switch(&mut node, false);
    node.register("c", instance(3, "A"));
    node.assert_pushes(70_000, &[]);
    let subscription = node.naming.view().subscribers(&service()).remove(0);
    assert_eq!(node.naming.push_pending_since(&subscription), Some(Millis(60_000)));
    switch(&mut node, true);
    node.assert_pushes(80_000, &[(70_000, "A")]);
    assert_eq!(node.naming.push_pending_since(&subscription), None);
}
