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
//! Up to [`MOST`] commands are stored, truncated to [`MOST_BYTES`] with [`MOST_REASON`] bytes of the reason.
//! Further ones are only logged and counted.

use crate::schema::tables::{QUARANTINE, meta};
use crate::storage::db::{Db, Txn, TxnError, decode, encode, get_meta, put_meta};
use crate::types::EncodedCommand;
use redb::{ReadTransaction, ReadableTable, WriteTransaction};
use serde::{Deserialize, Serialize};

/// Maximum number of stored commands.
pub(crate) const MOST: u64 = 1_000;
/// Maximum stored size of a command.
pub(crate) const MOST_BYTES: usize = 64 << 10;
/// Maximum stored size of a reason.
pub(crate) const MOST_REASON: usize = 1 << 10;

/// A committed command that was not applied.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Quarantined {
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

/// Storage error while reading or clearing the quarantine.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct QuarantineError {
    /// File and cause.
    pub message: String,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct LedgerRecord {
    kept: u64,
    not_kept: u64,
    /// Index of the last entry with a command that was not stored.
    last_not_kept: u64,
}

impl Quarantined {
    pub(crate) fn new(index: u64, number: usize, command: &EncodedCommand, reason: String) -> Self {
        Self {
            index,
            number: u32::try_from(number).unwrap_or(u32::MAX),
            bytes: command.size() as u64,
            reason: first(&reason, MOST_REASON),
            command: first(command.text(), MOST_BYTES),
        }
    }
}

fn first(text: &str, most: usize) -> String {
    text[..text.floor_char_boundary(most)].to_owned()
}

/// Stores `new`, up to the limit. Call in the transaction that skips them, so that a replay does not
/// duplicate them.
pub(crate) fn put(txn: &WriteTransaction, new: &[Quarantined]) -> Result<(), TxnError> {
    if new.is_empty() {
        return Ok(());
    }
    let mut ledger: LedgerRecord = get_meta(txn, meta::QUARANTINE)?.unwrap_or_default();
    let mut kept = txn.open_table(QUARANTINE)?;
    for one in new {
        if ledger.kept >= MOST {
            ledger.not_kept += 1;
            ledger.last_not_kept = one.index;
            continue;
        }
        let value = encode(one, || format!("quarantined command {} of log entry {}", one.number, one.index))?;
        kept.insert((one.index, one.number), value.as_slice())?;
        ledger.kept += 1;
    }
    drop(kept);
    put_meta(txn, meta::QUARANTINE, &ledger)
}

pub(crate) fn forget(txn: &WriteTransaction, index: u64) -> Result<(), TxnError> {
    let Some(mut ledger) = get_meta::<LedgerRecord>(txn, meta::QUARANTINE)? else { return Ok(()) };
    let mut kept = txn.open_table(QUARANTINE)?;
    kept.retain(|(entry, _), _| entry > index)?;
    ledger.kept = redb::ReadableTableMetadata::len(&kept)?;
    drop(kept);
    if ledger.last_not_kept <= index {
        ledger.not_kept = 0;
    }
    put_meta(txn, meta::QUARANTINE, &ledger)
}

/// Returns the number of quarantined commands, including those not stored.
pub(crate) fn count(txn: &impl Txn) -> Result<u64, TxnError> {
    let ledger: LedgerRecord = get_meta(txn, meta::QUARANTINE)?.unwrap_or_default();
    Ok(ledger.kept + ledger.not_kept)
}

/// Returns the stored commands in log order.
pub(crate) fn all(txn: &ReadTransaction) -> Result<Vec<Quarantined>, TxnError> {
    let kept = txn.open_table(QUARANTINE)?;
    let read = kept.iter()?.map(|entry| {
        let (key, value) = entry?;
        let (index, number) = key.value();
        decode(value.value(), || format!("quarantined command {number} of log entry {index}"))
    });
    read.collect()
}

pub(crate) fn report(new: &[Quarantined]) {
    for entry in new.chunk_by(|one, next| one.index == next.index) {
        let Some(Quarantined { index, number, reason, .. }) = entry.first() else { continue };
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
    /// Counts again, for [`Store::quarantined`].
    pub(crate) fn count_quarantined(&self) -> Result<u64, crate::storage::db::DbError> {
        let count = self.read(count)?;
        self.set_quarantined(count);
        Ok(count)
    }
}
