//! Scenarios in which the cluster itself is sick: its commit queue is slow, a member is isolated, or its
//! callers need another site.

mod isolation;
mod overload;
mod restart;
mod sites;

use crate::scripted::Network;
use muster_core::checks::check_binding::{BindingScope, BoundCheck};
use muster_core::cluster::fitness::Fitness;
use muster_core::model::service::{CheckerSettings, ClusterSettings};
use muster_core::naming::{
    Effect, GroupRole, InstanceQuery, Naming, ProbeReport, ServiceSnapshot, WriteKind,
};
use muster_core::persist::{Command, MemoryRows, RowChange};
use muster_core::verdicts::plugin::{Outcome, Verdict};
use muster_core::{ClientId, Instance, Millis, ServiceKey};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

const IP: &str = "10.0.0.5";
const STEP: Millis = Millis(50);
const LEADER: usize = 2;

/// How an instance answers a probe, unless it passes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Sickness {
    Errors,
    Silence,
}

/// A command in the commit queue, with its member and kind unless an operator has sent it.
type QueuedCommand = (Option<(usize, WriteKind)>, Command);

struct Cluster {
    network: Network<3, Vec<Effect>>,
    lists: [BTreeMap<ServiceKey, Arc<ServiceSnapshot>>; 3],
    /// By port.
    sick: BTreeMap<u16, Sickness>,
    /// The member that reaches no other.
    isolated: Option<usize>,
    rows: MemoryRows,
    /// The changes that the isolated member lacks.
    missed: Vec<RowChange>,
    sync_time: Millis,
    queue: Vec<QueuedCommand>,
    /// The commands that share the sync in progress, and its end.
    entry: Option<(Millis, Vec<QueuedCommand>)>,
    /// The executors that are awake, and have no batch in flight.
    idle: BTreeSet<(usize, WriteKind)>,
    /// The background commands that were committed.
    written: Vec<Command>,
    /// The members that have asked for the other sites to be read at once.
    wants_read: [bool; 3],
}

/// Returns the service of a port. Each has up to 100 instances.
fn service_of(port: u16) -> ServiceKey {
    ServiceKey::new("", "", &format!("s{}", port / 100))
}

fn connection(port: u16, number: u32) -> ClientId {
    ClientId::Connection(format!("{number}_{IP}_{port}").into())
}

fn id_of(port: u16) -> String {
    Instance::new(IP, port).metadata_id()
}

impl Cluster {
    /// Returns a cluster in which the instances at `ports` have passed their check.
    fn with(ports: impl IntoIterator<Item = u16>, sync_time: u64) -> Self {
        let mut cluster = Self {
            network: Network::joined(),
            lists: Default::default(),
            sick: BTreeMap::new(),
            isolated: None,
            rows: MemoryRows::default(),
            missed: Vec::new(),
            sync_time: Millis(sync_time),
            queue: Vec::new(),
            entry: None,
            idle: BTreeSet::new(),
            written: Vec::new(),
            wants_read: [false; 3],
        };
        (0..3).for_each(|node| cluster.network.set_view(node, |_| true));
        (0..3).for_each(|node| cluster.network.step(node, Naming::load));
        let checker = CheckerSettings { kind: "HTTP".into(), ..CheckerSettings::default() };
        let settings = ClusterSettings { checker, ..ClusterSettings::default() };
        cluster.administer(Command::BindCheck {
            scope: Box::new(BindingScope::of_namespace(service_of(0).namespace())),
            check: Some(Box::new(BoundCheck { settings, readiness: true, ..BoundCheck::default() })),
            evict: None,
        });
        cluster.run(70);
        ports.into_iter().for_each(|port| cluster.start(port, 0, usize::from(port) % 3));
        cluster.run(10);
        cluster
    }

    fn start(&mut self, port: u16, number: u32, node: usize) {
        self.network.step(node, |naming, now| {
            naming.connect(now, &connection(port, number));
            naming
                .register(now, &connection(port, number), &service_of(port), Instance::new(IP, port))
                .unwrap();
        });
    }

    /// Stops the first process at a port.
    fn stop(&mut self, port: u16) {
        self.sick.remove(&port);
        let client = connection(port, 0);
        self.network.step(usize::from(port) % 3, |naming, now| naming.end_connection(now, &client, false));
    }

    fn administer(&mut self, command: Command) {
        self.queue.push((None, command));
    }

    fn isolate(&mut self, isolated: Option<usize>) {
        self.isolated = isolated;
        let is_cut = |from, to| from != to && [Some(from), Some(to)].contains(&isolated);
        let links = (0..3).flat_map(|from| (0..3).map(move |to| (from, to)));
        self.network.broken = links.filter(|(from, to)| is_cut(*from, *to)).collect();
        let missed = std::mem::take(&mut self.missed);
        for node in 0..3 {
            self.network.set_view(node, |other| !is_cut(node, other));
            let is_disconnected = isolated == Some(node);
            let fitness = Fitness { has_quorum: !is_disconnected, is_disconnected, ..Fitness::FIT };
            self.network.step(node, |naming, now| naming.set_fitness(now, fitness));
            self.apply(node, &missed);
        }
    }

