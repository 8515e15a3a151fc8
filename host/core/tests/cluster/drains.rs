//! Scripted scenarios for the end of a drain.

use crate::scripted::{Lists, Network, orders};
use muster_core::cluster::fitness::Fitness;
use muster_core::naming::{Effect, Heartbeat, Naming};
use muster_core::persist::{Command, MemoryRows};
use muster_core::{ClientId, Instance, Millis};

const IP: &str = "10.0.0.5";
const NO_QUORUM: Fitness = Fitness { has_quorum: false, ..Fitness::FIT };

#[derive(Default)]
struct Outputs {
    /// The flag of the instance, if it is listed.
    is_enabled: Option<bool>,
}

impl Lists for Outputs {
    fn record(&mut self, effect: Effect) {
        if let Effect::Publish(list) = effect {
            self.is_enabled = list.find(IP, 80, "DEFAULT").map(|one| one.enabled);
        }
    }
}

struct Cluster {
    network: Network<3, Outputs>,
    rows: MemoryRows,
    /// The members whose proposals are lost.
    muted: Vec<usize>,
}

fn connection(number: u8) -> ClientId {
    ClientId::Connection(format!("{number}_{IP}_{number}").into())
}

fn drain(at: u64) -> Command {
    Command::Drain { service: orders(), metadata_id: Instance::new(IP, 80).metadata_id(), at: Millis(at) }
}

impl Cluster {
    /// Returns a cluster with a drained instance, which `client` has registered at the first member.
    fn with_drained(client: &ClientId) -> Self {
        let mut cluster = Self { network: Network::joined(), rows: MemoryRows::default(), muted: Vec::new() };
        cluster.update_views();
        (0..3).for_each(|node| cluster.run(node, Naming::load));
        cluster.advance(70);
        cluster.register(0, client);
        cluster.commit(&drain(1));
        assert_eq!(cluster.flags(), [Some(false); 3]);
        cluster
    }

    fn run(&mut self, node: usize, work: impl FnOnce(&mut Naming, Millis)) {
        self.network.step(node, work);
        while self.network.deliver_next(|_, _| false) {}
        for node in 0..3 {
            let writes = self.network.take_writes(node);
            if !self.muted.contains(&node) {
                writes.iter().for_each(|write| self.commit(&write.command));
            }
        }
    }

    fn commit(&mut self, command: &Command) {
        for change in self.rows.run(command).1 {
            for node in 0..3 {
                self.network.step(node, |naming, now| naming.apply_committed(now, change.clone()));
            }
        }
    }

    fn advance(&mut self, seconds: u64) {
        for _ in 0..seconds * 4 {
            self.network.now = self.network.now + Millis(250);
            (0..3).for_each(|node| self.run(node, Naming::tick));
        }
    }

    fn update_views(&mut self) {
        let broken = self.network.broken.clone();
        (0..3).for_each(|node| self.network.set_view(node, |other| !broken.contains(&(node, other))));
    }

    fn isolate_first(&mut self, is_isolated: bool) {
        let links = [(0, 1), (1, 0), (0, 2), (2, 0)];
        self.network.broken = links.into_iter().filter(|_| is_isolated).collect();
        self.muted = Vec::from_iter(is_isolated.then_some(0));
        self.update_views();
        self.run(0, |naming, now| {
            naming.set_fitness(now, if is_isolated { NO_QUORUM } else { Fitness::FIT })
        });
    }

    fn register(&mut self, node: usize, client: &ClientId) {
        self.run(node, |naming, now| naming.register(now, client, &orders(), Instance::new(IP, 80)).unwrap());
    }

    fn close_first_connection(&mut self, is_moving: bool) {
        self.run(0, |naming, now| naming.end_connection(now, &connection(1), is_moving));
    }

    fn flags(&self) -> [Option<bool>; 3] {
        self.network.lists.each_ref().map(|outputs| outputs.is_enabled)
    }
}

#[test]
fn next_process_is_enabled_although_the_holder_of_the_last_one_commits_nothing() {
    let mut cluster = Cluster::with_drained(&connection(1));
    cluster.muted = vec![0];
    cluster.close_first_connection(false);
    cluster.register(1, &connection(2));
    assert_eq!(cluster.flags(), [Some(true); 3]);
    assert_eq!(cluster.rows, MemoryRows::default());
}

#[test]
fn drain_ends_with_the_heartbeats_or_the_reconnect_grace() {
    for (client, seconds) in [(ClientId::address(IP, 80, true), 32), (connection(1), 47)] {
        let mut cluster = Cluster::with_drained(&client);
        cluster.close_first_connection(true);
        cluster.advance(seconds);
        cluster.register(1, &connection(2));
        assert_eq!(cluster.flags(), [Some(true); 3], "{client}");
    }
}

#[test]
fn reconnect_keeps_the_drain() {
    let mut cluster = Cluster::with_drained(&connection(1));
    cluster.close_first_connection(true);
    cluster.advance(30);
    cluster.register(1, &connection(2));
    cluster.advance(120);
    assert_eq!(cluster.flags(), [Some(false); 3]);
}

#[test]
fn process_that_ends_without_a_quorum_ends_its_drain_later() {
    let mut cluster = Cluster::with_drained(&connection(1));
    (0..3).for_each(|node| cluster.run(node, |naming, now| naming.set_fitness(now, NO_QUORUM)));
    cluster.muted = vec![0, 1, 2];
    cluster.close_first_connection(false);
    cluster.register(1, &connection(2));
    cluster.advance(90);
    cluster.isolate_first(false);
    cluster.advance(6);
    assert_eq!(cluster.flags(), [Some(true); 3]);
}

#[test]
fn expiry_at_an_isolated_member_ends_no_drain() {
    let mut cluster = Cluster::with_drained(&ClientId::address(IP, 80, true));
    let beat_for = |cluster: &mut Cluster, seconds: u64| {
        for _ in 0..seconds / 5 {
            let beat = Heartbeat { ip: IP.into(), port: 80, instance: None };
            cluster.run(1, |naming, now| assert!(naming.beat(now, &orders(), beat).unwrap().known));
            cluster.advance(5);
        }
    };
    cluster.isolate_first(true);
    beat_for(&mut cluster, 1_200);
    assert_eq!(cluster.flags(), [None, Some(false), Some(false)]);
    cluster.isolate_first(false);
    beat_for(&mut cluster, 40);
    assert_eq!(cluster.flags(), [Some(false); 3]);
}

#[test]
fn late_end_spares_the_drain_of_the_next_process() {
    let mut cluster = Cluster::with_drained(&connection(1));
    cluster.network.step(0, |naming, now| naming.end_connection(now, &connection(1), false));
    let late = cluster.network.take_writes(0);
    assert_eq!(late.len(), 1);
    cluster.advance(1);
    cluster.register(1, &connection(2));
    cluster.commit(&drain(2));
    cluster.commit(&late[0].command);
    assert_eq!(cluster.flags(), [Some(false); 3]);
}
