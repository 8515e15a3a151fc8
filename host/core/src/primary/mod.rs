//! The recorded primary of a database service: decides which server gets writers, and which get readers.
//!
//! 1. The cluster records one server as the primary. Writers get only that server, and readers get that
//!    server and its replicas.
//! 2. The record moves to a promoted replica when the primary fails, or when the replication has moved to
//!    that replica.
//! 3. Any other server gets no calls.
//!
//! For example, primary 10.0.0.1 crashes at 10:00, and a failover tool promotes replica 10.0.0.2 at 10:01.
//! The record moves to 10.0.0.2. At 10:10, 10.0.0.1 returns and accepts writes, but gets no calls: its data
//! lacks the writes since 10:01. Muster itself never promotes or fences a server.
//!
//! Members only report what their probes saw. [`PrimaryRecord`] makes every decision, as a part of the Raft
//! state machine, so neither a member's outdated instance list nor two simultaneous probes can change the
//! answer.
//!
//! # Terms
//!
//! - A *server* is an instance of the service. Its key is
//!   [`Instance::metadata_id`](crate::Instance::metadata_id), such as `10.0.0.1:5432:DEFAULT`.
//! - *Writers* and *readers* are clients. They use separate services with the same servers: the check of a
//!   writers' service fails replicas, and the check of a readers' service passes them. Each service has its
//!   own record.
//! - An *observation* is what probes saw of a server. A *standing* is what the record concludes from the
//!   observations, such as "promoted".
//! - An *empty* record names no primary.
//! - A record is *declared* by `--single-primary`, or else *implied* by a check with `replication=follow`. An
//!   implied record is *dormant*, and restricts nothing, until a server has been a replica: the service may
//!   be a pool of independent servers.
//! - A *revision* is a counter that rejects the reports of probes which started before a change.
//!
//! # Files
//!
//! | file | change this file for |
//! |---|---|
//! | `mod.rs` | the record's operations and queries, and how a report or an operator's choice is stored |
//! | `server.rs` | the facts that are read from a verdict, and the signs of a reinstalled server |
//! | `rules.rs` | rules across servers: standings, which replicas get readers, and when the record moves |
//! | `tests.rs` | cases that the cluster simulation in `core/tests/cluster` cannot bring about at will |
//!
//! Elsewhere in this crate, `naming/checks/role_reports.rs` turns probes into reports,
//! `naming/checks/primary_records.rs` reports absent servers and times the promotion window,
//! `persist/primary.rs` applies a [`PrimaryOp`] to the stored row, and `model/listed/primary.rs` applies the
//! record to instance lists. The manual has the rules in `reference/databases.md`.

mod rules;
mod server;
#[cfg(test)]
mod tests;

pub(crate) use server::REPLICATION_FACTS;
pub use server::{ServerObservation, ServerRecord, Standing};

use crate::base::time::Millis;
use crate::verdicts::roles::Role;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The time for which a promotion beside a working primary still counts.
///
/// Some tools promote the replica before they demote the primary, so the promotion must be remembered. But a
/// replica may also be detached for a test, so the promotion must expire. For example, replica 10.0.0.2 is
/// promoted at 10:00. If primary 10.0.0.1 stops at 10:02, the record moves to 10.0.0.2. If 10.0.0.1 stops
/// only at 10:20, the record stays, and writers get no server.
pub const PROMOTION_WINDOW: Millis = Millis::from_secs(5 * 60);
/// Maximum number of servers in a record. Further servers are not stored, and get no calls.
pub const MAX_SERVERS: usize = 1_000;

/// A change of a [`PrimaryRecord`], as written to the Raft log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PrimaryOp {
    /// Makes the stored record match the service's settings.
    ///
    /// Creates a missing record from the published roles, converts a record in the format of 0.9.0, or
    /// removes a record that the service no longer asks for.
    Reconcile {
        /// The healthy servers that have passed their check with a role. The proposing member names them
        /// because their roles may not be published as facts.
        passing: Vec<String>,
    },
    /// Applies the results of probes.
    Report(Vec<RoleReport>),
    /// Records this server as the primary, for `muster service primary SERVICE HOST:PORT`.
    Choose(String),
}

