//! Opens the data file: verifies it, and checks its format and owner.

use super::{CACHE_BYTES, Db, FileId, get_meta, put_meta};
use crate::error::{OpenError, catch_corruption};
use crate::schema::tables::{self, CHECKSUM_FORMAT, FORMAT, META, meta};
use crate::space::free_space::DiskSpace;
use crate::storage::corruption_marker::{self, CorruptionFlag};
use crate::storage::file::{CommitCounter, DataFile, sync_parent, truncate_unfinished};
use crate::storage::snapshot_files::SnapshotFiles;
use crate::storage::write_back::WriteBackCache;
use parking_lot::{Mutex, RwLock};
use redb::{Database, Durability, StorageBackend, TableHandle};
use std::path::Path;
use std::sync::atomic::AtomicU64;

/// Size above which verifying a file takes long enough (about 50 ms) to log its progress.
const LOG_PROGRESS_ABOVE: u64 = 16 << 20;

/// Exclusive bound that keeps generated ids exact in JSON.
const MAX_GENERATED_NODE_ID: u64 = 1 << 53;

impl Db {
    /// Opens the file at `path`, or creates it.
    /// All page checksums are verified before anything is read or written.
    ///
    /// Returns the id of its owner, which must be `node` if that is given.
    pub(crate) fn open(path: &Path, node: Option<u64>) -> Result<(Self, u64), OpenError> {
        let io_error = |source| OpenError::Io { path: path.to_owned(), source };
        if file_size(path) == 0 {
            corruption_marker::remove_marker(path).map_err(io_error)?;
            CommitCounter::remove(path).map_err(io_error)?;
        } else if let Some(reason) = corruption_marker::recorded(path).map_err(io_error)? {
            return Err(OpenError::Corrupt { path: path.to_owned(), reason });
        }
        truncate_unfinished(path).map_err(io_error)?;
        let corruption = CorruptionFlag::persistent(path);
        let database = open_database(path, &corruption)?;
        // Sync even an existing file: its creator may have been killed before doing so.
        sync_parent(path).map_err(io_error)?;
        let db = Self {
            file: Mutex::new(FileId::from_path(path).ok()),
            write_back: WriteBackCache::new(DiskSpace::measure(path).map_or(0, DiskSpace::reserve)),
            ..Self::new(path, database, corruption)
        };
        db.check_last_commit()?;
        match CommitCounter::create(path) {
            Ok(counter) => *db.commit_counter() = Some(counter),
            Err(error) => tracing::warn!(%error, "failed to create the commit counter"),
        }
        db.snapshot_files.discard_incoming();
        let node = db.check_format(node)?;
        Ok((db, node))
    }

    /// Reopens the file after a failure; redb rejects all calls after an I/O error.
    pub(crate) fn reopen(&self) -> Result<(), OpenError> {
        self.ensure_intact()?;
        if !self.is_in_place() {
            return Err(OpenError::FileDeleted { path: self.path.clone() });
        }
        let guard = self.lock_apply();
        // The file may have lost the rows that the cached ones build on.
        self.write_back.clear(&guard);
        let mut database = self.database.write();
        // Drop first: it holds the file lock.
        drop(database.take());
        let opened = open_database(&self.path, &self.corruption).map(|opened| *database = Some(opened));
        drop(database);
        opened.and_then(|()| self.check_last_commit()).inspect_err(|error| {
            if let OpenError::Corrupt { reason, .. } = error {
                self.corruption.raise(reason);
            }
        })?;
        *self.file.lock() = FileId::from_path(&self.path).ok();
        self.snapshot_files.discard_incoming();
        Ok(())
    }

    /// Opens and verifies the data file in `backend` without creating auxiliary files. Returns the id of its
    /// owner.
    pub(crate) fn open_backend(path: &Path, backend: impl StorageBackend) -> Result<(Self, u64), OpenError> {
        let database = Database::builder()
            .set_cache_size(CACHE_BYTES)
            .set_check_integrity_on_open(true)
            .create_with_backend(backend)
            .map_err(|error| OpenError::from_redb(path, error))?;
        let db = Self::new(path, database, CorruptionFlag::default());
        if !db.has_tables()? {
            let reason = "the database belongs to another program".to_owned();
            return Err(OpenError::Corrupt { path: path.to_owned(), reason });
        }
        db.check_last_commit()?;
        let node = db.check_format(None)?;
        Ok((db, node))
    }

