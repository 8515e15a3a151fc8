//! Adds checksums to the rows and log entries of a file that was written in format 1 or 2.
//!
//! This runs after redb's integrity check, in place, in small durable transactions. Opening the file has
//! already raised its format and set [`meta::MIGRATING`], which the last transaction removes. An interrupted
//! migration continues at the next start; until then, values with and without a checksum are both readable.

use crate::schema::tables::{FORMAT, LOG, META, ROWS, meta};
use crate::space::free_space::DiskSpace;
use crate::storage::checksum;
use crate::storage::db::{Db, DbError, Txn, TxnError};
use redb::{Durability, Key, ReadableTable, TableDefinition, WriteTransaction};
use std::ops::Bound;

/// Bytes of keys and values that one transaction visits. It bounds the extra disk space that is needed.
const BATCH_BYTES: usize = 1 << 20;
/// Progress is logged after this many transactions.
const LOG_EVERY_BATCHES: u64 = 64;

type ValueTable<K> = TableDefinition<'static, K, &'static [u8]>;

impl Db {
    /// Migrates the file if it needs that.
    /// Stops early, to continue at the next start, when the disk is nearly full.
    pub(crate) fn migrate(&self) -> Result<(), DbError> {
        if self.read(|txn| txn.meta(meta::MIGRATING))?.is_none() {
            return Ok(());
        }
        tracing::info!(format = FORMAT, bytes = self.bytes(), "migrating the data file");
        if !(self.migrate_table(ROWS)? && self.migrate_table(LOG)?) {
            tracing::warn!("the disk is nearly full; the migration continues at the next start");
            return Ok(());
        }
        self.write(Durability::Immediate, |txn| {
            txn.open_table(META)?.remove(meta::MIGRATING)?;
            Ok(())
        })?;
        tracing::info!(format = FORMAT, "migrated the data file");
        Ok(())
    }

    /// Returns whether the whole table was migrated.
    fn migrate_table<K: Key + 'static>(&self, table: ValueTable<K>) -> Result<bool, DbError> {
        let mut after = None;
        let mut batches = 0_u64;
        while !DiskSpace::measure(self.path()).is_ok_and(DiskSpace::is_low) {
            after = self.write(Durability::Immediate, |txn| migrate_batch(txn, table, after.as_deref()))?;
            if after.is_none() {
                return Ok(true);
            }
            batches += 1;
            if batches.is_multiple_of(LOG_EVERY_BATCHES) {
                tracing::info!(%table, done_bytes = batches * BATCH_BYTES as u64, "migrating the data file");
            }
        }
        Ok(false)
    }
}

/// Migrates a batch of the values whose keys follow `after`.
/// Returns the last key visited, or `None` at the end of the table.
pub(crate) fn migrate_batch<K: Key + 'static>(
    txn: &WriteTransaction,
    table: ValueTable<K>,
    after: Option<&[u8]>,
) -> Result<Option<Vec<u8>>, TxnError> {
    let mut table = txn.open_table(table)?;
    let start = after.map_or(Bound::Unbounded, |after| Bound::Excluded(K::from_bytes(after)));
    let mut migrated = Vec::new();
    let mut bytes = 0;
    let mut last = None;
    for entry in table.range((start, Bound::Unbounded))? {
        let (key, value) = entry?;
        let key = K::as_bytes(&key.value()).as_ref().to_vec();
        let value = value.value();
        if !checksum::is_attached(value) {
            migrated.push((key.clone(), checksum::attach(&key, value)));
        }
        bytes += key.len() + value.len();
        if bytes >= BATCH_BYTES {
            last = Some(key);
            break;
        }
    }
    for (key, value) in &migrated {
        table.insert(K::from_bytes(key), value.as_slice())?;
    }
    Ok(last)
}
