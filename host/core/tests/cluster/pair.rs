//! Two nodes whose messages a test delivers, delays or drops.

use crate::scripted::{Lists, Network, id, orders};
use muster_core::cluster::fitness::Fitness;
use muster_core::cluster::{DistroMessage, NodeId};
use muster_core::naming::{
    CLIENT_EXPIRY, Effect, Heartbeat, ImportLifetime, Naming, NamingOptions, RECONNECT_GRACE,
    ServiceSnapshot, Subscription,
};
use muster_core::persist::{Row, RowChange, RowKey};
use muster_core::{ClientId, Instance, Millis, ServiceKey};
use std::collections::BTreeMap;
use std::sync::Arc;

const IDS: [NodeId; 2] = [id(0), id(1)];

/// The current list of each service.
type CurrentLists = BTreeMap<ServiceKey, Arc<ServiceSnapshot>>;
type Pair = Network<2, CurrentLists>;

impl Lists for CurrentLists {
    fn record(&mut self, effect: Effect) {
        match effect {
            Effect::Publish(snapshot) => drop(self.insert(snapshot.key.clone(), snapshot)),
            Effect::Unpublish(key) => drop(self.remove(&key)),
            _ => {}
        }
    }
}

impl Pair {
    fn new() -> Self {
        let mut pair = Self::joined();
        (0..2).for_each(|node| pair.step(node, Naming::load));
        (0..2).for_each(|node| pair.set_peer_serving(node, true));
        pair
    }

    fn set_peer_serving(&mut self, node: usize, is_serving: bool) {
        self.set_view(node, |_| is_serving);
    }

    /// Delivers messages until none is left, dropping those for which `lost` returns `true`.
    fn deliver(&mut self, lost: impl Fn(usize, &DistroMessage) -> bool) {
        let has_ended = (0..1_000).any(|_| !self.deliver_next(&lost));
        assert!(has_ended, "the nodes keep sending messages: {:?}", self.wire);
    }

    fn settle(&mut self) {
        self.deliver(|_, _| false);
    }

    /// Advances the clock second by second, delivering the messages that are not `lost`.
    fn advance(&mut self, seconds: u64, lost: impl Fn(usize, &DistroMessage) -> bool) {
        for _ in 0..seconds {
            self.now = self.now + Millis::from_secs(1);
            for node in 0..2 {
                self.step(node, |naming, now| naming.tick(now));
                while self.nodes[node].next_deadline() == Some(Millis(0)) {
                    self.step(node, |naming, now| naming.tick(now));
                }
            }
            self.deliver(&lost);
        }
    }

    /// Replaces a node with one that has just requested the data of the other.
    fn restart(&mut self, node: usize) {
        let started = self.now - self.stalled[node];
        self.nodes[node] = Naming::new(NamingOptions { started, ..NamingOptions::default() });
        self.nodes[node].join(IDS[node]);
        self.lists[node].clear();
        self.set_peer_serving(node, true);
        self.step(node, Naming::load);
    }

    /// Restores the instances that a node saved some seconds ago.
    fn restore(&mut self, node: usize, saved_seconds_ago: u64, ports: impl IntoIterator<Item = u16>) {
        let instances = ports.into_iter().map(|port| Instance::new("10.0.0.5", port)).collect();
        self.step(node, |naming, now| {
            naming.set_last_known_time(now - Millis::from_secs(saved_seconds_ago));
            naming.restore_last_known(now, [(orders(), instances)]);
            naming.finish_restore(now);
        });
    }

    fn register(&mut self, node: usize, port: u16) {
        let client = ClientId::address("10.0.0.5", port, true);
        let instance = Instance::new("10.0.0.5", port);
        self.step(node, |naming, now| naming.register(now, &client, &orders(), instance)).unwrap();
    }

    fn deregister(&mut self, node: usize, port: u16) {
        let client = ClientId::address("10.0.0.5", port, true);
        self.step(node, |naming, now| naming.deregister(now, &client, &orders()));
    }