/// What a member has seen of one server. [`PrimaryRecord::report`] applies the report.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoleReport {
    /// The server's key, such as `10.0.0.2:5432:DEFAULT`.
    pub server: String,
    /// The server's [revision](PrimaryRecord::revision_of) when the probe started.
    ///
    /// If the revision has changed since, the probe may have seen an older state than the record has. The
    /// report is then ignored, and the next probe reports again.
    pub revision: u64,
    /// `None` if the server is no longer registered or checked.
    pub observation: Option<ServerObservation>,
    /// Whether this probe has established `observation`. After an inconclusive verdict, or a timeout below
    /// the check's `fall` threshold, the report only repeats the earlier observation.
    pub is_confirmed: bool,
    /// Whether the server's [promotion window](PrimaryRecord::wait_of) has expired. For example, this is true
    /// from 10:05 on for a replica that was promoted at 10:00.
    pub has_waited: bool,
    /// Whether the server is still registered, but its check was removed.
    pub is_unchecked: bool,
    /// Whether the record is empty, and has no probe result yet for some other server of the service.
    pub awaits_others: bool,
    /// Whether the service has `--single-primary`, which ends the dormancy of an implied record.
    pub is_declared: bool,
}

/// Returns a server's key without the service cluster: `10.0.0.1:5432` for `10.0.0.1:5432:DEFAULT`.
pub(crate) fn address_of(server: &str) -> &str {
    server.rsplit_once(':').map_or(server, |(address, _)| address)
}

/// A running promotion window: the time until a server's promotion, or its change of source, expires.
///
/// The record has no timer. The probing member measures the window on its monotonic clock, so that a wrong
/// date cannot move the writers, and then sets [`RoleReport::has_waited`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClaimWait {
    /// The revision at which the window began. A new value tells the member to restart its timer.
    pub revision: u64,
    /// The length of the window.
    pub duration: Millis,
}

/// The server that the record names as the primary.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordedServer {
    /// The server's key, such as `10.0.0.1:5432:DEFAULT`.
    pub server: String,
    /// When the server became the recorded primary, since the Unix epoch.
    pub since: Millis,
}

/// The recorded primary of one service, and the standings of the service's servers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PrimaryRecord {
    /// `None` while the record is empty.
    primary: Option<RecordedServer>,
    /// The servers that have been probed, by their keys.
    servers: BTreeMap<String, ServerRecord>,
    /// Whether the record is only implied, and restricts nothing because no server has been a replica.
    is_dormant: bool,
    /// Whether the record is empty, and some servers have yet to be probed. Without this wait, whichever
    /// writable server is probed first would take the record.
    awaits_probes: bool,
    /// Whether the record stays empty until an operator chooses a server. See `await_choice`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    awaits_choice: bool,
    /// Whether the recorded server reported an `id` when last seen writable. If not, the check knows only
    /// roles, and cannot tell whose replica a server is.
    has_ids: bool,
    /// The latest revision of any server. Each new revision is taken from this counter.
    revision: u64,
}

/// An operator has chosen a server that was not last seen as a primary, or that is still set up to replicate
/// from another server of the service.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the server does not accept writes")]
pub struct NotWritable;

impl PrimaryRecord {
    /// Creates the record of a service that may already have servers and clients.
    ///
    /// `at` is the date. `listed` has each server's key, its published state, and whether writers may have
    /// got that server. Such servers are `Standing::Inherited`, so that creating a record does not take a
    /// working primary from its writers. They also come first if there are more than [`MAX_SERVERS`].
    pub fn new(at: Millis, is_implied: bool, listed: Vec<(String, ServerObservation, bool)>) -> Self {
        // Revisions begin at the date, so that a late report about an earlier, removed record of the service
        // matches no revision of this record.
        let revision = at.0.wrapping_add(1);
        let (inherited, others): (Vec<_>, Vec<_>) = listed.into_iter().partition(|(_, _, had)| *had);
        let servers = inherited.into_iter().chain(others).take(MAX_SERVERS).map(|(server, seen, had)| {
            let standing = match seen.role {
                _ if had => Standing::Inherited,
                Some(Role::Replica) => Standing::Replica,
                _ => Standing::Outsider,
            };
            (server, ServerRecord::new(standing, seen, revision))
        });
        let servers = servers.collect();
        let mut record =
            Self { servers, is_dormant: is_implied, awaits_probes: true, revision, ..Self::default() };
        record.settle(at, false);
        record
    }

