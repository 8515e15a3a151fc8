//! The file: opening it, one transaction at a time, closing it.
//!
//! **The prefix rule**, on which everything else rests: transactions are strictly one after the other, and
//! what a crash leaves in the file is the state after *some* transaction, not before the last one that was
//! committed as [`Durability::Immediate`]. Log and rows are in the same file, so a transaction that need not
//! be durable by itself may be committed as [`Durability::None`], which costs no fsync: after a crash it is
//! either there or cleanly missing together with everything that came later.

mod settle;

use crate::copies::Copies;
pub(crate) use crate::db_error::{DbError, TxnError};
use crate::error::{OpenError, guarded};
use crate::file::{DataFile, empty_unfinished};
use crate::late::Late;
use crate::room::{Room, folder};
use crate::tables::{self, FIRST_FORMAT, FORMAT, META, meta};
pub(crate) use crate::values::{Txn, decode, encode, get_meta, put_meta};
use redb::{
    Database, Durability, ReadTransaction, ReadableDatabase, StorageBackend, TableHandle, WriteTransaction,
};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError, RwLock};

/// Bytes of the file kept in memory, each of which takes nearly two there. Rows are read from it when they change and at a
/// start, no query does: redb's own default of 1 GiB would only grow with the file. A transaction may change half of it; of a
/// larger one redb writes each page twice. That is enough for most of what [`late`](crate::late) lets wait.
const CACHE: usize = 16 << 20;

/// Size above which verifying a file takes long enough (about 50 ms) to log its progress.
const LOG_PROGRESS_ABOVE: u64 = 16 << 20;

/// Ids that are drawn are below this, so that every reader of JSON keeps all their digits.
const NODE_IDS: u64 = 1 << 53;

/// The open file, shared by the log, the rows and the snapshots.
#[derive(Debug)]
pub(crate) struct Db {
    path: PathBuf,
    copies: Copies,
    /// Which file that is; another one of this name is not ours. None where it is no file of the system's.
    file: Mutex<Option<FileId>>,
    /// none once closed
    database: RwLock<Option<Database>>,
    /// commands in quarantine, as they were last counted
    quarantined: AtomicU64,
    /// what rows of the file are about to become
    late: Late,
}

impl Db {
    /// Opens the file at `path`, or creates it. Answers whose file it is: that of `node`, or, where none is named,
    /// that of whoever wrote it. All page checksums are verified before anything is read or written.
    pub(crate) fn open(path: &Path, node: Option<u64>) -> Result<(Self, u64), OpenError> {
        empty_unfinished(path).map_err(|source| OpenError::Io { path: path.to_owned(), source })?;
        let database = open_database(path)?;
        // of an old file, too: who made it may have been killed just before this
        sync_directory(path)?;
        let db = Self {
            path: path.to_owned(),
            copies: Copies::beside(path),
            file: Mutex::new(FileId::of(path).ok()),
            database: RwLock::new(Some(database)),
            quarantined: AtomicU64::new(0),
            late: Late::within(Room::of(path).map_or(0, Room::reserve)),
        };
        let node = db.check_format(node)?;
        Ok((db, node))
    }

    /// Opens the file again after it failed: redb takes nothing more after an error of the system. Whoever shares this
    /// goes on with the new one.
    pub(crate) fn reopen(&self) -> Result<(), OpenError> {
        if !self.is_in_place() {
            return Err(OpenError::Gone { path: self.path.clone() });
        }
        let turn = self.turn();
        // The file may lack what they are the continuation of.
        self.late.forget(&turn);
        let mut database = self.database.write().unwrap_or_else(PoisonError::into_inner);
        // first: it holds the lock of the file
        drop(database.take());
        *database = Some(open_database(&self.path)?);
        drop(database);
        *self.file.lock().unwrap_or_else(PoisonError::into_inner) = FileId::of(&self.path).ok();
        Ok(())
    }

    /// Whether the file is still the one that is found under its name. What is written to one that was deleted is lost
    /// with the process.
    pub(crate) fn is_in_place(&self) -> bool {
        let file = *self.file.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(file) = file else { return true };
        match FileId::of(&self.path) {
            Ok(found) => found == file,
            Err(error) => error.kind() != io::ErrorKind::NotFound,
        }
    }

