//! Reads rows that are not held in memory.

use crate::schema::tables::{ROWS, history_index_range, history_range, row_key, user_data_ranges};
use crate::storage::chunked_content::joined_row;
use crate::storage::db::{Db, DbError, TxnError, blocking, decode};
use crate::storage::rows::{LatestRows, read_change};
use crate::storage::write_back::DirtyRows;
use crate::store::Store;
use futures_util::future::BoxFuture;
use muster_core::config::{ConfigKey, HistoryRecord};
use muster_core::persist::{Row, RowChange, RowKey, Rows};
use redb::{ReadTransaction, ReadableTable};
use std::ops::Range;
use std::sync::Arc;

/// The storage has failed or is closed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct GetError {
    /// File and cause.
    pub message: String,
}

/// A page of a configuration's history.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct HistoryPage {
    /// Total number of records.
    pub total: usize,
    /// The records of this page with their numbers, newest first.
    pub records: Vec<(u64, HistoryRecord)>,
}

/// Checks that rows agree with each other. The error describes the contradiction.
pub type RowCheck = Box<dyn FnOnce(Vec<Option<Row>>) -> Result<(), String> + Send>;

impl Store {
    /// Runs `work` on a blocking thread.
    pub(super) fn with_db<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Arc<Db>) -> Result<T, DbError> + Send + 'static,
    ) -> BoxFuture<'_, Result<T, GetError>> {
        Box::pin(async move {
            blocking(&self.0.context.db, work).await.map_err(|error| GetError { message: error.to_string() })
        })
    }

    /// Returns the local row `key`. Writes are visible once [`Store::propose`] has returned.
    ///
    /// # Errors
    /// Returns [`GetError`] if reading fails.
    pub fn get(&self, key: &RowKey) -> BoxFuture<'_, Result<Option<Row>, GetError>> {
        let key = key.clone();
        self.with_db(move |db| row(db, &key))
    }

    /// Returns whether clients or operators have stored anything, beyond setting the node up.
    ///
    /// # Errors
    /// Returns [`GetError`] if reading fails.
    pub fn has_user_data(&self) -> BoxFuture<'_, Result<bool, GetError>> {
        self.with_db(|db| db.read(has_user_data))
    }

    /// Reads the rows `keys` at one moment and lets `check` compare them. If it returns a reason, the data is
    /// [corrupt](Store::corruption).
    ///
    /// # Errors
    /// Returns [`GetError`] if the rows cannot be read or `check` fails.
    pub fn verify(&self, keys: Vec<RowKey>, check: RowCheck) -> BoxFuture<'_, Result<(), GetError>> {
        self.with_db(move |db| {
            let rows = db.rows(|rows| keys.iter().map(|key| joined_row(rows, key)).collect())?;
            check(rows).map_err(|reason| db.annotate(TxnError::Corrupt(reason)))
        })
    }

    /// Returns the positions in `keys` of the rows that match `predicate`, reading one row at a time.
    ///
    /// # Errors
    /// Returns [`GetError`] if reading fails.
    pub fn positions(
        &self,
        keys: Vec<RowKey>,
        predicate: Arc<dyn Fn(&Row) -> bool + Send + Sync>,
    ) -> BoxFuture<'_, Result<Vec<usize>, GetError>> {
        self.with_db(move |db| {
            let mut found = Vec::new();
            for (at, key) in keys.iter().enumerate() {
                found.extend(row(db, key)?.is_some_and(|row| predicate(&row)).then_some(at));
            }
            Ok(found)
        })
    }

    /// Returns `take` history records of `config` after the first `skip`, newest first.
    ///
    /// # Errors
    /// Returns [`GetError`] if reading fails.
    pub fn history(
        &self,
        config: &ConfigKey,
        skip: usize,
        take: usize,
    ) -> BoxFuture<'_, Result<HistoryPage, GetError>> {
        let config = config.clone();
        let positions = skip..skip.saturating_add(take);
        self.with_db(move |db| db.read(|txn| page(txn, &config, positions)))
    }

    /// Returns the number, configuration and content size of at most `count` history records, oldest first,
    /// starting at number `from`.
    ///
    /// # Errors
    /// Returns [`GetError`] if reading fails.
    pub fn history_sizes(&self, from: u64, count: usize) -> BoxFuture<'_, Result<HistorySizes, GetError>> {
        self.with_db(move |db| db.read(|txn| history_sizes(txn, from, count)))
    }
}