    fn new(path: &Path, database: Database, corruption: CorruptionFlag) -> Self {
        Self {
            path: path.to_owned(),
            snapshot_files: SnapshotFiles::beside(path),
            file: Mutex::new(None),
            database: RwLock::new(Some(database)),
            corruption,
            commit_counter: Mutex::new(None),
            quarantined: AtomicU64::new(0),
            write_back: WriteBackCache::new(0),
        }
    }

    fn has_tables(&self) -> Result<bool, OpenError> {
        Ok(self.read_file(|txn| Ok(txn.list_tables()?.any(|table| table.name() == META.name())))?)
    }

    /// Fails if redb has rolled back a complete commit, or has opened a damaged file as an empty one.
    fn check_last_commit(&self) -> Result<(), OpenError> {
        let Some(counted) = CommitCounter::read(&self.path) else { return Ok(()) };
        // The first commit creates the tables, so a file without them has lost all that were counted.
        if self.has_tables()? {
            let found: Option<u64> = self.read_file(|txn| get_meta(txn, meta::COMMITS))?;
            if found.is_none_or(|found| found + 1 != counted) {
                return Ok(());
            }
        }
        let counter = CommitCounter::path(&self.path);
        let reason = format!("its last commit, which {} records as complete, is lost", counter.display());
        Err(OpenError::Corrupt { path: self.path.clone(), reason })
    }

    /// Initializes a new file or upgrades its format, and returns its owner. Rejects newer formats and other
    /// nodes' files.
    fn check_format(&self, expected: Option<u64>) -> Result<u64, OpenError> {
        let new_id = expected.unwrap_or_else(|| rand::random_range(1..MAX_GENERATED_NODE_ID));
        let (format, node): (u32, u64) = self.write(Durability::Immediate, |txn| {
            txn.open_table(tables::LOG)?;
            txn.open_table(tables::ROWS)?;
            txn.open_table(tables::SNAPSHOT)?;
            txn.open_table(tables::QUARANTINE)?;
            if let Some(format) = get_meta(txn, meta::FORMAT)? {
                return Ok((format, get_meta(txn, meta::NODE)?.unwrap_or(new_id)));
            }
            put_meta(txn, meta::FORMAT, &FORMAT)?;
            put_meta(txn, meta::NODE, &new_id)?;
            Ok((FORMAT, new_id))
        })?;
        let path = self.path.clone();
        if format > FORMAT {
            return Err(OpenError::Newer { path, found: format, supported: FORMAT });
        }
        if let Some(expected) = expected.filter(|expected| *expected != node) {
            return Err(OpenError::OtherNode { path, found: node, expected });
        }
        if format < FORMAT {
            self.write(Durability::Immediate, |txn| {
                put_meta(txn, meta::FORMAT, &FORMAT)?;
                if format < CHECKSUM_FORMAT { put_meta(txn, meta::MIGRATING, &true) } else { Ok(()) }
            })?;
        }
        Ok(node)
    }
}

/// Opens the file and verifies the checksums of all its pages.
fn open_database(path: &Path, corruption: &CorruptionFlag) -> Result<Database, OpenError> {
    let open_error = |error| OpenError::from_redb(path, error);
    let flag = corruption.clone();
    let file = DataFile::open(path, Box::new(move |reason| flag.raise(reason))).map_err(open_error)?;
    let bytes = file_size(path);
    let is_large = bytes > LOG_PROGRESS_ABOVE;
    let mut builder = Database::builder();
    builder.set_cache_size(CACHE_BYTES).set_check_integrity_on_open(true).set_repair_callback(
        move |session| {
            if is_large {
                tracing::info!(
                    bytes,
                    percent = (session.progress() * 100.0).round(),
                    "verifying the data file"
                );
            }
        },
    );
    let database = catch_corruption(path, || builder.create_with_backend(file).map_err(open_error))?;
    if is_large {
        tracing::info!(bytes, "verified the data file");
    }
    Ok(database)
}

fn file_size(path: &Path) -> u64 {
    std::fs::metadata(path).map_or(0, |file| file.len())
}
