//! Operations that take effect only in the state of the row for which a member proposed them.
//!
//! A member that was cut off repeats its proposals as soon as it has a leader, before its row is current.

use super::desired::{DesiredPlugin, PluginOp, apply_op};
use super::version::PluginDigests;
use super::version_op::{VersionOp, apply_version_op};
use serde::{Deserialize, Serialize};

/// An operation with a precondition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum GuardedOp {
    /// Pauses or discards a version, unless it has been activated.
    OnCandidate {
        /// Serial of the version.
        serial: u64,
        /// The pause or the rollback.
        op: PluginOp,
    },
    /// Starts the rollout of a version that the row knows, unless another one was installed or activated.
    Request {
        /// Digests of its files.
        version: PluginDigests,
        /// Whether the proposing member already has a version of the plugin.
        replaces: bool,
        /// The row's `serial` and `active_serial`, as the member saw them.
        serials: (u64, u64),
    },
}

/// Returns the row after applying `op`, or `None` if it is unchanged.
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
