//! Applies log entries to the rows.
//!
//! A batch of entries is applied atomically: the rows and the last applied id change together, first in the
//! [`write_back`](crate::storage::write_back) cache and later in the file, so no entry is applied twice or in
//! part. This needs no fsync: if a crash loses the rows, it loses the id too, and the entries are replayed
//! from the durable log.

use crate::membership::identity;
use crate::schema::records::StoredMembershipRecord;
use crate::state::change_feed::CommittedChanges;
use crate::state::quarantine::{self, QuarantinedCommand};
use crate::storage::db::{Db, DbError, TxnError};
use crate::storage::rows::{LatestRows, StagedRows};
use crate::storage::write_back::{AppliedRows, ApplyGuard};
use crate::types::{BatchReplies, CommandBatch, Entry};
use muster_core::persist::{RowChange, RowKey};
use openraft::EntryPayload;

/// Selects the rows whose changes are published. Other changes are dropped early to reuse their memory.
type RowFilter<'a> = &'a dyn Fn(&RowKey) -> bool;

#[derive(Debug, Default)]
pub(crate) struct ApplyOutcome {
    /// One response per entry.
    pub(crate) replies: Vec<BatchReplies>,
    /// The entries that changed rows.
    pub(crate) committed: Vec<CommittedChanges>,
    quarantined: Vec<QuarantinedCommand>,
}

/// Applies committed `entries` together, and logs the commands that cannot be applied.
pub(crate) fn apply(db: &Db, entries: Vec<Entry>, filter: RowFilter<'_>) -> Result<ApplyOutcome, DbError> {
    let guard = db.lock_apply();
    let outcome = db.rows(|latest| StagedApply::new(latest, entries, filter))?.commit(db, &guard)?;
    drop(guard);
    if !outcome.quarantined.is_empty() {
        quarantine::report(&outcome.quarantined);
        db.count_quarantined()?;
    }
    Ok(outcome)
}

/// The effects of entries, computed but not yet visible.
#[derive(Debug)]
struct StagedApply {
    new: AppliedRows,
    /// Old membership, new membership and entry index.
    memberships: Vec<(StoredMembershipRecord, StoredMembershipRecord, u64)>,
    outcome: ApplyOutcome,
}

impl StagedApply {
    fn new(latest: &LatestRows<'_>, entries: Vec<Entry>, filter: RowFilter<'_>) -> Result<Self, TxnError> {
        let mut outcome = ApplyOutcome::default();
        let mut memberships = Vec::new();
        let mut state = latest.applied()?;
        let mut rows = StagedRows::new(latest);
        for entry in entries {
            state.last = Some(entry.log_id.into());
            let (applied, changes) = match entry.payload {
                EntryPayload::Blank => Default::default(),
                EntryPayload::Normal(batch) => {
                    run_batch(&mut rows, entry.log_id.index, &batch, filter, &mut outcome.quarantined)?
                }
                EntryPayload::Membership(membership) => {
                    let after = StoredMembershipRecord::new(entry.log_id, &membership);
                    let before = std::mem::replace(&mut state.membership, after.clone());
                    memberships.push((before, after, entry.log_id.index));
                    Default::default()
                }
            };
            outcome.replies.push(applied);
            if !changes.is_empty() {
                outcome.committed.push(CommittedChanges { index: entry.log_id.index, changes });
            }
        }
        Ok(Self { new: rows.finish(state)?, memberships, outcome })
    }

    fn commit(self, db: &Db, guard: &ApplyGuard<'_>) -> Result<ApplyOutcome, DbError> {
        let Self { new, memberships, outcome } = self;
        if memberships.is_empty() && outcome.quarantined.is_empty() {
            db.apply(guard, new)?;
        } else {
            db.flush_with(guard, Some(new), |txn| {
                for (before, after, index) in &memberships {
                    identity::retire(txn, before.membership(), after.membership(), *index)?;
                }
                quarantine::put(txn, &outcome.quarantined)
            })?;
        }
        Ok(outcome)
    }
}

/// Runs the commands of an entry in order. A command that cannot run is skipped and added to `quarantined`.
fn run_batch(
    rows: &mut StagedRows<'_>,
    index: u64,
    batch: &CommandBatch,
    filter: RowFilter<'_>,
    quarantined: &mut Vec<QuarantinedCommand>,
) -> Result<(BatchReplies, Vec<RowChange>), TxnError> {
    let mut replies = BatchReplies::default();
    let mut published = Vec::new();
    for (number, encoded) in batch.commands.iter().enumerate() {
        let result = match encoded.decode() {
            Ok(command) => rows.run(&command)?,
            Err(error) => Err(format!("unknown to this release: {error}")),
        };
        replies.replies.push(match result {
            Ok((reply, changes)) => {
                published.extend(changes.into_iter().filter(|change| filter(&change.key)));
                Ok(reply)
            }
            Err(reason) => {
                quarantined.push(QuarantinedCommand::new(index, number, encoded, reason.clone()));
                Err(reason)
            }
        });
    }
    Ok((replies, published))
}
