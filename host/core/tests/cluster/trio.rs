//! Three nodes in scripted scenarios: clients that fail over, and a link that breaks.

use crate::scripted::{Lists, Network, id, orders};
use muster_core::cluster::{DistroMessage, NodeId, owner};
use muster_core::naming::{Effect, Heartbeat, Naming, OriginKind, WriteKind};
use muster_core::persist::{Command, MemoryRows};
use muster_core::{ClientId, Instance, Millis, ServiceKey};
use std::collections::BTreeSet;

const IP: &str = "10.0.0.5";
const IDS: [NodeId; 3] = [id(0), id(1), id(2)];

/// Port and weight of each healthy instance. The weight tells registrations apart.
type List = Vec<(u16, u8)>;
/// Every list that a node has published.
type History = Vec<List>;
type Trio = Network<3, History>;

/// Stands in a history for the proposal to remove the overrides of an instance.
const END_OF_OVERRIDES: [(u16, u8); 1] = [(0, 0)];

impl Lists for History {
    fn record(&mut self, effect: Effect) {
        match effect {
            Effect::Publish(snapshot) => {
                let healthy = snapshot.instances.iter().filter(|instance| instance.healthy);
                self.push(healthy.map(|instance| (instance.port, instance.weight as u8)).collect());
            }
            Effect::WritesDue(WriteKind::CleanUp) => self.push(END_OF_OVERRIDES.into()),
            _ => {}
        }
    }
}

/// The number of losses that a node has reported.
impl Lists for usize {
    fn record(&mut self, effect: Effect) {
        *self += Self::from(matches!(effect, Effect::Lost(..)));
    }
}

fn connection(host: &str, number: u8) -> ClientId {
    ClientId::Connection(format!("{number}_{host}_{number}").into())
}

impl Trio {
    fn new() -> Self {
        let mut trio = Self::joined();
        trio.update_views();
        (0..3).for_each(|node| trio.run(node, Naming::load));
        trio.advance(40);
        trio
    }

    /// Runs `work` on one node and delivers all resulting messages.
    fn run(&mut self, node: usize, work: impl FnOnce(&mut Naming, Millis)) {
        self.step(node, work);
        self.settle();
    }

    fn settle(&mut self) {
        while self.deliver_next(|_, _| false) {}
    }

    fn advance(&mut self, seconds: u64) {
        for _ in 0..seconds * 10 {
            self.now = self.now + Millis(100);
            (0..3).for_each(|node| self.run(node, Naming::tick));
        }
    }

    /// The nodes do not notice this before [`Trio::update_views`].
    fn cut(&mut self, first: usize, second: usize) {
        self.broken.extend([(first, second), (second, first)]);
    }

    fn isolate_first(&mut self) {
        self.cut(0, 1);
        self.cut(0, 2);
    }

    fn update_views(&mut self) {
        let broken = self.broken.clone();
        for node in 0..3 {
            self.set_view(node, |other| !broken.contains(&(node, other)));
            self.settle();
        }
    }

    fn announce_shutdown_of_first(&mut self) {
        self.run(0, |naming, _| naming.begin_shutdown());
        (1..3).for_each(|node| self.run(node, |naming, now| naming.handle_member_shutdown(now, IDS[0])));
    }

    fn drain_first(&mut self) {
        self.run(0, |naming, now| naming.retain_connection(now, &connection("a", 1)));
    }

    fn restart_first(&mut self) {
        self.replace(0);
        self.broken.clear();
        self.update_views();
        self.run(0, Naming::load);
    }

    fn register(&mut self, node: usize, client: &ClientId, list: &[(u16, u8)]) {
        let instance =
            |(port, weight): &(u16, u8)| Instance { weight: (*weight).into(), ..Instance::new(IP, *port) };
        let instances = list.iter().map(instance).collect();
        self.run(node, |naming, now| naming.batch_register(now, client, &orders(), instances).unwrap());
    }

    fn deregister(&mut self, node: usize, client: &ClientId, port: u16) {
        self.run(node, |naming, now| naming.deregister_at(now, client, &orders(), Some((IP, port))));
    }

    fn beat(&mut self, node: usize, port: u16) {
        let beat = Heartbeat { ip: IP.into(), port, instance: None };
        self.run(node, |naming, now| assert!(naming.beat(now, &orders(), beat).unwrap().known));
    }

    #[track_caller]
    fn assert_lists(&self, nodes: std::ops::Range<usize>, expected: &[(u16, u8)]) {
        for node in nodes {
            assert_eq!(self.lists[node].last().cloned().unwrap_or_default(), expected, "node {node}");
        }
    }

