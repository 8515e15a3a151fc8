//! The data file and its transactions.
//!
//! **The prefix rule:** transactions are serial, and a crash leaves the state after *some* transaction, no
//! earlier than the last one committed with [`Durability::Immediate`]. Log and rows share the file, so other
//! transactions can use [`Durability::None`] and skip the fsync: after a crash such a transaction is either
//! present, or missing together with all later ones.

mod flush;
mod open;

use crate::schema::tables::meta;
use crate::storage::corruption_marker::CorruptionFlag;
pub(crate) use crate::storage::db_error::{DbError, TxnError};
use crate::storage::file::CommitCounter;
pub(crate) use crate::storage::json_values::{Txn, decode, encode, get_applied, get_meta, put_meta};
use crate::storage::snapshot_files::SnapshotFiles;
use crate::storage::write_back::WriteBackCache;
use parking_lot::{Mutex, MutexGuard, RwLock};
use redb::{Database, Durability, ReadTransaction, ReadableDatabase, WriteTransaction};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// Size of redb's page cache, which uses nearly twice as much memory. Rows are read only at startup and when
/// they change, never by queries, so redb's default of 1 GiB would just grow with the file. A transaction can
/// dirty half of the cache, which covers most [`write_back`](crate::storage::write_back) flushes; beyond that
/// redb writes each page twice.
///
/// Unit tests disable the cache, so that their small files are read from disk like large ones.
const CACHE_BYTES: usize = if cfg!(test) { 0 } else { 16 << 20 };

/// The open file, shared by the log, the rows and the snapshots.
#[derive(Debug)]
pub(crate) struct Db {
    path: PathBuf,
    snapshot_files: SnapshotFiles,
    /// Detects that the file was replaced. `None` for other storage backends.
    file: Mutex<Option<FileId>>,
    /// `None` once closed.
    database: RwLock<Option<Database>>,
    corruption: CorruptionFlag,
    /// `None` once closed, or if the file is only inspected.
    commit_counter: Mutex<Option<CommitCounter>>,
    /// Cached number of quarantined commands.
    quarantined: AtomicU64,
    write_back: WriteBackCache,
}

impl Db {
    pub(crate) fn corruption(&self) -> &CorruptionFlag {
        &self.corruption
    }

    /// Fails once corruption has been found.
    fn ensure_intact(&self) -> Result<(), DbError> {
        match self.corruption.get() {
            Some(reason) => Err(DbError::Corrupt { path: self.path.clone(), reason: reason.to_string() }),
            None => Ok(()),
        }
    }

