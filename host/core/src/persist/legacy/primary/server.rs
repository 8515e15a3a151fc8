//! What the record of a primary holds about each server.

use crate::verdicts::roles::Role;
use serde::{Deserialize, Serialize};

/// The claim of a server to the record, which follows from its past roles.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum PrimaryClaim {
    /// It has never been seen as a replica. It takes only an empty record.
    Unknown,
    /// Its last known role is replica. The recorded server can have this claim too.
    Replica,
    /// It was a replica, and has become writable. It replaces a recorded server that does not work.
    Promoted,
    /// It has lost the record while it was writable, or its promotion no longer counts.
    Excluded,
    /// It has the record, and its last known role is primary.
    Recorded,
    /// It has the record, and has been a replica for a minute.
    Demoted,
    /// It got writers when the record was created. It keeps them until one such server is left or is chosen.
    Inherited,
}

/// The state of a server according to its probes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServerObservation {
    /// The role in its last verdict, passed or failed; `None` if it does not respond, or reports no role.
    pub role: Option<Role>,
    /// Whether it passes its check, after thresholds and second opinions. A second primary does.
    pub is_passing: bool,
    /// Whether its check has stopped giving verdicts, so that the other fields may be outdated.
    pub is_stale: bool,
    /// Whether its client and operators let consumers call it.
    pub is_enabled: bool,
}

impl ServerObservation {
    /// A server that passes, and whose role is not known.
    pub const PASSING: Self = Self { role: None, is_passing: true, is_stale: false, is_enabled: true };
    /// A server that does not respond.
    pub const FAILING: Self = Self { is_passing: false, ..Self::PASSING };

    /// Returns whether it is enabled, and was last seen as a primary.
    pub fn is_writable(self) -> bool {
        self.is_enabled && self.role == Some(Role::Primary)
    }

    /// Returns whether it passes, and is not known to be a replica.
    pub fn can_take_writes(self) -> bool {
        self.is_passing && self.role != Some(Role::Replica)
    }

    /// Returns whether no promotion replaces a recorded server in this state.
    pub(super) fn keeps_the_record(self) -> bool {
        self.can_take_writes() && self.is_enabled && !self.is_stale
    }
}

/// One server in the record of a primary.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServerRecord {
    /// Its claim to the record.
    #[serde(rename = "standing")]
    pub claim: PrimaryClaim,
    /// The last report about it.
    pub observation: ServerObservation,
    /// The revision of its last change.
    pub(super) revision: u64,
    /// The revision of the last change of its claim, which orders promotions.
    #[serde(rename = "standing_revision")]
    pub(super) claim_revision: u64,
}