    fn beat(&mut self, node: usize, port: u16) -> bool {
        let beat = Heartbeat { ip: "10.0.0.5".into(), port, instance: None };
        self.step(node, |naming, now| naming.beat(now, &orders(), beat)).unwrap().known
    }

    fn connect(&mut self, node: usize, id: &str) {
        let client = ClientId::Connection(id.into());
        self.step(node, |naming, now| naming.connect(now, &client));
        let instance = Instance::new("10.0.1.1", 9_000);
        self.step(node, |naming, now| naming.register(now, &client, &orders(), instance)).unwrap();
    }

    /// Returns the port and health of each instance that a node lists.
    fn listed(&self, node: usize) -> Vec<(u16, bool)> {
        let list = self.lists[node].get(&orders());
        list.map(|list| list.instances.iter().map(|i| (i.port, i.healthy)).collect()).unwrap_or_default()
    }

    fn assert_both(&self, expected: &[(u16, bool)]) {
        assert_eq!([self.listed(0), self.listed(1)], [expected, expected]);
    }

    /// Returns a port whose client `node` owns.
    fn port_owned_by(&self, node: usize) -> u16 {
        let ring = IDS.into_iter().collect();
        let owner = |port: &u16| muster_core::cluster::owner::owner(&ring, &format!("10.0.0.5:{port}"));
        (8_000..9_000).find(|port| owner(port) == Some(IDS[node])).unwrap()
    }
}

#[test]
fn n329_a_change_is_sent_in_the_step_that_makes_it() {
    let mut pair = Pair::new();
    pair.settle();
    pair.register(0, 8_080);
    assert!(matches!(pair.wire.front(), Some((0, 1, DistroMessage::Sync { .. }))));
    pair.settle();
    pair.assert_both(&[(8_080, true)]);
    pair.deregister(1, 8_080);
    pair.settle();
    pair.assert_both(&[]);
}

#[test]
fn a_registration_overtakes_a_deregistration_that_has_not_arrived() {
    let mut pair = Pair::new();
    pair.register(0, 8_080);
    pair.settle();
    pair.deregister(0, 8_080);
    pair.now = pair.now + Millis(2);
    pair.register(1, 8_080); // Unchanged for this node, which has not received the deregistration.
    pair.settle();
    pair.assert_both(&[(8_080, true)]);
}

#[test]
fn node_stalled_for_days_replicates_again() {
    let mut pair = Pair::new();
    pair.settle();
    pair.stalled[1] = Millis::from_secs(60 * 3600);
    pair.now = pair.now + pair.stalled[1];
    pair.register(0, 8_080);
    pair.settle();
    pair.assert_both(&[(8_080, true)]);
    pair.now = pair.now + Millis::from_secs(2);
    pair.deregister(0, 8_080);
    pair.now = pair.now + Millis(2);
    pair.register(1, 8_080); // The later write, although this node has run for less time.
    pair.settle();
    pair.assert_both(&[(8_080, true)]);
}

#[test]
fn a_deregistration_overtakes_a_registration_that_has_not_arrived() {
    let mut pair = Pair::new();
    pair.settle();
    pair.register(0, 8_080);
    pair.now = pair.now + Millis(2);
    pair.deregister(1, 8_080);
    pair.settle();
    pair.assert_both(&[]);
}

#[test]
fn late_message_does_not_restore_a_removed_instance() {
    let mut pair = Pair::new();
    pair.settle();
    pair.register(0, 8_080);
    let late = pair.wire.clone();
    pair.settle();
    pair.deregister(1, 8_080);
    pair.settle();
    pair.wire.extend(late);
    pair.settle();
    pair.assert_both(&[]);
}

