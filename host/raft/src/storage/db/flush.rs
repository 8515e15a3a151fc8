//! Reads through and flushes the write-back cache.

use super::{Db, DbError, TxnError, put_meta};
use crate::schema::tables::{ROWS, meta, sequential_tag};
use crate::storage::checksum;
use crate::storage::rows::{self, FileRows, LatestRows};
use crate::storage::write_back::{AppliedRows, ApplyGuard, RowLayer};
use redb::{CursorError, Durability, ReadableDatabase, ReadableTable, WriteTransaction};
use std::ops::Bound;

impl Db {
    /// Runs `work` on the latest rows, including dirty ones.
    pub(crate) fn rows<T>(
        &self,
        work: impl FnOnce(&LatestRows<'_>) -> Result<T, TxnError>,
    ) -> Result<T, DbError> {
        let dirty = self.write_back.dirty();
        self.read_file(|txn| work(&LatestRows::new(&dirty, txn)?))
    }

    /// Returns the row under `key`, verified but still encoded.
    pub(crate) fn row(&self, key: &[u8]) -> Result<Option<Vec<u8>>, DbError> {
        self.ensure_intact()?;
        let dirty = self.write_back.dirty();
        if let Some(found) = dirty.rows.get(key) {
            return Ok(found.clone());
        }
        // Clean rows are in this transaction. Release the cache so that writers need not wait for the disk.
        let txn = self.with_database(|database| Ok(database.begin_read()?))?;
        drop(dirty);
        let read = || {
            let table = txn.open_table(ROWS)?;
            let stored = table.get(key)?;
            stored.map(|stored| rows::payload(key, stored.value()).map(<[u8]>::to_vec)).transpose()
        };
        read().map_err(|error| self.annotate(error))
    }

    pub(crate) fn lock_apply(&self) -> ApplyGuard<'_> {
        self.write_back.apply_lock()
    }

    /// Adds applied rows to the cache, or flushes if they do not fit.
    pub(crate) fn apply(&self, guard: &ApplyGuard<'_>, new: AppliedRows) -> Result<(), DbError> {
        match self.write_back.add(guard, new) {
            Some(overflow) => self.flush_with(guard, Some(overflow), |_| Ok(())),
            None => Ok(()),
        }
    }

    /// Writes the dirty rows and `new`, and runs `extra_work`, in one transaction. On failure `new` is
    /// discarded.
    pub(crate) fn flush_with(
        &self,
        guard: &ApplyGuard<'_>,
        new: Option<AppliedRows>,
        extra_work: impl FnOnce(&WriteTransaction) -> Result<(), TxnError>,
    ) -> Result<(), DbError> {
        let dirty = self.write_back.dirty();
        self.write_file(Durability::None, |txn| {
            put(txn, [&dirty.rows].into_iter().chain(new.as_ref().map(|new| &new.rows)))?;
            let applied = new.as_ref().map(|new| &new.applied).or(dirty.applied.as_ref());
            applied.map_or(Ok(()), |applied| put_meta(txn, meta::APPLIED, applied))?;
            extra_work(txn)
        })?;
        drop(dirty);
        self.write_back.clear(guard);
        Ok(())
    }

    /// Disables caching while disk space is low, since a later flush may not fit. Returns whether a flush is
    /// needed now.
    pub(crate) fn set_write_through(&self, is_low: bool) -> bool {
        self.write_back.set_write_through(is_low)
    }

    /// Writes dirty rows to the file.
    pub(crate) fn flush(&self) -> Result<(), DbError> {
        let is_dirty = || self.write_back.dirty().applied.is_some();
        if !is_dirty() {
            return Ok(());
        }
        let guard = self.lock_apply();
        // Another thread may have flushed meanwhile.
        if is_dirty() { self.flush_with(&guard, None, |_| Ok(())) } else { Ok(()) }
    }
}

/// Writes layers, later ones winning, in one pass: a second pass would revisit evicted pages.
fn put<'a>(txn: &WriteTransaction, layers: impl Iterator<Item = &'a RowLayer>) -> Result<(), TxnError> {
    let mut sorted: Vec<_> =
        layers.flatten().map(|(key, value)| (key.as_slice(), value.as_deref())).collect();
    sorted.sort_by_key(|(key, _)| *key);
    let mut file = txn.open_table(ROWS)?;
    let kind = |(key, value): &DirtyRow<'_>| value.and(sequential_tag(key));
    for run in sorted.chunk_by(|row, next| kind(row).is_some() && kind(row) == kind(next)) {
        let inserted_rows = append(&mut file, run)?;
        run[inserted_rows..].iter().try_for_each(|(key, value)| rows::put(&mut file, key, *value))?;
    }
    Ok(())
}

