//! Storage of the Raft log and the vote.
//!
//! Appends and votes are durable before they are reported to openraft: each is one transaction with one
//! fsync. Purges are not synced: the prefix rule (see [`db`](crate::storage::db)) ensures that an entry is
//! only lost together with the rows that replace it.
//!
//! The log in the file is never purged beyond the rows. openraft requests that while a snapshot is being
//! installed, which may still fail. Such a purge only hides the entries from the running Raft; the
//! transaction that installs the rows removes them.

use crate::schema::records::{AppliedRecord, EntryRecord, LogIdRecord, VoteRecord};
use crate::schema::tables::{LOG, meta};
use crate::storage::checksum;
use crate::storage::db::{Db, DbError, TxnError, blocking, decode, encode, get_meta, put_meta};
use crate::storage::log_cache::LogCache;
use crate::types::{Entry, LogId, StorageError, StorageIOError, TypeConfig, Vote};
use openraft::storage::{LogFlushed, RaftLogStorage};
use openraft::{AnyError, LogState, OptionalSend, RaftLogReader};
use parking_lot::{Mutex, MutexGuard};
use redb::{Durability, ReadTransaction, ReadableTable, WriteTransaction};
use std::collections::VecDeque;
use std::fmt::Debug;
use std::ops::{Bound, RangeBounds};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::time::Instant;

/// Small enough for heartbeats to interleave on a slow link.
const REPLICATION_BATCH_BYTES: usize = 512 << 10;
/// Log growth after which the existing log is measured. The log may exceed its size limit by this much per
/// start.
const MEASURE_AFTER_BYTES: u64 = 256 << 10;

/// The log and the vote of this node. Clones share their state.
#[derive(Clone, Debug)]
pub(crate) struct LogStore {
    db: Arc<Db>,
    /// Commit index to be written with the next append. It only saves a restarted member from waiting for the
    /// leader, which is not worth a transaction.
    committed: Arc<Mutex<Option<LogIdRecord>>>,
    /// The last entry that Raft has purged, which the file may still have.
    purged: Arc<Mutex<Option<LogId>>>,
    write_started: Arc<Mutex<Option<Instant>>>,
    sizes: Arc<EntrySizes>,
    /// Whether `sizes` includes the entries from before this start.
    is_measured: Arc<AtomicBool>,
    cache: Arc<LogCache>,
}

impl LogStore {
    pub(crate) fn new(db: Arc<Db>) -> Self {
        Self {
            db,
            committed: Arc::default(),
            purged: Arc::default(),
            write_started: Arc::default(),
            sizes: Arc::default(),
            is_measured: Arc::default(),
            cache: Arc::default(),
        }
    }

    /// Measures the existing log once. This reads all of it, so it is deferred until the log has grown by
    /// [`MEASURE_AFTER_BYTES`].
    pub(crate) async fn measure(&self) -> Result<(), DbError> {
        if self.is_measured.load(Ordering::Relaxed) || self.sizes.bytes_after(None) < MEASURE_AFTER_BYTES {
            return Ok(());
        }
        let sizes = blocking(&self.db, |db| {
            db.read_file(|txn| {
                let log = txn.open_table(LOG)?;
                let size = |entry: Result<_, redb::StorageError>| {
                    let (index, value): (redb::AccessGuard<'_, u64>, redb::AccessGuard<'_, &[u8]>) = entry?;
                    Ok((index.value(), value.value().len()))
                };
                log.iter()?.map(size).collect::<Result<VecDeque<_>, TxnError>>()
            })
        });
        self.sizes.prepend(sizes.await?);
        self.is_measured.store(true, Ordering::Relaxed);
        Ok(())
    }

    pub(crate) fn sizes(&self) -> &EntrySizes {
        &self.sizes
    }

    pub(crate) fn current_write_duration(&self) -> Option<Duration> {
        self.write_started.lock().map(|since| since.elapsed())
    }