    /// Asserts that no node publishes a list other than `expected` during `work`.
    #[track_caller]
    fn assert_unchanged(&mut self, expected: &[(u16, u8)], work: impl FnOnce(&mut Self)) {
        self.assert_lists(0..3, expected);
        let before = self.lists.each_ref().map(Vec::len);
        work(self);
        for (node, lists) in self.lists.iter().enumerate() {
            assert!(lists[before[node]..].iter().all(|list| list == expected), "node {node}: {lists:?}");
        }
    }
}

type Outage = fn(&mut Trio);

/// Ways in which the first node loses a client, with the seconds until its copy can be removed.
const OUTAGES: [(Outage, u64); 5] = [
    (Trio::drain_first, 4),
    (Trio::isolate_first, 4),
    (Trio::restart_first, 4),
    (Trio::announce_shutdown_of_first, 0),
    (
        |trio| {
            trio.isolate_first();
            trio.update_views();
        },
        0,
    ),
];

fn after_outage(outage: Outage, list: &[(u16, u8)]) -> Trio {
    let mut trio = Trio::new();
    trio.skew[0] = Millis::from_secs(1);
    trio.register(0, &connection("a", 1), list);
    outage(&mut trio);
    trio.assert_lists(1..3, list);
    trio
}

#[test]
fn a_registration_after_a_failover_replaces_the_retained_instance() {
    for (outage, _) in OUTAGES {
        let mut trio = after_outage(outage, &[(80, 1)]);
        trio.register(1, &connection("b", 2), &[(80, 2)]);
        trio.assert_lists(1..3, &[(80, 2)]);
        trio.advance(11);
        trio.run(1, |naming, now| naming.disconnect(now, &connection("b", 2)));
        trio.assert_lists(1..3, &[]);
    }
}

#[test]
fn a_member_that_knows_of_an_outage_shows_the_time_left() {
    for (outage, node, seconds) in [(0, 0, 45), (2, 0, 45), (3, 1, 45), (4, 1, 180)] {
        let mut trio = after_outage(OUTAGES[outage].0, &[(80, 1)]);
        trio.advance(10);
        trio.run(node, |naming, now| {
            let origin = naming.origins(now, &orders()).of(&Instance::new(IP, 80));
            assert_eq!(
                (origin.kind, origin.remaining_millis),
                (OriginKind::Retained, Some((seconds - 10) * 1_000))
            );
        });
    }
}

#[test]
fn a_second_reconnect_keeps_the_retained_instance() {
    for (outage, _) in OUTAGES {
        let mut trio = after_outage(outage, &[(80, 1)]);
        trio.assert_unchanged(&[(80, 1)], |trio| {
            trio.register(1, &connection("a", 2), &[(80, 1)]);
            trio.advance(9);
            trio.run(1, |naming, now| naming.disconnect(now, &connection("a", 2)));
            trio.advance(20);
        });
    }
}

#[test]
fn a_deregistration_removes_a_retained_instance_that_was_being_replaced() {
    let mut trio = after_outage(Trio::drain_first, &[(80, 1)]);
    trio.register(1, &connection("a", 2), &[(80, 1)]);
    trio.advance(1);
    trio.deregister(1, &connection("a", 2), 80);
    trio.advance(3);
    trio.assert_lists(0..3, &[]);
}

#[test]
fn a_lagging_member_gets_new_registrations_before_the_removal_of_their_copies() {
    // Fewer than a message, several messages, and more than a round of cleanup.
    for count in [1, 1_000, 17_000] {
        let mut trio = Trio::new();
        let register_all = |client: ClientId| {
            move |naming: &mut Naming, now| {
                for service in (0..count).map(|number| ServiceKey::new("", "", &number.to_string())) {
                    naming.register(now, &client, &service, Instance::new(IP, 80)).unwrap();
                }
            }
        };
        trio.run(0, register_all(connection("a", 1)));
        trio.isolate_first();
        trio.update_views();
        trio.assert_unchanged(&[(80, 1)], |trio| {
            trio.broken.insert((1, 2));
            trio.run(1, register_all(connection("a", 2)));
            trio.advance(11);
            trio.broken.remove(&(1, 2));
            trio.advance(12);
        });
        assert_eq!(trio.nodes[2].distro_counters().unwrap().live, count, "the copies are removed");
    }
}

#[test]
fn a_deregistration_after_a_failover_removes_the_retained_instance() {
    for client in [connection("a", 2), ClientId::address(IP, 80, true)] {
        for (outage, seconds) in OUTAGES {
            let mut trio = after_outage(outage, &[(80, 1)]);
            trio.deregister(1, &client, 80);
            trio.advance(seconds);
            trio.assert_lists(1..3, &[]);
        }
    }
}

