//! Operations on a plugin's row that take effect only in the state for which a member proposed them.
//!
//! The *row* is the plugin's entry in the Raft state, and a *serial* numbers an installation (see
//! `desired.rs`). A member that has lost contact with the leader repeats its proposals as soon as there is a
//! leader again, before its own row has caught up. For example, member 3 is disconnected at 10:00, and
//! rejects the candidate. The other members activate that candidate at 10:01. When member 3 returns at 10:30,
//! its late rejection must not roll back the active version.
//!
//! This file has only the preconditions. The effects are in `desired.rs` and `version_op.rs`, and `member.rs`
//! decides which proposals are guarded.

use super::desired::{DesiredPlugin, PluginOp, apply_op};
use super::version::PluginDigests;
use super::version_op::{VersionOp, apply_version_op};
use serde::{Deserialize, Serialize};

/// An operation with a precondition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum GuardedOp {
    /// Pauses or discards a version, provided that the version is still the candidate.
    OnCandidate {
        /// Serial of the version.
        serial: u64,
        /// The pause or the rollback.
        op: PluginOp,
    },
    /// Starts the rollout of a version that the row already knows, because a member's file has changed to
    /// that version. Ignored if any version was installed or activated meanwhile.
    Request {
        /// Digests of the version's files.
        version: PluginDigests,
        /// Whether the proposing member already has a version of the plugin.
        replaces: bool,
        /// The row's `serial` and `active_serial`, as the member saw them. Both must be unchanged.
        serials: (u64, u64),
    },
}

/// Returns the row after applying `op`, or `None` if the precondition fails or the row is unchanged.
pub fn apply_guarded_op(row: Option<&DesiredPlugin>, op: &GuardedOp) -> Option<DesiredPlugin> {
    let current = row?;
    match op {
        GuardedOp::OnCandidate { serial, op } => {
            current.candidate.as_ref().filter(|candidate| candidate.serial == *serial)?;
            apply_op(row, op)
        }
        GuardedOp::Request { version, replaces, serials } => {
            let install =
                VersionOp::Install { version: version.clone(), approved: None, replaces: *replaces };
            apply_version_op(row, &install).filter(|_| *serials == (current.serial, current.active_serial))
        }
    }
}
