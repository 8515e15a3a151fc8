//! Applying entries to the rows.
//!
//! Entries that openraft hands over together are applied together: the rows and the id of the last applied entry change at
//! once, in memory ([`late`](crate::late)) and later in the file, so that no entry is ever applied twice or half. None of that is
//! durable by itself (no second fsync): should a crash take it back, then the id goes back with the rows and the entries, which
//! are durable in the log, are applied again.
//!
//! # Speculation
//!
//! What an entry does depends on nothing but the entries before it. So that is worked out while the disk and the other members are
//! waited for, and put aside: nobody sees it. It counts only if this very entry is committed, and comes to the very rows that it was
//! worked out on. Otherwise it is dropped.

use crate::db::{Db, DbError, TxnError, blocking};
use crate::feed::{Committed, Feed};
use crate::identity;
use crate::late::{Applying, Turn};
use crate::quarantine::{self, Quarantined};
use crate::records::{LogIdRecord, StoredMembershipRecord};
use crate::rows::{LatestRows, OpenRows};
use crate::types::{Applied, Batch, Entry};
use muster_core::persist::{Change, RowKey};
use openraft::EntryPayload;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Commands of an entry from which on speculating saves more time than handing it to another thread takes.
const WORTH_A_THREAD: usize = 8;

/// Whether somebody hears of a row. Changes of all others are dropped at once, and the next command has their memory.
type Heard<'a> = &'a dyn Fn(&RowKey) -> bool;

/// What applying entries came to.
#[derive(Debug, Default)]
pub(crate) struct Outcome {
    /// an answer for each entry
    pub(crate) applied: Vec<Applied>,
    /// the entries that changed something
    pub(crate) committed: Vec<Committed>,
    /// the commands that were passed over
    quarantined: Vec<Quarantined>,
}

/// Applies what Raft commits, with what it has speculated. Clones are the same.
#[derive(Clone, Debug)]
pub(crate) struct Applier {
    db: Arc<Db>,
    feed: Feed,
    speculation: Arc<Speculation>,
}

impl Applier {
    pub(crate) fn new(db: Arc<Db>, feed: Feed) -> Self {
        Self { db, feed, speculation: Arc::default() }
    }

    /// Begins to work out what `entry` does, which is not committed yet. Nobody waits for that but who applies entries.
    pub(crate) fn speculate(&self, entry: Entry) {
        if matches!(&entry.payload, EntryPayload::Normal(batch) if batch.commands.len() >= WORTH_A_THREAD) {
            let Self { db, feed, speculation } = self.clone();
            tokio::task::spawn_blocking(move || speculation.prepare(&db, entry, &|key| feed.wants(key)));
        }
    }

    /// Applies `entries`, which are committed.
    pub(crate) async fn apply(&self, entries: Vec<Entry>) -> Result<Outcome, DbError> {
        let (feed, speculation) = (self.feed.clone(), self.speculation.clone());
        blocking(&self.db, move |db| speculation.apply(db, entries, &|key| feed.wants(key))).await
    }
}

/// Applies `entries` where Raft does not run. Everything that changes is in the answer.
pub(crate) fn apply(db: &Db, entries: Vec<Entry>) -> Result<Outcome, DbError> {
    Speculation::default().apply(db, entries, &|_| true)
}

/// What one entry would do.
#[derive(Debug, Default)]
struct Speculation(Mutex<Option<Effect>>);

impl Speculation {
    fn effect(&self, _: &Turn<'_>) -> MutexGuard<'_, Option<Effect>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Works out what `entry` does, if it is the next one for the rows.
    fn prepare(&self, db: &Db, entry: Entry, heard: Heard<'_>) {
        let turn = db.turn();
        let effect = db.rows(|latest| {
            let is_next = latest.applied()?.last.is_some_and(|last| last.index + 1 == entry.log_id.index);
            is_next.then(|| Effect::of(latest, vec![entry], heard)).transpose()
        });
        // What fails now fails again when it is applied, and is said then.
        *self.effect(&turn) = effect.ok().flatten();
    }

    /// Applies `entries` together, and tells of the commands that cannot be.
    fn apply(&self, db: &Db, entries: Vec<Entry>, heard: Heard<'_>) -> Result<Outcome, DbError> {
        let turn = db.turn();
        let prepared = self.effect(&turn).take();
        let effect = db.rows(|latest| {
            // An id names an entry and all before it.
            let span = (latest.applied()?.last, entries.last().map(|entry| entry.log_id.into()));
            match prepared {
                Some(effect) if (effect.after, effect.new.applied.last) == span => Ok(effect),
                _ => Effect::of(latest, entries, heard),
            }
        })?;
        let outcome = effect.take_place(db, &turn)?;
        drop(turn);
        if !outcome.quarantined.is_empty() {
            quarantine::report(&outcome.quarantined);
            db.count_quarantined()?;
        }
        Ok(outcome)
    }
}

/// What entries do, before any of it has happened.
#[derive(Debug)]
struct Effect {
    /// the last entry in the rows that they found
    after: Option<LogIdRecord>,
    new: Applying,
    /// before, after, and the index of the entry
    memberships: Vec<(StoredMembershipRecord, StoredMembershipRecord, u64)>,
    outcome: Outcome,
}

impl Effect {
    fn of(latest: &LatestRows<'_>, entries: Vec<Entry>, heard: Heard<'_>) -> Result<Self, TxnError> {
        let (mut outcome, mut memberships) = (Outcome::default(), Vec::new());
        let mut state = latest.applied()?;
        let (after, mut rows) = (state.last, OpenRows::new(latest));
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
        Ok(Self { after, new: rows.finish(state)?, memberships, outcome })
    }

