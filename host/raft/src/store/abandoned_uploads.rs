//! Removes the chunks of uploads whose node died or whose request was cancelled.
//!
//! The leader scans the uploads periodically and aborts those unchanged since the last scan, so no clocks are
//! compared. An upload that is merely slow then fails with an error.

use crate::schema::tables::{ROWS, parse_row_key, row_key};
use crate::storage::db::{Db, DbError, TxnError, blocking};
use crate::storage::rows::read_change;
use crate::store::{RaftRole, Store, StoreInner};
use muster_core::persist::{Command, Row, RowChange, RowKey, UploadOp};
use redb::{ReadTransaction, ReadableTable};
use std::sync::Weak;
use tokio::time::sleep;

/// The command that removes an unfinished upload or a piece, and how many chunks have arrived.
type UnfinishedUpload = (UploadOp, u32);

/// Runs until the store is shut down.
pub(super) async fn collect(inner: Weak<StoreInner>) {
    let Some(interval) = inner.upgrade().map(|inner| inner.context.options.upload_timeout) else { return };
    let mut previous = Vec::new();
    loop {
        sleep(interval).await;
        let Some(store) = inner.upgrade().map(Store) else { return };
        if store.status().role != RaftRole::Leader {
            previous.clear();
            continue;
        }
        let current = blocking(&store.0.context.db, |db| unfinished(db)).await.unwrap_or_else(|error| {
            tracing::debug!(%error, "failed to list unfinished uploads");
            Vec::new()
        });
        let mut removed = 0;
        for (op, _) in current.iter().filter(|upload| previous.contains(*upload)) {
            if let Err(error) = store.propose(Command::Upload(op.clone())).await {
                tracing::debug!(%error, "failed to remove an abandoned upload; retrying later");
                break;
            }
            removed += 1;
        }
        if removed > 0 {
            tracing::info!(removed, "removed abandoned uploads");
        }
        previous = current;
    }
}

fn unfinished(db: &Db) -> Result<Vec<UnfinishedUpload>, DbError> {
    db.read(|txn| {
        let uploads = rows_from(txn, &RowKey::Upload(0), |key| matches!(key, RowKey::Upload(_)))?;
        let pieces = rows_from(txn, &RowKey::first_piece(), |key| key.as_piece().is_some())?;
        Ok([uploads, pieces].concat())
    })
}

/// Returns the unfinished uploads from key `first` on, while `matches` accepts the key.
fn rows_from(
    txn: &ReadTransaction,
    first: &RowKey,
    matches: fn(&RowKey) -> bool,
) -> Result<Vec<UnfinishedUpload>, TxnError> {
    let mut found = Vec::new();
    for entry in txn.open_table(ROWS)?.range(row_key(first).as_slice()..)? {
        let (key, value) = entry?;
        if !parse_row_key(key.value()).is_some_and(|key| matches(&key)) {
            break;
        }
        let RowChange { key, row } = read_change(key.value(), value.value())?;
        found.extend(match (&key, row) {
            (RowKey::Upload(id), Some(Row::Upload(upload))) => {
                Some((UploadOp::Abort { id: *id }, upload.received))
            }
            _ => key.as_piece().map(|(slot, number)| (UploadOp::DropPiece { slot: slot.into(), number }, 0)),
        });
    }
    Ok(found)
}
