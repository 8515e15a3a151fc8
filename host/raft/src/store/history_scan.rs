//! Visits every record of the history.

use super::read::GetError;
use crate::schema::tables::{ROWS, history_index_range, namespace_history_range};
use crate::storage::rows::read_change;
use crate::store::Store;
use futures_util::future::BoxFuture;
use muster_core::config::{ConfigKey, HistoryRecord};
use muster_core::persist::{Row, RowChange, RowKey};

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
                    for entry in rows.range::<&[u8]>(range.start.as_slice()..range.end.as_slice())? {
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
}