    /// Returns the ports that a consumer at `node` calls, in the service of `port`.
    fn called(&self, node: usize, port: u16) -> Vec<u16> {
        let query = InstanceQuery { enabled_only: true, ..InstanceQuery::default() };
        let list = self.lists[node].get(&service_of(port)).map(|list| list.select(&query).instances);
        list.iter().flatten().map(|one| one.port).collect()
    }

    /// Lets an instance fail, and returns the milliseconds until no consumer at `nodes` calls it.
    fn time_to_hide(&mut self, port: u16, nodes: &[usize]) -> u64 {
        let start = self.network.now;
        self.sick.insert(port, Sickness::Errors);
        while nodes.iter().any(|node| self.called(*node, port).contains(&port)) {
            assert!(self.network.now.since(start) < Millis::from_secs(300), "{port} is never hidden");
            self.step();
        }
        self.network.now.since(start).0
    }

    fn run(&mut self, seconds: u64) {
        (0..seconds * 1_000 / STEP.0).for_each(|_| self.step());
    }

    fn step(&mut self) {
        self.network.now = self.network.now + STEP;
        for node in 0..3 {
            self.network.step(node, Naming::tick);
            while !self.network.lists[node].is_empty() {
                std::mem::take(&mut self.network.lists[node])
                    .into_iter()
                    .for_each(|one| self.execute(node, one));
            }
        }
        while self.network.deliver_next(|_, _| false) {}
        self.take_writes();
        self.commit_due();
    }

    fn verdict(&self, port: u16) -> Verdict {
        match self.sick.get(&port) {
            None => Verdict::from_host(Outcome::Passed, "", ""),
            Some(Sickness::Errors) => Verdict::from_host(Outcome::Failed, "http.status", "500"),
            Some(Sickness::Silence) => Verdict::from_host(Outcome::Failed, "timed-out", ""),
        }
    }

    fn execute(&mut self, node: usize, effect: Effect) {
        match effect {
            Effect::Probe(job) => {
                let verdict = self.verdict(job.target.port);
                let report = ProbeReport { verdict, duration: Millis(5), state: None, is_shareable: true };
                self.network.step(node, |naming, now| naming.complete_probe(now, job.id, report));
            }
            Effect::RequestOpinions { job, members } => {
                let outcomes = vec![self.verdict(job.target.port).outcome; members.len()];
                self.network.step(node, |naming, now| naming.receive_opinions(now, job.id, &outcomes));
            }
            Effect::Publish(list) => drop(self.lists[node].insert(list.key.clone(), list)),
            Effect::Unpublish(service) => drop(self.lists[node].remove(&service)),
            Effect::WritesDue(kind) => drop(self.idle.insert((node, kind))),
            Effect::ReadSites => self.wants_read[node] = true,
            _ => {}
        }
    }

    fn take_writes(&mut self) {
        for (node, kind) in std::mem::take(&mut self.idle) {
            let role = GroupRole { is_leader: node == LEADER };
            let writes = self.network.step(node, |naming, now| naming.take_writes(now, kind, role));
            assert!(writes.is_empty() || self.isolated != Some(node), "it proposes {writes:?} alone");
            self.queue.extend(writes.into_iter().map(|write| (Some((node, kind)), write.command)));
        }
    }

    /// Ends the sync in progress if it is due, and starts the next with all commands that have queued up.
    fn commit_due(&mut self) {
        let now = self.network.now;
        if let Some((_, commands)) = self.entry.take_if(|(end, _)| *end <= now) {
            let changes: Vec<_> = commands.iter().flat_map(|(_, command)| self.rows.run(command).1).collect();
            for node in 0..3 {
                if self.isolated == Some(node) {
                    self.missed.extend(changes.iter().cloned());
                } else {
                    self.apply(node, &changes);
                }
            }
            self.finish_writes(&commands);
            self.written.extend(commands.into_iter().filter(|(from, _)| from.is_some()).map(|(_, one)| one));
        }
        if self.entry.is_none() && !self.queue.is_empty() {
            self.entry = Some((now + self.sync_time, std::mem::take(&mut self.queue)));
        }
    }

    fn finish_writes(&mut self, commands: &[QueuedCommand]) {
        for (node, kind) in commands.iter().filter_map(|(from, _)| *from).collect::<BTreeSet<_>>() {
            self.network.step(node, |naming, now| naming.finish_writes(now, kind, true));
            self.idle.insert((node, kind));
        }
    }

    fn apply(&mut self, node: usize, changes: &[RowChange]) {
        self.network.step(node, |naming, now| {
            changes.iter().for_each(|change| naming.apply_committed(now, change.clone()))
        });
    }
}