fn has_user_data(txn: &ReadTransaction) -> Result<bool, TxnError> {
    let table = txn.open_table(ROWS)?;
    for (range, initial_rows) in user_data_ranges() {
        let mut rows = table.range(range.start.as_slice()..range.end.as_slice())?;
        if rows.nth(initial_rows).transpose()?.is_some() {
            return Ok(true);
        }
    }
    Ok(false)
}

type HistorySizes = Vec<(u64, ConfigKey, u64)>;

fn history_sizes(txn: &ReadTransaction, from: u64, count: usize) -> Result<HistorySizes, TxnError> {
    let range = history_index_range(from);
    let mut sizes = Vec::new();
    for entry in txn.open_table(ROWS)?.range(range.start.as_slice()..range.end.as_slice())?.take(count) {
        let (key, value) = entry?;
        let RowChange { key, row } = read_change(key.value(), value.value())?;
        sizes.push(match (&key, row) {
            (RowKey::HistoryLocator(number), Some(Row::HistoryLocator(locator))) => {
                (*number, locator.key, locator.bytes)
            }
            (RowKey::HistoryLocator(number), Some(Row::Appended(record))) => {
                (*number, record.key, record.record.version.size)
            }
            _ => return Err(not_a_history_record(&key)),
        });
    }
    Ok(sizes)
}

fn row(db: &Db, key: &RowKey) -> Result<Option<Row>, DbError> {
    let row = db.row(&row_key(key))?.map(|value| decode(&value, || format!("row {key:?}")));
    match row.transpose().map_err(|error| db.annotate(error))? {
        // Reread it in one transaction with its chunks.
        Some(Row::Chunked(_)) => db.rows(|rows| joined_row(rows, key)),
        row => Ok(row),
    }
}

/// Returns the history records at `positions`, counted from the newest. Appended records outside the page are
/// not read.
fn page(txn: &ReadTransaction, config: &ConfigKey, positions: Range<usize>) -> Result<HistoryPage, TxnError> {
    let empty_cache = DirtyRows::default();
    let rows = LatestRows::new(&empty_cache, txn)?;
    let oldest = rows.oldest_history(1)?.pop();
    let is_retained =
        |number: &u64| oldest.as_ref().is_some_and(|oldest| RowKey::HistoryLocator(*number) >= *oldest);
    let mut page = HistoryPage::default();
    let mut add = |named: Option<(u64, HistoryRecord)>, appended: Vec<u64>| {
        if let Some(record) = named {
            page.records.extend(positions.contains(&page.total).then_some(record));
            page.total += 1;
        }
        for number in appended.into_iter().rev().take_while(is_retained) {
            if positions.contains(&page.total) {
                let key = RowKey::HistoryLocator(number);
                let Some(Row::Appended(record)) = Rows::get(&rows, &key)? else {
                    return Err(not_a_history_record(&key));
                };
                page.records.push((number, record.record));
            }
            page.total += 1;
        }
        Ok(())
    };
    if let Some(Row::Config(config)) = Rows::get(&rows, &RowKey::Config(config.clone()))? {
        add(None, config.appended)?;
    }
    let range = history_range(config);
    for entry in txn.open_table(ROWS)?.range(range.start.as_slice()..range.end.as_slice())?.rev() {
        let (key, value) = entry?;
        let RowChange { key, row } = read_change(key.value(), value.value())?;
        let (RowKey::History(_, number), Some(Row::History(mut record))) = (&key, row) else {
            return Err(not_a_history_record(&key));
        };
        let appended = std::mem::take(&mut record.appended);
        add(Some((*number, *record)), appended)?;
    }
    Ok(page)
}

pub(super) fn not_a_history_record(key: &RowKey) -> TxnError {
    TxnError::undecodable(format!("row {key:?}"), "not a history record")
}
