//! The file becomes smaller when its contents have.

use crate::schema::records::SnapshotRecord;
use crate::schema::tables::meta;
use crate::storage::db::{Db, DbError, get_meta};

/// A smaller file is not worth the time.
const LEAST: u64 = 64 << 20;
/// How many times its contents a file has before it is made smaller. It grows by doubling, so half of it may be room that
/// new data are about to take.
const TIMES: u64 = 4;
/// How many times their bytes rows take in their pages.
const IN_PAGES: u64 = 2;

impl Db {
    /// Gives back to the disk what nothing uses any more, where that is most of the file. Nobody reads or writes meanwhile, so
    /// it is for a start.
    pub(crate) fn shrink(&self) -> Result<(), DbError> {
        let record: Option<SnapshotRecord> = self.read(|txn| get_meta(txn, meta::COPY))?;
        // To look takes time with everything in the file. Until the first snapshot nothing was taken out of the log.
        let Some(record) = record else { return Ok(()) };
        let before = self.bytes();
        if before < LEAST + TIMES * IN_PAGES * record.bytes {
            return Ok(());
        }
        self.alone(|database| {
            let txn = database.begin_write()?;
            let stats = txn.stats()?;
            txn.abort()?;
            // Whole pages: what texts of 2 KB leave over within theirs is nearly half, and stays.
            let used = stats.allocated_pages() * stats.page_size() as u64;
            if used < before / TIMES {
                tracing::info!(bytes = before, used, "makes the data file smaller, which takes a moment");
                database.compact()?;
            }
            Ok(())
        })?;
        tracing::debug!(before, after = self.bytes(), "the data file was looked at");
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::schema::records::AppliedRecord;
    use crate::schema::tables::ROWS;
    use crate::storage::db::put_meta;
    use redb::Durability;

    #[test]
    fn a_file_that_was_large_becomes_small_and_keeps_what_is_left() {
        let folder = tempfile::tempdir().unwrap();
        let (db, _) = Db::open(&folder.path().join("muster.redb"), None).unwrap();
        // two of them do not fit into one page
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
        db.write(Durability::Immediate, |txn| put_meta(txn, meta::COPY, &record)).unwrap();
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
        let left = db.read(|txn| Ok(txn.open_table(ROWS)?.get(last.as_slice())?.unwrap().value().len()));
        assert_eq!(left.unwrap(), text.len());
    }
}