#[test]
fn sync_that_is_repeated_after_an_unnoticed_suspension_revives_nothing() {
    let mut pair = Pair::new();
    pair.advance(10, |_, _| false);
    pair.register(0, pair.port_owned_by(1));
    pair.deliver(|_, message| matches!(message, DistroMessage::Ack { .. }));
    // Only the second node's clocks go on, until it has forgotten the instance and its removal.
    for _ in 0..30 * 60 {
        pair.skew[1] = pair.skew[1] + Millis::from_secs(1);
        pair.step(1, Naming::tick);
        pair.wire.clear();
    }
    pair.now = pair.now + Millis::from_secs(3);
    pair.step(0, Naming::tick);
    pair.settle();
    for _ in 0..120 {
        assert_eq!(pair.listed(1), []);
        pair.advance(1, |_, _| false);
    }
    pair.assert_both(&[]);
}

#[test]
fn heartbeats_are_forwarded_to_the_owner() {
    let mut pair = Pair::new();
    let port = pair.port_owned_by(0);
    pair.register(1, port);
    pair.settle();
    for _ in 0..20 {
        assert!(pair.beat(1, port));
        pair.advance(5, |_, _| false);
        pair.assert_both(&[(port, true)]);
    }
    let objections = pair.nodes[1].distro_counters().unwrap().objections;
    assert_eq!(objections, 0, "the owner received the heartbeats in time");
    pair.advance(40, |_, _| false);
    pair.assert_both(&[]);
}

#[test]
fn node_that_receives_heartbeats_overrides_an_expiry() {
    let mut pair = Pair::new();
    let port = pair.port_owned_by(0);
    pair.register(1, port);
    pair.settle();
    for _ in 0..20 {
        assert!(pair.beat(1, port));
        pair.advance(5, |_, message| matches!(message, DistroMessage::Renew { .. }));
        pair.assert_both(&[(port, true)]);
    }
    assert!(pair.nodes[1].distro_counters().unwrap().objections > 0);
}

#[test]
fn timeout_does_not_override_a_deregistration_in_flight() {
    let mut pair = Pair::new();
    let port = pair.port_owned_by(0);
    pair.register(1, port);
    pair.settle();
    pair.advance(14, |_, _| false);
    pair.deregister(1, port);
    let in_flight = std::mem::take(&mut pair.wire);
    pair.now = pair.now + Millis::from_secs(2);
    pair.step(0, |naming, now| naming.tick(now));
    assert_eq!(pair.listed(0), [(port, false)], "the owner has received nothing");
    pair.settle();
    pair.wire.extend(in_flight);
    pair.settle();
    pair.assert_both(&[]);
}

#[test]
fn new_owner_restarts_the_timeouts() {
    let mut pair = Pair::new();
    let port = pair.port_owned_by(0);
    pair.register(0, port);
    pair.settle();
    for _ in 0..12 {
        pair.beat(0, port);
        pair.advance(5, |_, _| false);
    }
    // The owner is down, and the other node has seen no heartbeat for a minute.
    pair.set_peer_serving(1, false);
    pair.advance(14, |_, _| true);
    assert_eq!(pair.listed(1), [(port, true)]);
    pair.advance(3, |_, _| true);
    assert_eq!(pair.listed(1), [(port, false)]);
    pair.advance(15, |_, _| true);
    assert_eq!(pair.listed(1), []);
}

#[test]
fn new_owner_restarts_the_timeouts_of_a_client_that_uses_both_members() {
    // The members that get the heartbeats, every 5 s after the registration with the second one.
    for members in [&[0, 0][..], &[0, 1, 0, 0], &[0, 1]] {
        let mut pair = Pair::new();
        pair.advance(1, |_, _| false);
        let port = pair.port_owned_by(0);
        pair.register(1, port);
        for node in members {
            pair.advance(5, |_, _| false);
            assert!(pair.beat(*node, port));
        }
        pair.advance(2, |_, _| false);
        pair.set_peer_serving(1, false);
        pair.advance(14, |_, _| true);
        assert_eq!(pair.listed(1), [(port, true)], "{members:?}");
        pair.advance(3, |_, _| true);
        assert_eq!(pair.listed(1), [(port, false)], "{members:?}");
    }
}