    /// Creates a record that waits neither for probes nor for an operator's choice.
    pub(crate) fn from_parts(
        primary: Option<RecordedServer>,
        servers: BTreeMap<String, ServerRecord>,
        is_dormant: bool,
        revision: u64,
    ) -> Self {
        Self { primary, servers, is_dormant, revision, ..Self::default() }
    }

    /// Returns the empty record that replaces this record when a backup is restored.
    ///
    /// There may have been failovers since the backup. For example, the backup of Monday names 10.0.0.1, and
    /// 10.0.0.2 was promoted on Tuesday. So no server is recorded, and none counts as having had writers.
    #[must_use]
    pub fn restored(&self) -> Self {
        Self::from_parts(None, BTreeMap::new(), self.is_dormant, self.revision)
    }

    /// Returns the key of the recorded server, or `None` if the record is empty.
    pub const fn primary(&self) -> Option<&RecordedServer> {
        self.primary.as_ref()
    }

    /// Returns the standing and the last observation of the recorded server.
    pub fn recorded(&self) -> Option<&ServerRecord> {
        self.servers.get(&self.primary.as_ref()?.server)
    }

    /// Returns the servers that have been probed.
    pub const fn servers(&self) -> &BTreeMap<String, ServerRecord> {
        &self.servers
    }

    /// Returns whether the record restricts nothing, because the record is only implied and no server has
    /// been a replica.
    pub const fn is_dormant(&self) -> bool {
        self.is_dormant
    }

    /// Returns whether the record is empty, and some servers have yet to be probed.
    pub const fn awaits_probes(&self) -> bool {
        self.awaits_probes
    }

    /// Returns whether the record allows `server` to get writers. The server must also be able to take them:
    /// see [`ServerRecord::can_take_writes`].
    pub fn admits(&self, server: &str) -> bool {
        self.servers.get(server).is_some_and(ServerRecord::is_admitted)
    }

    /// Returns whether the record allows a replica to get readers. The replica must also pass its check.
    ///
    /// An empty record allows every replica, because a readers' service need not contain the primary.
    pub fn admits_readers(&self, server: &ServerRecord) -> bool {
        self.primary.is_none() || server.is_reader || server.is_admitted()
    }

    /// Returns whether a replica keeps its readers although its check fails it for lag or a broken link.
    ///
    /// When the primary is down, all replicas lose their links, and lagging replicas are better than none.
    /// For example, primary 10.0.0.1 crashes at 10:00. Replica 10.0.0.2, which had readers and passed until
    /// then, keeps its readers despite `max-lag=30`. A replica that was already failing gets no readers.
    pub fn excuses_lag(&self, server: &str) -> bool {
        self.has_ids
            && self.recorded().is_some_and(|recorded| !recorded.works_as_primary())
            && self.servers.get(server).is_some_and(|known| known.is_reader && known.observation.is_passing)
    }

    /// Returns the writable servers other than the recorded server, such as a former primary that has
    /// returned.
    ///
    /// Each enabled rival is a conflict for the operator. There are no rivals while the record is dormant or
    /// waits for probes.
    pub fn rivals(&self) -> impl Iterator<Item = (&String, &ServerRecord)> {
        let is_rival = |known: &ServerRecord| known.is_writable() && known.standing != Standing::Recorded;
        self.servers
            .iter()
            .filter(move |(_, known)| !self.is_dormant && !self.awaits_probes && is_rival(known))
    }

    /// Returns whether the record cannot tell roles apart: the record is dormant, or the check passes servers
    /// without reporting a role for any, as `TCP` does. Such a record restricts no list.
    pub fn lacks_roles(&self) -> bool {
        let observations = || self.servers.values().map(|known| &known.observation);
        self.is_dormant
            || (observations().any(ServerObservation::lacks_role)
                && observations().all(|one| one.role.is_none()))
    }

