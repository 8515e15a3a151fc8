//! Finds the deleted configurations in the history.

use super::read::{GetError, not_a_history_record};
use crate::schema::tables::{ROWS, history_range, namespace_history_range};
use crate::storage::db::TxnError;
use crate::storage::rows::read_change;
use crate::store::Store;
use futures_util::future::BoxFuture;
use muster_core::config::{ConfigKey, HistoryOp, HistoryRecord};
use muster_core::persist::{Row, RowChange, RowKey};
use redb::{ReadTransaction, ReadableTable};
use std::collections::BTreeMap;

/// Records of deletions.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Deletions {
    /// Number of matching deletions.
    pub total: usize,
    /// The newest ones, by the number of their record.
    pub records: BTreeMap<u64, (ConfigKey, HistoryRecord)>,
}

/// Selects deletions.
pub type DeletionFilter = Box<dyn Fn(&ConfigKey, &HistoryRecord) -> bool + Send>;

impl Store {
    /// Returns the last deletion of each configuration, in `namespace` or in all, and keeps
    /// the newest `limit`.
    ///
    /// The records of later changes may be appended ones, which are not read, so `filter` must reject the
    /// configurations that exist. Reads about one record per configuration.
    ///
    /// # Errors
    /// Returns [`GetError`] if reading fails.
    pub fn deletions(
        &self,
        namespace: Option<String>,
        filter: DeletionFilter,
        limit: usize,
    ) -> BoxFuture<'_, Result<Deletions, GetError>> {
        self.with_db(move |db| db.read(|txn| deletions(txn, namespace.as_deref(), &filter, limit)))
    }
}

fn deletions(
    txn: &ReadTransaction,
    namespace: Option<&str>,
    filter: &DeletionFilter,
    limit: usize,
) -> Result<Deletions, TxnError> {
    let rows = txn.open_table(ROWS)?;
    let mut range = namespace_history_range(namespace);
    let mut found = Deletions::default();
    loop {
        let last = rows.range(range.start.as_slice()..range.end.as_slice())?.next_back();
        let Some((raw_key, value)) = last.transpose()? else { return Ok(found) };
        let RowChange { key, row } = read_change(raw_key.value(), value.value())?;
        let (RowKey::History(config, number), Some(Row::History(record))) = (&key, row) else {
            return Err(not_a_history_record(&key));
        };
        // Gray versions outlive the formal one, so their records may follow its deletion.
        if record.gray.is_some() {
            range.end = raw_key.value().to_vec();
            continue;
        }
        range.end = history_range(config).start;
        if record.operation == HistoryOp::Delete && filter(config, &record) {
            found.total += 1;
            found.records.insert(*number, (config.clone(), *record));
            if found.records.len() > limit {
                found.records.pop_first();
            }
        }
    }
}
