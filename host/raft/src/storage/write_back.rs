//! Rows that were changed and are not in the file yet. The file writes them: see `db`.
//!
//! A changed row costs a page of the file, and what hundreds of clients change lies all over it. So entries are applied to
//! memory first, and what they changed is written together, in the order of the keys, before it becomes much: a page that many
//! changes hit is written once, and the log, which everybody waits for, shares its fsync with fewer of them.
//!
//! Nothing depends on it but time. The log holds every entry of these rows, durably, and what the rows in the file contain
//! is in the file, too ([`meta::APPLIED`]): after a crash the rest is applied again, as `recover` does for a transaction that a
//! crash took back. An entry leaves the log only when a snapshot has its rows, and that is made of the file.

use crate::schema::records::AppliedRecord;
use crate::schema::tables::{meta, numbered};
use crate::storage::db_error::TxnError;
use crate::storage::json_values::{Txn, get_meta};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError, RwLock, RwLockReadGuard};

/// Pages of the file that may wait to be changed. To write them takes tens of milliseconds, in which nothing else is written.
const MOST_PAGES: usize = 4_096;
/// Bytes of keys and values of the changes that wait at most. It bounds what a start applies again, too.
const MOST_BYTES: usize = 2 << 20;
/// Bytes of rows that fill a page.
const PAGE: usize = 4 << 10;
/// Bytes of the file that a page may take, with its part of those above.
const COST: u64 = 8 << 10;

/// Rows as they are stored, by key; none where one was removed.
pub(crate) type Layer = BTreeMap<Vec<u8>, Option<Vec<u8>>>;

/// What entries that were applied together have left.
#[derive(Debug, Default)]
pub(crate) struct Applying {
    pub(crate) rows: Layer,
    /// what all rows contain with these
    pub(crate) applied: AppliedRecord,
    /// no record of the past has a lower number
    pub(crate) oldest_past: u64,
}

/// See the module.
#[derive(Debug)]
pub(crate) struct Late {
    /// pages that may wait
    most: usize,
    /// nothing may wait at the moment
    hurries: AtomicBool,
    turn: Mutex<()>,
    waiting: RwLock<Waiting>,
}

/// Held by who applies entries or writes what is late.
pub(crate) struct Turn<'a>(#[expect(dead_code, reason = "ends with it")] MutexGuard<'a, ()>);

#[derive(Debug, Default)]
pub(crate) struct Waiting {
    pub(crate) rows: Layer,
    /// how many of them may have a page of their own
    scattered: usize,
    /// of all changes, also of those that a later one has replaced
    bytes: usize,
    /// what all rows contain with these; none where the file says it
    pub(crate) applied: Option<AppliedRecord>,
    /// no record of the past has a lower number
    pub(crate) oldest_past: u64,
}

impl Late {
    /// Of a file that has this reserve of bytes on its disk: what waits has to find room when nothing else does.
    pub(crate) fn within(reserve: u64) -> Self {
        let most = usize::try_from(reserve / 2 / COST).map_or(MOST_PAGES, |most| most.min(MOST_PAGES));
        Self { most, hurries: AtomicBool::new(false), turn: Mutex::default(), waiting: RwLock::default() }
    }

    /// Says whether the disk is short of room: then rows are written at once. Answers whether that is new.
    pub(crate) fn hurry(&self, is_short: bool) -> bool {
        self.hurries.swap(is_short, Ordering::AcqRel) != is_short && is_short
    }

    /// Waits until nobody else has it.
    pub(crate) fn turn(&self) -> Turn<'_> {
        Turn(self.turn.lock().unwrap_or_else(PoisonError::into_inner))
    }

    pub(crate) fn waiting(&self) -> RwLockReadGuard<'_, Waiting> {
        self.waiting.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// Takes `new` over; gives it back where it is to be written.
    pub(crate) fn add(&self, _: &Turn<'_>, new: Applying) -> Option<Applying> {
        let size =
            |(key, value): (&Vec<u8>, &Option<Vec<u8>>)| key.len() + value.as_ref().map_or(0, Vec::len);
        let bytes: usize = new.rows.iter().map(size).sum();
        let mut waiting = self.waiting.write().unwrap_or_else(PoisonError::into_inner);
        let bytes = waiting.bytes + bytes;
        let pages = waiting.scattered + new.rows.len() + bytes / PAGE;
        if pages > self.most || bytes > MOST_BYTES || self.hurries.load(Ordering::Acquire) {
            return Some(new);
        }
        for (key, value) in new.rows {
            let is_apart = numbered(&key).is_none();
            let is_new = waiting.rows.insert(key, value).is_none();
            waiting.scattered += usize::from(is_apart && is_new);
        }
        waiting.bytes = bytes;
        waiting.applied = Some(new.applied);
        waiting.oldest_past = new.oldest_past;
        None
    }

    /// Nothing waits any more.
    pub(crate) fn forget(&self, _: &Turn<'_>) {
        let gone = std::mem::take(&mut *self.waiting.write().unwrap_or_else(PoisonError::into_inner));
        // after the lock: it takes a moment
        drop(gone);
    }
}

impl Waiting {
    /// What all rows contain.
    pub(crate) fn applied(&self, txn: &impl Txn) -> Result<AppliedRecord, TxnError> {
        match &self.applied {
            Some(applied) => Ok(applied.clone()),
            None => Ok(get_meta(txn, meta::APPLIED)?.unwrap_or_default()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::schema::tables::row_key;
    use muster_core::persist::RowKey;

    #[test]
    fn what_waits_is_bounded() {
        let late = Late::within(u64::MAX);
        let add = |value: Vec<u8>| {
            let rows = Layer::from([(b"key".to_vec(), Some(value))]);
            late.add(&late.turn(), Applying { rows, ..Applying::default() }).is_none()
        };
        assert!((0..MOST_BYTES / "key1".len()).all(|_| add(vec![1])) && !add(vec![2]));
        late.forget(&late.turn());
        assert!(late.waiting().applied.is_none() && add(vec![3]) && !add(vec![4; MOST_BYTES]));
        assert_eq!(late.waiting().rows[&b"key"[..]], Some(vec![3]));
        assert!(late.hurry(true) && !late.hurry(true) && !add(vec![5]), "there is no room later");
        assert!(!late.hurry(false) && add(vec![6]));
        assert!(Late::within(4 << 20).most < 500);
    }

    /// How many changes of about 400 bytes wait, where the disk has room for 100 pages.
    fn waiting(key: impl Fn(u64) -> RowKey) -> usize {
        let late = Late::within(100 * 2 * COST);
        let waits = |number: &u64| {
            let rows = Layer::from([(row_key(&key(*number)), Some(vec![0; 400]))]);
            late.add(&late.turn(), Applying { rows, ..Applying::default() }).is_none()
        };
        (0..10_000).take_while(waits).count()
    }

    #[test]
    fn rows_wait_by_the_pages_that_they_may_take() {
        assert!((90..=100).contains(&waiting(|number| RowKey::Namespace(number.to_string()))));
        assert!((900..=1_024).contains(&waiting(RowKey::PastText)), "neighbours");
        assert!((900..=1_024).contains(&waiting(|_| RowKey::Switches)), "the same one again");
    }
}
