//! Estimates the disk space that a command needs, in the log and when applied.

use crate::storage::db::TxnError;
use crate::storage::rows::{LatestRows, stored};
use crate::types::inner;
use muster_core::access::Act as AccessAct;
use muster_core::config::{Act, NamespaceAct};
use muster_core::persist::{CHUNK_PAGE, Change, Command, RowKey, UploadAct, apply};
use muster_core::rollout::Act as PluginAct;

/// Bytes of the smallest page of the data file. Larger ones are powers of two.
const PAGE: u64 = 4 << 10;
/// Bytes of the branch pages and the allocator state that every commit writes.
const COMMIT: u64 = 16 * PAGE;
/// Bytes that removing a chunk writes: its page is only dropped from a branch.
const CHUNK_REMOVAL: u64 = 256;

/// Returns an upper estimate of the bytes that `command`, of `encoded` bytes, adds to the data file. Pages that it frees do not
/// count, because they are in use until it has committed.
pub(crate) fn of(rows: &LatestRows<'_>, command: &Command, encoded: usize) -> Result<u64, TxnError> {
    let mut bytes = COMMIT + page_for(encoded);
    if let Command::Upload(UploadAct::Begin { chunks, .. }) = command {
        // Each will be a log entry and a row.
        bytes += u64::from(*chunks) * 2 * CHUNK_PAGE as u64;
    }
    for change in apply(rows, command)?.1 {
        bytes += match (&change, stored(&change)?) {
            (_, (key, Some(value))) => page_for(key.len() + value.len()),
            (Change { key: RowKey::Chunk(..), .. }, _) => CHUNK_REMOVAL,
            _ => PAGE,
        };
    }
    Ok(bytes)
}

/// The page of a value of `bytes`, which it may share with a page of small neighbours.
fn page_for(bytes: usize) -> u64 {
    (bytes as u64 + PAGE).next_power_of_two()
}

/// Classifies a command for admission when disk space is low.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// It adds data, and must not use the reserve.
    Add,
    /// It removes data or permissions, or changes a small value, and may use the reserve.
    Remove,
    /// It deletes a configuration by moving its content to the history, which frees nothing.
    Archive,
}

impl Purpose {
    pub(crate) fn of(command: &Command) -> Self {
        match inner(command) {
            Some(Command::Config(edit)) if edit.act == (Act::Remove { gray: None }) => Self::Archive,
            Some(command) if removes(command) => Self::Remove,
            _ => Self::Add,
        }
    }
}

fn removes(command: &Command) -> bool {
    match command {
        Command::Config(edit) | Command::ChunkedConfig(edit) => {
            matches!(edit.act, Act::Remove { .. } | Act::Purge { .. })
        }
        Command::Access(act) => matches!(
            **act,
            AccessAct::DeleteUser { .. }
                | AccessAct::DeleteKey { .. }
                | AccessAct::Unbind { .. }
                | AccessAct::Deny { .. }
        ),
        command => matches!(
            command,
            Command::DeregisterInstance { .. }
                | Command::DeleteService { .. }
                | Command::TrimHistory(_)
                | Command::SetHealth { .. }
                | Command::SetSwitch { .. }
                | Command::SetOverlay { overlay: None, .. }
                | Command::SetLabels { labels: None, .. }
                | Command::SetQuota { quota: None, .. }
                | Command::Namespace { act: NamespaceAct::Delete, .. }
                | Command::Upload(UploadAct::Abort { .. } | UploadAct::DropPiece { .. })
                | Command::Plugin {
                    act: PluginAct::Withdraw { .. }
                        | PluginAct::CallOff { .. }
                        | PluginAct::Revoke(_)
                        | PluginAct::RevokeAll
                        | PluginAct::Unbind(_),
                    ..
                }
        ),
    }
}