    /// Runs `work` in a durable transaction, tracking how long it blocks Raft.
    async fn write<T: Send + 'static>(
        &self,
        work: impl FnOnce(&WriteTransaction) -> Result<T, TxnError> + Send + 'static,
    ) -> Result<T, DbError> {
        let set = |since| *self.write_started.lock() = since;
        set(Some(Instant::now()));
        let written = blocking(&self.db, move |db| db.write_file(Durability::Immediate, work)).await;
        set(None);
        written
    }

    fn unwritten_commit(&self) -> Option<LogIdRecord> {
        *self.committed.lock()
    }

    fn purged(&self) -> MutexGuard<'_, Option<LogId>> {
        self.purged.lock()
    }

    async fn read_range(
        &self,
        range: (Bound<u64>, Bound<u64>),
        limit: usize,
    ) -> Result<Vec<Entry>, StorageError> {
        if let Some(cached) = self.cache.get(range, limit) {
            return Ok(cached);
        }
        let purged = self.purged().map(|id| id.index);
        let hidden = purged.filter(|purged| (range.0, Bound::Unbounded).contains(purged));
        let range = (hidden.map_or(range.0, Bound::Excluded), range.1);
        let read = blocking(&self.db, move |db| db.read_file(|txn| entries(txn, range, limit))).await;
        read.map_err(|error| StorageIOError::read_logs(any_error(&error)).into())
    }
}

impl RaftLogReader<TypeConfig> for LogStore {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> Result<Vec<Entry>, StorageError> {
        self.read_range((range.start_bound().cloned(), range.end_bound().cloned()), usize::MAX).await
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> Result<Vec<Entry>, StorageError> {
        self.read_range((Bound::Included(start), Bound::Excluded(end)), REPLICATION_BATCH_BYTES).await
    }
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Result<LogState<TypeConfig>, StorageError> {
        let read = blocking(&self.db, |db| db.read_file(log_state)).await;
        let state = read.map_err(|error| StorageIOError::read_logs(any_error(&error)))?;
        let purged = *self.purged();
        Ok(LogState {
            last_purged_log_id: state.last_purged_log_id.max(purged),
            last_log_id: state.last_log_id.max(purged),
        })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), StorageError> {
        let record = VoteRecord::from(vote);
        let saved = self.write(move |txn| put_meta(txn, meta::VOTE, &record)).await;
        saved.map_err(|error| StorageIOError::write_vote(any_error(&error)).into())
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, StorageError> {
        let read = blocking(&self.db, |db| db.read_file(|txn| get_meta::<VoteRecord>(txn, meta::VOTE))).await;
        let vote = read.map_err(|error| StorageIOError::read_vote(any_error(&error)))?;
        Ok(vote.map(Into::into))
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> Result<(), StorageError> {
        *self.committed.lock() = committed.map(Into::into);
        Ok(())
    }

    async fn read_committed(&mut self) -> Result<Option<LogId>, StorageError> {
        if let Some(committed) = self.unwritten_commit() {
            return Ok(Some(committed.into()));
        }
        let read =
            blocking(&self.db, |db| db.read_file(|txn| get_meta::<LogIdRecord>(txn, meta::COMMITTED))).await;
        let committed = read.map_err(|error| StorageIOError::read_logs(any_error(&error)))?;
        Ok(committed.map(Into::into))
    }

    async fn append<I>(&mut self, entries: I, callback: LogFlushed<TypeConfig>) -> Result<(), StorageError>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries: Vec<Entry> = entries.into_iter().collect();
        let committed = self.unwritten_commit();
        let written = self.write(move |txn| insert(txn, entries, committed)).await;
        let written = written.map_err(|error| StorageIOError::write_logs(any_error(&error)))?;
        self.sizes.append(written.iter().map(|(entry, bytes)| (entry.log_id.index, *bytes)).collect());
        self.cache.append(written);
        callback.log_io_completed(Ok(()));
        Ok(())
    }

    async fn truncate(&mut self, since: LogId) -> Result<(), StorageError> {
        let remove = move |txn: &WriteTransaction| {
            txn.open_table(LOG)?.retain_in(since.index.., |_, _| false)?;
            Ok(())
        };
        let result = self.write(remove).await;
        result.map_err(|error| StorageIOError::write_logs(any_error(&error)))?;
        self.sizes.truncate(since.index);
        self.cache.truncate(since.index);
        Ok(())
    }

    async fn purge(&mut self, upto: LogId) -> Result<(), StorageError> {
        let remove = move |txn: &WriteTransaction| {
            let applied: AppliedRecord = get_meta(txn, meta::APPLIED)?.unwrap_or_default();
            let is_applied = applied.last.is_some_and(|last| last.index >= upto.index);
            if is_applied { purge(txn, upto.into()) } else { Ok(()) }
        };
        // Flushes first: dirty rows would be replayed from these entries.
        let result = blocking(&self.db, move |db| db.write(Durability::None, remove)).await;
        result.map_err(|error| StorageIOError::write_logs(any_error(&error)))?;
        *self.purged() = Some(upto);
        self.sizes.purge(upto.index);
        self.cache.purge(upto.index);
        Ok(())
    }
}

/// Index and bytes of each entry in the log, in order.
#[derive(Debug, Default)]
pub(crate) struct EntrySizes(Mutex<VecDeque<(u64, usize)>>);

impl EntrySizes {
    fn lock(&self) -> MutexGuard<'_, VecDeque<(u64, usize)>> {
        self.0.lock()
    }