#[test]
fn handover_includes_the_age_of_the_last_heartbeat() {
    let mut pair = Pair::new();
    let port = pair.port_owned_by(1);
    pair.set_peer_serving(0, false); // It owns all clients now.
    pair.set_peer_serving(1, false);
    pair.register(0, port);
    pair.deliver(|_, _| false);
    pair.advance(12, |_, _| false);
    pair.assert_both(&[(port, true)]);
    pair.set_peer_serving(1, true);
    pair.set_peer_serving(0, true);
    pair.settle();
    pair.advance(4, |_, _| false);
    pair.assert_both(&[(port, false)]);
}

#[test]
fn n336_a_node_that_starts_has_all_data_before_it_serves() {
    let mut pair = Pair::new();
    for port in 0..1_300 {
        pair.register(0, port);
    }
    pair.deliver(|_, _| true);
    pair.replace(1);
    pair.set_peer_serving(1, true);
    pair.step(1, |naming, now| naming.load(now));
    assert!(!pair.nodes[1].is_loaded());
    pair.settle();
    assert!(pair.nodes[1].is_loaded());
    assert_eq!(pair.listed(1).len(), 1_300);
}

/// Returns a pair whose second node has just requested the first of three pages.
fn loading_pair() -> Pair {
    let mut pair = Pair::new();
    (0..1_300).for_each(|port| pair.register(0, port));
    pair.settle();
    pair.replace(1);
    pair.lists[1].clear();
    pair.set_peer_serving(1, true);
    pair.step(1, |naming, now| naming.load(now));
    pair
}

#[test]
fn a_busy_member_delays_the_initial_load_instead_of_ending_it() {
    let mut pair = loading_pair();
    pair.advance(10, |_, message| {
        assert!(!matches!(message, DistroMessage::Differ { .. }), "anti-entropy duplicates the load");
        matches!(message, DistroMessage::Page(page) if page.after.is_some())
    });
    assert!(!pair.nodes[1].is_loaded() && pair.listed(1).len() < 1_300);
    pair.advance(3, |_, message| matches!(message, DistroMessage::Load { after: None, .. }));
    assert!(pair.nodes[1].is_loaded());
    assert_eq!(pair.listed(1).len(), 1_300);
}

#[test]
fn one_request_loads_several_pages_unless_the_member_is_older() {
    for (is_older, expected) in [(false, 1), (true, 3)] {
        let mut pair = loading_pair();
        let mut requests = 0;
        while let Some((from, to, mut message)) = pair.wire.pop_front() {
            if let DistroMessage::Load { read_ahead, .. } = &mut message {
                requests += 1;
                *read_ahead = if is_older { 0 } else { *read_ahead };
            }
            pair.step(to, |naming, now| naming.receive(now, IDS[from], message));
        }
        assert!(pair.nodes[1].is_loaded());
        assert_eq!((requests, pair.listed(1).len()), (expected, 1_300));
    }
}

#[test]
fn the_initial_load_gives_up_on_a_member_that_stays_silent() {
    let mut pair = loading_pair();
    pair.advance(29, |_, _| true);
    assert!(!pair.nodes[1].is_loaded());
    pair.advance(1, |_, _| true);
    assert!(pair.nodes[1].is_loaded());
}

#[test]
fn a_node_that_started_alone_loads_from_a_member_that_it_reaches_later() {
    let mut pair = Pair::new();
    pair.register(0, 80);
    pair.deliver(|_, _| true);
    pair.step(1, |naming, now| naming.resume_load(now, &IDS[..1]));
    assert!(!pair.nodes[1].is_loaded());
    pair.settle();
    pair.step(1, |naming, now| naming.resume_load(now, &IDS[..1]));
    assert!(pair.nodes[1].is_loaded());
    pair.assert_both(&[(80, true)]);
}

