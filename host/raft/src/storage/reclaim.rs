//! Measures what the data file holds, and returns its unused pages to the file system.

use crate::schema::records::SnapshotRecord;
use crate::schema::tables::{LOG, ROWS, meta};
use crate::storage::db::{Db, DbError, TxnError, get_meta};
use redb::{CompactionError, Durability, ReadableTableMetadata};
use std::os::unix::fs::MetadataExt;

/// Bytes that a snapshot adds to each row.
const ROW_FRAMING: u64 = 8;

/// Sizes in bytes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ContentSizes {
    /// Size of a snapshot of the current rows.
    pub(crate) rows: u64,
    pub(crate) log: u64,
    /// The current snapshot.
    pub(crate) snapshot: u64,
}

impl Db {
    /// Returns the bytes allocated on disk. The file grows by doubling and is sparse.
    pub(crate) fn disk_usage(&self) -> u64 {
        std::fs::metadata(self.path()).map_or(0, |file| file.blocks() * 512)
    }

    /// Measures the rows, the log and the snapshot. Reads the whole file.
    pub(crate) fn content_sizes(&self) -> Result<ContentSizes, DbError> {
        self.read(|txn| {
            let rows = txn.open_table(ROWS)?;
            Ok(ContentSizes {
                rows: rows.stats()?.stored_bytes() + ROW_FRAMING * rows.len()?,
                log: txn.open_table(LOG)?.stats()?.stored_bytes(),
                snapshot: get_meta::<SnapshotRecord>(txn, meta::SNAPSHOT_FILE)?
                    .map_or(0, |record| record.bytes),
            })
        })
    }

    /// Returns the allocated bytes that no page uses. Reads the whole file.
    pub(crate) fn unused_bytes(&self) -> Result<u64, DbError> {
        // Pages that a commit has dropped are free only after the next durable one.
        self.write(Durability::Immediate, |_| Ok(()))?;
        self.write(Durability::Immediate, |_| Ok(()))?;
        let stats = self.write(Durability::None, |txn| Ok(txn.stats()?))?;
        Ok(self.disk_usage().saturating_sub(stats.allocated_pages() * stats.page_size() as u64))
    }

    /// Compacts the file, blocking all reads and writes. Returns `false` if a backup or snapshot is reading
    /// it.
    pub(crate) fn compact(&self) -> Result<bool, DbError> {
        self.with_exclusive(|database| match database.compact(redb::CompactionMode::Balanced) {
            Ok(_) => Ok(true),
            Err(CompactionError::TransactionInProgress) => Ok(false),
            Err(error) => Err(TxnError::from(error)),
        })
    }
}