    /// Adds the entries of `found` that precede all appended ones.
    fn prepend(&self, mut found: VecDeque<(u64, usize)>) {
        let mut sizes = self.lock();
        found.retain(|(index, _)| sizes.front().is_none_or(|(first, _)| index < first));
        found.append(&mut sizes);
        *sizes = found;
    }

    fn append(&self, new: Vec<(u64, usize)>) {
        let mut sizes = self.lock();
        if let Some((first, _)) = new.first() {
            // A rewritten entry replaces the old one.
            let retained = sizes.partition_point(|(index, _)| index < first);
            sizes.truncate(retained);
        }
        sizes.extend(new);
    }

    fn truncate(&self, since: u64) {
        let mut sizes = self.lock();
        let retained = sizes.partition_point(|(index, _)| *index < since);
        sizes.truncate(retained);
    }

    fn purge(&self, upto: u64) {
        let mut sizes = self.lock();
        let purged = sizes.partition_point(|(index, _)| *index <= upto);
        sizes.drain(..purged);
    }

    /// Returns the total size of the entries after `index`.
    pub(crate) fn bytes_after(&self, index: Option<u64>) -> u64 {
        let sizes = self.lock();
        let newer = sizes.iter().rev().take_while(|(entry, _)| Some(*entry) > index);
        newer.map(|(_, bytes)| *bytes as u64).sum()
    }

