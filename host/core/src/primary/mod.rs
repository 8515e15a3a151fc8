//! The recorded primary of a service.
//!
//! 1. The cluster records one server as the primary. Writers get only that server, and readers get it and its
//!    replicas.
//! 2. The record moves to a promoted replica when the primary fails, or when the replication has moved to
//!    that replica.
//! 3. Any other server gets no calls.
//!
//! Members only report what their probes saw. The record makes every decision as a part of the replicated
//! state machine, so neither an old copy of the list nor two simultaneous probes can change the answer.
//!
//! A server is identified by its [`Instance::metadata_id`](crate::Instance::metadata_id).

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

/// The time for which a promotion beside a working primary still counts. Some tools promote before they
/// demote.
pub const PROMOTION_WINDOW: Millis = Millis::from_secs(5 * 60);
/// Maximum number of servers in a record. Further ones get no calls.
pub const MAX_SERVERS: usize = 1_000;

/// A change of a [`PrimaryRecord`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PrimaryOp {
    /// Creates the record from the published roles, converts one of 0.9.0, or removes one that the service
    /// no longer asks for.
    Reconcile {
        /// The healthy servers that have passed with a role, which may not be published.
        passing: Vec<String>,
    },
    /// Applies the results of probes.
    Report(Vec<RoleReport>),
    /// Records this server, as an operator has decided.
    Choose(String),
}

/// What a member has seen of one server.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoleReport {
    /// The server.
    pub server: String,
    /// Its [revision](PrimaryRecord::revision_of) when the probe started.
    /// The report is ignored if that has changed, and the next probe repeats it.
    pub revision: u64,
    /// `None` if the server is no longer registered or checked.
    pub observation: Option<ServerObservation>,
    /// Whether this probe has established the observation, which is otherwise an earlier one.
    pub is_confirmed: bool,
    /// Whether its [wait](PrimaryRecord::wait_of) is over.
    pub has_waited: bool,
    /// Whether it is registered, but its check was removed.
    pub is_unchecked: bool,
    /// Whether the record lacks another server of the service.
    pub awaits_others: bool,
    /// Whether the service declares a single primary, which its check would otherwise only imply.
    pub is_declared: bool,
}

/// Returns a server without its service cluster.
pub(crate) fn address_of(server: &str) -> &str {
    server.rsplit_once(':').map_or(server, |(address, _)| address)
}

/// A time after which the standing of a server changes.
///
/// The probing member measures it on its monotonic clock, so that no wrong date moves the writers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClaimWait {
    /// The revision at which it began.
    pub revision: u64,
    /// Its length.
    pub duration: Millis,
}

/// The server that has the record.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordedServer {
    /// The server.
    pub server: String,
    /// When it took the record, since the Unix epoch.
    pub since: Millis,
}

/// The primary of a service, and the standings of its servers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PrimaryRecord {
    primary: Option<RecordedServer>,
    /// The servers that have been probed.
    servers: BTreeMap<String, ServerRecord>,
    /// Whether the record is only implied, and no server has been a replica.
    is_dormant: bool,
    /// Whether no server is recorded, and some have yet to be probed.
    awaits_probes: bool,
    /// Whether no server is recorded until an operator chooses one.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    awaits_choice: bool,
    /// Whether the recorded server had an id when it was last writable.
    has_ids: bool,
    /// The latest revision of any server.
    revision: u64,
}

/// An operator has chosen a server that was not last seen as a primary.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the server does not accept writes")]
pub struct NotWritable;