#[test]
fn a_deregistration_after_a_failover_is_no_loss_on_any_member() {
    let mut network = Network::<3, usize>::joined();
    let mut run = |node, work: &dyn Fn(&mut Naming, Millis)| {
        network.now = network.now + Millis(500);
        (0..3).for_each(|node| network.set_view(node, |_| true));
        network.step(node, work);
        while network.deliver_next(|_, _| false) {}
    };
    (0..3).for_each(|node| run(node, &Naming::load));
    (0..90).for_each(|step| run(step % 3, &Naming::tick));
    let [old, new] = [1, 2].map(|number| connection("a", number));
    run(0, &|naming, now| naming.register(now, &old, &orders(), Instance::new(IP, 80)).unwrap());
    run(0, &|naming, now| naming.retain_connection(now, &old));
    run(1, &|naming, now| naming.deregister_at(now, &new, &orders(), Some((IP, 80))));
    (0..18).for_each(|step| run(step % 3, &Naming::tick));
    assert_eq!(network.nodes.each_ref().map(|naming| naming.view().counters().instances), [0; 3]);
    assert_eq!(network.lists, [0; 3]);
}

#[test]
fn a_deregistration_ends_a_drain_although_the_next_process_registers_during_the_inquiries() {
    for is_owner_alive in [false, true] {
        let mut trio = Trio::new();
        trio.register(0, &connection("a", 1), &[(80, 1)]);
        let drain = Command::PatchOverlay {
            service: orders(),
            metadata_id: format!("{IP}:80:DEFAULT"),
            enabled: Some(false),
            weight: None,
            metadata: None,
        };
        for change in MemoryRows::default().run(&drain).1 {
            trio.run(1, |naming, now| naming.apply_committed(now, change));
        }
        if !is_owner_alive {
            trio.isolate_first();
        }
        trio.deregister(1, &connection("a", 2), 80);
        trio.advance(1);
        trio.register(2, &connection("a", 3), &[(80, 2)]);
        trio.advance(4);
        assert_eq!(trio.lists[1].contains(&END_OF_OVERRIDES.into()), !is_owner_alive);
    }
}

#[test]
fn a_part_of_a_batch_replaces_the_whole_only_from_the_same_host() {
    for (host, expected) in [("a", &[(80, 2)][..]), ("b", &[(80, 2), (81, 1)])] {
        let mut trio = after_outage(Trio::isolate_first, &[(80, 1), (81, 1)]);
        trio.register(1, &connection(host, 2), &[(80, 2)]);
        trio.advance(11);
        trio.assert_lists(1..3, expected);
    }
}

#[test]
fn a_live_connection_takes_precedence_over_a_newer_one_whose_member_is_down() {
    let mut trio = Trio::new();
    trio.register(1, &connection("a", 1), &[(80, 1)]);
    trio.register(0, &connection("b", 2), &[(80, 2)]);
    trio.advance(10);
    trio.assert_lists(0..3, &[(80, 2)]);
    trio.isolate_first();
    trio.update_views();
    trio.advance(16);
    trio.assert_lists(1..3, &[(80, 1)]);
}

#[test]
fn a_second_live_connection_keeps_its_registration() {
    let mut trio = Trio::new();
    trio.register(0, &connection("a", 1), &[(80, 1)]);
    trio.register(1, &connection("a", 2), &[(80, 2)]);
    trio.assert_lists(0..3, &[(80, 2)]);
    trio.register(0, &connection("a", 1), &[(80, 1)]);
    trio.assert_unchanged(&[(80, 1)], |trio| {
        trio.advance(10);
        trio.deregister(1, &connection("a", 2), 80);
        trio.advance(10);
    });
}

#[test]
fn the_timeout_of_an_older_registration_does_not_make_it_the_newest() {
    let mut trio = Trio::new();
    trio.skew[0] = Millis::from_secs(20);
    trio.register(0, &ClientId::address(IP, 80, true), &[(80, 1)]);
    trio.register(1, &connection("a", 1), &[(80, 2)]);
    trio.assert_unchanged(&[(80, 2)], |trio| {
        trio.advance(20);
        trio.beat(2, 80);
        trio.advance(40);
    });
}

#[test]
fn instances_of_a_member_that_shut_down_stay_for_the_reconnect_grace() {
    let mut trio = after_outage(Trio::announce_shutdown_of_first, &[(80, 1)]);
    trio.isolate_first();
    trio.update_views();
    trio.advance(44);
    trio.assert_lists(1..3, &[(80, 1)]);
    trio.advance(7);
    trio.assert_lists(1..3, &[]);
}