#[test]
fn last_known_instances_are_listed_only_until_complete_data_arrives() {
    let mut pair = Pair::new();
    pair.register(0, 80);
    pair.deliver(|_, _| true);
    pair.nodes[1] = Naming::new(NamingOptions { started: pair.now, ..NamingOptions::default() });
    pair.nodes[1].join(IDS[1]);
    pair.step(1, |naming, now| naming.load(now));
    let restore = |naming: &mut Naming, now| {
        naming.restore_last_known(now, [(orders(), vec![Instance::new("10.0.0.5", 81)])]);
    };
    pair.step(1, restore);
    assert_eq!(pair.listed(1), [(81, true)]);
    pair.step(1, |naming, now| naming.resume_load(now, &IDS[..1]));
    pair.settle();
    assert!(!pair.nodes[1].needs_last_known(pair.now));
    pair.step(1, restore);
    pair.assert_both(&[(80, true)]);
}

type Interruption = fn(&mut Pair, u64);

/// Ways in which the first node hears nothing for some seconds, while the second one is down.
const INTERRUPTIONS: [Interruption; 3] = [
    |pair, seconds| {
        pair.now = pair.now + Millis::from_secs(seconds);
        pair.stalled[0] = Millis::from_secs(seconds);
    },
    isolate_first,
    |pair, seconds| {
        isolate_first(pair, seconds);
        pair.step(0, |naming, now| naming.set_fitness(now, Fitness::FIT));
    },
];

fn isolate_first(pair: &mut Pair, seconds: u64) {
    pair.step(0, |naming, now| naming.set_fitness(now, Fitness { has_quorum: false, ..Fitness::FIT }));
    pair.advance(seconds, |_, _| true);
}

/// Restarts the second node with a list that was saved some seconds ago, and returns whether it serves that.
fn serves_last_known(pair: &mut Pair, saved_seconds_ago: u64) -> bool {
    pair.restart(1);
    pair.settle();
    assert!(pair.nodes[1].is_loaded());
    pair.restore(1, saved_seconds_ago, [81]);
    pair.listed(1) == [(81, true)]
}

#[test]
fn an_interrupted_member_vouches_only_for_the_time_before() {
    for (index, interrupt) in INTERRUPTIONS.into_iter().enumerate() {
        let mut pair = Pair::new();
        interrupt(&mut pair, 20);
        assert!(serves_last_known(&mut pair, 19), "interruption {index}");
        assert!(!serves_last_known(&mut pair, 21), "interruption {index}");
        pair.step(0, |naming, now| naming.set_fitness(now, Fitness::FIT));
        pair.advance(61, |_, _| false);
        assert!(!serves_last_known(&mut pair, 0), "interruption {index} has been repaired");

        let mut pair = Pair::new();
        interrupt(&mut pair, 1);
        assert!(!serves_last_known(&mut pair, 0), "interruption {index} is as short as an election");
    }
}

/// Returns a pair whose nodes have restarted and loaded, and have yet to restore what they saved.
fn restarted_pair() -> Pair {
    let mut pair = Pair::new();
    (0..2).for_each(|node| pair.restart(node));
    pair.settle();
    pair
}

#[test]
fn a_member_without_saved_lists_waits_for_those_of_a_member_that_starts_with_it() {
    let mut pair = restarted_pair();
    pair.restore(1, 0, []);
    pair.advance(12, |_, _| false);
    assert!(!pair.nodes[1].is_loaded());
    pair.restore(0, 20, 0..5_000);
    pair.advance(2, |_, message| matches!(message, DistroMessage::Page(_)));
    pair.advance(1, |_, _| false);
    assert!(pair.nodes.iter().all(Naming::is_loaded));
    assert_eq!([pair.listed(0).len(), pair.listed(1).len()], [5_000; 2]);
}

