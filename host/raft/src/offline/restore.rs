//! Creates a data file from a backup or an export.

use super::recover::UNKNOWN_ADDRESS;
use crate::backup::{Head, Item, Piece, ReadError, Reader};
use crate::error::OpenError;
use crate::membership::group::Group;
use crate::schema::records::{
    AppliedRecord, LogIdRecord, MembershipRecord, StoredMembershipRecord, VoteRecord,
};
use crate::schema::tables::{ROWS, meta};
use crate::space::free_space::folder;
use crate::storage::checksum;
use crate::storage::db::{Db, DbError, TxnError, put_meta};
use crate::storage::rows::stored;
use crate::types::{LogId, Vote};
use muster_core::persist::Change;
use openraft::CommittedLeaderId;
use redb::{Durability, WriteTransaction};
use std::fs::{self, File};
use std::io::{self, BufRead};
use std::path::{Path, PathBuf};

/// Enough rows to amortize an fsync, few enough to hold in memory.
const PORTION: usize = 5_000;
/// Approximate size limit of a transaction.
const PORTION_BYTES: usize = 4 << 20;
/// Exclusive bound that keeps generated ids exact in JSON.
const NODE_IDS: u64 = 1 << 53;
/// Term and index following the bootstrap entry.
const FIRST: (u64, u64) = (1, 1);

/// Summary of a restore.
#[derive(Clone, Debug)]
pub struct Restored {
    /// Id of the only member.
    pub node: u64,
    /// The new group.
    pub group: Group,
    /// Number of rows.
    pub rows: u64,
    /// The backup's header; `None` for an export, whose completeness cannot be verified.
    pub from: Option<Head>,
}