#[test]
fn a_drained_connection_stays_for_its_own_reconnect_grace() {
    let mut trio = Trio::new();
    trio.restart_first();
    trio.advance(20);
    trio.register(0, &connection("a", 1), &[(80, 1)]);
    trio.assert_unchanged(&[(80, 1)], |trio| {
        trio.drain_first();
        trio.advance(44);
    });
    trio.advance(2);
    trio.assert_lists(0..3, &[]);
}

#[test]
fn a_member_that_resumes_does_not_keep_what_was_deregistered_meanwhile() {
    let mut trio = after_outage(Trio::isolate_first, &[(80, 1)]);
    trio.deregister(1, &connection("a", 2), 80);
    trio.advance(4);
    trio.assert_lists(1..3, &[]);
    trio.broken.clear();
    trio.advance(10);
    trio.assert_lists(0..3, &[(80, 1)]);
    trio.drain_first();
    trio.assert_lists(0..3, &[]);
}

#[test]
fn member_restart_within_the_grace_period_renews_it() {
    let mut trio = after_outage(Trio::announce_shutdown_of_first, &[(80, 1)]);
    trio.isolate_first();
    trio.update_views();
    trio.assert_unchanged(&[(80, 1)], |trio| {
        trio.advance(43);
        trio.restart_first();
        trio.advance(44);
    });
    trio.advance(7);
    trio.assert_lists(0..3, &[]);
}

#[test]
fn connections_behind_a_broken_link_do_not_expire() {
    let mut trio = Trio::new();
    let list: List = (80..90).map(|port| (port, 1)).collect();
    for (number, entry) in (0..).zip(&list) {
        trio.register(0, &connection("a", number), &[*entry]);
    }
    // An older registration of the first instance, which must not displace the one behind the link.
    trio.register(2, &connection("b", 0), &[(80, 2)]);
    trio.register(0, &connection("a", 0), &[(80, 1)]);
    trio.assert_unchanged(&list, |trio| {
        trio.cut(0, 2);
        trio.update_views();
        trio.advance(400);
    });
}

#[test]
fn the_first_registration_of_a_member_crosses_a_broken_link() {
    let mut trio = Trio::new();
    trio.cut(0, 2);
    trio.update_views();
    trio.register(0, &connection("a", 1), &[(80, 1)]);
    trio.advance(6);
    trio.assert_lists(0..3, &[(80, 1)]);
}

#[test]
fn heartbeats_and_timeouts_work_across_a_broken_link() {
    let mut trio = Trio::new();
    let list: List = (8_000..8_030).map(|port| (port, 1)).collect();
    let owners = list.iter().filter_map(|(port, _)| owner::owner(&IDS.into(), &format!("{IP}:{port}")));
    assert_eq!(owners.collect::<BTreeSet<_>>().len(), 3);
    for entry in &list {
        trio.register(usize::from(entry.0 % 3), &ClientId::address(IP, entry.0, true), &[*entry]);
    }
    let beat_for_a_minute = |trio: &mut Trio| {
        for _ in 0..12 {
            list.iter().for_each(|(port, _)| trio.beat(usize::from(port % 3), *port));
            trio.advance(5);
        }
    };
    trio.assert_unchanged(&list, |trio| {
        beat_for_a_minute(trio);
        assert_eq!(trio.inquiries, 0, "a healthy cluster needs none");
        trio.cut(0, 2);
        beat_for_a_minute(trio);
        trio.update_views();
        beat_for_a_minute(trio);
        trio.advance(9);
    });
    // Two seconds to the timeout, and a round of digests to carry it across the link.
    trio.advance(2 + 5);
    trio.assert_lists(0..3, &[]);
}

#[test]
fn amendment_is_neither_a_heartbeat_nor_a_timeout() {
    for healthy in [true, false] {
        let mut trio = Trio::new();
        let owner = owner::owner(&IDS.into(), &format!("{IP}:80")).unwrap().0 as usize - 1;
        let other = (owner + 1) % 3;
        trio.step(other, |naming, now| {
            let instance = Instance { healthy, ..Instance::new(IP, 80) };
            naming.register(now, &ClientId::address(IP, 80, true), &orders(), instance).unwrap();
        });
        let mut wire = std::mem::take(&mut trio.wire);
        let Some((.., DistroMessage::Sync { seq, mut records })) = wire.pop_front() else {
            panic!("no sync")
        };
        // First the registration, and then its amendment.
        for _ in 0..2 {
            for node in 0..3 {
                let message = DistroMessage::Sync { seq, records: records.clone() };
                trio.run(node, |naming, now| naming.receive(now, IDS[(node + 1) % 3], message));
            }
            trio.advance(10);
            records[0].version = records[0].version.amended(IDS[owner], trio.now);
        }
        trio.assert_lists(0..3, &[]);
    }
}
