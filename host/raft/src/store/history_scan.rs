//! Reads the history records of all configurations.

use super::read::{GetError, not_a_history_record};
use crate::schema::tables::{ROWS, history_index_range, namespace_history_range};
use crate::storage::db::TxnError;
use crate::storage::rows::{LatestRows, read_change};
use crate::storage::write_back::DirtyRows;
use crate::store::Store;
use futures_util::future::BoxFuture;
use muster_core::config::{ConfigKey, HistoryRecord};
use muster_core::persist::{Row, RowChange, RowKey, Rows};
use redb::{ReadTransaction, ReadableTable};

type NumberedRecords = Vec<(u64, ConfigKey, HistoryRecord)>;

impl Store {
    /// Folds the numbered history records of all configurations into `state`, in no order and
    /// without reading contents.
    ///
    /// # Errors
    /// Returns [`GetError`] if reading fails.
    pub fn fold_history<T: Send + 'static>(
        &self,
        mut state: T,
        visit: impl Fn(&mut T, &ConfigKey, u64, &HistoryRecord) + Send + 'static,
    ) -> BoxFuture<'_, Result<T, GetError>> {
        self.with_db(move |db| {
            db.read(|txn| {
                let rows = txn.open_table(ROWS)?;
                for range in [namespace_history_range(None), history_index_range(0)] {
                    for entry in rows.range(range.start.as_slice()..range.end.as_slice())? {
                        let (key, value) = entry?;
                        let RowChange { key, row } = read_change(key.value(), value.value())?;
                        match (key, row) {
                            (RowKey::History(key, number), Some(Row::History(record))) => {
                                visit(&mut state, &key, number, &record)
                            }
                            (RowKey::HistoryLocator(number), Some(Row::Appended(found))) => {
                                visit(&mut state, &found.key, number, &found.record)
                            }
                            _ => {}
                        }
                    }
                }
                Ok(())
            })?;
            Ok(state)
        })
    }

    /// Returns the newest `limit` history records from number `first` on, newest first and without contents.
    ///
    /// # Errors
    /// Returns [`GetError`] if reading fails.
    pub fn newest_history(
        &self,
        first: u64,
        limit: usize,
    ) -> BoxFuture<'_, Result<NumberedRecords, GetError>> {
        self.with_db(move |db| db.read(|txn| newest_history(txn, first, limit)))
    }
}

fn newest_history(txn: &ReadTransaction, first: u64, limit: usize) -> Result<NumberedRecords, TxnError> {
    let empty_cache = DirtyRows::default();
    let rows = LatestRows::new(&empty_cache, txn)?;
    let table = txn.open_table(ROWS)?;
    let range = history_index_range(first);
    let mut records = Vec::new();
    for entry in table.range(range.start.as_slice()..range.end.as_slice())?.rev().take(limit) {
        let (key, value) = entry?;
        let RowChange { key, row } = read_change(key.value(), value.value())?;
        records.push(match (&key, row) {
            (RowKey::HistoryLocator(number), Some(Row::Appended(found))) => {
                (*number, found.key, found.record)
            }
            (RowKey::HistoryLocator(number), Some(Row::HistoryLocator(locator))) => {
                let keyed = RowKey::History(locator.key.clone(), *number);
                let Some(Row::History(record)) = Rows::get(&rows, &keyed)? else {
                    return Err(not_a_history_record(&keyed));
                };
                (*number, locator.key, *record)
            }
            _ => return Err(not_a_history_record(&key)),
        });
    }
    Ok(records)
}
