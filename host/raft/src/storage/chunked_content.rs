//! Reassembles chunked content. Readers outside the store always get a whole [`Row::Text`].

use crate::storage::db::TxnError;
use crate::storage::rows::{self, LatestRows};
use crate::storage::write_back::DirtyRows;
use muster_core::persist::{Row, RowChange, RowKey, Rows};
use redb::ReadTransaction;

/// Returns the row `key`, with its chunks joined.
pub(crate) fn joined_row(rows: &LatestRows<'_>, key: &RowKey) -> Result<Option<Row>, TxnError> {
    let row = Rows::get(rows, key)?;
    let Some(Row::Chunked(chunks)) = row else { return Ok(row) };
    match chunks.join(|chunk| Rows::get(rows, chunk))? {
        Some(text) => Ok(Some(Row::Text(text))),
        None => Err(TxnError::Corrupt(format!("row {key:?} lacks a chunk of its content"))),
    }
}

/// [`rows::for_each`], with chunks joined.
pub(crate) fn for_each_joined<E>(
    txn: &ReadTransaction,
    mut visit: impl FnMut(&RowChange) -> Result<(), E>,
) -> Result<Result<(), E>, TxnError> {
    let empty_cache = DirtyRows::default();
    let latest = LatestRows::new(&empty_cache, txn)?;
    // The outer error is a read error; the inner one comes from `visit`.
    let visited = rows::for_each(txn, |change| match &change.row {
        Some(Row::Chunked(_)) => {
            let row = joined_row(&latest, &change.key).map_err(Err)?;
            visit(&RowChange { key: change.key.clone(), row }).map_err(Ok)
        }
        _ => visit(change).map_err(Ok),
    });
    match visited? {
        Ok(()) => Ok(Ok(())),
        Err(error) => error.map(Err),
    }
}
