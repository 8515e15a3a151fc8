//! Persistent instances: a model of Raft, and simulated health checks.

use super::promises::{Promise, hold};
use super::{BASE, Event, Sabotage, World, db};
use muster_core::Instance;
use muster_core::Millis;
use muster_core::cluster::NodeId;
use muster_core::naming::{Effect, Instances, ProbeJob, Report, TargetId};
use muster_core::persist::{Change, Command, MemoryRows};
use muster_core::plugin::{Outcome, Verdict};
use std::collections::{BTreeMap, BTreeSet};

/// Number of persistent instances. The first five never fail; the checker of the first often has faults.
const TARGETS: u16 = 8;

/// Only what Raft guarantees: a total order of writes, accepted by a quorum and applied by each node at its
/// own pace.
#[derive(Default)]
pub(super) struct Durable {
    rows: MemoryRows,
    log: Vec<Vec<Change>>,
    /// Number of entries that each node has applied.
    pub(super) applied: BTreeMap<usize, usize>,
    pub(super) acknowledged: BTreeSet<String>,
}

/// The actual state of a target.
pub(super) struct Target {
    pub(super) up: bool,
    /// It never fails.
    steady: bool,
    /// When each node last probed it, and with which membership view.
    pub(super) checked: Vec<(u64, BTreeSet<NodeId>)>,
}

fn at_port(port: u16) -> String {
    format!("10.2.0.1:{port}")
}

impl World {
    pub(super) fn add_targets(&mut self) {
        for port in 0..TARGETS {
            let checked = vec![(0, BTreeSet::new()); self.plan.nodes];
            let target = Target { up: true, steady: port < 5, checked };
            self.targets.insert(at_port(port), target);
            let at = 4_000 + self.up_to(2_000);
            self.at(at, Event::Store(port));
        }
    }

    /// Registers a persistent instance through any node, retrying until it is acknowledged.
    pub(super) fn store(&mut self, port: u16) {
        let again = 500 + self.up_to(1_000);
        let side = self.up_to(1) as usize;
        let Some(node) = self.any_node(side).or_else(|| self.any_node(1 - side)) else {
            return self.at(again, Event::Store(port));
        };
        let instance = Instance { ephemeral: false, ..Instance::new("10.2.0.1", port) };
        if self.propose(node, &Command::RegisterInstance { service: db(), instance }) {
            self.durable.acknowledged.insert(at_port(port));
        } else {
            self.at(again, Event::Store(port));
        }
    }

    /// Commits a write if this node has a quorum. The acknowledgement is sometimes lost.
    pub(super) fn propose(&mut self, node: usize, command: &Command) -> bool {
        let reached = |other: &usize| self.nodes[*other].is_some() && !self.cut(node, *other);
        let reached: Vec<usize> = (0..self.plan.nodes).filter(reached).collect();
        if reached.len() * 2 <= self.plan.nodes {
            return false;
        }
        let (_, changes) = self.durable.rows.run(command);
        self.durable.log.push(changes);
        for other in reached {
            let delay = 1 + self.up_to(30);
            self.at(delay, Event::Follow { node: other, from: node });
        }
        !(self.stormy() && self.up_to(9) == 0)
    }

    /// Applies new entries, if their source is reachable.
    pub(super) fn follow(&mut self, node: usize, from: usize) {
        if self.nodes[node].is_some() && !self.cut(node, from) {
            self.apply_to(node, self.durable.log.len());
        }
    }

    fn apply_to(&mut self, node: usize, end: usize) {
        let begin = self.durable.applied.insert(node, end).unwrap_or_default();
        for change in self.durable.log[begin.min(end)..end].concat() {
            self.step(node, |naming, now| naming.committed(now, change));
        }
    }

    /// Replays the stored entries at startup.
    pub(super) fn recall(&mut self, node: usize) {
        let end = self.durable.applied.insert(node, 0).unwrap_or_default();
        self.apply_to(node, end);
    }

    /// Brings lagging nodes up to date.
    pub(super) fn catch_up(&mut self) {
        let reaches_most = |node: &usize| {
            (0..self.plan.nodes).filter(|other| !self.cut(*node, *other)).count() * 2 > self.plan.nodes
        };
        if let Some(from) = (0..self.plan.nodes).find(reaches_most) {
            for node in 0..self.plan.nodes {
                let delay = 50 + self.up_to(500);
                self.at(delay, Event::Follow { node, from });
            }
        }
    }