    /// Opens what `backend` holds, with all checksums checked. It has to be a file of ours. Answers whose it is.
    pub(crate) fn over(path: &Path, backend: impl StorageBackend) -> Result<(Self, u64), OpenError> {
        let database = Database::builder()
            .set_cache_size(CACHE)
            .set_check_integrity_on_open(true)
            .create_with_backend(backend)
            .map_err(|error| OpenError::from_redb(path, error))?;
        let db = Self {
            path: path.to_owned(),
            copies: Copies::beside(path),
            file: Mutex::new(None),
            database: RwLock::new(Some(database)),
            quarantined: AtomicU64::new(0),
            late: Late::within(0),
        };
        if !db.read(|txn| Ok(txn.list_tables()?.any(|table| table.name() == META.name())))? {
            let reason = "a database, but of another program".to_owned();
            return Err(OpenError::Corrupt { path: path.to_owned(), reason });
        }
        let node = db.check_format(None)?;
        Ok((db, node))
    }

    /// Runs `work` in a write transaction and commits it; nothing is written when it fails.
    pub(crate) fn write<T>(
        &self,
        durability: Durability,
        work: impl FnOnce(&WriteTransaction) -> Result<T, TxnError>,
    ) -> Result<T, DbError> {
        self.settle()?;
        self.write_file(durability, work)
    }

    /// [`Db::write`] for what has nothing to do with rows, some of which may be late.
    pub(crate) fn write_file<T>(
        &self,
        durability: Durability,
        work: impl FnOnce(&WriteTransaction) -> Result<T, TxnError>,
    ) -> Result<T, DbError> {
        self.with(|database| {
            let mut txn = database.begin_write()?;
            txn.set_durability(durability)?;
            let value = work(&txn)?;
            txn.commit()?;
            Ok(value)
        })
    }

    /// Runs `work` on the state after the last commit.
    pub(crate) fn read<T>(
        &self,
        work: impl FnOnce(&ReadTransaction) -> Result<T, TxnError>,
    ) -> Result<T, DbError> {
        self.settle()?;
        self.read_file(work)
    }

    /// [`Db::read`] for what has nothing to do with rows, some of which may be late.
    pub(crate) fn read_file<T>(
        &self,
        work: impl FnOnce(&ReadTransaction) -> Result<T, TxnError>,
    ) -> Result<T, DbError> {
        self.with(|database| work(&database.begin_read()?))
    }

    /// A view of the state after the last commit, which later commits do not change.
    pub(crate) fn view(self: &Arc<Self>) -> Result<View, DbError> {
        self.settle()?;
        let txn = self.with(|database| Ok(database.begin_read()?))?;
        Ok(View { db: self.clone(), txn })
    }

    /// Runs `work` while nobody else reads or writes.
    pub(crate) fn alone<T>(
        &self,
        work: impl FnOnce(&mut Database) -> Result<T, TxnError>,
    ) -> Result<T, DbError> {
        let mut database = self.database.write().unwrap_or_else(PoisonError::into_inner);
        match &mut *database {
            Some(database) => work(database).map_err(|error| self.name(error)),
            None => Err(DbError::Closed { path: self.path_text() }),
        }
    }

    /// Length of the file; 0 where it cannot be told.
    pub(crate) fn bytes(&self) -> u64 {
        std::fs::metadata(&self.path).map_or(0, |file| file.len())
    }

    /// Makes everything durable and closes the file. Later calls fail, running ones are waited for.
    pub(crate) fn close(&self) -> Result<(), DbError> {
        let settled = self.settle();
        self.late.forget(&self.turn());
        let database = self.database.write().unwrap_or_else(PoisonError::into_inner).take();
        let closed = database.map_or(Ok(()), Database::close).map_err(|error| self.name(error.into()));
        closed.and(settled)
    }

    /// The snapshots of the file.
    pub(crate) fn copies(&self) -> &Copies {
        &self.copies
    }

    pub(crate) fn quarantined(&self) -> u64 {
        self.quarantined.load(Ordering::Relaxed)
    }

    pub(crate) fn set_quarantined(&self, count: u64) {
        self.quarantined.store(count, Ordering::Relaxed);
    }

