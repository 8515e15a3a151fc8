//! Creates a data file from a backup or an export.

use super::recover::UNKNOWN_ADDRESS;
use crate::backup::{BackupHeader, BackupItem, BackupReader, FileChunk, ReadError};
use crate::error::OpenError;
use crate::membership::group::RaftGroupId;
use crate::schema::records::{
    AppliedRecord, LogIdRecord, MembershipRecord, StoredMembershipRecord, VoteRecord,
};
use crate::schema::tables::{ROWS, meta};
use crate::space::free_space::parent_dir;
use crate::storage::checksum;
use crate::storage::db::{Db, DbError, TxnError, put_meta};
use crate::storage::rows::encoded;
use crate::types::{LeaderId, LogId, Vote};
use muster_core::model::host_drain::HostDrain;
use muster_core::persist::{Row, RowChange, RowKey, StoredRecord};
use muster_core::primary::PrimaryRecord;
use muster_core::{Overlay, ServiceKey};
use redb::{Durability, WriteTransaction};
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, BufRead};
use std::path::{Path, PathBuf};

/// Enough rows to amortize an fsync, few enough to hold in memory.
const BATCH_ROWS: usize = 5_000;
/// Approximate size limit of a transaction.
const BATCH_BYTES: usize = 4 << 20;
/// Exclusive bound that keeps generated ids exact in JSON.
const MAX_GENERATED_NODE_ID: u64 = 1 << 53;
/// Term and index following the bootstrap entry.
const INITIAL_LOG_ID: (u64, u64) = (1, 1);

/// Summary of a restore.
#[derive(Clone, Debug)]
pub struct RestoreSummary {
    /// Id of the only member.
    pub node: u64,
    /// The new group.
    pub group: RaftGroupId,
    /// Number of rows.
    pub rows: u64,
    /// The backup's header; `None` for an export, whose completeness cannot be verified.
    pub header: Option<BackupHeader>,
    /// Fingerprints of the keys that the secrets need.
    pub keys: BTreeSet<String>,
    /// The instances that an operator had disabled, each with its `ip:port:cluster`.
    pub disabled: Vec<(ServiceKey, String)>,
    /// The hosts that were drained until an undo.
    pub host_drains: Vec<HostDrain>,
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
    DuplicateRow {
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
    /// The observer has refused the backup, for this reason.
    #[error("{0}")]
    Refused(String),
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
pub trait RestoreObserver {
    /// Stores part of a file that rows refer to.
    ///
    /// # Errors
    /// An error aborts the restore.
    fn file(&mut self, chunk: &FileChunk) -> io::Result<()>;

    /// Reports the number of rows read.
    fn rows(&mut self, count: u64);

    /// Checks the fingerprints of the keys that the secrets need. Called once the backup is verified.
    ///
    /// # Errors
    /// An error aborts the restore.
    fn check_keys(&mut self, _needed: &BTreeSet<String>) -> Result<(), RestoreError> {
        Ok(())
    }

    /// Returns the rows that the backup holds in its files. Called once the backup is verified.
    ///
    /// # Errors
    /// An error aborts the restore.
    fn additional_rows(&mut self) -> Result<Vec<RowChange>, RestoreError> {
        Ok(Vec::new())
    }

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
    backup: &mut BackupReader<impl BufRead>,
    path: &Path,
    node: Option<u64>,
    observer: &mut dyn RestoreObserver,
) -> Result<RestoreSummary, RestoreError> {
    let io_error = |source| OpenError::Io { path: path.to_owned(), source };
    if fs::metadata(path).is_ok_and(|metadata| metadata.len() > 0) {
        return Err(RestoreError::Exists { path: path.to_owned() });
    }
    let temporary = path.with_extension("restoring");
    remove_if_exists(&temporary).map_err(io_error)?;
    let restored = build(backup, &temporary, node, observer);
    if restored.is_err() {
        // Report the first error.
        let _ = remove_if_exists(&temporary);
        return restored;
    }
    fs::rename(&temporary, path).map_err(io_error)?;
    File::open(parent_dir(path)).and_then(|directory| directory.sync_all()).map_err(io_error)?;
    restored
}

fn remove_if_exists(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        Ok(()) | Err(_) => Ok(()),
    }
}

fn build(
    backup: &mut BackupReader<impl BufRead>,
    path: &Path,
    node: Option<u64>,
    observer: &mut dyn RestoreObserver,
) -> Result<RestoreSummary, RestoreError> {
    let generate_id = || rand::random_range(INITIAL_LOG_ID.0 + 1..MAX_GENERATED_NODE_ID);
    let (db, node) = Db::open(path, Some(node.unwrap_or_else(generate_id)))?;
    let mut rows = 0;
    let mut overlays = RestoredOverlays::default();
    let mut batch = RowBatch::default();
    while let Some(item) = backup.next() {
        match item? {
            BackupItem::Row(mut row) => {
                if let Some(Row::Primary(record)) = &mut row.row {
                    **record = StoredRecord::V2(PrimaryRecord::from((**record).clone()).restored());
                }
                rows += 1;
                if let Some(row) = overlays.pass(backup.line(), row) {
                    batch.push(backup.line(), &row)?;
                }
            }
            BackupItem::File(chunk) => {
                let line = backup.line();
                observer.file(&chunk).map_err(|source| RestoreError::File { line, source })?;
            }
        }
        if batch.is_full() {
            std::mem::take(&mut batch).write(&db)?;
            observer.rows(rows);
        }
    }
    let line = backup.line();
    observer.check_keys(backup.keys())?;
    for (line, row) in overlays.take_drained() {
        batch.push(line, &row)?;
    }
    for row in observer.additional_rows()? {
        batch.push(line, &row)?;
    }
    batch.write(&db)?;
    observer.complete().map_err(|source| RestoreError::File { line, source })?;
    let group = RaftGroupId::generate();
    db.write(Durability::Immediate, |txn| write_bootstrap_state(txn, node, group))?;
    db.close()?;
    let header = backup.header().cloned();
    Ok(RestoreSummary {
        node,
        group,
        rows,
        header,
        keys: backup.keys().clone(),
        disabled: overlays.disabled,
        host_drains: overlays.host_drains,
    })
}

/// Drops the drains of ephemeral instances. Each belongs to a process that may have ended since the backup,
/// and would hide the next process at its address.
#[derive(Default)]
struct RestoredOverlays {
    persistent: BTreeSet<ServiceKey>,
    /// The overlays with a drain, each with its line. They wait until all instances are read.
    drained: Vec<(u64, ServiceKey, String, Overlay)>,
    disabled: Vec<(ServiceKey, String)>,
    host_drains: Vec<HostDrain>,
}

impl RestoredOverlays {
    /// Returns the row, unless it has to wait for [`Self::take_drained`].
    fn pass(&mut self, line: u64, row: RowChange) -> Option<RowChange> {
        match (&row.key, &row.row) {
            (_, Some(Row::HostDrain(drain))) => self.host_drains.push(HostDrain::clone(drain)),
            (RowKey::Instance(service, _), _) => drop(self.persistent.insert(service.clone())),
            (RowKey::Overlay(service, id), Some(Row::Overlay(overlay))) if overlay.drain.is_some() => {
                self.drained.push((line, service.clone(), id.clone(), overlay.clone()));
                return None;
            }
            (RowKey::Overlay(service, id), Some(Row::Overlay(overlay))) if overlay.enabled == Some(false) => {
                self.disabled.push((service.clone(), id.clone()));
            }
            _ => {}
        }
        Some(row)
    }

