//! The record, and the rules by which it moves.

use super::server::{PrimaryClaim, ServerObservation, ServerRecord};
use crate::base::time::Millis;
use crate::primary::{MAX_SERVERS, NotWritable, RecordedServer, address_of};
use crate::verdicts::roles::Role;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Number of excluded servers that a record remembers after they have left.
const MAX_DEPARTED: usize = 32;

/// A change of a [`PrimaryRecord`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PrimaryOp {
    /// Creates the record from the published roles, unless it exists.
    Start {
        /// The healthy servers that have passed with a role. A service publishes none before it declares a
        /// single primary.
        passing: Vec<String>,
    },
    /// Applies the results of probes.
    Report(Vec<RoleReport>),
    /// Records this server, as an operator has decided.
    Choose(String),
}

/// What a member has seen of one server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoleReport {
    /// The server.
    pub server: String,
    /// Its [revision](PrimaryRecord::revision_of) when the probe started.
    /// The report is ignored if that has changed, and the next probe repeats it.
    pub revision: u64,
    /// `None` if the server is no longer registered or checked.
    pub observation: Option<ServerObservation>,
    /// Whether it has been promoted for five minutes, or is recorded and has been a replica for one.
    pub has_waited: bool,
    /// Whether it is registered, but its check was removed.
    pub is_unchecked: bool,
}

/// The primary of a service, and the claims of its servers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PrimaryRecord {
    primary: Option<RecordedServer>,
    /// The servers that have reported a role.
    servers: BTreeMap<String, ServerRecord>,
    /// The addresses of the excluded servers that have left, oldest first. Registering a former primary anew
    /// must not give it the writers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    departed: Vec<String>,
    /// The latest revision of any server.
    pub(super) revision: u64,
}

impl PrimaryRecord {
    /// Creates a record from the servers as they were listed, each with whether it may have got writers.
    pub fn new(at: Millis, servers: &[(String, ServerObservation, bool)]) -> Self {
        // Beginning at the date, no report about an earlier record of the service matches.
        let mut record = Self { revision: at.0, ..Self::default() };
        let has_listed = servers.iter().any(|(_, _, is_listed)| *is_listed);
        let has_silent = servers.iter().any(|(_, observation, _)| observation.role.is_none());
        let mut servers: Vec<_> = servers.iter().collect();
        servers.sort_by_key(|(_, _, is_listed)| !is_listed);
        for (server, observation, is_listed) in servers.into_iter().take(MAX_SERVERS) {
            let claim = match observation.role {
                _ if *is_listed => PrimaryClaim::Inherited,
                Some(Role::Replica) => PrimaryClaim::Replica,
                _ if has_listed => PrimaryClaim::Excluded,
                // It was held back, so the real primary may be the one that does not respond.
                Some(Role::Primary) if has_silent => PrimaryClaim::Excluded,
                _ => PrimaryClaim::Unknown,
            };
            record.put(server, claim, *observation);
        }
        record.settle(at);
        record
    }

    /// Returns the recorded server.
    pub const fn primary(&self) -> Option<&RecordedServer> {
        self.primary.as_ref()
    }

    /// Returns the servers that have reported a role.
    pub const fn servers(&self) -> &BTreeMap<String, ServerRecord> {
        &self.servers
    }

    /// Returns the enabled, writable servers other than the recorded one. Any of them is a conflict.
    pub fn rivals(&self) -> impl Iterator<Item = (&String, &ServerRecord)> {
        self.servers
            .iter()
            .filter(|(server, known)| known.observation.is_writable() && !self.is_recorded(server))
    }

    /// Returns false if the check does not tell roles apart, so that the record restricts no list.
    pub(super) fn restricts(&self) -> bool {
        let observations = || self.servers.values().map(|known| known.observation);
        let is_total_outage = !self.servers.is_empty() && observations().all(|one| !one.is_passing);
        is_total_outage || !self.departed.is_empty() || observations().any(|one| one.role.is_some())
    }