    fn take_place(self, db: &Db, turn: &Turn<'_>) -> Result<Outcome, DbError> {
        let Self { new, memberships, outcome, .. } = self;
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

/// Runs the commands of the entry at `index`, in order: each sees what those before it have written. One that cannot
/// be run is passed over, and goes to `quarantined`.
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
            Err(error) => Err(format!("this release does not know it: {error}")),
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::db::Verify;
    use crate::tables::row_key;
    use crate::types::{EncodedCommand, LogId};
    use muster_core::config::{Namespace, NamespaceAct};
    use muster_core::persist::{Command, Reply};
    use openraft::CommittedLeaderId;
    use tempfile::TempDir;

    const ALL: Heard<'_> = &|_| true;

    /// Declares the namespace `id`.
    fn entry(term: u64, index: u64, id: &str) -> Entry {
        let act = NamespaceAct::Create(Namespace { name: id.into(), description: None });
        let commands = vec![EncodedCommand::new(&Command::Namespace { id: id.into(), act }).unwrap()];
        let log_id = LogId::new(CommittedLeaderId::new(term, 1), index);
        Entry { log_id, payload: EntryPayload::Normal(Batch { commands }) }
    }

    /// Rows with the first entry, and what `next` would do to them.
    fn speculated(next: Entry) -> (TempDir, Db, Speculation) {
        let folder = tempfile::tempdir().unwrap();
        let (db, _) = Db::open(&folder.path().join("muster.redb"), Some(1), Verify::Never).unwrap();
        apply(&db, vec![entry(1, 1, "first")]).unwrap();
        let speculation = Speculation::default();
        speculation.prepare(&db, next, ALL);
        (folder, db, speculation)
    }

    fn declared(db: &Db) -> Vec<&'static str> {
        let is_there = |id: &&str| db.row(&row_key(&RowKey::Namespace((*id).into()))).unwrap().is_some();
        ["a", "b"].into_iter().filter(is_there).collect()
    }

    #[test]
    fn what_was_speculated_is_seen_by_nobody_until_it_is_committed_and_is_not_worked_out_again() {
        let (_folder, db, speculation) = speculated(entry(1, 2, "a"));
        db.settle().unwrap();
        assert!(declared(&db).is_empty());
        let outcome = speculation.apply(&db, vec![entry(1, 2, "a")], &|_| panic!("once more")).unwrap();
        assert_eq!((declared(&db), outcome.committed[0].changes.len()), (vec!["a"], 1));
    }

    #[test]
    fn an_entry_that_another_leader_replaces_leaves_nothing() {
        let (_folder, db, speculation) = speculated(entry(1, 2, "a"));
        speculation.apply(&db, vec![entry(2, 2, "b")], ALL).unwrap();
        assert_eq!(declared(&db), ["b"]);
    }

    #[test]
    fn entries_that_come_with_it_are_applied_too() {
        let (_folder, db, speculation) = speculated(entry(1, 2, "a"));
        let outcome = speculation.apply(&db, vec![entry(1, 2, "a"), entry(1, 3, "b")], ALL).unwrap();
        assert_eq!((declared(&db), outcome.applied.len()), (vec!["a", "b"], 2));
    }

    #[test]
    fn an_entry_sees_what_came_to_the_rows_since_it_was_appended() {
        for index in [2, 3] {
            let (_folder, db, speculation) = speculated(entry(1, index, "a"));
            apply(&db, vec![entry(1, 2, "a")]).unwrap();
            let outcome = speculation.apply(&db, vec![entry(1, index, "a")], ALL).unwrap();
            assert_eq!(outcome.applied[0].replies, [Ok(Reply::Exists)]);
        }
    }
}
