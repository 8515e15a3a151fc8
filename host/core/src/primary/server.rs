//! What the record of a primary holds about each server, and the rules that concern a single server.
//!
//! - [`ServerObservation`] is what the probes saw: the role, and the facts about replication.
//! - [`Standing`] is what the record concludes about the server's relation to the recorded primary.
//! - [`ServerRecord`] combines both with the little history that reveals a reinstalled server.
//!
//! A replica *streams* from its *source*. A check reports the source as that server's `id`, which is a name
//! from the database, such as MySQL's `server_uuid`. The *upstream* is the same source as a server of the
//! service, such as `10.0.0.1:3306:DEFAULT`. A *link* is a connection to the source that works now. A
//! *channel* is the configuration to replicate, even if stopped. `mod.rs` has the other terms.
//!
//! Change this file to read another fact from a verdict, or to recognise another sign of lost data. Rules
//! that compare several servers, including those that assign standings and move the record, are in
//! `rules.rs`. These types are stored in the Raft state, so a new field must be optional in stored rows.

use crate::verdicts::facts;
use crate::verdicts::plugin::Verdict;
use crate::verdicts::roles::Role;
use serde::{Deserialize, Serialize};
use std::ops::Not;

/// The facts that a [`ServerObservation`] takes from a verdict, besides the role.
pub(crate) const REPLICATION_FACTS: [&str; 7] =
    ["id", "source", "origin", "installation", "link", "channel", "topology"];

// The doc comments of this enum are a part of the OpenAPI document. The API and the stored rows call a
// replica of the recorded server a `follower`. `rules.rs` has an example of each standing.
/// The relation of a server to the recorded one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "ServerStanding")]
pub enum Standing {
    /// It has the record.
    Recorded,
    /// It last streamed from the recorded server, also indirectly.
    #[serde(rename = "follower")]
    Replica,
    /// It was a follower, and has become writable.
    Promoted,
    /// It got writers before the record existed, and keeps them until one such server is left or is chosen.
    Inherited,
    /// Any other server, such as a former primary or a new server.
    Outsider,
}

/// The state of a server according to its probes. The default value is a server that does not respond.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ServerObservation {
    /// The role in the last verdict, passed or failed. `None` if the server does not respond, or if the check
    /// reports no role.
    pub role: Option<Role>,
    /// Whether the server passes its check, after thresholds and second opinions. A second primary counts as
    /// passing, because only the record fails that server.
    pub is_passing: bool,
    /// Whether the check is inconclusive, for example after a wrong password, so that the other fields may be
    /// outdated.
    #[serde(skip_serializing_if = "Not::not")]
    pub is_stale: bool,
    /// The name by which the server's replicas know the server, such as MySQL's `server_uuid`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// The `id` of the server from which this server streams now.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source: Option<String>,
    /// For a primary that was once a replica: a prefix of the `source` that the server had before its
    /// promotion. For example, Redis reports `master_replid2`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub origin: Option<String>,
    /// A name that changes only when the server's data directory is created anew. MariaDB and Redis have no
    /// such name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub installation: Option<String>,
    /// Whether the server is a working primary that fails only because the check asks for replicas.
    #[serde(skip_serializing_if = "Not::not")]
    pub is_unwanted: bool,
    /// Whether the server receives and applies the writes of a source, even if the check cannot see which
    /// source. `None` if the check does not say.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub has_link: Option<bool>,
    /// Whether the server accepts writes, but is still set up to replicate. That is no promotion: for
    /// example, a MySQL replica has restarted without `read_only`.
    #[serde(skip_serializing_if = "Not::not")]
    pub has_channel: bool,
    /// Whether the server belongs to a database cluster that has several primaries by design, such as Galera.
    #[serde(skip_serializing_if = "Not::not")]
    pub is_peer: bool,
}