#[test]
fn borrowed_instances_are_listed_no_longer_than_their_member_lists_them() {
    let mut pair = restarted_pair();
    pair.restore(0, 5, [80, 81]);
    pair.advance(40, |_, _| false);
    pair.restart(1);
    pair.settle();
    pair.restore(1, 100, [81, 82]);
    pair.advance(19, |_, _| false);
    assert_eq!(pair.listed(1), [(80, true), (81, true), (82, true)]);
    pair.advance(1, |_, _| false);
    assert_eq!([pair.listed(0), pair.listed(1)], [vec![], vec![(81, true), (82, true)]]);
}

#[test]
fn older_registered_and_removed_instances_are_not_borrowed() {
    let mut pair = restarted_pair();
    pair.restore(0, 5, 80..84);
    pair.restore(1, 100, [81, 90]);
    pair.deregister(1, 81);
    pair.register(1, 82);
    pair.register(1, 83);
    pair.step(1, |naming, now| naming.disconnect(now, &ClientId::address("10.0.0.5", 83, true)));
    pair.deliver(|_, message| matches!(message, DistroMessage::Sync { .. }));
    assert_eq!(pair.listed(0), [(80, true), (81, true), (82, true), (83, true)]);
    assert_eq!(pair.listed(1), [(80, true), (82, true), (90, true)]);
    assert_eq!(pair.nodes[1].last_known_count(), 2);
}

#[test]
fn borrowing_gives_up_on_a_member_that_stays_silent() {
    let mut pair = restarted_pair();
    pair.restore(1, 0, []);
    pair.advance(10, |_, _| true);
    assert!(pair.nodes[1].is_loaded());
}

#[test]
fn a_member_that_has_never_been_ready_supersedes_no_saved_lists() {
    let mut pair = restarted_pair();
    pair.step(0, |naming, now| naming.set_fitness(now, Fitness::STARTING));
    pair.advance(100, |_, _| false);
    assert!(serves_last_known(&mut pair, 200));
}

#[test]
fn a_restarted_member_knows_whether_a_seed_drained_itself() {
    let seed = |pair: &mut Pair, node, enabled: &[bool]| {
        let instances =
            enabled.iter().map(|enabled| Instance { enabled: *enabled, ..Instance::new("10.0.0.5", 80) });
        let lifetime =
            ImportLifetime { ttl: Millis::from_secs(120), grace: Millis::from_secs(10), two_way: false };
        pair.step(node, |naming, now| {
            naming.import_instances(now, &orders(), instances.collect(), None, lifetime)
        })
        .unwrap();
    };
    // Seconds from the change to the restart, and whether that is recent enough to be a part of a shutdown.
    for (seconds, is_enabled) in [(29, true), (30, false)] {
        for (has_left, is_refreshed) in [(true, false), (false, false), (false, true)] {
            let mut pair = Pair::new();
            seed(&mut pair, 0, &[true]);
            seed(&mut pair, 0, &[false]);
            pair.advance(seconds, |_, _| false);
            if has_left {
                seed(&mut pair, 0, &[]);
                pair.advance(5, |_, _| false);
            }
            pair.stalled[1] = pair.now; // Its clock starts at 0.
            pair.restart(1);
            if is_refreshed {
                seed(&mut pair, 1, &[false]);
            }
            pair.settle();
            if !has_left {
                seed(&mut pair, 1, &[]);
            }
            pair.register(1, 80);
            let listed = pair.lists[1][&orders()].instances.iter().next().unwrap();
            assert_eq!(
                listed.enabled, is_enabled,
                "{seconds} s, left: {has_left}, refreshed: {is_refreshed}"
            );
        }
    }
}

