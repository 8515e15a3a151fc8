//! Applying entries to the rows.
//!
//! Entries that openraft hands over together are applied together: the rows and the id of the last applied entry change at
//! once, in memory ([`late`](crate::storage::write_back)) and later in the file, so that no entry is ever applied twice or half. None of that is
//! durable by itself (no second fsync): should a crash take it back, then the id goes back with the rows and the entries, which
//! are durable in the log, are applied again.

use crate::membership::identity;
use crate::schema::records::StoredMembershipRecord;
use crate::state::change_feed::Committed;
use crate::state::quarantine::{self, Quarantined};
use crate::storage::db::{Db, DbError, TxnError};
use crate::storage::rows::{LatestRows, OpenRows};
use crate::storage::write_back::{Applying, Turn};
use crate::types::{Applied, Batch, Entry};
use muster_core::persist::{Change, RowKey};
use openraft::EntryPayload;

/// Selects the rows whose changes are published. Other changes are dropped early to reuse their memory.
type Heard<'a> = &'a dyn Fn(&RowKey) -> bool;

#[derive(Debug, Default)]
pub(crate) struct Outcome {
    /// One response per entry.
    pub(crate) applied: Vec<Applied>,
    /// The entries that changed rows.
    pub(crate) committed: Vec<Committed>,
    quarantined: Vec<Quarantined>,
}

/// Applies committed `entries` together, and logs the commands that cannot be applied.
pub(crate) fn apply(db: &Db, entries: Vec<Entry>, heard: Heard<'_>) -> Result<Outcome, DbError> {
    let turn = db.turn();
    let outcome = db.rows(|latest| Effect::of(latest, entries, heard))?.take_place(db, &turn)?;
    drop(turn);
    if !outcome.quarantined.is_empty() {
        quarantine::report(&outcome.quarantined);
        db.count_quarantined()?;
    }
    Ok(outcome)
}

/// The effects of entries, computed but not yet visible.
#[derive(Debug)]
struct Effect {
    new: Applying,
    /// Old membership, new membership and entry index.
    memberships: Vec<(StoredMembershipRecord, StoredMembershipRecord, u64)>,
    outcome: Outcome,
}

impl Effect {
    fn of(latest: &LatestRows<'_>, entries: Vec<Entry>, heard: Heard<'_>) -> Result<Self, TxnError> {
        let (mut outcome, mut memberships) = (Outcome::default(), Vec::new());
        let mut state = latest.applied()?;
        let mut rows = OpenRows::new(latest);
        for entry in entries {
            state.last = Some(entry.log_id.into());
            let (applied, changes) = match entry.payload {
                EntryPayload::Blank => Default::default(),
                EntryPayload::Normal(batch) => {
                    run(&mut rows, entry.log_id.index, &batch, heard, &mut outcome.quarantined)?
                }
                EntryPayload::Membership(membership) => {
                    let after = StoredMembershipRecord::new(entry.log_id, &membership);
                    let before = std::mem::replace(&mut state.membership, after.clone());
                    memberships.push((before, after, entry.log_id.index));
                    Default::default()
                }
            };
            outcome.applied.push(applied);
            if !changes.is_empty() {
                outcome.committed.push(Committed { index: entry.log_id.index, changes });
            }
        }
        Ok(Self { new: rows.finish(state)?, memberships, outcome })
    }

    fn take_place(self, db: &Db, turn: &Turn<'_>) -> Result<Outcome, DbError> {
        let Self { new, memberships, outcome } = self;
        if memberships.is_empty() && outcome.quarantined.is_empty() {
            db.apply(turn, new)?;
        } else {
            db.write_late(turn, Some(new), |txn| {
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
fn run(
    rows: &mut OpenRows<'_>,
    index: u64,
    batch: &Batch,
    heard: Heard<'_>,
    quarantined: &mut Vec<Quarantined>,
) -> Result<(Applied, Vec<Change>), TxnError> {
    let mut applied = Applied::default();
    let mut all = Vec::new();
    for (number, encoded) in batch.commands.iter().enumerate() {
        let ran = match encoded.decode() {
            Ok(command) => rows.run(&command)?,
            Err(error) => Err(format!("unknown to this release: {error}")),
        };
        applied.replies.push(match ran {
            Ok((reply, changes)) => {
                all.extend(changes.into_iter().filter(|change| heard(&change.key)));
                Ok(reply)
            }
            Err(reason) => {
                quarantined.push(Quarantined::new(index, number, encoded, reason.clone()));
                Err(reason)
            }
        });
    }
    Ok((applied, all))
}
