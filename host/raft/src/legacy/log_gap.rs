//! Closes a gap between the rows and the log.

use crate::schema::records::LogIdRecord;
use crate::schema::tables::{LOG, META, meta};
use crate::storage::db::{Db, DbError, TxnError, get_applied, get_meta, put_meta};
use crate::storage::snapshot;
use redb::{Durability, ReadableTableMetadata};

/// Repairs a log that was purged beyond the rows, as older releases left it when a snapshot
/// failed to install.
///
/// The member stops claiming the missing entries, so the leader sends them again. That is safe: it needed the
/// snapshot, so a majority had committed the snapshot's last entry without it. Entries after the gap are
/// different, as it may have acknowledged them: then the file is corrupt.
pub(crate) fn close_gap(db: &Db, node: u64) -> Result<(), DbError> {
    let applied = db.read(get_applied)?;
    let Some(purged) = db.read(|txn| get_meta::<LogIdRecord>(txn, meta::PURGED))? else { return Ok(()) };
    let applied_index = applied.last.map(|last| last.index);
    if Some(purged.index) <= applied_index {
        return Ok(());
    }
    db.write(Durability::Immediate, |txn| {
        if !txn.open_table(LOG)?.is_empty()? || applied.membership.membership().is_only_voter(node) {
            return Err(TxnError::Corrupt(format!(
                "entries up to {} are neither in the log nor in the rows",
                purged.index
            )));
        }
        for key in [meta::PURGED, meta::COMMITTED] {
            match applied.last {
                Some(last) => put_meta(txn, key, &last)?,
                None => drop(txn.open_table(META)?.remove(key)?),
            }
        }
        snapshot::invalidate(txn)
    })?;
    tracing::warn!(
        purged = purged.index,
        applied = applied_index,
        "a snapshot was not installed; fetching it again"
    );
    Ok(())
}