    /// Returns the revision of `server`, which changes with its observation and its standing. Returns 0 for a
    /// server that is not in the record.
    pub fn revision_of(&self, server: &str) -> u64 {
        self.servers.get(server).map_or(0, |known| known.revision)
    }

    /// Returns the running promotion window of `server`, if the server was promoted or has changed its
    /// source. See [`PROMOTION_WINDOW`].
    pub fn wait_of(&self, server: &str) -> Option<ClaimWait> {
        let known = self.servers.get(server)?;
        (known.standing == Standing::Promoted || known.has_changed_over)
            .then_some(ClaimWait { revision: known.standing_revision, duration: PROMOTION_WINDOW })
    }

    /// Applies a report, and moves the record if the rules say so. `at` is the date.
    ///
    /// A report with an outdated [revision](RoleReport::revision) is ignored.
    pub fn report(&mut self, report: &RoleReport, at: Millis) {
        let server = &report.server;
        if self.revision_of(server) != report.revision {
            return;
        }
        let repeats_probes = self.forget_unknown_servers(report);
        match &report.observation {
            Some(observation) => self.observe(server, observation.clone(), false),
            // The check was removed, so no probe will report on this server again.
            None if report.is_unchecked => {
                self.servers.retain(|other, known| other != server && !known.is_deregistered);
                self.primary.take_if(|primary| !self.servers.contains_key(&primary.server));
            }
            // A deregistered primary stays in the record, as a server that is down. Otherwise the record
            // would be empty, and a former primary could take the record.
            None if self.is_recorded(server) => self.observe(server, ServerObservation::default(), true),
            None => drop(self.servers.remove(server)),
        }
        if report.has_waited {
            self.end_wait(server);
        }
        self.awaits_probes = (report.awaits_others || repeats_probes) && self.servers.len() < MAX_SERVERS;
        self.settle(at, report.is_declared);
        self.review_readers(server, report.is_confirmed);
    }

    /// Records the server that an operator has chosen.
    ///
    /// No earlier promotion counts after the choice. For example, 10.0.0.2 was promoted at 10:00, and the
    /// operator confirms 10.0.0.1 at 10:01. If 10.0.0.1 fails at 10:02, the record does not move to 10.0.0.2.
    ///
    /// # Errors
    /// Fails unless `server` was last seen accepting writes. Also fails if `server` still has a replication
    /// channel, and has streamed from another server of the service: once that channel streams again, the
    /// writers would return to its source.
    pub fn choose(&mut self, server: &str, at: Millis) -> Result<(), NotWritable> {
        let ServerRecord { observation, last_upstream, .. } = self.servers.get(server).ok_or(NotWritable)?;
        if observation.role != Some(Role::Primary) || (observation.has_channel && last_upstream.is_some()) {
            return Err(NotWritable);
        }
        self.is_dormant = false;
        self.awaits_choice = false;
        if !self.is_recorded(server) {
            self.hand_over(server, at);
        }
        self.exclude(|known| known.standing == Standing::Promoted);
        Ok(())
    }

    /// Returns the record as it would be after `report`. A member uses this preview to correct a verdict, and
    /// to skip a report that would change nothing.
    pub(crate) fn after(&self, report: &RoleReport) -> Self {
        let mut next = self.clone();
        next.report(report, Millis(0));
        next
    }

    /// Makes an empty record wait again for the servers without a verdict, if `report` has the first verdict
    /// on some other server. Returns whether any server was forgotten.
    ///
    /// The same cause may have prevented all checks. For example, the check's password is wrong until 10:00,
    /// so primary 10.0.0.1 and the stray writable server 10.0.0.9 are both reported as unknown. If 10.0.0.9
    /// is probed first after the fix, that server must not take the record as "the only writable server".
    fn forget_unknown_servers(&mut self, report: &RoleReport) -> bool {
        let unknown = ServerObservation::unknown();
        let is_unknown =
            |one: &ServerRecord| one.standing == Standing::Outsider && one.observation == unknown;
        let is_first_verdict = self.servers.get(&report.server).is_none_or(is_unknown)
            && report.observation.as_ref().is_some_and(|new| *new != unknown);
        let count = self.servers.len();
        if is_first_verdict && self.primary.is_none() {
            self.servers.retain(|server, known| *server == report.server || !is_unknown(known));
        }
        self.servers.len() < count
    }