    /// Returns the index to purge up to, so that at most `limit` bytes up to `end` remain.
    pub(crate) fn purge_point(&self, end: u64, limit: u64) -> Option<u64> {
        let sizes = self.lock();
        let mut retained = 0;
        let covered = sizes.iter().rev().filter(|(index, _)| *index <= end);
        let mut excess = covered.skip_while(|(_, bytes)| {
            retained += *bytes as u64;
            retained <= limit
        });
        excess.next().map(|(index, _)| *index)
    }
}

/// Returns the entries of `range` that fit into `limit` bytes, but at least one.
pub(crate) fn entries(
    txn: &ReadTransaction,
    range: (Bound<u64>, Bound<u64>),
    limit: usize,
) -> Result<Vec<Entry>, TxnError> {
    if is_empty(range) {
        return Ok(Vec::new());
    }
    let mut entries = Vec::new();
    let mut bytes = 0;
    for entry in txn.open_table(LOG)?.range(range)? {
        let (index, value) = entry?;
        bytes += value.value().len();
        if bytes > limit && !entries.is_empty() {
            break;
        }
        entries.push(decode_entry(index.value(), value.value())?);
    }
    Ok(entries)
}

/// Verifies and decodes the value stored under `index`.
pub(crate) fn decode_entry(index: u64, stored: &[u8]) -> Result<Entry, TxnError> {
    let name = || format!("log entry {index}");
    let payload = checksum::verify(&index.to_le_bytes(), stored, name)?;
    decode::<EntryRecord>(payload, name).map(Entry::from)
}

/// Removes the entries up to `upto`, which the rows of `txn` must contain.
pub(crate) fn purge(txn: &WriteTransaction, upto: LogIdRecord) -> Result<(), TxnError> {
    if get_meta::<LogIdRecord>(txn, meta::PURGED)?.is_none_or(|purged| purged.index < upto.index) {
        put_meta(txn, meta::PURGED, &upto)?;
    }
    txn.open_table(LOG)?.retain_in(..=upto.index, |_, _| false)?;
    Ok(())
}

pub(crate) fn log_state(txn: &ReadTransaction) -> Result<LogState<TypeConfig>, TxnError> {
    let purged = get_meta::<LogIdRecord>(txn, meta::PURGED)?.map(LogId::from);
    let last = match txn.open_table(LOG)?.last()? {
        Some((index, value)) => Some(decode_entry(index.value(), value.value())?.log_id),
        None => purged,
    };
    Ok(LogState { last_purged_log_id: purged, last_log_id: last })
}

/// Writes `entries` and the commit index. Returns the entries with their sizes.
fn insert(
    txn: &WriteTransaction,
    entries: Vec<Entry>,
    committed: Option<LogIdRecord>,
) -> Result<Vec<(Entry, usize)>, TxnError> {
    let mut log = txn.open_table(LOG)?;
    let mut written = Vec::with_capacity(entries.len());
    for entry in entries {
        let index = entry.log_id.index;
        let bytes = encode(&EntryRecord::from(entry.clone()), || format!("log entry {index}"))?;
        let bytes = checksum::attach(&index.to_le_bytes(), &bytes);
        log.insert(index, bytes.as_slice())?;
        written.push((entry, bytes.len()));
    }
    drop(log);
    if let Some(committed) = committed {
        put_meta(txn, meta::COMMITTED, &committed)?;
    }
    Ok(written)
}

/// redb rejects reversed ranges.
fn is_empty((start, end): (Bound<u64>, Bound<u64>)) -> bool {
    let first = match start {
        Bound::Included(first) => first,
        Bound::Excluded(before) => before.saturating_add(1),
        Bound::Unbounded => 0,
    };
    match end {
        Bound::Included(last) => last < first,
        Bound::Excluded(after) => after <= first,
        Bound::Unbounded => false,
    }
}

fn any_error(error: &DbError) -> AnyError {
    AnyError::new(error)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_track_append_truncate_and_purge() {
        let sizes = EntrySizes::default();
        sizes.append((1..=10).map(|index| (index, 100)).collect());
        assert_eq!(
            (sizes.bytes_after(None), sizes.bytes_after(Some(7)), sizes.bytes_after(Some(10))),
            (1_000, 300, 0)
        );
        assert_eq!(
            (sizes.purge_point(8, 250), sizes.purge_point(8, 800), sizes.purge_point(0, 0)),
            (Some(6), None, None)
        );
        sizes.truncate(9);
        sizes.append(vec![(8, 50), (9, 50)]);
        sizes.purge(3);
        assert_eq!(sizes.bytes_after(None), 4 * 100 + 2 * 50);
    }

    #[test]
    fn measured_and_appended_entries_count_once() {
        let sizes = EntrySizes::default();
        sizes.append(vec![(3, 1), (4, 1)]);
        sizes.prepend((1..=3).map(|index| (index, 100)).collect());
        assert_eq!((sizes.bytes_after(None), sizes.bytes_after(Some(2))), (202, 2));
    }
}
