//! Storage of the Raft log and the vote.
//!
//! Appends and votes are durable before they are reported to openraft: each is one transaction with one
//! fsync. Purges are not synced: the prefix rule (see [`db`](crate::storage::db)) ensures that an entry is
//! only lost together with the rows that replace it.
//!
//! An append returns before it is synced, so that the leader replicates meanwhile. Only replication reads
//! such entries: they are applied once they are durable here, so the rows are never ahead of the log. One
//! write runs at a time.
//!
//! The log in the file is never purged beyond the rows. openraft requests that while a snapshot is being
//! installed, which may still fail. Such a purge only hides the entries from the running Raft; the
//! transaction that installs the rows removes them.

use crate::schema::records::{EntryRecord, LogIdRecord, VoteRecord};
use crate::schema::tables::{LOG, meta};
use crate::storage::checksum;
use crate::storage::db::{Db, DbError, TxnError, blocking, decode, encode, get_applied, get_meta, put_meta};
use crate::storage::entry_sizes::EntrySizes;
use crate::storage::log_cache::LogCache;
use crate::types::{Entry, LogId, TypeConfig, Vote};
use openraft::storage::{IOFlushed, RaftLogStorage};
use openraft::{LogState, OptionalSend, RaftLogReader};
use parking_lot::{Mutex, MutexGuard};
use redb::{Durability, ReadTransaction, ReadableTable, WriteTransaction};
use std::collections::VecDeque;
use std::fmt::Debug;
use std::io;
use std::ops::{Bound, RangeBounds};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;

/// Small enough for heartbeats to interleave on a slow link.
const REPLICATION_BATCH_BYTES: usize = 512 << 10;
/// Log growth after which the existing log is measured. The log may exceed its size limit by this much per
/// start.
const MEASURE_AFTER_BYTES: u64 = 256 << 10;
/// A member whose write takes this long stops acting as if it could store entries.
pub(crate) const MAX_DISK_STALL: Duration = Duration::from_secs(3);

/// The state of the latest durable write.
#[derive(Debug, Default)]
enum WriteState {
    #[default]
    Done,
    Running {
        since: Instant,
        /// The first entry that it appends, if any.
        first_index: Option<u64>,
    },
    /// Final: Raft stops, and the file is reopened.
    Failed(String),
}

/// The log and the vote of this node. Clones share their state.
#[derive(Clone, Debug)]
pub(crate) struct LogStore {
    db: Arc<Db>,
    /// Commit index to be written with the next append, which costs no fsync of its own.
    committed: Arc<Mutex<Option<LogIdRecord>>>,
    /// The highest commit index in a durable write that has begun.
    written_commit: Arc<AtomicU64>,
    last_write_duration: Arc<Mutex<Duration>>,
    /// The last entry that Raft has purged, which the file may still have.
    purged: Arc<Mutex<Option<LogId>>>,
    write_state: watch::Sender<WriteState>,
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
            written_commit: Arc::default(),
            last_write_duration: Arc::default(),
            purged: Arc::default(),
            write_state: watch::Sender::default(),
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

    /// Returns whether a write has been in progress for several seconds.
    pub(crate) fn is_stalled(&self) -> bool {
        matches!(
            *self.write_state.borrow(),
            WriteState::Running { since, .. } if since.elapsed() > MAX_DISK_STALL
        )
    }

    /// Returns how long a durable write takes, judging by the last one and by the one in progress.
    pub(crate) fn write_latency(&self) -> Duration {
        let running = match *self.write_state.borrow() {
            WriteState::Running { since, .. } => since.elapsed(),
            WriteState::Done | WriteState::Failed(_) => Duration::ZERO,
        };
        running.max(*self.last_write_duration.lock())
    }

    /// Returns the error of a write that has failed.
    pub(crate) fn failure(&self) -> Option<String> {
        match &*self.write_state.borrow() {
            WriteState::Failed(reason) => Some(reason.clone()),
            WriteState::Done | WriteState::Running { .. } => None,
        }
    }

    /// Returns whether the file says that entry `index` is committed, or will after the write in progress.
    pub(crate) fn records_commit(&self, index: u64) -> bool {
        self.written_commit.load(Ordering::Acquire) >= index
    }