impl ServerObservation {
    /// Reads a conclusive verdict. A verdict without a role contributes no facts.
    pub(crate) fn of(verdict: &Verdict, is_passing: bool) -> Self {
        let Some(role) = Role::of(verdict) else { return Self { is_passing, ..Self::default() } };
        let [id, source, origin, installation, link, channel, topology] =
            REPLICATION_FACTS.map(|name| facts::value(&verdict.facts, name).filter(|text| !text.is_empty()));
        let has_channel = channel == Some("true");
        Self {
            // The member may have rewritten the role of a writable server with a channel to `replica`
            // (`naming/checks/role_reports.rs`). The observation must keep what the probe saw.
            role: Some(if has_channel { Role::Primary } else { role }),
            is_passing,
            is_stale: false,
            id: id.map(str::to_owned),
            source: source.map(str::to_owned),
            origin: origin.map(str::to_owned),
            installation: installation.map(str::to_owned),
            is_unwanted: role == Role::Primary && verdict.code.ends_with(".role"),
            has_link: link.map(|link| link == "up"),
            has_channel,
            is_peer: topology == Some("multi-primary"),
        }
    }

    /// Returns the state of a server whose check has yet to give a verdict.
    pub(crate) fn unknown() -> Self {
        Self { is_stale: true, ..Self::default() }
    }

    /// Returns whether the server is known not to respond: the check fails without reporting a role.
    pub(crate) const fn is_down(&self) -> bool {
        self.role.is_none() && !self.is_passing && !self.is_stale
    }

    /// Returns whether the check passes the server without reporting a role, as `TCP` does.
    pub(crate) const fn lacks_role(&self) -> bool {
        self.role.is_none() && self.is_passing && !self.is_stale
    }
}

/// One server in the record of a primary.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServerRecord {
    /// The server's relation to the recorded server.
    pub standing: Standing,
    /// The last reported observation. A server that does not respond keeps its `id` here.
    pub observation: ServerObservation,
    /// The key of the server from which this server streams now. `None` unless `observation.source` names
    /// exactly one other server of the service.
    pub upstream: Option<String>,
    /// The latest `upstream`, which is kept when the link breaks.
    pub(super) last_upstream: Option<String>,
    /// The latest reported `source`, to compare with the `origin` after a promotion. Cleared when the server
    /// returns from an outage as a replica.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) last_source: Option<String>,
    /// The latest `installation` before the present observation, which has none while the server is down.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) last_installation: Option<String>,
    /// Whether the latest reported source is no server of the service. Kept when the link breaks.
    pub(super) has_outside_source: bool,
    /// Whether this replica of the recorded server has switched to another upstream within the [promotion
    /// window](super::PROMOTION_WINDOW). Such a switch shows that the new upstream's promotion is no test.
    pub(super) has_changed_over: bool,
    /// Whether this replica may get readers: its standing is `Standing::Replica`, and its link worked when
    /// the recorded server last worked.
    pub(super) is_reader: bool,
    /// Whether this server is the recorded server, and is no longer registered. Any other deregistered server
    /// is removed from the record.
    pub is_deregistered: bool,
    /// Changes whenever the report of a probe that started earlier must not count.
    pub(super) revision: u64,
    /// The revision of the latest change of standing or of upstream. Orders promotions, and identifies the
    /// running promotion window.
    pub(super) standing_revision: u64,
}

impl ServerRecord {
    /// Creates an entry whose standing began at `standing_revision`, to convert a record of 0.9.0. A
    /// `Standing::Replica` gets readers at once.
    pub(crate) fn with_revisions(
        standing: Standing,
        observation: ServerObservation,
        revision: u64,
        standing_revision: u64,
    ) -> Self {
        let is_reader = standing == Standing::Replica;
        Self { is_reader, standing_revision, ..Self::new(standing, observation, revision) }
    }

