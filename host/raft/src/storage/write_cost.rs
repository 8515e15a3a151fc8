//! Estimates the disk space that a command needs, in the log and when applied.

use crate::storage::db::TxnError;
use crate::storage::rows::{LatestRows, encoded};
use crate::types::inner_command;
use muster_core::access::AccessCommand;
use muster_core::config::{ConfigOp, NamespaceOp, ProposalOutcome};
use muster_core::migration::MigrationChange;
use muster_core::model::instance::{Metadata, Overlay, is_check_result_key};
use muster_core::persist::{
    CHUNK_PAGE, ChangeCommand, Command, MetadataEdit, RowChange, RowKey, UploadOp, apply,
};
use muster_core::rollout::{GuardedOp, PluginOp};

/// Bytes of the smallest page of the data file. Larger ones are powers of two.
const PAGE: u64 = 4 << 10;
/// Bytes of the branch pages and the allocator state that every commit writes.
const COMMIT_BYTES: u64 = 16 * PAGE;
/// Bytes that removing a chunk writes: its page is only dropped from a branch.
const CHUNK_REMOVAL_BYTES: u64 = 256;

/// Returns an upper estimate of the bytes that `command`, of `encoded_len` bytes, adds to the data file.
/// Pages that it frees do not count, because they are in use until it has committed.
pub(crate) fn estimate(
    rows: &LatestRows<'_>,
    command: &Command,
    encoded_len: usize,
) -> Result<u64, TxnError> {
    let mut bytes = COMMIT_BYTES + page_size_for(encoded_len);
    if let Command::Upload(UploadOp::Begin { chunks, .. }) = command {
        // Each will be a log entry and a row.
        bytes += u64::from(*chunks) * 2 * CHUNK_PAGE as u64;
    }
    for change in apply(rows, command)?.1 {
        bytes += match (&change, encoded(&change)?) {
            (_, (key, Some(value))) => page_size_for(key.len() + value.len()),
            (RowChange { key: RowKey::Chunk(..), .. }, _) => CHUNK_REMOVAL_BYTES,
            _ => PAGE,
        };
    }
    Ok(bytes)
}

/// Returns the page size for a value of `bytes`, allowing for one page of small neighbours.
fn page_size_for(bytes: usize) -> u64 {
    (bytes as u64 + PAGE).next_power_of_two()
}

/// Returns whether `command` may use the reserve: it removes data or permissions, or decides who gets calls.
/// The deletion of a configuration frees nothing, since the history keeps its content.
pub(crate) fn may_use_reserve(command: &Command) -> bool {
    inner_command(command).is_some_and(|command| removes(command) || steers_calls(command))
}

/// Returns whether `command` is the result of a check, or takes an instance out of service or back.
fn steers_calls(command: &Command) -> bool {
    let has_only_results = |metadata: &Metadata| metadata.iter().all(|(key, _)| is_check_result_key(key));
    match command {
        Command::BatchMetadata { edit: MetadataEdit::Put(metadata), .. }
        | Command::PatchOverlay { metadata: Some(metadata), .. }
        | Command::SetOverlay { overlay: Some(Overlay { metadata, .. }), .. } => has_only_results(metadata),
        command => matches!(
            command,
            Command::BatchMetadata { .. }
                | Command::PatchOverlay { .. }
                | Command::SetOverlay { .. }
                | Command::SetHealth { .. }
                | Command::RecordChecks(_)
                | Command::SetFacts { .. }
                | Command::FollowPrimary { .. }
                | Command::Primary { .. }
                | Command::Drain { .. }
                | Command::EndDrain { .. }
                | Command::Evacuate(_)
                | Command::EndEvacuation(_)
                | Command::DrainHost(_)
                | Command::EndHostDrain { .. }
                | Command::ReplaceUnchanged(_)
        ),
    }
}

fn removes(command: &Command) -> bool {
    match command {
        Command::Config(edit) => {
            matches!(edit.op, ConfigOp::Remove { .. } | ConfigOp::Purge { .. } | ConfigOp::Abort { .. })
        }
        Command::ConfigChange(change) => {
            matches!(
                &**change,
                ChangeCommand::Decide { decision, .. } if decision.outcome == ProposalOutcome::Aborted
            )
        }
        Command::Migration { change, .. } => matches!(**change, MigrationChange::End {}),
        Command::GuardedPlugin { op, .. } => {
            matches!(**op, GuardedOp::OnCandidate { op: PluginOp::RollBack { .. }, .. })
        }
        Command::RecordItems(record) => record.holder.is_none(),
        Command::Access(op) | Command::AccessKeepingRoles(op) => matches!(
            **op,
            AccessCommand::DeleteUser { .. }
                | AccessCommand::DeleteKey { .. }
                | AccessCommand::UnassignRole { .. }
                | AccessCommand::Revoke { .. }
        ),
        command => matches!(
            command,
            Command::DeregisterInstance { .. }
                | Command::DeleteService { .. }
                | Command::ForgetBases(_)
                | Command::ImportInstance { instance: None, .. }
                | Command::TrimHistory(_)
                | Command::RemoveCluster { .. }
                | Command::ReplaceCheck { settings: None, .. }
                | Command::BindCheck { check: None, .. }
                | Command::SetSwitch { .. }
                | Command::SetLabels { labels: None, .. }
                | Command::SetQuota { quota: None, .. }
                | Command::Namespace { op: NamespaceOp::Delete, .. }
                | Command::Upload(UploadOp::Abort { .. } | UploadOp::DropPiece { .. })
                | Command::Plugin {
                    op: PluginOp::RollBack { .. }
                        | PluginOp::SetDisabled { .. }
                        | PluginOp::Revoke(_)
                        | PluginOp::RevokeAll
                        | PluginOp::Unbind(_),
                    ..
                }
        ),
    }
}