    /// Durably records that the `applied` entry is committed. An error is reported by [`LogStore::failure`].
    ///
    /// This does not reserve the file, because Raft would stand still if it appended meanwhile.
    pub(crate) async fn sync_commit(&self, applied: LogId) {
        self.written_commit.fetch_max(applied.index, Ordering::AcqRel);
        let record = move |txn: &WriteTransaction| advance_commit(txn, applied.into());
        if let Err(error) = blocking(&self.db, move |db| db.write_file(Durability::Immediate, record)).await {
            // A write that is in progress gets an error too, and reports it when it ends.
            self.write_state.send_modify(|state| {
                if matches!(state, WriteState::Done) {
                    *state = WriteState::Failed(error.to_string());
                }
            });
        }
    }

    /// Waits until no write is in progress. Fails if one has failed.
    pub(crate) async fn wait_until_idle(&self) -> io::Result<()> {
        self.wait_for_write(|_| true).await
    }

    /// Waits while a write is in progress whose first index `is_awaited`.
    async fn wait_for_write(&self, is_awaited: impl Fn(Option<u64>) -> bool) -> io::Result<()> {
        let mut state = self.write_state.subscribe();
        let state = state.wait_for(
            |state| !matches!(state, WriteState::Running { first_index, .. } if is_awaited(*first_index)),
        );
        match &*state.await.map_err(io::Error::other)? {
            WriteState::Failed(reason) => Err(io::Error::other(reason.clone())),
            WriteState::Done | WriteState::Running { .. } => Ok(()),
        }
    }

    /// Waits for the previous write, and reserves the file for [`LogStore::write`].
    async fn begin_write(&self, first_index: Option<u64>) -> io::Result<()> {
        self.wait_until_idle().await?;
        self.write_state.send_replace(WriteState::Running { since: Instant::now(), first_index });
        Ok(())
    }

    /// Runs `work` in a durable transaction, after [`LogStore::begin_write`].
    async fn write(
        &self,
        work: impl FnOnce(&WriteTransaction) -> Result<(), TxnError> + Send + 'static,
    ) -> io::Result<()> {
        let started = Instant::now();
        let written = blocking(&self.db, move |db| db.write_file(Durability::Immediate, work)).await;
        *self.last_write_duration.lock() = started.elapsed();
        self.write_state.send_replace(match &written {
            Ok(()) => WriteState::Done,
            Err(error) => WriteState::Failed(error.to_string()),
        });
        written.map_err(io::Error::other)
    }

    async fn read<T: Send + 'static>(
        &self,
        work: impl FnOnce(&ReadTransaction) -> Result<T, TxnError> + Send + 'static,
    ) -> io::Result<T> {
        blocking(&self.db, move |db| db.read_file(work)).await.map_err(io::Error::other)
    }

    fn unwritten_commit(&self) -> Option<LogIdRecord> {
        *self.committed.lock()
    }

    fn purged(&self) -> MutexGuard<'_, Option<LogId>> {
        self.purged.lock()
    }

    /// Returns the entries of `range` once they are durable.
    async fn read_durable(&self, range: (Bound<u64>, Bound<u64>), limit: usize) -> io::Result<Vec<Entry>> {
        self.wait_for_write(|first| first.is_some_and(|first| (Bound::Unbounded, range.1).contains(&first)))
            .await?;
        if let Some(cached) = self.cache.get(range, limit) {
            return Ok(cached);
        }
        let purged = self.purged().map(|id| id.index);
        let hidden = purged.filter(|purged| (range.0, Bound::Unbounded).contains(purged));
        let range = (hidden.map_or(range.0, Bound::Excluded), range.1);
        self.read(move |txn| entries(txn, range, limit)).await
    }
}

impl RaftLogReader<TypeConfig> for LogStore {
    /// Reads the entries to apply.
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> io::Result<Vec<Entry>> {
        self.read_durable((range.start_bound().cloned(), range.end_bound().cloned()), usize::MAX).await
    }