type DirtyRow<'a> = (&'a [u8], Option<&'a [u8]>);

/// Bulk-inserts leading rows that are new and adjacent, and returns how many. Single inserts leave pages half
/// empty.
fn append(file: &mut FileRows<'_>, run: &[DirtyRow<'_>]) -> Result<usize, TxnError> {
    let [(first, _), _, ..] = run else { return Ok(0) };
    let mut gap = file.lower_bound_mut(Bound::Included(first))?;
    let mut inserted_rows = 0;
    while let Some((key, Some(value))) = run.get(inserted_rows) {
        match gap.insert_before(key, checksum::attach(key, value).as_slice()) {
            Err(CursorError::UnorderedKey) => break,
            inserted => inserted.map_err(redb::Error::from)?,
        }
        inserted_rows += 1;
    }
    gap.close()?;
    Ok(inserted_rows)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::schema::tables::row_key;
    use crate::storage::db::Txn;
    use muster_core::persist::RowKey;
    use rand::prelude::*;
    use redb::ReadableTableMetadata;
    use std::sync::Arc;

    #[test]
    fn dirty_rows_are_readable_and_flushed_with_applied_id() {
        let directory = tempfile::tempdir().unwrap();
        let (db, _) = Db::open(&directory.path().join("muster.redb"), Some(1)).unwrap();
        let db = Arc::new(db);
        let in_file = |txn: &redb::ReadTransaction| {
            let row = txn.open_table(ROWS)?.get(b"key".as_slice())?.map(|value| value.value().to_vec());
            Ok((row, txn.meta(meta::APPLIED)?.is_some()))
        };
        let change = |value: Option<&[u8]>| {
            let rows = RowLayer::from([(b"key".to_vec(), value.map(<[u8]>::to_vec))]);
            db.apply(&db.lock_apply(), AppliedRows { rows, ..AppliedRows::default() }).unwrap();
        };
        change(Some(b"1"));
        assert_eq!(db.row(b"key").unwrap().unwrap(), b"1");
        assert_eq!(db.read_file(in_file).unwrap(), (None, false));
        assert_eq!(db.read(in_file).unwrap(), (Some(checksum::attach(b"key", b"1")), true));
        change(None);
        assert_eq!(db.row(b"key").unwrap(), None);
        assert_eq!(db.view().unwrap().read(in_file).unwrap(), (None, true));
        change(Some(&[2; 4 << 20]));
        assert!(db.read_file(in_file).unwrap().0.is_some(), "a large change is written through");
    }

    #[test]
    fn last_layer_wins_for_appended_and_scattered_rows() {
        let directory = tempfile::tempdir().unwrap();
        let (db, _) = Db::open(&directory.path().join("muster.redb"), Some(1)).unwrap();
        let kinds = [RowKey::HistoryContent, RowKey::HistoryLocator, |number: u64| {
            RowKey::Namespace(number.to_string())
        }];
        let (mut random, mut expected) = (StdRng::seed_from_u64(1), RowLayer::new());
        for round in 0..60 {
            let mut layers = [RowLayer::new(), RowLayer::new()];
            for run in 0..6 {
                let first = random.random_range(0..200) + round * 20;
                let (kind, is_insert) = (kinds[random.random_range(0..3)], random.random_bool(0.8));
                for number in first..first + random.random_range(1..50) {
                    let value = is_insert.then(|| vec![random.random(); 1 << random.random_range(0..14)]);
                    layers[run % 2].insert(row_key(&kind(number)), value);
                }
            }
            db.write_file(Durability::None, |txn| put(txn, layers.iter())).unwrap();
            expected.extend(layers.into_iter().flatten());
            assert!(expected.iter().all(|(key, value)| db.row(key).unwrap() == *value), "round {round}");
        }
        // A snapshot's header contains this count.
        let count = db.read(|txn| Ok(txn.open_table(ROWS)?.len()?)).unwrap();
        assert_eq!(count, expected.values().flatten().count() as u64);
        db.close().unwrap();
        Db::open(db.path(), Some(1)).unwrap();
    }
}
