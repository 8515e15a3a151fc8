//! Compacts a mostly empty data file at startup.

use crate::schema::records::SnapshotRecord;
use crate::schema::tables::meta;
use crate::storage::db::{Db, DbError, get_meta};

/// A smaller file is not worth the time.
const MIN_FILE_BYTES: u64 = 64 << 20;
/// The file grows by doubling, so half of it may be about to be used.
const MIN_BLOAT_FACTOR: u64 = 4;
/// Ratio of page space to row bytes.
const PAGE_OVERHEAD_FACTOR: u64 = 2;

impl Db {
    /// Compacts the file if most of it is unused. Blocks all access, so call it at startup.
    pub(crate) fn shrink(&self) -> Result<(), DbError> {
        let record: Option<SnapshotRecord> = self.read(|txn| get_meta(txn, meta::SNAPSHOT_FILE))?;
        // Measuring reads the whole file, and nothing is purged before the first snapshot.
        let Some(record) = record else { return Ok(()) };
        let before = self.bytes();
        if before < MIN_FILE_BYTES + MIN_BLOAT_FACTOR * PAGE_OVERHEAD_FACTOR * record.bytes {
            return Ok(());
        }
        self.with_exclusive(|database| {
            let txn = database.begin_write()?;
            let stats = txn.stats()?;
            txn.abort()?;
            // Count whole pages: 2 KB values waste nearly half a page, which compaction cannot free.
            let used = stats.allocated_pages() * stats.page_size() as u64;
            if used < before / MIN_BLOAT_FACTOR {
                tracing::info!(bytes = before, used, "compacting the data file");
                database.compact(redb::CompactionMode::Balanced)?;
            }
            Ok(())
        })?;
        tracing::debug!(before, after = self.bytes(), "checked the data file for unused space");
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::schema::records::AppliedRecord;
    use crate::schema::tables::ROWS;
    use crate::storage::db::put_meta;
    use redb::{Durability, ReadableTable};

    #[test]
    fn mostly_empty_file_is_compacted_and_keeps_its_rows() {
        let directory = tempfile::tempdir().unwrap();
        let (db, _) = Db::open(&directory.path().join("muster.redb"), None).unwrap();
        // Two of these do not fit into one page.
        let text = [7; 2_100];
        for start in (0..30_000_u32).step_by(1_000) {
            let write = |txn: &redb::WriteTransaction| {
                let mut rows = txn.open_table(ROWS)?;
                for key in start..start + 1_000 {
                    rows.insert(key.to_be_bytes().as_slice(), text.as_slice())?;
                }
                Ok(())
            };
            db.write(Durability::None, write).unwrap();
        }
        let covers = AppliedRecord::default();
        let record = SnapshotRecord { generation: 1, bytes: 1, checksum: None, id: String::new(), covers };
        db.write(Durability::Immediate, |txn| put_meta(txn, meta::SNAPSHOT_FILE, &record)).unwrap();
        let full = db.bytes();
        db.shrink().unwrap();
        assert!(full > 100 << 20 && db.bytes() == full, "{} of {full}", db.bytes());

        let last = 29_999_u32.to_be_bytes();
        let remove = |txn: &redb::WriteTransaction| {
            txn.open_table(ROWS)?.retain(|key, _| key == last)?;
            Ok(())
        };
        db.write(Durability::Immediate, remove).unwrap();
        db.shrink().unwrap();
        assert!(db.bytes() < full / 4, "{} of {full}", db.bytes());
        let remaining = db.read(|txn| Ok(txn.open_table(ROWS)?.get(last.as_slice())?.unwrap().value().len()));
        assert_eq!(remaining.unwrap(), text.len());
    }
}
