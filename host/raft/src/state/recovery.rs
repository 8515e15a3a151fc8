//! Crash recovery before Raft starts.

use crate::schema::records::{AppliedRecord, LogIdRecord, MembershipRecord};
use crate::schema::tables::meta;
use crate::state::apply::apply;
use crate::state::change_feed::{ChangeFeed, CommittedChanges};
use crate::state::initial_rows::InitialRows;
use crate::storage::db::{Db, DbError, get_applied, get_meta};
use crate::storage::log_store::{entries, log_state};
use openraft::EntryPayload;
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