impl PrimaryRecord {
    /// Creates a record from the servers as they were listed, each with whether it may have got writers.
    pub fn new(at: Millis, is_implied: bool, listed: Vec<(String, ServerObservation, bool)>) -> Self {
        // Beginning at the date, no report about an earlier record of the service matches.
        let revision = at.0.wrapping_add(1);
        let (inherited, others): (Vec<_>, Vec<_>) = listed.into_iter().partition(|(_, _, had)| *had);
        let servers = inherited.into_iter().chain(others).take(MAX_SERVERS).map(|(server, seen, had)| {
            let standing = match seen.role {
                _ if had => Standing::Inherited,
                Some(Role::Replica) => Standing::Follower,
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

    /// Creates a record that waits for nothing.
    pub(crate) fn from_parts(
        primary: Option<RecordedServer>,
        servers: BTreeMap<String, ServerRecord>,
        is_dormant: bool,
        revision: u64,
    ) -> Self {
        Self { primary, servers, is_dormant, revision, ..Self::default() }
    }

    /// Returns what a restore keeps. There may have been failovers since the backup, so no server is
    /// recorded, and none counts as having had writers.
    #[must_use]
    pub fn restored(&self) -> Self {
        Self::from_parts(None, BTreeMap::new(), self.is_dormant, self.revision)
    }

    /// Returns the recorded server.
    pub const fn primary(&self) -> Option<&RecordedServer> {
        self.primary.as_ref()
    }

    /// Returns what is known of the recorded server.
    pub fn recorded(&self) -> Option<&ServerRecord> {
        self.servers.get(&self.primary.as_ref()?.server)
    }

    /// Returns the servers that have been probed.
    pub const fn servers(&self) -> &BTreeMap<String, ServerRecord> {
        &self.servers
    }

    /// Returns whether it restricts nothing, because it is only implied and no server has been a replica.
    pub const fn is_dormant(&self) -> bool {
        self.is_dormant
    }

    /// Returns whether no server is recorded, and some have yet to be probed.
    pub const fn awaits_probes(&self) -> bool {
        self.awaits_probes
    }

    /// Returns whether a server gets writers while it can take them.
    pub fn admits(&self, server: &str) -> bool {
        self.servers.get(server).is_some_and(ServerRecord::is_admitted)
    }

    /// Returns whether a replica gets readers while it passes.
    pub fn admits_readers(&self, server: &ServerRecord) -> bool {
        self.primary.is_none() || server.is_reader || server.is_admitted()
    }

    /// Returns whether a server keeps its readers although it lags, because it has no primary to follow.
    pub fn excuses_lag(&self, server: &str) -> bool {
        self.has_ids
            && self.recorded().is_some_and(|recorded| !recorded.works_as_primary())
            && self.servers.get(server).is_some_and(|known| known.is_reader && known.observation.is_passing)
    }

    /// Returns the writable servers other than the recorded one. Any of them that is enabled is a conflict.
    pub fn rivals(&self) -> impl Iterator<Item = (&String, &ServerRecord)> {
        let is_rival = |known: &ServerRecord| known.is_writable() && known.standing != Standing::Recorded;
        self.servers
            .iter()
            .filter(move |(_, known)| !self.is_dormant && !self.awaits_probes && is_rival(known))
    }

    /// Returns whether it restricts no list: it is dormant, or the check does not tell roles apart.
    pub fn lacks_roles(&self) -> bool {
        let observations = || self.servers.values().map(|known| &known.observation);
        self.is_dormant
            || (observations().any(ServerObservation::lacks_role)
                && observations().all(|one| one.role.is_none()))
    }

    /// Returns the number that changes with the state and the standing of a server; 0 if it is unknown.
    pub fn revision_of(&self, server: &str) -> u64 {
        self.servers.get(server).map_or(0, |known| known.revision)
    }

    /// Returns the time after which the promotion of a server, or its change of source, no longer counts.
    pub fn wait_of(&self, server: &str) -> Option<ClaimWait> {
        let known = self.servers.get(server)?;
        (known.standing == Standing::Promoted || known.has_changed_over)
            .then_some(ClaimWait { revision: known.standing_revision, duration: PROMOTION_WINDOW })
    }

    /// Applies a report, and moves the record if the rules say so. `at` is the date.
    pub fn report(&mut self, report: &RoleReport, at: Millis) {
        let server = &report.server;
        if self.revision_of(server) != report.revision {
            return;
        }
        let repeats_probes = self.forget_unknown_servers(report);
        match &report.observation {
            Some(observation) => self.observe(server, observation.clone(), false),
            None if report.is_unchecked => {
                self.servers.retain(|other, known| other != server && !known.is_deregistered);
                self.primary.take_if(|primary| !self.servers.contains_key(&primary.server));
            }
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

    /// Records the server that an operator has chosen. No earlier promotion counts after that.
    ///
    /// # Errors
    /// Fails unless the server accepts writes and has no channel to another server of the service. Once that
    /// streams again, the writers would return to its source.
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

    /// Returns the record as it would be after `report`.
    pub(crate) fn after(&self, report: &RoleReport) -> Self {
        let mut next = self.clone();
        next.report(report, Millis(0));
        next
    }

    /// Makes an empty record wait again for the servers without a verdict, if `report` has the first one of
    /// another. Their checks may have been prevented by the same cause. Returns whether there are any.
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

    fn observe(&mut self, server: &str, mut observation: ServerObservation, is_deregistered: bool) {
        if !self.servers.contains_key(server) && self.servers.len() < MAX_SERVERS {
            self.revision = self.revision.wrapping_add(1);
            let known = ServerRecord::new(Standing::Outsider, observation, self.revision);
            self.servers.insert(server.to_owned(), known);
        } else if let Some(known) = self.servers.get_mut(server) {
            if observation.is_down() {
                observation.id.clone_from(&known.observation.id);
            }
            // It has returned as a replica. Redis then has a new history, although it has kept its data.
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

    /// Empties the record if its server has followers, which have the data that it has lost. Only an operator
    /// can tell which data is right: MySQL's replicas stream from an empty source without being rebuilt.
    fn await_choice(&mut self) {
        if self.servers.values().any(|one| matches!(one.standing, Standing::Follower | Standing::Promoted)) {
            self.primary = None;
            self.awaits_choice = true;
            self.exclude(|_| true);
        }
    }

    /// Gives a server a new revision.
    fn revise(&mut self, server: &str) -> Option<&mut ServerRecord> {
        let known = self.servers.get_mut(server)?;
        self.revision = self.revision.wrapping_add(1);
        known.revision = self.revision;
        Some(known)
    }

    fn set_standing(&mut self, server: &str, standing: Standing) {
        if self.servers.get(server).is_some_and(|known| known.standing != standing)
            && let Some(known) = self.revise(server)
        {
            (known.standing, known.standing_revision) = (standing, known.revision);
            known.is_reader = false;
        }
    }

    /// Makes outsiders of some servers.
    fn exclude(&mut self, is_excluded: impl Fn(&ServerRecord) -> bool) {
        for server in self.select(is_excluded) {
            self.set_standing(&server, Standing::Outsider);
        }
    }

    fn select(&self, is_selected: impl Fn(&ServerRecord) -> bool) -> Vec<String> {
        self.servers.iter().filter(|(_, known)| is_selected(known)).map(|(name, _)| name.clone()).collect()
    }
}