#[test]
fn many_clients_are_taken_over_in_several_steps() {
    let mut pair = Pair::new();
    (0..3_000).for_each(|port| pair.register(0, port));
    pair.settle();
    pair.set_peer_serving(1, false);
    assert_eq!(pair.nodes[1].next_deadline(), Some(Millis(0)), "the scan has only begun");
    pair.advance(14, |_, _| true);
    assert!(pair.listed(1).iter().all(|(_, is_healthy)| *is_healthy));
    pair.advance(25, |_, _| true);
    assert_eq!(pair.listed(1), [], "all have got a timer");
}

#[test]
fn metadata_does_not_expire_during_the_initial_load() {
    let start = Millis::from_secs(1_000);
    let mut naming = Naming::default();
    naming.join(IDS[0]);
    let key = RowKey::Overlay(orders(), Instance::new("10.0.0.5", 80).metadata_id());
    let overlay = muster_core::Overlay { weight: Some(2.0), ..Default::default() };
    naming.apply_committed(start, RowChange { key, row: Some(Row::Overlay(overlay)) });
    let proposes = |naming: &mut Naming, seconds| {
        let now = start + Millis::from_secs(seconds);
        naming.tick(now);
        naming.take_effects(now).iter().any(|effect| matches!(effect, Effect::WritesDue(_)))
    };
    assert!(!proposes(&mut naming, 0) && !proposes(&mut naming, 100));
    naming.load(start + Millis::from_secs(100));
    assert!(!proposes(&mut naming, 150) && proposes(&mut naming, 160));
}

#[test]
fn anti_entropy_of_a_large_registry_takes_several_steps() {
    let mut pair = Pair::new();
    let connection: ClientId = "1_10.0.0.5_999".parse().unwrap();
    pair.step(0, |naming, now| {
        for index in 0..3_000 {
            let service = ServiceKey::new("", "", &index.to_string());
            naming.register(now, &connection, &service, Instance::new("10.0.0.5", 80)).unwrap();
        }
    });
    pair.settle();
    pair.step(0, |naming, now| {
        naming.receive(now, IDS[1], DistroMessage::Differ { writer: IDS[0], buckets: vec![0; 256] });
    });
    assert!(pair.wire.is_empty(), "the scan has only begun");
    // The second node has lost everything, and misses no sync.
    pair.replace(1);
    pair.step(1, |naming, now| naming.load(now));
    pair.set_peer_serving(1, true);
    pair.advance(1, |_, _| false);
    assert_eq!(pair.nodes[1].view().counters().instances, 3_000);
    assert_eq!(pair.nodes[0].ephemeral_checksums(), pair.nodes[1].ephemeral_checksums());
}

#[test]
fn the_reconnect_grace_lasts_while_clients_return() {
    let connection = |number: u16| format!("{number}_10.0.0.5_{number}").parse::<ClientId>().unwrap();
    let register = |pair: &mut Pair, node, number, port| {
        let instance = Instance::new("10.0.0.5", port);
        pair.step(node, |naming, now| naming.register(now, &connection(number), &orders(), instance))
            .unwrap();
        pair.settle();
    };
    let ports = |pair: &Pair| -> Vec<u16> {
        pair.lists[1][&orders()].instances.iter().map(|instance| instance.port).collect()
    };
    for cause in ["restart", "shutdown", "drain"] {
        let mut pair = Pair::new();
        (80..85).for_each(|port| register(&mut pair, 0, port, port));
        match cause {
            "restart" => pair.restart(0),
            "shutdown" => {
                pair.step(0, |naming, _| naming.begin_shutdown());
                pair.step(1, |naming, now| naming.handle_member_shutdown(now, IDS[0]));
                pair.set_peer_serving(1, false);
            }
            _ => (80..85).for_each(|port| {
                pair.step(0, |naming, now| naming.retain_connection(now, &connection(port)))
            }),
        }
        pair.settle();
        let crash = |pair: &mut Pair, number| {
            register(pair, 1, number, 84);
            pair.step(1, |naming, now| naming.disconnect(now, &connection(number)));
        };
        crash(&mut pair, 200);
        pair.advance(35, |_, _| false);
        for port in 80..83 {
            pair.advance(8, |_, _| false);
            assert_eq!(ports(&pair), [80, 81, 82, 83, 84], "{cause}");
            register(&mut pair, 1, port + 100, port);
        }
        // Neither new providers nor one that keeps crashing extend it.
        for port in 90..93 {
            pair.advance(7, |_, _| false);
            register(&mut pair, 1, port, port);
            crash(&mut pair, port + 200);
        }
        assert_eq!(ports(&pair), [80, 81, 82, 90, 91, 92], "{cause}");
    }
}