/// Error restoring a backup. No partial file is left.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    /// The data file already exists.
    #[error("{} holds data already", path.display())]
    Exists {
        /// The file.
        path: PathBuf,
    },
    /// The backup cannot be used.
    #[error("the backup {0}")]
    Read(#[from] ReadError),
    /// The backup contains a row twice.
    #[error("the backup has a duplicate row in line {line}")]
    Twice {
        /// Line of the duplicate.
        line: u64,
    },
    /// A file that belongs to the rows cannot be written.
    #[error("the file of line {line} cannot be restored: {source}")]
    File {
        /// Line of the chunk.
        line: u64,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// The new file cannot be written.
    #[error(transparent)]
    Write(#[from] OpenError),
}

impl From<DbError> for RestoreError {
    fn from(error: DbError) -> Self {
        Self::Write(error.into())
    }
}

/// Receives the files and the progress of a restore.
pub trait Watch {
    /// Stores part of a file that rows refer to.
    ///
    /// # Errors
    /// An error aborts the restore.
    fn file(&mut self, piece: &Piece) -> io::Result<()>;

    /// Reports the number of rows read.
    fn rows(&mut self, count: u64);

    /// Called when the whole backup was read and verified. The data file appears after this returns.
    ///
    /// # Errors
    /// Returns the I/O error.
    fn complete(&mut self) -> io::Result<()>;
}

/// Creates the data file of a new single-node group from `backup`, with id `node` or a generated one.
///
/// The file appears atomically. A node started on it leads at once and can add members; those of the old
/// group are rejected.
///
/// # Errors
/// Returns [`RestoreError`] if the backup is invalid or the file cannot be created.
pub fn restore(
    backup: &mut Reader<impl BufRead>,
    path: &Path,
    node: Option<u64>,
    watch: &mut dyn Watch,
) -> Result<Restored, RestoreError> {
    let failed = |source| OpenError::Io { path: path.to_owned(), source };
    if fs::metadata(path).is_ok_and(|found| found.len() > 0) {
        return Err(RestoreError::Exists { path: path.to_owned() });
    }
    let new = path.with_extension("restoring");
    remove(&new).map_err(failed)?;
    let restored = build(backup, &new, node, watch);
    if restored.is_err() {
        // Report the first error.
        let _ = remove(&new);
        return restored;
    }
    fs::rename(&new, path).map_err(failed)?;
    File::open(folder(path)).and_then(|folder| folder.sync_all()).map_err(failed)?;
    restored
}

fn remove(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        Ok(()) | Err(_) => Ok(()),
    }
}

fn build(
    backup: &mut Reader<impl BufRead>,
    path: &Path,
    node: Option<u64>,
    watch: &mut dyn Watch,
) -> Result<Restored, RestoreError> {
    let drawn = || rand::random_range(FIRST.0 + 1..NODE_IDS);
    let (db, node) = Db::open(path, Some(node.unwrap_or_else(drawn)))?;
    let mut rows = 0;
    let mut portion = Portion::default();
    while let Some(item) = backup.next() {
        match item? {
            Item::Row(row) => {
                portion.take(backup.line(), &row)?;
                rows += 1;
            }
            Item::File(piece) => {
                let line = backup.line();
                watch.file(&piece).map_err(|source| RestoreError::File { line, source })?;
            }
        }
        if portion.is_full() {
            std::mem::take(&mut portion).write(&db)?;
            watch.rows(rows);
        }
    }
    portion.write(&db)?;
    let line = backup.line();
    watch.complete().map_err(|source| RestoreError::File { line, source })?;
    let group = Group::draw();
    db.write(Durability::Immediate, |txn| found(txn, node, group))?;
    db.close()?;
    Ok(Restored { node, group, rows, from: backup.head().cloned() })
}

/// Rows for one transaction.
#[derive(Default)]
struct Portion {
    /// With their lines.
    rows: Vec<(u64, Vec<u8>, Vec<u8>)>,
    bytes: usize,
}

impl Portion {
    fn take(&mut self, line: u64, row: &Change) -> Result<(), RestoreError> {
        let unfit = |why: String| RestoreError::Read(ReadError::Line { line, why });
        match stored(row) {
            Ok((key, Some(value))) => {
                self.bytes += key.len() + value.len();
                self.rows.push((line, key, value));
                Ok(())
            }
            Ok((_, None)) => Err(unfit("removes a row".into())),
            Err(TxnError::Undecodable { what, reason }) => Err(unfit(format!("{what}: {reason}"))),
            Err(TxnError::Corrupt(reason)) => Err(unfit(reason)),
            Err(TxnError::Redb(error)) => Err(unfit(error.to_string())),
        }
    }

    fn is_full(&self) -> bool {
        self.rows.len() >= PORTION || self.bytes >= PORTION_BYTES
    }

    fn write(self, db: &Db) -> Result<(), RestoreError> {
        let twice = db.write(Durability::Immediate, |txn| {
            let mut table = txn.open_table(ROWS)?;
            for (line, key, value) in &self.rows {
                if table.insert(key.as_slice(), checksum::attach(key, value).as_slice())?.is_some() {
                    return Ok(Some(*line));
                }
            }
            Ok(None)
        })?;
        twice.map_or(Ok(()), |line| Err(RestoreError::Twice { line }))
    }
}

/// Writes the state of a bootstrapped group with a purged log. The node builds a snapshot at its first start.
fn found(txn: &WriteTransaction, node: u64, group: Group) -> Result<(), TxnError> {
    let (term, index) = FIRST;
    let last = LogIdRecord::from(LogId::new(CommittedLeaderId::new(term, node), index));
    let only = MembershipRecord::only(node, UNKNOWN_ADDRESS.into());
    let covers = AppliedRecord { last: Some(last), membership: StoredMembershipRecord::of(last, only) };
    put_meta(txn, meta::GROUP, &group)?;
    put_meta(txn, meta::VOTE, &VoteRecord::from(&Vote::new_committed(term, node)))?;
    put_meta(txn, meta::APPLIED, &covers)?;
    put_meta(txn, meta::COMMITTED, &last)?;
    put_meta(txn, meta::PURGED, &last)
}
