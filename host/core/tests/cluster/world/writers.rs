//! The servers that writers get, judged by the lists and the true states of the servers alone.

use super::World;
use super::databases::{MAX_WRITE_DELAY, Server, orders_db};
use super::exemptions::Exemption;
use super::invariants::Invariant;
use muster_core::naming::InstanceQuery;
use std::collections::{BTreeMap, BTreeSet};

/// Maximum time from the start of a probe until the lists follow it.
const REPORT_DELAY: u64 = MAX_WRITE_DELAY + 2_000;
/// Time after the last fault within which every member lists the new primary.
const FOLLOWS_WITHIN: u64 = 30_000;

/// The server that the member with the newest data has last listed.
#[derive(Clone, Copy)]
struct Latest {
    port: u16,
    /// The number of log entries that the member had.
    applied: usize,
}

#[derive(Default)]
pub(super) struct Writers {
    latest: Option<Latest>,
    /// When each server was last listed with all entries applied.
    listed_at: BTreeMap<u16, u64>,
    read_only_at: BTreeMap<u16, u64>,
    /// The servers that an operator has chosen, and that have yet to be listed.
    pub(super) chosen: BTreeSet<u16>,
    /// The servers that were listed together when the service declared a single primary.
    pub(super) inherited: BTreeSet<u16>,
    /// The lists of each member since the last look, without repetitions.
    history: BTreeMap<usize, Vec<Vec<u16>>>,
}

impl Writers {
    pub(super) fn latest_port(&self) -> Option<u16> {
        self.latest.map(|latest| latest.port)
    }

    /// Returns whether a server may take the writers from another.
    fn may_succeed(&self, port: u16) -> bool {
        let Some(lost_at) = self.listed_at.get(&port) else { return true };
        let was_replica = self.read_only_at.get(&port).is_some_and(|at| at + REPORT_DELAY >= *lost_at);
        was_replica || self.chosen.contains(&port)
    }
}

impl World {
    /// Returns the ports that a client gets from a member, or `None` if that serves no list.
    fn listed_at(&self, node: usize, selects_primary: bool) -> Option<Vec<u16>> {
        self.fitness_of(node).filter(|fitness| fitness.is_current())?;
        let snapshot =
            self.nodes[node].as_ref()?.published.get(&orders_db()).filter(|one| !one.is_withheld())?;
        let found = snapshot.select(&InstanceQuery { enabled_only: true, ..InstanceQuery::default() });
        let listed = found.instances.iter().filter(|one| {
            let is_primary = one.metadata.get("muster.fact.role") == Some("primary");
            one.is_shown_healthy(found.protected) && (is_primary || !selects_primary)
        });
        Some(listed.map(|one| one.port).collect())
    }

    pub(crate) fn writers_at(&self, node: usize) -> Option<Vec<u16>> {
        self.listed_at(node, self.databases.passes_replicas)
    }

    /// Returns `None` if the check is for writers.
    pub(crate) fn readers_at(&self, node: usize) -> Option<Vec<u16>> {
        self.listed_at(node, false).filter(|_| self.databases.passes_replicas)
    }

    /// Returns the ports that a member lists as unhealthy.
    pub(crate) fn unhealthy_at(&self, node: usize) -> Vec<u16> {
        let snapshot = &self.nodes[node].as_ref().unwrap().published[&orders_db()];
        let found = snapshot.select(&InstanceQuery { enabled_only: true, ..InstanceQuery::default() });
        found.instances.iter().filter(|one| !one.healthy).map(|one| one.port).collect()
    }

    /// Returns the number of servers that the alert of a conflict names.
    pub(crate) fn conflicts(&self) -> usize {
        let status =
            self.nodes.iter().flatten().find_map(|node| node.published.get(&orders_db())?.primary_status());
        status.map_or(0, |status| status.rivals.len())
    }

    /// Records the states of the servers, and judges the list of each member.
    pub(super) fn observe_writers(&mut self) {
        let writers = &mut self.databases.writers;
        for (port, state) in &self.databases.servers {
            if *state == Server::ReadOnly {
                writers.read_only_at.insert(*port, self.now);
            }
        }
        for node in 0..self.plan.nodes {
            self.observe_writers_of(node);
            self.judge_succession(node);
        }
    }

    pub(super) fn observe_writers_of(&mut self, node: usize) {
        let Some(ports) = self.writers_at(node) else { return };
        let now = self.now;
        let writers = &mut self.databases.writers;
        let history = writers.history.entry(node).or_default();
        if history.last() != Some(&ports) {
            history.push(ports.clone());
        }
        if ports.is_empty() {
            return;
        }
        let cases =
            [(Exemption::InheritedPrimaries, ports.iter().all(|port| writers.inherited.contains(port)))];
        self.assert_unless_exempt(Invariant::OnePrimary, ports.len() == 1, &cases, || {
            format!("node {node} lists {ports:?} at {now}")
        });
    }

    /// Compares a member's primary with the latest one. Call it only while the member applies no entries.
    pub(super) fn judge_succession(&mut self, node: usize) {
        let Some(ports) = self.writers_at(node) else { return };
        let now = self.now;
        let applied = self.durable.applied[&node];
        let has_applied_all = self.has_applied_all(node);
        let [port] = ports[..] else { return };
        let writers = &self.databases.writers;
        // A member that has yet to learn of a failover cannot follow it.
        let is_behind = writers.latest.is_some_and(|latest| applied < latest.applied);
        let is_new = writers.latest_port() != Some(port);
        let predecessor = writers.latest_port().filter(|_| is_new);
        if let Some(predecessor) = predecessor {
            let cases = [(Exemption::MissedFailover, is_behind)];
            self.assert_unless_exempt(
                Invariant::FormerPrimaryStaysOut,
                writers.may_succeed(port),
                &cases,
                || format!("node {node} lists {port} again at {now}, after {predecessor}"),
            );
        }
        if is_behind {
            return;
        }
        let writers = &mut self.databases.writers;
        if predecessor.is_some() {
            writers.chosen.remove(&port);
        }
        writers.latest = Some(Latest { port, applied });
        if has_applied_all || is_new {
            writers.listed_at.insert(port, now);
        }
    }

    /// Ends all faults, and asserts that every member then lists this server.
    pub(crate) fn assert_writers_follow(&mut self, port: u16) {
        self.end_faults();
        self.wait(FOLLOWS_WITHIN);
        for node in 0..self.plan.nodes {
            let ports = self.writers_at(node);
            self.assert_invariant(Invariant::WritersFollowAPromotion, ports == Some(vec![port]), || {
                format!("node {node} lists {ports:?} instead of {port} at {}", self.now)
            });
        }
    }

    /// Returns the lists that each member has had since the last call, beginning with the one at that time.
    pub(crate) fn take_writers(&mut self) -> BTreeMap<usize, Vec<Vec<u16>>> {
        let history = std::mem::take(&mut self.databases.writers.history);
        self.observe_writers();
        history
    }

    /// Allows these servers to be listed together.
    pub(crate) fn expect_inherited(&mut self, ports: &[u16]) {
        self.databases.writers.inherited = ports.iter().copied().collect();
    }
}