    /// Reads the entries to replicate.
    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<Entry>> {
        let range = (Bound::Included(start), Bound::Excluded(end));
        match self.cache.get(range, REPLICATION_BATCH_BYTES) {
            Some(cached) => Ok(cached),
            None => self.read_durable(range, REPLICATION_BATCH_BYTES).await,
        }
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        Ok(self.read(|txn| get_meta::<VoteRecord>(txn, meta::VOTE)).await?.map(Into::into))
    }
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<TypeConfig>> {
        self.wait_until_idle().await?;
        let state = self.read(log_state).await?;
        let purged = *self.purged();
        Ok(LogState {
            last_purged_log_id: state.last_purged_log_id.max(purged),
            last_log_id: state.last_log_id.max(purged),
        })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        let record = VoteRecord::from(vote);
        self.begin_write(None).await?;
        self.write(move |txn| put_meta(txn, meta::VOTE, &record)).await
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> io::Result<()> {
        *self.committed.lock() = committed.map(Into::into);
        Ok(())
    }

    async fn read_committed(&mut self) -> io::Result<Option<LogId>> {
        let committed = match self.unwritten_commit() {
            Some(committed) => Some(committed),
            None => self.read(|txn| get_meta::<LogIdRecord>(txn, meta::COMMITTED)).await?,
        };
        Ok(committed.map(Into::into))
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<TypeConfig>) -> io::Result<()>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries: Vec<Entry> = entries.into_iter().collect();
        let encoded = entries.iter().map(encode_entry).collect::<Result<Vec<_>, _>>();
        let encoded = encoded.map_err(|error| io::Error::other(self.db.annotate(error)))?;
        self.begin_write(encoded.first().map(|(index, _)| *index)).await?;
        self.sizes.append(encoded.iter().map(|(index, bytes)| (*index, bytes.len())).collect());
        self.cache.append(entries.into_iter().zip(encoded.iter().map(|(_, bytes)| bytes.len())).collect());
        let log = self.clone();
        let committed = self.unwritten_commit();
        self.written_commit.fetch_max(committed.map_or(0, |id| id.index), Ordering::AcqRel);
        #[allow(clippy::disallowed_methods, reason = "Raft gets its error, and stopping Raft waits for it")]
        tokio::spawn(async move {
            callback.io_completed(log.write(move |txn| insert(txn, &encoded, committed)).await);
        });
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> io::Result<()> {
        let since = last.map_or(0, |last| last.index + 1);
        self.begin_write(None).await?;
        self.write(move |txn| Ok(txn.open_table(LOG)?.retain_in(since.., |_, _| false)?)).await?;
        self.sizes.truncate(since);
        self.cache.truncate(since);
        Ok(())
    }

    async fn purge(&mut self, upto: LogId) -> io::Result<()> {
        let remove = move |txn: &WriteTransaction| {
            let applied = get_applied(txn)?;
            let is_applied = applied.last.is_some_and(|last| last.index >= upto.index);
            if is_applied { purge(txn, upto.into()) } else { Ok(()) }
        };
        self.wait_until_idle().await?;
        // Flushes first: dirty rows would be replayed from these entries.
        blocking(&self.db, move |db| db.write(Durability::None, remove)).await.map_err(io::Error::other)?;
        *self.purged() = Some(upto);
        self.sizes.purge(upto.index);
        self.cache.purge(upto.index);
        Ok(())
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

/// Returns the index of `entry`, and the value to store under it.
fn encode_entry(entry: &Entry) -> Result<(u64, Vec<u8>), TxnError> {
    let index = entry.log_id.index;
    let bytes = encode(&EntryRecord::from(entry.clone()), || format!("log entry {index}"))?;
    Ok((index, checksum::attach(&index.to_le_bytes(), &bytes)))
}

/// Writes encoded `entries` and the commit index.
fn insert(
    txn: &WriteTransaction,
    entries: &[(u64, Vec<u8>)],
    committed: Option<LogIdRecord>,
) -> Result<(), TxnError> {
    // The installation of a snapshot may have overtaken this write.
    let purged = get_meta::<LogIdRecord>(txn, meta::PURGED)?.map(|id| id.index);
    let mut log = txn.open_table(LOG)?;
    for (index, bytes) in entries.iter().filter(|(index, _)| Some(*index) > purged) {
        log.insert(index, bytes.as_slice())?;
    }
    committed.map_or(Ok(()), |committed| advance_commit(txn, committed))
}

/// Stores the commit index, unless a concurrent write has stored a higher one.
fn advance_commit(txn: &WriteTransaction, committed: LogIdRecord) -> Result<(), TxnError> {
    if get_meta::<LogIdRecord>(txn, meta::COMMITTED)?.is_none_or(|stored| stored.index < committed.index) {
        put_meta(txn, meta::COMMITTED, &committed)?;
    }
    Ok(())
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