    /// Returns the number that changes with everything that is recorded of a server; 0 if nothing is.
    pub fn revision_of(&self, server: &str) -> u64 {
        self.servers.get(server).map_or(0, |known| known.revision)
    }

    /// Applies a report, and moves the record if the rules say so. `at` is the date.
    pub fn report(&mut self, report: &RoleReport, at: Millis) {
        let RoleReport { server, revision, observation, has_waited, is_unchecked } = report;
        if self.revision_of(server) != *revision {
            return;
        }
        let may_be_added = |one: &ServerObservation| one.role.is_some() && self.servers.len() < MAX_SERVERS;
        match observation {
            Some(observation) if self.servers.contains_key(server) || may_be_added(observation) => {
                self.put(server, self.next_claim(server, *observation, *has_waited), *observation);
                self.departed.retain(|address| address != address_of(server));
            }
            Some(_) => {}
            None => self.remove(server, *is_unchecked),
        }
        self.settle(at);
    }

    /// Records the server that an operator has chosen. No earlier promotion counts after that.
    ///
    /// # Errors
    /// Fails unless the server was last seen as an enabled primary, because writers would have none.
    pub fn choose(&mut self, server: &str, at: Millis) -> Result<(), NotWritable> {
        self.servers.get(server).filter(|known| known.observation.is_writable()).ok_or(NotWritable)?;
        if !self.is_recorded(server) {
            self.hand_over(server, at);
        }
        self.exclude(|known| matches!(known.claim, PrimaryClaim::Promoted | PrimaryClaim::Inherited));
        Ok(())
    }

    fn remove(&mut self, server: &str, is_unchecked: bool) {
        let was_excluded =
            self.servers.remove(server).is_some_and(|known| known.claim == PrimaryClaim::Excluded);
        self.primary.take_if(|primary| primary.server == server);
        let address = address_of(server);
        if is_unchecked {
            self.departed.clear();
        } else if was_excluded && self.servers.keys().all(|other| address_of(other) != address) {
            self.departed.push(address.to_owned());
            self.departed.drain(..self.departed.len().saturating_sub(MAX_DEPARTED));
        }
    }

    /// Returns the claim of a server that the record lacks. It may have moved from another service
    /// cluster.
    fn first_claim(&self, server: &str) -> PrimaryClaim {
        let present = self.with_claim(PrimaryClaim::Excluded).map(|(other, _)| address_of(other));
        let mut excluded = present.chain(self.departed.iter().map(String::as_str));
        if excluded.any(|address| address == address_of(server)) {
            PrimaryClaim::Excluded
        } else {
            PrimaryClaim::Unknown
        }
    }

    fn is_recorded(&self, server: &str) -> bool {
        self.primary.as_ref().is_some_and(|primary| primary.server == server)
    }

    fn recorded(&self) -> Option<&ServerRecord> {
        self.servers.get(&self.primary.as_ref()?.server)
    }

    pub(super) fn with_claim(&self, claim: PrimaryClaim) -> impl Iterator<Item = (&String, &ServerRecord)> {
        self.servers.iter().filter(move |(_, known)| known.claim == claim)
    }

    fn has_working_primary(&self) -> bool {
        let inherited = self.with_claim(PrimaryClaim::Inherited).map(|(_, known)| known);
        self.recorded().into_iter().chain(inherited).any(|known| known.observation.keeps_the_record())
    }

    fn next_claim(&self, server: &str, observation: ServerObservation, has_waited: bool) -> PrimaryClaim {
        use PrimaryClaim::{Demoted, Excluded, Promoted, Recorded, Replica};
        let known = self.servers.get(server);
        let claim = known.map_or_else(|| self.first_claim(server), |known| known.claim);
        let is_recorded = self.is_recorded(server);
        match (claim, observation.role.filter(|_| !observation.is_stale)) {
            (Replica, Some(Role::Replica)) if is_recorded && has_waited => Demoted,
            (Demoted, Some(Role::Replica)) => Demoted,
            (_, Some(Role::Replica)) => Replica,
            (_, Some(Role::Primary)) if is_recorded => Recorded,
            (Replica, Some(Role::Primary)) => Promoted,
            (Promoted, _) if has_waited && self.has_working_primary() => Excluded,
            _ => claim,
        }
    }

