//! Identity claims, which members present when they connect, and the reasons for rejecting them.

use crate::membership::group::RaftGroupId;
use serde::{Deserialize, Serialize};

/// Identifies one start of a store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Incarnation(pub(super) u64);

impl Incarnation {
    pub(super) fn generate() -> Self {
        // Below 2^53, to stay exact in JSON.
        Self(rand::random_range(1..1 << 53))
    }
}

/// The identity that a member presents at the start of a connection.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IdentityClaim {
    /// Node id.
    pub node: u64,
    /// Current incarnation.
    #[serde(rename = "life")]
    pub incarnation: Incarnation,
    /// Previous incarnations, oldest first.
    #[serde(rename = "former")]
    pub previous: Vec<Incarnation>,
    /// The group that it belongs to.
    pub group: Option<RaftGroupId>,
    /// Index of its last log entry.
    pub last_log: Option<u64>,
    /// Highest supported command level; releases before 0.4.0 omit it.
    #[serde(default)]
    pub level: Option<u32>,
}

/// Why a member's identity is rejected. Its data is neither used nor changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum IdentityRejection {
    /// Another running node has the same id.
    #[error(
        "another running node has the same member id, so one of the two data directories is a copy (or both \
         were standalone nodes with the same node.id). Find the other node with `muster status`, stop the \
         one that runs on the copy, and restart this one if it is the original. Do not delete either \
         directory"
    )]
    #[serde(rename = "taken")]
    DuplicateId,
    /// The data directory is older than peers have seen it.
    #[error(
        "this data directory is older than what the other members have seen of it (a copy, or a disk that \
         was set back), so that it would forget acknowledged writes. Restart the node with its newest data \
         directory. If that is lost, and `muster status` shows a leader among the other members, move this \
         one aside and start the node with an empty one. Without such a leader keep it, since it may hold \
         the last copy of the data, and see \"Recover from the loss of a quorum\" in \"Back up and upgrade\" \
         in the manual"
    )]
    Outdated,
    /// The member was removed.
    #[error(
        "this member was removed from the group{}. Its data directory is unchanged. Start the node \
         with the directory of the member that replaced it; or, if `muster status` shows a leader \
         among the other members, move this one aside and start the node with an empty one",
        successor(*by)
    )]
    Replaced {
        /// The member that replaced it.
        by: Option<u64>,
    },
    /// A member has left the group by a recovery. A node concludes this by itself; it is never sent.
    #[error(
        "its Raft group was given up by `muster raft recover` on member {by}. Its data directory is \
         unchanged, and may have writes that the recovered member lacks. To join that member, stop this \
         node, move its data directory to a safe place, and start it again; see \"Recover from the loss of \
         a quorum\" in the manual"
    )]
    GivenUp {
        /// The recovered member.
        by: u64,
    },
}

fn successor(by: Option<u64>) -> String {
    by.map_or_else(String::new, |by| format!(", and member {by} replaced it"))
}

/// Error verifying a peer's identity.
#[derive(Clone, Debug, thiserror::Error)]
pub enum IdentityError {
    /// The peer is rejected and must be notified.
    #[error("{0}")]
    Refused(IdentityRejection),
    /// The peer has this member's id. One is a copy; the other members know which.
    #[error("the peer has this member's id")]
    OwnId,
    /// Undecided; retry later.
    #[error("cannot tell yet whether an earlier connection of this member is still alive")]
    Undecided,
    /// The result could not be persisted.
    #[error("{0}")]
    Storage(String),
}