    fn commit_counter(&self) -> MutexGuard<'_, Option<CommitCounter>> {
        self.commit_counter.lock()
    }

    /// Returns whether the path still names the open file. Writes to a deleted file are lost on exit.
    pub(crate) fn is_in_place(&self) -> bool {
        let file = *self.file.lock();
        let Some(file) = file else { return true };
        match FileId::from_path(&self.path) {
            Ok(found) => found == file,
            Err(error) => error.kind() != io::ErrorKind::NotFound,
        }
    }

    /// Runs `work` in a write transaction and commits it; nothing is written when it fails.
    pub(crate) fn write<T>(
        &self,
        durability: Durability,
        work: impl FnOnce(&WriteTransaction) -> Result<T, TxnError>,
    ) -> Result<T, DbError> {
        self.flush()?;
        self.write_file(durability, work)
    }

    /// Like [`Db::write`], but does not flush the write-back cache. Not for rows.
    pub(crate) fn write_file<T>(
        &self,
        durability: Durability,
        work: impl FnOnce(&WriteTransaction) -> Result<T, TxnError>,
    ) -> Result<T, DbError> {
        self.with_database(|database| {
            let mut txn = database.begin_write()?;
            txn.set_durability(durability)?;
            let value = work(&txn)?;
            let number =
                matches!(durability, Durability::Immediate).then(|| count_commit(&txn)).transpose()?;
            txn.commit()?;
            if let Some((counter, number)) = self.commit_counter().as_mut().zip(number)
                && let Err(error) = counter.advance(number)
            {
                tracing::debug!(%error, "failed to update the commit counter");
            }
            Ok(value)
        })
    }

    /// Runs `work` on the state after the last commit.
    pub(crate) fn read<T>(
        &self,
        work: impl FnOnce(&ReadTransaction) -> Result<T, TxnError>,
    ) -> Result<T, DbError> {
        self.flush()?;
        self.read_file(work)
    }

    /// Like [`Db::read`], but does not flush the write-back cache. Not for rows.
    pub(crate) fn read_file<T>(
        &self,
        work: impl FnOnce(&ReadTransaction) -> Result<T, TxnError>,
    ) -> Result<T, DbError> {
        self.with_database(|database| work(&database.begin_read()?))
    }

    /// Returns a point-in-time view of the last commit.
    pub(crate) fn view(self: &Arc<Self>) -> Result<ReadView, DbError> {
        self.flush()?;
        let txn = self.with_database(|database| Ok(database.begin_read()?))?;
        Ok(ReadView { db: self.clone(), txn })
    }

    pub(crate) fn with_exclusive<T>(
        &self,
        work: impl FnOnce(&mut Database) -> Result<T, TxnError>,
    ) -> Result<T, DbError> {
        let mut database = self.database.write();
        match &mut *database {
            Some(database) => work(database).map_err(|error| self.annotate(error)),
            None => Err(DbError::Closed { path: self.path_text() }),
        }
    }

    /// Returns the file length, or 0 if unknown.
    pub(crate) fn bytes(&self) -> u64 {
        std::fs::metadata(&self.path).map_or(0, |file| file.len())
    }

    /// Waits for running calls, makes everything durable and closes the file. Later calls fail.
    pub(crate) fn close(&self) -> Result<(), DbError> {
        let flushed = self.flush();
        self.write_back.clear(&self.lock_apply());
        let database = self.database.write().take();
        let closed = database.map_or(Ok(()), Database::close).map_err(|error| self.annotate(error.into()));
        self.commit_counter().take();
        // Writes to a corrupt file fail, and the corruption is already reported.
        if self.corruption.get().is_some() { Ok(()) } else { closed.and(flushed) }
    }

    pub(crate) fn snapshot_files(&self) -> &SnapshotFiles {
        &self.snapshot_files
    }

    pub(crate) fn quarantined(&self) -> u64 {
        self.quarantined.load(Ordering::Relaxed)
    }

    pub(crate) fn set_quarantined(&self, count: u64) {
        self.quarantined.store(count, Ordering::Relaxed);
    }

    fn with_database<T>(&self, work: impl FnOnce(&Database) -> Result<T, TxnError>) -> Result<T, DbError> {
        self.ensure_intact()?;
        let database = self.database.read();
        match &*database {
            Some(database) => work(database).map_err(|error| self.annotate(error)),
            None => Err(DbError::Closed { path: self.path_text() }),
        }
    }

    /// Adds the name of the file to `error`.
    /// Every failed transaction passes here, so this is where corruption is recorded.
    pub(crate) fn annotate(&self, error: TxnError) -> DbError {
        let path = self.path_text();
        let error = match error {
            TxnError::Redb(source) => DbError::Redb { path, source },
            TxnError::Undecodable { item, reason } => DbError::Undecodable { path, item, reason },
            TxnError::Corrupt(reason) => {
                self.corruption.raise(&reason);
                DbError::Corrupt { path: self.path.clone(), reason }
            }
        };
        // A damaged page reaches redb as an I/O error.
        self.ensure_intact().err().unwrap_or(error)
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    fn path_text(&self) -> String {
        self.path.display().to_string()
    }
}

/// Increments the durable commit count in `txn` and returns it.
fn count_commit(txn: &WriteTransaction) -> Result<u64, TxnError> {
    let number = get_meta::<u64>(txn, meta::COMMITS)?.unwrap_or(0) + 1;
    put_meta(txn, meta::COMMITS, &number)?;
    Ok(number)
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct FileId {
    device: u64,
    inode: u64,
}

impl FileId {
    fn from_path(path: &Path) -> io::Result<Self> {
        let metadata = std::fs::metadata(path)?;
        Ok(Self { device: metadata.dev(), inode: metadata.ino() })
    }
}

/// A point-in-time view of the file.
#[derive(Debug)]
pub(crate) struct ReadView {
    db: Arc<Db>,
    txn: ReadTransaction,
}

impl ReadView {
    pub(crate) fn read<T>(
        &self,
        work: impl FnOnce(&ReadTransaction) -> Result<T, TxnError>,
    ) -> Result<T, DbError> {
        self.db.ensure_intact()?;
        work(&self.txn).map_err(|error| self.db.annotate(error))
    }
}

/// Runs `work` on the blocking thread pool.
pub(crate) async fn blocking<T: Send + 'static>(
    db: &Arc<Db>,
    work: impl FnOnce(&Arc<Db>) -> Result<T, DbError> + Send + 'static,
) -> Result<T, DbError> {
    let shared = db.clone();
    let result = tokio::task::spawn_blocking(move || work(&shared)).await;
    result
        .unwrap_or_else(|error| Err(DbError::Interrupted { path: db.path_text(), reason: error.to_string() }))
}