    /// Takes some targets down or up.
    pub(super) fn turn_targets(&mut self) {
        for port in 0..TARGETS {
            let turns = self.up_to(2) == 0;
            let target = self.targets.get_mut(&at_port(port)).expect("there from the begin");
            target.up ^= turns && !target.steady;
        }
    }

    /// Starts a probe, whose verdict arrives later.
    pub(super) fn probe(&mut self, node: usize, job: &ProbeJob) {
        let address = format!("{}:{}", job.target.address, job.target.port);
        self.one_owner(node, &address);
        let Some(ring) = self.ring(node) else { return };
        let now = self.now;
        if let Some(target) = self.targets.get_mut(&address) {
            target.checked[node] = (now, ring);
        }
        let outcome = self.seen(node, &address);
        let delay = 1 + self.up_to(40);
        let life = self.life(node);
        self.at(delay, Event::Probed { node, life, id: job.id, outcome });
    }

    /// Returns a node's verdict on a target, with the injected faults.
    fn seen(&mut self, node: usize, address: &str) -> Outcome {
        let broken = address == at_port(0) && self.up_to(2) > 0;
        if broken {
            let counts = self.sabotaged(Sabotage::CountsBrokenChecks);
            return if counts { Outcome::Failed } else { Outcome::Inconclusive };
        }
        let up = self.targets.get(address).is_some_and(|target| target.up);
        let blind = self.plan.blind && self.stormy() && node == 0;
        if up && !blind { Outcome::Passed } else { Outcome::Failed }
    }

    pub(super) fn probed(&mut self, node: usize, id: TargetId, outcome: Outcome) {
        let verdict = Verdict::of_host(outcome, "simulated", "");
        let report = Report { verdict, took: Millis(5) };
        self.step(node, |naming, now| naming.probed(now, id, report));
    }

    /// Collects second opinions. An unreachable member is inconclusive.
    pub(super) fn ask(&mut self, node: usize, job: &ProbeJob, members: &[NodeId]) {
        let address = format!("{}:{}", job.target.address, job.target.port);
        let mut outcomes = Vec::new();
        for member in members {
            let other = member.0 as usize - 1;
            let reached = self.nodes[other].is_some() && !self.cut(node, other);
            outcomes.push(if reached { self.seen(other, &address) } else { Outcome::Inconclusive });
        }
        if self.sabotaged(Sabotage::HearsNoOpinions) {
            outcomes.fill(Outcome::Inconclusive);
        }
        let delay = 50 + self.up_to(400);
        let life = self.life(node);
        self.at(delay, Event::Opinions { node, life, id: job.id, outcomes });
    }

    pub(super) fn steady_ones_are_healthy(&self, listed: &Instances) {
        for instance in listed {
            let steady = |target: &&Target| target.steady;
            if self.targets.get(&instance.address()).filter(steady).is_none() {
                continue;
            }
            let promise = if self.plan.blind && instance.port != 0 {
                Promise::OneBlindNodeTurnsNobody
            } else {
                Promise::BrokenChecksTurnNobody
            };
            hold(promise, instance.healthy, || {
                format!("{} was never down, and is listed as unhealthy at {}", instance.address(), self.now)
            });
        }
    }

    /// Returns a node's membership view, or `None` while it is down.
    pub(super) fn ring(&self, node: usize) -> Option<BTreeSet<NodeId>> {
        let known = self.nodes[node].as_ref()?;
        Some(known.members.view().ring(NodeId(node as u64 + 1)))
    }

    pub(super) fn life(&self, node: usize) -> u64 {
        self.nodes[node].as_ref().map_or(0, |node| node.started)
    }

    /// Executes a proposal of the naming state.
    pub(super) fn proposed(&mut self, node: usize, command: &Command) {
        if !self.sabotaged(Sabotage::DropsFlips) {
            self.propose(node, command);
        }
    }

    pub(super) fn about_targets(&mut self, node: usize, effect: &Effect) {
        match effect {
            Effect::Probe(job) => self.probe(node, job),
            Effect::Ask { job, members } => self.ask(node, job, members),
            Effect::Propose { command, .. } => self.proposed(node, command),
            _ => {}
        }
    }

    pub(super) fn millis(&self, skew: u64) -> Millis {
        Millis(BASE + self.now + skew)
    }
}