    fn is_recorded(&self, server: &str) -> bool {
        self.primary.as_ref().is_some_and(|primary| primary.server == server)
    }

    /// Stores a new observation of `server`, and reacts if the server seems to have other data than before.
    ///
    /// A new server starts as an outsider. The other standings are assigned afterwards, in `settle`.
    fn observe(&mut self, server: &str, mut observation: ServerObservation, is_deregistered: bool) {
        if !self.servers.contains_key(server) && self.servers.len() < MAX_SERVERS {
            self.revision = self.revision.wrapping_add(1);
            let known = ServerRecord::new(Standing::Outsider, observation, self.revision);
            self.servers.insert(server.to_owned(), known);
        } else if let Some(known) = self.servers.get_mut(server) {
            // A server that is down keeps its id, so that the sources of its replicas still name it, and a
            // return with another id is noticed.
            if observation.is_down() {
                observation.id.clone_from(&known.observation.id);
            }
            // The server has returned as a replica. A restarted Redis replica begins a new history although
            // it has kept its data, so its later `origin` must not be compared with its source from before.
            if known.observation.is_down() && observation.role == Some(Role::Replica) {
                known.last_source = None;
            }
            let is_replaced = self.has_ids && known.is_replaced_in(&observation);
            let has_lost_data = known.standing == Standing::Recorded && known.is_reinstalled_in(&observation);
            if (&known.observation, known.is_deregistered) != (&observation, is_deregistered) {
                known.last_installation = known.installation().cloned();
                (known.observation, known.is_deregistered) = (observation, is_deregistered);
                self.revise(server);
            }
            if is_replaced {
                self.set_standing(server, Standing::Outsider);
            }
            if has_lost_data {
                self.await_choice();
            }
        }
    }

    /// Empties the record until an operator chooses, because the primary has returned with a new data
    /// directory while its replicas have the old data.
    ///
    /// Does nothing if the primary has no replicas, promoted or not. For example, primary 10.0.0.1 is
    /// reinstalled at 10:00, and returns empty and writable. Only an operator can tell which data is right.
    /// Even the replication is no evidence: MySQL's replicas stream from an empty source without being
    /// rebuilt.
    fn await_choice(&mut self) {
        if self.servers.values().any(|one| matches!(one.standing, Standing::Replica | Standing::Promoted)) {
            self.primary = None;
            self.awaits_choice = true;
            self.exclude(|_| true);
        }
    }

    /// Gives `server` a new revision, so that the reports of its running probes are ignored.
    fn revise(&mut self, server: &str) -> Option<&mut ServerRecord> {
        let known = self.servers.get_mut(server)?;
        self.revision = self.revision.wrapping_add(1);
        known.revision = self.revision;
        Some(known)
    }

    /// Changes the standing of `server`. A change takes away the server's readers, until `update_standings`
    /// finds its link working.
    fn set_standing(&mut self, server: &str, standing: Standing) {
        if self.servers.get(server).is_some_and(|known| known.standing != standing)
            && let Some(known) = self.revise(server)
        {
            (known.standing, known.standing_revision) = (standing, known.revision);
            known.is_reader = false;
        }
    }

    /// Makes outsiders of the servers that match `is_excluded`.
    fn exclude(&mut self, is_excluded: impl Fn(&ServerRecord) -> bool) {
        for server in self.select(is_excluded) {
            self.set_standing(&server, Standing::Outsider);
        }
    }

    /// Returns the keys of the matching servers, so that the caller can change the record while iterating.
    fn select(&self, is_selected: impl Fn(&ServerRecord) -> bool) -> Vec<String> {
        self.servers.iter().filter(|(_, known)| is_selected(known)).map(|(name, _)| name.clone()).collect()
    }
}
