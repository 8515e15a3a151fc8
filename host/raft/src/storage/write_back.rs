//! Write-back cache for applied rows; `db` flushes it.
//!
//! Changes of many clients are scattered over the file and cost a page each. Flushing them together in key
//! order writes a hot page once, and leaves fewer pages for the log's fsync.
//!
//! Only performance depends on it. The log is durable and the file records what its rows contain
//! (`meta::APPLIED`), so `recover` replays the rest after a crash. Entries are purged only once a snapshot,
//! built from the file, covers them.

use crate::schema::records::AppliedRecord;
use crate::schema::tables::sequential_tag;
use crate::storage::db_error::TxnError;
use crate::storage::json_values::{Txn, get_applied};
use parking_lot::{Mutex, MutexGuard, RwLock, RwLockReadGuard};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};

/// Flushing this many takes tens of milliseconds and blocks other writes.
const MAX_DIRTY_PAGES: usize = 4_096;
/// Limit for keys and values. Also bounds the replay after a crash.
const MAX_DIRTY_BYTES: usize = 2 << 20;
/// Bytes of rows that fill a page.
const PAGE: usize = 4 << 10;
/// Includes the page's share of branch pages.
const DISK_BYTES_PER_PAGE: u64 = 8 << 10;

/// Encoded rows by key; `None` marks a deletion.
pub(crate) type RowLayer = BTreeMap<Vec<u8>, Option<Vec<u8>>>;

/// The result of applying a batch of entries.
#[derive(Debug, Default)]
pub(crate) struct AppliedRows {
    pub(crate) rows: RowLayer,
    pub(crate) applied: AppliedRecord,
    /// Lower bound for history record numbers.
    pub(crate) oldest_history: u64,
}

#[derive(Debug)]
pub(crate) struct WriteBackCache {
    max_pages: usize,
    write_through: AtomicBool,
    apply_lock: Mutex<()>,
    dirty: RwLock<DirtyRows>,
}

/// Held while applying entries or flushing.
pub(crate) struct ApplyGuard<'a>(#[expect(dead_code, reason = "held as a guard")] MutexGuard<'a, ()>);

#[derive(Debug, Default)]
pub(crate) struct DirtyRows {
    pub(crate) rows: RowLayer,
    /// Number of rows that may each dirty a separate page.
    scattered: usize,
    /// Includes overwritten changes.
    bytes: usize,
    /// `None` if the file is up to date.
    pub(crate) applied: Option<AppliedRecord>,
    /// Lower bound for history record numbers.
    pub(crate) oldest_history: u64,
}

impl WriteBackCache {
    /// Sizes the cache so that a flush fits into the disk's `reserve` bytes.
    pub(crate) fn new(reserve: u64) -> Self {
        let limit = usize::try_from(reserve / 2 / DISK_BYTES_PER_PAGE)
            .map_or(MAX_DIRTY_PAGES, |limit| limit.min(MAX_DIRTY_PAGES));
        Self {
            max_pages: limit,
            write_through: AtomicBool::new(false),
            apply_lock: Mutex::default(),
            dirty: RwLock::default(),
        }
    }

    /// Returns whether write-through was newly enabled.
    pub(crate) fn set_write_through(&self, enabled: bool) -> bool {
        self.write_through.swap(enabled, Ordering::AcqRel) != enabled && enabled
    }

    pub(crate) fn apply_lock(&self) -> ApplyGuard<'_> {
        ApplyGuard(self.apply_lock.lock())
    }

    pub(crate) fn dirty(&self) -> RwLockReadGuard<'_, DirtyRows> {
        self.dirty.read()
    }

    /// Caches `new`, or returns it if it must be written now.
    pub(crate) fn add(&self, _: &ApplyGuard<'_>, new: AppliedRows) -> Option<AppliedRows> {
        let size =
            |(key, value): (&Vec<u8>, &Option<Vec<u8>>)| key.len() + value.as_ref().map_or(0, Vec::len);
        let bytes: usize = new.rows.iter().map(size).sum();
        let mut dirty = self.dirty.write();
        let bytes = dirty.bytes + bytes;
        let pages = dirty.scattered + new.rows.len() + bytes / PAGE;
        if pages > self.max_pages || bytes > MAX_DIRTY_BYTES || self.write_through.load(Ordering::Acquire) {
            return Some(new);
        }
        for (key, value) in new.rows {
            let is_scattered = sequential_tag(&key).is_none();
            let is_new = dirty.rows.insert(key, value).is_none();
            dirty.scattered += usize::from(is_scattered && is_new);
        }
        dirty.bytes = bytes;
        dirty.applied = Some(new.applied);
        dirty.oldest_history = new.oldest_history;
        None
    }

    pub(crate) fn clear(&self, _: &ApplyGuard<'_>) {
        let cleared = std::mem::take(&mut *self.dirty.write());
        // Free outside the lock.
        drop(cleared);
    }
}

impl DirtyRows {
    /// Returns the applied state, including dirty rows.
    pub(crate) fn applied(&self, txn: &impl Txn) -> Result<AppliedRecord, TxnError> {
        self.applied.clone().map_or_else(|| get_applied(txn), Ok)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::schema::tables::row_key;
    use muster_core::persist::RowKey;

    #[test]
    fn cache_is_bounded() {
        let cache = WriteBackCache::new(u64::MAX);
        let add = |value: Vec<u8>| {
            let rows = RowLayer::from([(b"key".to_vec(), Some(value))]);
            cache.add(&cache.apply_lock(), AppliedRows { rows, ..AppliedRows::default() }).is_none()
        };
        assert!((0..MAX_DIRTY_BYTES / "key1".len()).all(|_| add(vec![1])) && !add(vec![2]));
        cache.clear(&cache.apply_lock());
        assert!(cache.dirty().applied.is_none() && add(vec![3]) && !add(vec![4; MAX_DIRTY_BYTES]));
        assert_eq!(cache.dirty().rows[&b"key"[..]], Some(vec![3]));
        assert!(
            cache.set_write_through(true) && !cache.set_write_through(true) && !add(vec![5]),
            "write-through caches nothing"
        );
        assert!(!cache.set_write_through(false) && add(vec![6]));
        assert!(WriteBackCache::new(4 << 20).max_pages < 500);
    }

    /// Returns how many 400-byte changes fit into a cache of 100 pages.
    fn dirty(key: impl Fn(u64) -> RowKey) -> usize {
        let cache = WriteBackCache::new(100 * 2 * DISK_BYTES_PER_PAGE);
        let is_cached = |number: &u64| {
            let rows = RowLayer::from([(row_key(&key(*number)), Some(vec![0; 400]))]);
            cache.add(&cache.apply_lock(), AppliedRows { rows, ..AppliedRows::default() }).is_none()
        };
        (0..10_000).take_while(is_cached).count()
    }

    #[test]
    fn capacity_is_counted_in_pages() {
        assert!((90..=100).contains(&dirty(|number| RowKey::Namespace(number.to_string()))));
        assert!((900..=1_024).contains(&dirty(RowKey::HistoryContent)), "adjacent rows share pages");
        assert!((900..=1_024).contains(&dirty(|_| RowKey::Switches)), "an overwritten row counts once");
    }
}
