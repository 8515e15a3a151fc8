//! Write-back cache for applied rows; `db` flushes it.
//!
//! Changes of many clients are scattered over the file and cost a page each. Flushing them together in key
//! order writes a hot page once, and leaves fewer pages for the log's fsync.
//!
//! Only performance depends on it. The log is durable and the file records what its rows contain
//! ([`meta::APPLIED`]), so `recover` replays the rest after a crash. Entries are purged only once a snapshot,
//! built from the file, covers them.

use crate::schema::records::AppliedRecord;
use crate::schema::tables::{meta, numbered};
use crate::storage::db_error::TxnError;
use crate::storage::json_values::{Txn, get_meta};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError, RwLock, RwLockReadGuard};

/// Flushing this many takes tens of milliseconds and blocks other writes.
const MOST_PAGES: usize = 4_096;
/// Limit for keys and values. Also bounds the replay after a crash.
const MOST_BYTES: usize = 2 << 20;
/// Bytes of rows that fill a page.
const PAGE: usize = 4 << 10;
/// Includes the page's share of branch pages.
const COST: u64 = 8 << 10;

/// Encoded rows by key; `None` marks a deletion.
pub(crate) type Layer = BTreeMap<Vec<u8>, Option<Vec<u8>>>;

/// The result of applying a batch of entries.
#[derive(Debug, Default)]
pub(crate) struct Applying {
    pub(crate) rows: Layer,
    pub(crate) applied: AppliedRecord,
    /// Lower bound for history record numbers.
    pub(crate) oldest_past: u64,
}

#[derive(Debug)]
pub(crate) struct Late {
    most: usize,
    hurries: AtomicBool,
    turn: Mutex<()>,
    waiting: RwLock<Waiting>,
}

/// Held while applying entries or flushing.
pub(crate) struct Turn<'a>(#[expect(dead_code, reason = "held as a guard")] MutexGuard<'a, ()>);

#[derive(Debug, Default)]
pub(crate) struct Waiting {
    pub(crate) rows: Layer,
    /// Number of rows that may each dirty a separate page.
    scattered: usize,
    /// Includes overwritten changes.
    bytes: usize,
    /// `None` if the file is up to date.
    pub(crate) applied: Option<AppliedRecord>,
    /// Lower bound for history record numbers.
    pub(crate) oldest_past: u64,
}

impl Late {
    /// Sizes the cache so that a flush fits into the disk's `reserve` bytes.
    pub(crate) fn within(reserve: u64) -> Self {
        let most = usize::try_from(reserve / 2 / COST).map_or(MOST_PAGES, |most| most.min(MOST_PAGES));
        Self { most, hurries: AtomicBool::new(false), turn: Mutex::default(), waiting: RwLock::default() }
    }

    /// Returns whether write-through was newly enabled.
    pub(crate) fn hurry(&self, is_short: bool) -> bool {
        self.hurries.swap(is_short, Ordering::AcqRel) != is_short && is_short
    }

    pub(crate) fn turn(&self) -> Turn<'_> {
        Turn(self.turn.lock().unwrap_or_else(PoisonError::into_inner))
    }

    pub(crate) fn waiting(&self) -> RwLockReadGuard<'_, Waiting> {
        self.waiting.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// Caches `new`, or returns it if it must be written now.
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

    pub(crate) fn forget(&self, _: &Turn<'_>) {
        let gone = std::mem::take(&mut *self.waiting.write().unwrap_or_else(PoisonError::into_inner));
        // Free outside the lock.
        drop(gone);
    }
}

impl Waiting {
    /// Returns the applied state, including dirty rows.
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

    /// Returns how many 400-byte changes fit into a cache of 100 pages.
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