    pub(super) const fn new(standing: Standing, observation: ServerObservation, revision: u64) -> Self {
        Self {
            standing,
            observation,
            upstream: None,
            last_upstream: None,
            last_source: None,
            last_installation: None,
            has_outside_source: false,
            has_changed_over: false,
            is_reader: false,
            is_deregistered: false,
            revision,
            standing_revision: revision,
        }
    }

    /// Returns the role that the rules use, which may differ from the observed role.
    ///
    /// A writable server counts as a replica while its channel belongs to the service. For example, MySQL
    /// replica 10.0.0.2 restarts without `read_only`, and still streams from 10.0.0.1. Nobody has promoted
    /// 10.0.0.2, so that server must not take the record when 10.0.0.1 fails.
    pub fn role(&self) -> Option<Role> {
        let replicates = self.upstream.is_some() || self.standing == Standing::Replica;
        if self.observation.has_channel && replicates { Some(Role::Replica) } else { self.observation.role }
    }

    /// Returns whether the server's [role](Self::role) is primary, whether or not its check passes.
    pub fn is_writable(&self) -> bool {
        self.role() == Some(Role::Primary)
    }

    /// Returns whether the server passes its check, and is not known to be a replica.
    pub fn can_take_writes(&self) -> bool {
        self.observation.is_passing && self.role() != Some(Role::Replica)
    }

    /// Returns whether the server takes writes, although perhaps not from this service's clients.
    ///
    /// A check that asks for replicas fails a healthy primary. That failure must not count as an outage,
    /// which would move the record and excuse the replicas' lag.
    pub(super) fn works_as_primary(&self) -> bool {
        self.can_take_writes() || self.observation.is_unwanted
    }

    /// Returns whether the server's standing allows writers.
    pub const fn is_admitted(&self) -> bool {
        matches!(self.standing, Standing::Recorded | Standing::Inherited)
    }

    /// Returns whether the server streams now from a server outside the service.
    pub(super) const fn streams_from_outside(&self) -> bool {
        self.has_outside_source && self.observation.source.is_some()
    }

    /// Returns whether the observation `next` shows that a replica of the recorded server may have other
    /// data.
    ///
    /// A reinstalled replica is empty and writable, and would otherwise look promoted. Each of these signs
    /// makes the replica an outsider:
    ///
    /// - The replica has a new `id`.
    /// - The replica reports an `origin` that does not match its last source.
    /// - The replica returns writable, without a channel, from an outage that the primary did not share. For
    ///   example, 10.0.0.2 is down from 10:00 to 10:30 while 10.0.0.1 takes writes, which 10.0.0.2 then
    ///   lacks.
    pub(super) fn is_replaced_in(&self, next: &ServerObservation) -> bool {
        let has_new_id =
            self.observation.id.as_ref().zip(next.id.as_ref()).is_some_and(|(old, new)| old != new);
        // A replica that is down loses `is_reader` only if the primary is found working meanwhile.
        let was_absent = self.observation.is_down() && !self.is_reader;
        let is_detached = next.role == Some(Role::Primary) && !next.has_channel;
        let lineage = self.last_source.as_ref().zip(next.origin.as_ref());
        let has_other_origin = lineage.is_some_and(|(source, origin)| !source.starts_with(origin));
        self.standing == Standing::Replica && (has_new_id || has_other_origin || (was_absent && is_detached))
    }

    /// Returns the latest `installation` that the server has reported.
    pub(super) fn installation(&self) -> Option<&String> {
        self.observation.installation.as_ref().or(self.last_installation.as_ref())
    }

    /// Returns whether the observation `next` shows another data directory than the server had before.
    pub(super) fn is_reinstalled_in(&self, next: &ServerObservation) -> bool {
        self.installation().zip(next.installation.as_ref()).is_some_and(|(old, new)| old != new)
    }

    /// Returns whether the server meets the precondition of every move of the record: the server is writable
    /// according to current facts, and is not recorded yet.
    pub(super) fn is_candidate(&self) -> bool {
        self.is_writable() && !self.observation.is_stale && self.standing != Standing::Recorded
    }
}
