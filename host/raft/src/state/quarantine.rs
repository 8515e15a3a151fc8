//! Quarantine for committed commands that cannot be applied.
//!
//! A command is quarantined if this release cannot decode it, applying it panics, or its result cannot be
//! encoded. The rows stay unchanged, all other commands are applied, and the proposer gets
//! [`ProposeError::Quarantined`](crate::ProposeError::Quarantined). Storage errors still stop the node.
//!
//! # Divergence
//!
//! Members of one release decide identically, because decoding and applying read only the command and the
//! rows. An older member may quarantine a command that newer ones apply, and **its rows then differ from
//! theirs**. A leader rejects commands that it does not know, so this requires a newer leader.
//!
//! The command cannot be applied later, since other commands may have superseded it. The member is repaired,
//! and its records dropped, by a snapshot from the leader: either because it lags far enough, or because an
//! operator upgrades it and starts it with an empty data directory at its old address.
//!
//! If all members quarantined the command, their rows are equal and the write did not happen.
//! `clearQuarantine` then clears the alert.
//!
//! # Limits
//!
//! Up to [`MAX_QUARANTINED`] commands are stored, truncated to [`MAX_COMMAND_BYTES`] with
//! [`MAX_REASON_BYTES`] bytes of the reason. Further ones are only logged and counted.

use crate::schema::tables::{QUARANTINE, meta};
use crate::storage::db::{Db, Txn, TxnError, decode, encode, get_meta, put_meta};
use crate::types::EncodedCommand;
use redb::{ReadTransaction, ReadableTable, WriteTransaction};
use serde::{Deserialize, Serialize};

/// Maximum number of stored commands.
pub(crate) const MAX_QUARANTINED: u64 = 1_000;
/// Maximum stored size of a command.
pub(crate) const MAX_COMMAND_BYTES: usize = 64 << 10;
/// Maximum stored size of a reason.
pub(crate) const MAX_REASON_BYTES: usize = 1 << 10;

/// A committed command that was not applied.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuarantinedCommand {
    /// Index of its entry in the log.
    pub index: u64,
    /// Position of the command in its entry, from 0.
    pub number: u32,
    /// Full size of the command.
    pub bytes: u64,
    /// Why it was not applied.
    pub reason: String,
    /// The command as it is in the log: JSON, cut after 64 KiB.
    pub command: String,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct QuarantineCounts {
    #[serde(rename = "kept")]
    stored: u64,
    #[serde(rename = "not_kept")]
    dropped: u64,
    /// Index of the last entry with a command that was not stored.
    #[serde(rename = "last_not_kept")]
    last_dropped: u64,
}

impl QuarantinedCommand {
    pub(crate) fn new(index: u64, number: usize, command: &EncodedCommand, reason: String) -> Self {
        let text = command.text();
        Self {
            index,
            number: u32::try_from(number).unwrap_or(u32::MAX),
            bytes: command.size() as u64,
            reason: reason[..reason.floor_char_boundary(MAX_REASON_BYTES)].to_owned(),
            command: text[..text.floor_char_boundary(MAX_COMMAND_BYTES)].to_owned(),
        }
    }
}

/// Stores `new`, up to the limit. Call in the transaction that skips them, so that a replay does not
/// duplicate them.
pub(crate) fn put(txn: &WriteTransaction, new: &[QuarantinedCommand]) -> Result<(), TxnError> {
    if new.is_empty() {
        return Ok(());
    }
    let mut counts: QuarantineCounts = get_meta(txn, meta::QUARANTINE)?.unwrap_or_default();
    let mut stored = txn.open_table(QUARANTINE)?;
    for command in new {
        if counts.stored >= MAX_QUARANTINED {
            counts.dropped += 1;
            counts.last_dropped = command.index;
            continue;
        }
        let value = encode(command, || {
            format!("quarantined command {} of log entry {}", command.number, command.index)
        })?;
        stored.insert((command.index, command.number), value.as_slice())?;
        counts.stored += 1;
    }
    drop(stored);
    put_meta(txn, meta::QUARANTINE, &counts)
}

pub(crate) fn remove_up_to(txn: &WriteTransaction, index: u64) -> Result<(), TxnError> {
    let Some(mut counts) = get_meta::<QuarantineCounts>(txn, meta::QUARANTINE)? else { return Ok(()) };
    let mut stored = txn.open_table(QUARANTINE)?;
    stored.retain(|(entry, _), _| entry > index)?;
    counts.stored = redb::ReadableTableMetadata::len(&stored)?;
    drop(stored);
    if counts.last_dropped <= index {
        counts.dropped = 0;
    }
    put_meta(txn, meta::QUARANTINE, &counts)
}

/// Returns the number of quarantined commands, including those not stored.
pub(crate) fn count(txn: &impl Txn) -> Result<u64, TxnError> {
    let counts: QuarantineCounts = get_meta(txn, meta::QUARANTINE)?.unwrap_or_default();
    Ok(counts.stored + counts.dropped)
}

/// Returns the stored commands in log order.
pub(crate) fn all(txn: &ReadTransaction) -> Result<Vec<QuarantinedCommand>, TxnError> {
    let stored = txn.open_table(QUARANTINE)?;
    let read = stored.iter()?.map(|entry| {
        let (key, value) = entry?;
        let (index, number) = key.value();
        decode(value.value(), || format!("quarantined command {number} of log entry {index}"))
    });
    read.collect()
}

pub(crate) fn report(new: &[QuarantinedCommand]) {
    for entry in new.chunk_by(|command, next| command.index == next.index) {
        let Some(QuarantinedCommand { index, number, reason, .. }) = entry.first() else { continue };
        tracing::error!(
            index,
            command = number,
            commands = entry.len(),
            reason,
            "committed commands cannot be applied and are in quarantine; they changed no rows. \
             Inspect them with `muster raft status`. If members run different releases, upgrade this \
             one and run `muster raft rebuild`"
        );
    }
}

impl Db {
    /// Recounts the quarantined commands and caches the result for [`Store::quarantined`].
    pub(crate) fn count_quarantined(&self) -> Result<u64, crate::storage::db::DbError> {
        let count = self.read(count)?;
        self.set_quarantined(count);
        Ok(count)
    }
}