    /// Makes the changes that follow from the claims and the latest observations.
    fn settle(&mut self, at: Millis) {
        let is_inherited = |known: &ServerRecord| known.claim == PrimaryClaim::Inherited;
        let works = |known: &ServerRecord| known.observation.is_writable() && known.observation.is_passing;
        if self.servers.values().any(|known| is_inherited(known) && works(known)) {
            self.exclude(|known| {
                is_inherited(known) && !(known.observation.is_passing && known.observation.is_enabled)
            });
        }
        // Each round uses up the claim of a server, so this ends.
        while let Some(successor) = self.successor().cloned() {
            self.hand_over(&successor, at);
        }
    }

    /// Returns the server that takes the record now.
    fn successor(&self) -> Option<&String> {
        let mut inherited = self.with_claim(PrimaryClaim::Inherited);
        if let Some((server, known)) = inherited.next() {
            let may_be_a_replica = known.observation == ServerObservation::PASSING;
            return (inherited.next().is_none() && !may_be_a_replica).then_some(server);
        }
        if self.has_working_primary() {
            return None;
        }
        let first = |claim| {
            let confirmed = self.rivals().filter(|(_, one)| one.claim == claim && !one.observation.is_stale);
            confirmed.min_by_key(|(_, one)| (!one.observation.is_passing, one.claim_revision))
        };
        let only_writable = || {
            let mut rivals = self.rivals();
            rivals.next().filter(|(_, only)| !only.observation.is_stale && rivals.next().is_none())
        };
        let found = first(PrimaryClaim::Promoted).or_else(|| match self.recorded() {
            None => first(PrimaryClaim::Unknown),
            // Patroni may elect a former primary that no probe has seen as a replica.
            Some(recorded) if recorded.claim == PrimaryClaim::Demoted => only_writable(),
            Some(_) => None,
        });
        found.map(|(server, _)| server)
    }

    fn hand_over(&mut self, successor: &str, at: Millis) {
        let former = self.primary.replace(RecordedServer { server: successor.to_owned(), since: at });
        if let Some(RecordedServer { server, .. }) = former {
            let was_writable =
                self.servers.get(&server).is_some_and(|one| one.claim == PrimaryClaim::Recorded);
            let claim = if was_writable { PrimaryClaim::Excluded } else { PrimaryClaim::Replica };
            self.set_claim(&server, claim);
        }
        self.set_claim(successor, PrimaryClaim::Recorded);
    }

    fn exclude(&mut self, is_excluded: impl Fn(&ServerRecord) -> bool) {
        let excluded = self.servers.iter().filter(|(_, known)| is_excluded(known));
        for server in excluded.map(|(server, _)| server.clone()).collect::<Vec<_>>() {
            self.set_claim(&server, PrimaryClaim::Excluded);
        }
    }

    fn set_claim(&mut self, server: &str, claim: PrimaryClaim) {
        if let Some(observation) = self.servers.get(server).map(|known| known.observation) {
            self.put(server, claim, observation);
        }
    }

    /// Stores a server with a new revision, unless nothing changes.
    fn put(&mut self, server: &str, claim: PrimaryClaim, observation: ServerObservation) {
        let unchanged = self.servers.get(server).filter(|known| known.claim == claim);
        if unchanged.is_some_and(|known| known.observation == observation) {
            return;
        }
        let revision = self.revision.wrapping_add(1);
        let claim_revision = unchanged.map_or(revision, |known| known.claim_revision);
        self.revision = revision;
        self.servers.insert(server.to_owned(), ServerRecord { claim, observation, revision, claim_revision });
    }
}
