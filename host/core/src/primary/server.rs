//! What the record of a primary holds about each server.

use crate::verdicts::facts;
use crate::verdicts::plugin::Verdict;
use crate::verdicts::roles::Role;
use serde::{Deserialize, Serialize};
use std::ops::Not;

/// The facts that a [`ServerObservation`] takes from a verdict, besides the role.
pub(crate) const REPLICATION_FACTS: [&str; 7] =
    ["id", "source", "origin", "installation", "link", "channel", "topology"];

/// The relation of a server to the recorded one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "ServerStanding")]
pub enum Standing {
    /// It has the record.
    Recorded,
    /// It last streamed from the recorded server, also indirectly.
    Follower,
    /// It was a follower, and has become writable.
    Promoted,
    /// It got writers before the record existed, and keeps them until one such server is left or is chosen.
    Inherited,
    /// Any other server, such as a former primary or a new server.
    Outsider,
}

/// The state of a server according to its probes. The default is a server that does not respond.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ServerObservation {
    /// The role in its last verdict, passed or failed; `None` if it does not respond, or reports no role.
    pub role: Option<Role>,
    /// Whether it passes its check, after thresholds and second opinions. A second primary does.
    pub is_passing: bool,
    /// Whether its check gives no verdicts, so that the other fields may be outdated.
    #[serde(skip_serializing_if = "Not::not")]
    pub is_stale: bool,
    /// The name by which its replicas know it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// The `id` of the server from which it streams.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source: Option<String>,
    /// Of a primary: how the `source` began from which it streamed, if it has ever been a replica.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub origin: Option<String>,
    /// A name that changes only when its data directory is created anew.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub installation: Option<String>,
    /// Whether it is a primary that fails only because the check asks for replicas.
    #[serde(skip_serializing_if = "Not::not")]
    pub is_unwanted: bool,
    /// Whether it receives and applies the writes of a source, even if its check cannot see which.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub has_link: Option<bool>,
    /// Whether it accepts writes, but is set up to replicate. That is no promotion.
    #[serde(skip_serializing_if = "Not::not")]
    pub has_channel: bool,
    /// Whether it belongs to a cluster that has several primaries by design.
    #[serde(skip_serializing_if = "Not::not")]
    pub is_peer: bool,
}

impl ServerObservation {
    /// Reads a conclusive verdict.
    pub(crate) fn of(verdict: &Verdict, is_passing: bool) -> Self {
        let Some(role) = Role::of(verdict) else { return Self { is_passing, ..Self::default() } };
        let [id, source, origin, installation, link, channel, topology] =
            REPLICATION_FACTS.map(|name| facts::value(&verdict.facts, name).filter(|text| !text.is_empty()));
        let has_channel = channel == Some("true");
        Self {
            // The node may have given such a verdict the role that follows from the record.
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

    /// Returns whether it is known not to respond.
    pub(crate) const fn is_down(&self) -> bool {
        self.role.is_none() && !self.is_passing && !self.is_stale
    }

    /// Returns whether its check passes it without telling roles apart.
    pub(crate) const fn lacks_role(&self) -> bool {
        self.role.is_none() && self.is_passing && !self.is_stale
    }
}

/// One server in the record of a primary.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServerRecord {
    /// Its relation to the recorded server.
    pub standing: Standing,
    /// The last report about it. One that does not respond keeps its `id`.
    pub observation: ServerObservation,
    /// The server of the service from which it streams now.
    pub upstream: Option<String>,
    /// The latest `upstream` that it has had.
    pub(super) last_upstream: Option<String>,
    /// The latest `source` that it has reported, unless it has been down and returned as a replica since.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) last_source: Option<String>,
    /// The latest `installation` that it has reported before its present observation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) last_installation: Option<String>,
    /// Whether its latest source, also one that it has lost, is no server of the service.
    pub(super) has_outside_source: bool,
    /// Whether it has left its source as a follower, within the [window](super::PROMOTION_WINDOW).
    pub(super) has_changed_over: bool,
    /// Whether it is a follower that had a link when the recorded server last worked.
    pub(super) is_reader: bool,
    /// Whether it is the recorded server, and is no longer registered.
    pub is_deregistered: bool,
    /// Changes whenever a probe that started earlier must not count.
    pub(super) revision: u64,
    /// The revision at which it was promoted or changed over, which orders promotions.
    pub(super) standing_revision: u64,
}

impl ServerRecord {
    /// Creates the entry of a server whose standing began at `standing_revision`. A follower gets readers.
    pub(crate) fn with_revisions(
        standing: Standing,
        observation: ServerObservation,
        revision: u64,
        standing_revision: u64,
    ) -> Self {
        let is_reader = standing == Standing::Follower;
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

    /// Returns its role. A writable server is a replica while its channel belongs to the service.
    pub fn role(&self) -> Option<Role> {
        let replicates = self.upstream.is_some() || self.standing == Standing::Follower;
        if self.observation.has_channel && replicates { Some(Role::Replica) } else { self.observation.role }
    }

    /// Returns whether it was last seen as a primary.
    pub fn is_writable(&self) -> bool {
        self.role() == Some(Role::Primary)
    }

    /// Returns whether it passes, and is not known to be a replica.
    pub fn can_take_writes(&self) -> bool {
        self.observation.is_passing && self.role() != Some(Role::Replica)
    }

    /// Returns whether it takes writes, although perhaps not those of this service's clients.
    pub(super) fn works_as_primary(&self) -> bool {
        self.can_take_writes() || self.observation.is_unwanted
    }

    /// Returns whether it gets writers while it can take them.
    pub const fn is_admitted(&self) -> bool {
        matches!(self.standing, Standing::Recorded | Standing::Inherited)
    }

    /// Returns whether it streams from a server outside the service.
    pub(super) const fn streams_from_outside(&self) -> bool {
        self.has_outside_source && self.observation.source.is_some()
    }

    /// Returns whether `next` shows a follower that may have other data, such as one that was reinstalled:
    /// it has a new id or another origin, or returns writable from an outage that the primary did not share.
    pub(super) fn is_replaced_in(&self, next: &ServerObservation) -> bool {
        let has_new_id =
            self.observation.id.as_ref().zip(next.id.as_ref()).is_some_and(|(old, new)| old != new);
        let was_absent = self.observation.is_down() && !self.is_reader;
        let is_detached = next.role == Some(Role::Primary) && !next.has_channel;
        let lineage = self.last_source.as_ref().zip(next.origin.as_ref());
        let has_other_origin = lineage.is_some_and(|(source, origin)| !source.starts_with(origin));
        self.standing == Standing::Follower && (has_new_id || has_other_origin || (was_absent && is_detached))
    }

    /// Returns the latest `installation` that it has reported.
    pub(super) fn installation(&self) -> Option<&String> {
        self.observation.installation.as_ref().or(self.last_installation.as_ref())
    }

    /// Returns whether `next` shows another data directory.
    pub(super) fn is_reinstalled_in(&self, next: &ServerObservation) -> bool {
        self.installation().zip(next.installation.as_ref()).is_some_and(|(old, new)| old != new)
    }

    /// Returns whether the record may move to it.
    pub(super) fn is_candidate(&self) -> bool {
        self.is_writable() && !self.observation.is_stale && self.standing != Standing::Recorded
    }
}
