//! Crash recovery before Raft starts.

use crate::schema::records::{AppliedRecord, LogIdRecord, MembershipRecord};
use crate::schema::tables::{LOG, META, meta};
use crate::state::apply::apply;
use crate::state::change_feed::{ChangeFeed, CommittedChanges};
use crate::state::initial_rows::InitialRows;
use crate::storage::db::{Db, DbError, TxnError, get_applied, get_meta, put_meta};
use crate::storage::log_store::{entries, log_state};
use crate::storage::snapshot;
use openraft::EntryPayload;
use redb::{Durability, ReadableTableMetadata};
use std::ops::Bound;
use std::sync::Arc;

const REPLAY_BATCH_BYTES: usize = 4 << 20;

/// Replays the log, seeds the observer, and returns the naming rows.
pub(crate) fn recover(db: &Arc<Db>, node: u64, feed: &ChangeFeed) -> Result<InitialRows, DbError> {
    catch_up(db, node)?;
    feed.seed(db)?;
    InitialRows::read(db, feed)
}

/// Applies the committed entries that the rows lack.
///
/// Raft would do the same at startup, but would send the changes to the channel, which has no reader until
/// `open` returns. This way the initial rows contain every acknowledged write, and the channel only later
/// ones.
pub(crate) fn catch_up(db: &Arc<Db>, node: u64) -> Result<(), DbError> {
    let applied = db.read(get_applied)?;
    let next = applied.last.map_or(0, |last| last.index + 1);
    if let Some(end) = committed(db, node, &applied, next)? {
        apply_until(db, end)?;
    }
    Ok(())
}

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

/// Applies log entries up to `end` and returns their changes.
pub(crate) fn apply_until(db: &Arc<Db>, end: u64) -> Result<Vec<CommittedChanges>, DbError> {
    let mut committed = Vec::new();
    let mut next = applied_index(db)?.map_or(0, |last| last + 1);
    while next <= end {
        let range = (Bound::Included(next), Bound::Included(end));
        let batch = db.read(|txn| entries(txn, range, REPLAY_BATCH_BYTES))?;
        let Some(last) = batch.last().map(|entry| entry.log_id.index) else { break };
        tracing::info!(from = next, to = last, "replaying log entries");
        committed.extend(apply(db, batch, &|_| true)?.committed);
        next = last + 1;
    }
    Ok(committed)
}

/// Returns the last applied index.
pub(crate) fn applied_index(db: &Db) -> Result<Option<u64>, DbError> {
    Ok(db.read(get_applied)?.last.map(|last| last.index))
}

/// Returns the last entry known to be committed. For the only voter, that is the last entry of its log.
fn committed(db: &Arc<Db>, node: u64, applied: &AppliedRecord, next: u64) -> Result<Option<u64>, DbError> {
    let recorded = db.read(|txn| get_meta::<LogIdRecord>(txn, meta::COMMITTED))?.map(|id| id.index);
    let memberships = memberships(db, applied, next)?;
    let is_sole_voter = memberships.iter().all(|membership| membership.is_only_voter(node));
    if memberships.is_empty() || !is_sole_voter {
        return Ok(recorded);
    }
    Ok(db.read(log_state)?.last_log_id.map(|id| id.index))
}

/// Returns every membership that may be in effect: the applied one and those of unapplied entries.
fn memberships(db: &Arc<Db>, applied: &AppliedRecord, next: u64) -> Result<Vec<MembershipRecord>, DbError> {
    let mut found = Vec::new();
    if *applied.membership.membership() != MembershipRecord::default() {
        found.push(applied.membership.membership().clone());
    }
    let range = (Bound::Included(next), Bound::Unbounded);
    for entry in db.read(|txn| entries(txn, range, usize::MAX))? {
        if let EntryPayload::Membership(membership) = &entry.payload {
            found.push(membership.into());
        }
    }
    Ok(found)
}