    fn take_drained(&mut self) -> Vec<(u64, RowChange)> {
        let mut rows = Vec::new();
        for (line, service, id, mut overlay) in std::mem::take(&mut self.drained) {
            overlay.drain.take_if(|_| !self.persistent.contains(&service));
            if overlay.effective_enabled() == Some(false) {
                self.disabled.push((service.clone(), id.clone()));
            }
            if overlay != Overlay::default() {
                let key = RowKey::Overlay(service, id);
                rows.push((line, RowChange { key, row: Some(Row::Overlay(overlay)) }));
            }
        }
        rows
    }
}

/// Rows for one transaction.
#[derive(Default)]
struct RowBatch {
    /// Line number, key and value of each row.
    rows: Vec<(u64, Vec<u8>, Vec<u8>)>,
    bytes: usize,
}

impl RowBatch {
    fn push(&mut self, line: u64, row: &RowChange) -> Result<(), RestoreError> {
        let invalid = |reason: String| RestoreError::Read(ReadError::Line { line, reason });
        match encoded(row) {
            Ok((key, Some(value))) => {
                self.bytes += key.len() + value.len();
                self.rows.push((line, key, value));
                Ok(())
            }
            Ok((_, None)) => Err(invalid("unexpected row deletion".into())),
            Err(TxnError::Undecodable { item, reason }) => Err(invalid(format!("{item}: {reason}"))),
            Err(TxnError::Corrupt(reason)) => Err(invalid(reason)),
            Err(TxnError::Redb(error)) => Err(invalid(error.to_string())),
        }
    }

    fn is_full(&self) -> bool {
        self.rows.len() >= BATCH_ROWS || self.bytes >= BATCH_BYTES
    }

    fn write(self, db: &Db) -> Result<(), RestoreError> {
        let duplicate = db.write(Durability::Immediate, |txn| {
            let mut table = txn.open_table(ROWS)?;
            for (line, key, value) in &self.rows {
                if table.insert(key.as_slice(), checksum::attach(key, value).as_slice())?.is_some() {
                    return Ok(Some(*line));
                }
            }
            Ok(None)
        })?;
        duplicate.map_or(Ok(()), |line| Err(RestoreError::DuplicateRow { line }))
    }
}

/// Writes the state of a bootstrapped group with a purged log. The node builds a snapshot at its first start.
fn write_bootstrap_state(txn: &WriteTransaction, node: u64, group: RaftGroupId) -> Result<(), TxnError> {
    let (term, index) = INITIAL_LOG_ID;
    let last = LogIdRecord::from(LogId::new(LeaderId { term, node_id: node }, index));
    let membership = MembershipRecord::single_voter(node, UNKNOWN_ADDRESS.into());
    let covers =
        AppliedRecord { last: Some(last), membership: StoredMembershipRecord::from_record(last, membership) };
    put_meta(txn, meta::GROUP, &group)?;
    put_meta(txn, meta::VOTE, &VoteRecord::from(&Vote::new_committed(term, node)))?;
    put_meta(txn, meta::APPLIED, &covers)?;
    put_meta(txn, meta::COMMITTED, &last)?;
    put_meta(txn, meta::PURGED, &last)
}