#[test]
fn anti_entropy_repairs_lost_records() {
    let mut pair = Pair::new();
    pair.settle();
    for port in 0..700 {
        pair.register(0, port);
    }
    pair.settle();
    // Simulate unnoticed data loss by replacing the node with an empty one.
    pair.replace(1);
    pair.lists[1].clear();
    pair.step(1, |naming, now| naming.load(now));
    pair.set_peer_serving(1, true);
    for _ in 0..2 {
        for port in 0..700 {
            pair.beat(0, port);
        }
        pair.advance(5, |_, _| false);
    }
    assert_eq!(pair.listed(1).len(), 700);
    pair.now = pair.now + Millis::from_secs(5);
    pair.step(0, |naming, now| naming.tick(now));
    let verifies: Vec<_> =
        pair.wire.iter().filter(|(.., m)| matches!(m, DistroMessage::Verify { .. })).collect();
    assert_eq!(verifies.len(), 1);
    assert!(serde_json::to_string(&verifies[0].2).unwrap().len() < 200);
}

#[test]
fn n339_connections_of_a_down_node_expire_after_three_minutes() {
    let mut pair = Pair::new();
    pair.connect(0, "1_10.0.1.1_9000");
    pair.settle();
    pair.assert_both(&[(9_000, true)]);
    pair.set_peer_serving(1, false);
    pair.advance(CLIENT_EXPIRY.0 / 1_000 - 6, |_, _| true);
    assert_eq!(pair.listed(1), [(9_000, true)]);
    pair.advance(12, |_, _| true);
    assert_eq!(pair.listed(1), []);
    // It was only partitioned, and restores its connection's instance.
    pair.set_peer_serving(1, true);
    pair.advance(10, |_, _| false);
    pair.assert_both(&[(9_000, true)]);
}

#[test]
fn connections_from_before_a_restart_stay_for_the_reconnect_grace() {
    let mut pair = Pair::new();
    pair.connect(0, "1_10.0.1.1_9000");
    pair.settle();
    pair.replace(0);
    pair.lists[0].clear();
    pair.set_peer_serving(0, true);
    pair.step(0, |naming, now| naming.load(now));
    pair.settle();
    pair.assert_both(&[(9_000, true)]);
    pair.advance(RECONNECT_GRACE.0 / 1_000 + 6, |_, _| false);
    pair.assert_both(&[]);
}

#[test]
fn n337_n338_persistent_instances_and_subscriptions_are_not_replicated() {
    let mut pair = Pair::new();
    pair.settle();
    let instance = Instance { ephemeral: false, ..Instance::new("10.0.0.7", 80) };
    let key = RowKey::Instance(ServiceKey::new("", "", "db"), "10.0.0.7:80".into());
    pair.step(0, |naming, now| {
        naming.apply_committed(now, RowChange { key, row: Some(Row::Instance(instance)) })
    });
    let subscription = Subscription {
        client: ClientId::Connection("1_10.0.1.1_9000".into()),
        login: None,
        service: orders(),
        ip: "10.0.1.1".into(),
        port: 0,
        clusters: "".into(),
        agent: "".into(),
        app: "".into(),
    };
    pair.step(0, |naming, now| naming.subscribe(now, subscription));
    assert!(pair.wire.is_empty(), "{:?}", pair.wire);
}
