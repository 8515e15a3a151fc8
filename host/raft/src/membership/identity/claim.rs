//! What a member states about itself when it connects, and why another member may reject it.

use crate::membership::group::Group;
use serde::{Deserialize, Serialize};

/// One start of a store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Life(pub(super) u64);

impl Life {
    pub(super) fn draw() -> Self {
        // below 2^53: every reader of JSON keeps all digits
        Self(rand::random_range(1..1 << 53))
    }
}

/// Who a member says it is, to be told to each other member at the beginning of a connection.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Claim {
    /// its id
    pub node: u64,
    /// this start of it
    pub life: Life,
    /// the starts before, the newest last
    pub former: Vec<Life>,
    /// the group that it belongs to
    pub group: Option<Group>,
    /// index of the last entry that it has
    pub last_log: Option<u64>,
}

/// Why a member is not taken for whom it claims to be. Its data are not used, and not changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Refusal {
    /// Somebody else lives this life.
    #[error(
        "another running node has the same member id, so one of the two data directories is a copy (or both were standalone \
         nodes with the same node.id). Find the other node with `muster status`, stop the one that runs on the copy, and \
         restart this one if it is the original. Do not delete either directory"
    )]
    Taken,
    /// Other members have seen this member do what its data know nothing of.
    #[error(
        "this data directory is older than what the other members have seen of it (a copy, or a disk that was set \
         back), so that it would forget acknowledged writes. Restart the node with its newest data directory. If that is \
         lost, and `muster status` shows a leader among the other members, move this one aside and start the node with \
         an empty one. Without such a leader keep it: it may hold the last copy of the data"
    )]
    Outdated,
    /// It was a member once.
    #[error(
        "this member was taken out of the group{}. Its data directory is left as it is. Start the node with the directory \
         of the member that has its place; or, if `muster status` shows a leader among the other members, move this one aside \
         and start the node with an empty one",
        successor(*by)
    )]
    Replaced {
        /// who has its place now
        by: Option<u64>,
    },
}

fn successor(by: Option<u64>) -> String {
    by.map_or_else(String::new, |by| format!(", and member {by} has its place"))
}

/// Why a connection is not made.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Unrecognised {
    /// The other end has to be told.
    #[error("{0}")]
    Refused(Refusal),
    /// It has the id of this very member: one of the two is a copy, and the others know which.
    #[error("it has the id of this member")]
    Itself,
    /// It cannot be said yet; the next attempt may find out.
    #[error("it cannot be said yet whether a former connection of this member still lives")]
    Unsettled,
    /// What was found out could not be written down.
    #[error("{0}")]
    Storage(String),
}