    fn with<T>(&self, work: impl FnOnce(&Database) -> Result<T, TxnError>) -> Result<T, DbError> {
        let database = self.database.read().unwrap_or_else(PoisonError::into_inner);
        match &*database {
            Some(database) => work(database).map_err(|error| self.name(error)),
            None => Err(DbError::Closed { path: self.path_text() }),
        }
    }

    pub(crate) fn name(&self, error: TxnError) -> DbError {
        let path = self.path_text();
        match error {
            TxnError::Redb(source) => DbError::Redb { path, source },
            TxnError::Undecodable { what, reason } => DbError::Undecodable { path, what, reason },
        }
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    fn path_text(&self) -> String {
        self.path.display().to_string()
    }

    /// Creates what a new file needs; refuses a file that is not ours to use. Answers whose it is.
    fn check_format(&self, wanted: Option<u64>) -> Result<u64, OpenError> {
        let new = wanted.unwrap_or_else(|| rand::random_range(1..NODE_IDS));
        let (format, node): (u32, u64) = self.write(Durability::Immediate, |txn| {
            txn.open_table(tables::LOG)?;
            txn.open_table(tables::ROWS)?;
            txn.open_table(tables::SNAPSHOT)?;
            txn.open_table(tables::QUARANTINE)?;
            if let Some(format) = get_meta(txn, meta::FORMAT)? {
                return Ok((format, get_meta(txn, meta::NODE)?.unwrap_or(new)));
            }
            put_meta(txn, meta::FORMAT, &FIRST_FORMAT)?;
            put_meta(txn, meta::NODE, &new)?;
            Ok((FIRST_FORMAT, new))
        })?;
        let path = self.path.clone();
        match wanted {
            _ if format > FORMAT => Err(OpenError::Newer { path, found: format, supported: FORMAT }),
            Some(wanted) if wanted != node => Err(OpenError::OtherNode { path, found: node, wanted }),
            _ => Ok(node),
        }
    }
}

/// Which file it is, whatever it is called.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct FileId {
    device: u64,
    inode: u64,
}

impl FileId {
    fn of(path: &Path) -> io::Result<Self> {
        let metadata = std::fs::metadata(path)?;
        Ok(Self { device: metadata.dev(), inode: metadata.ino() })
    }
}

/// Opens the file and verifies the checksums of all its pages.
fn open_database(path: &Path) -> Result<Database, OpenError> {
    let refused = |error| OpenError::from_redb(path, error);
    let file = DataFile::open(path).map_err(refused)?;
    let bytes = std::fs::metadata(path).map_or(0, |file| file.len());
    let is_large = bytes > LOG_PROGRESS_ABOVE;
    let mut builder = Database::builder();
    builder.set_cache_size(CACHE).set_check_integrity_on_open(true).set_repair_callback(move |session| {
        if is_large {
            tracing::info!(bytes, percent = (session.progress() * 100.0).round(), "verifying the data file");
        }
    });
    let database = guarded(path, || builder.create_with_backend(file).map_err(refused))?;
    if is_large {
        tracing::info!(bytes, "verified the data file");
    }
    Ok(database)
}

/// The state at one moment.
#[derive(Debug)]
pub(crate) struct View {
    db: Arc<Db>,
    txn: ReadTransaction,
}

impl View {
    pub(crate) fn read<T>(
        &self,
        work: impl FnOnce(&ReadTransaction) -> Result<T, TxnError>,
    ) -> Result<T, DbError> {
        work(&self.txn).map_err(|error| self.db.name(error))
    }
}

/// Runs `work`, which waits for the disk, on a thread that may.
pub(crate) async fn blocking<T: Send + 'static>(
    db: &Arc<Db>,
    work: impl FnOnce(&Arc<Db>) -> Result<T, DbError> + Send + 'static,
) -> Result<T, DbError> {
    let shared = db.clone();
    let done = tokio::task::spawn_blocking(move || work(&shared)).await;
    done.unwrap_or_else(|error| Err(DbError::Interrupted { path: db.path_text(), reason: error.to_string() }))
}

/// A new file is only there for good when its directory says so.
fn sync_directory(path: &Path) -> Result<(), OpenError> {
    let synced = std::fs::File::open(folder(path)).and_then(|directory| directory.sync_all());
    synced.map_err(|source| OpenError::Io { path: path.to_owned(), source })
}
