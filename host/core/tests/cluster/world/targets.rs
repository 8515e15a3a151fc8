//! Persistent instances: a model of Raft, and simulated health checks.

use super::fleet::FLEET_IP;
use super::invariants::Invariant;
use super::{EPOCH, Event, InjectedBug, World, db};
use muster_core::Instance;
use muster_core::Millis;
use muster_core::cluster::NodeId;
use muster_core::naming::{Effect, InstanceList, ProbeJob, ProbeReport, TargetId};
use muster_core::persist::{Command, MemoryRows, RowChange};
use muster_core::verdicts::plugin::{Outcome, Verdict};
use std::collections::{BTreeMap, BTreeSet};

/// Number of persistent instances. The first five never fail; the checker of the first often has faults.
const TARGETS: u16 = 8;

/// Only what Raft guarantees: a total order of writes, accepted by a quorum and applied by each node at its
/// own pace.
#[derive(Default)]
pub(super) struct RaftModel {
    pub(super) rows: MemoryRows,
    log: Vec<Vec<RowChange>>,
    /// Number of entries that each node has applied.
    pub(super) applied: BTreeMap<usize, usize>,
    pub(super) acknowledged: BTreeSet<String>,
}

/// The actual state of a target.
pub(super) struct SimTarget {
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
            let target = SimTarget { up: true, steady: port < 5, checked };
            self.targets.insert(at_port(port), target);
            let at = 4_000 + self.up_to(2_000);
            self.schedule(at, Event::Store(port));
        }
    }

    /// Registers a persistent instance through any node, retrying until it is acknowledged.
    pub(super) fn store(&mut self, port: u16) {
        let retry_delay = 500 + self.up_to(1_000);
        let side = self.up_to(1) as usize;
        let Some(node) = self.any_node(side).or_else(|| self.any_node(1 - side)) else {
            return self.schedule(retry_delay, Event::Store(port));
        };
        let instance = Instance { ephemeral: false, ..Instance::new("10.2.0.1", port) };
        let is_dropped = self.has_bug(InjectedBug::DropsAWrite) && port == 1;
        if is_dropped || self.propose(node, &Command::RegisterInstance { service: db(), instance }) {
            self.durable.acknowledged.insert(at_port(port));
        } else {
            self.schedule(retry_delay, Event::Store(port));
        }
    }

    /// Commits a write if this node has a quorum. The acknowledgement is sometimes lost.
    pub(super) fn propose(&mut self, node: usize, command: &Command) -> bool {
        self.commit(node, command).is_some() && !(self.is_fault_period() && self.up_to(9) == 0)
    }

    /// Commits a write if this node has a quorum, and returns its index in the log.
    pub(super) fn commit(&mut self, node: usize, command: &Command) -> Option<usize> {
        let reached = |other: &usize| self.nodes[*other].is_some() && !self.is_cut(node, *other);
        let reached: Vec<usize> = (0..self.plan.nodes).filter(reached).collect();
        if reached.len() * 2 <= self.plan.nodes {
            return None;
        }
        let (_, changes) = self.durable.rows.run(command);
        self.durable.log.push(changes);
        for other in reached {
            let delay = 1 + self.up_to(30);
            self.schedule(delay, Event::Replicate { node: other, from: node });
        }
        Some(self.durable.log.len() - 1)
    }

    pub(super) fn has_applied_all(&self, node: usize) -> bool {
        self.durable.applied[&node] == self.durable.log.len()
    }

    /// Applies new entries, if their source is reachable.
    pub(super) fn replicate(&mut self, node: usize, from: usize) {
        if self.nodes[node].is_some() && !self.is_cut(node, from) {
            self.apply_to(node, self.durable.log.len());
        }
    }

    fn apply_to(&mut self, node: usize, end: usize) {
        let begin = self.durable.applied.insert(node, end).unwrap_or_default();
        for change in self.durable.log[begin.min(end)..end].concat() {
            self.step(node, |naming, now| naming.apply_committed(now, change));
        }
        self.judge_succession(node);
    }

    /// Replays the stored entries at startup.
    pub(super) fn replay_log(&mut self, node: usize) {
        let end = self.durable.applied.insert(node, 0).unwrap_or_default();
        self.apply_to(node, end);
    }

    /// Brings lagging nodes up to date.
    pub(super) fn catch_up(&mut self) {
        let has_quorum = |node: &usize| {
            (0..self.plan.nodes).filter(|other| !self.is_cut(*node, *other)).count() * 2 > self.plan.nodes
        };
        if let Some(from) = (0..self.plan.nodes).find(has_quorum) {
            for node in 0..self.plan.nodes {
                let delay = 50 + self.up_to(500);
                self.schedule(delay, Event::Replicate { node, from });
            }
        }
    }

    /// Takes some targets down or up.
    pub(super) fn toggle_targets(&mut self) {
        for port in 0..TARGETS {
            let toggles = self.up_to(2) == 0;
            let target = self.targets.get_mut(&at_port(port)).expect("targets are added at the start");
            target.up ^= toggles && !target.steady;
        }
    }

    /// Starts a probe, whose verdict arrives later.
    pub(super) fn probe(&mut self, node: usize, job: &ProbeJob) {
        let address = format!("{}:{}", job.target.address, job.target.port);
        self.assert_one_owner(node, &address);
        let Some(ring) = self.ring(node) else { return };
        let now = self.now;
        if let Some(target) = self.targets.get_mut(&address) {
            target.checked[node] = (now, ring);
        }
        if address.starts_with(FLEET_IP) {
            self.record_prober(node, job.target.port);
        }
        let outcome = self.probe_outcome(node, job, &address);
        // A slow probe may outlast its process.
        let delay = 1 + self.up_to(if address.starts_with(FLEET_IP) { 1_500 } else { 40 });
        let incarnation = self.incarnation(node);
        self.schedule(delay, Event::Probed { node, incarnation, id: job.id, outcome });
    }

    /// Returns a node's verdict on a target, with the injected faults.
    fn probe_outcome(&mut self, node: usize, job: &ProbeJob, address: &str) -> Outcome {
        if self.has_databases() {
            return self.verdict_of(job.target.port, self.databases.servers[&job.target.port]).outcome;
        }
        let is_in_minority = node < (self.plan.nodes - 1) / 2;
        // Each target has one kind of fault. Members whose plugin fails abstain, and so outvote nobody.
        let lacks_routes =
            self.plan.lacks_routes && self.is_fault_period() && is_in_minority && address != at_port(0);
        if address.starts_with(FLEET_IP) && !lacks_routes {
            return self.probe_process(job);
        }
        let has_plugin_fault = address == at_port(0) && self.up_to(2) > 0;
        if has_plugin_fault {
            let counts_as_failure = self.has_bug(InjectedBug::CountsPluginFaults);
            return if counts_as_failure { Outcome::Failed } else { Outcome::Inconclusive };
        }
        let up = self.targets.get(address).is_some_and(|target| target.up);
        if up && !lacks_routes { Outcome::Passed } else { Outcome::Failed }
    }

    pub(super) fn probed(&mut self, node: usize, id: TargetId, outcome: Outcome) {
        let verdict = Verdict::from_host(outcome, "simulated", "");
        let report = ProbeReport { verdict, duration: Millis(5), state: None, is_shareable: true };
        self.step(node, |naming, now| naming.complete_probe(now, id, report));
    }

    /// Collects second opinions. An unreachable member gives none.
    pub(super) fn request_opinions(&mut self, node: usize, job: &ProbeJob, members: &[NodeId]) {
        let address = format!("{}:{}", job.target.address, job.target.port);
        let mut outcomes = Vec::new();
        for member in members {
            let other = member.0 as usize - 1;
            let reached = self.nodes.get(other).is_some_and(Option::is_some) && !self.is_cut(node, other);
            outcomes.extend(reached.then(|| self.probe_outcome(other, job, &address)));
        }
        if self.has_bug(InjectedBug::IgnoresOpinions) {
            outcomes.fill(Outcome::Inconclusive);
        }
        let delay = 50 + self.up_to(400);
        let incarnation = self.incarnation(node);
        self.schedule(delay, Event::Opinions { node, incarnation, id: job.id, outcomes });
    }

    pub(super) fn assert_steady_targets_healthy(&self, listed: &InstanceList) {
        for instance in listed {
            let steady = |target: &&SimTarget| target.steady;
            if self.targets.get(&instance.address()).filter(steady).is_none() {
                continue;
            }
            let invariant = if self.plan.lacks_routes && instance.port != 0 {
                Invariant::FailingMinorityIsOverruled
            } else {
                Invariant::PluginFaultsKeepHealth
            };
            self.assert_invariant(invariant, instance.healthy, || {
                format!("{} was never down, and is listed as unhealthy at {}", instance.address(), self.now)
            });
        }
    }

    /// Returns the members that probe in a node's view, or `None` while it is down. Suspected members do not, unless that
    /// would leave no majority.
    pub(super) fn ring(&self, node: usize) -> Option<BTreeSet<NodeId>> {
        let view = self.view(node)?;
        let serving = view.ring(NodeId(node as u64 + 1));
        let trusted = &serving - &view.suspected;
        Some(if trusted.len() > serving.len() / 2 { trusted } else { serving })
    }

    pub(super) fn incarnation(&self, node: usize) -> u64 {
        self.nodes[node].as_ref().map_or(0, |node| node.started)
    }

    pub(super) fn execute_check_effect(&mut self, node: usize, effect: &Effect) {
        match effect {
            Effect::Probe(job) if self.has_databases() => self.probe_database(node, job),
            Effect::Probe(job) => self.probe(node, job),
            Effect::RequestOpinions { job, members } => self.request_opinions(node, job, members),
            Effect::WritesDue(kind) => self.wake_executor(node, *kind, 0),
            _ => {}
        }
    }

    pub(super) fn millis(&self, skew: u64) -> Millis {
        Millis(EPOCH + self.now + skew)
    }
}
