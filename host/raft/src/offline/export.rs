//! Exports all rows as JSON lines.

use super::open_read_only;
use crate::backup::encode_line;
use crate::error::OpenError;
use crate::state::recovery::{applied_index, catch_up};
use crate::storage::chunked_content::for_each_joined;
use crate::storage::log_store::log_state;
use muster_core::persist::RowChange;
use std::io::{self, Write};
use std::path::Path;
use std::sync::Arc;

/// Summary of an export.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ExportSummary {
    /// Number of lines.
    pub rows: u64,
    /// Index of the last log entry that they contain.
    pub last: Option<u64>,
    /// Entries in the log that are not known to be committed, and not in the rows.
    pub unconfirmed: u64,
}

/// Error exporting rows.
#[derive(Debug, thiserror::Error)]
pub enum ExportError {
    /// The file cannot be used.
    #[error(transparent)]
    Open(#[from] OpenError),
    /// The lines cannot be written.
    #[error("cannot write: {0}")]
    Write(#[from] io::Error),
}

/// Writes a stopped node's rows as JSON lines, sorted by kind, service and id:
/// `{"kind":"instance","namespace":…,"group":…,"service":…,"id":"10.0.0.9:3306","value":{…}}`.
///
/// The rows are those that the node would have after starting. The file is not changed.
///
/// # Errors
/// Returns [`ExportError`] if reading or writing fails.
pub fn export(path: &Path, out: &mut dyn Write) -> Result<ExportSummary, ExportError> {
    let Some((db, node)) = open_read_only(path)? else {
        return Ok(ExportSummary { rows: 0, last: None, unconfirmed: 0 });
    };
    let db = Arc::new(db);
    catch_up(&db, node).map_err(OpenError::from)?;
    let last = applied_index(&db).map_err(OpenError::from)?;
    let end = db.read(log_state).map_err(OpenError::from)?.last_log_id.map(|id| id.index);
    let mut rows = 0;
    let written = db.read(|txn| {
        for_each_joined(txn, |row| {
            rows += u64::from(write_row(row, out)?);
            Ok::<_, io::Error>(())
        })
    });
    written.map_err(OpenError::from)??;
    out.flush()?;
    let next = |index: Option<u64>| index.map_or(0, |index| index + 1);
    Ok(ExportSummary { rows, last, unconfirmed: next(end).saturating_sub(next(last)) })
}

/// Returns whether a line was written.
fn write_row(row: &RowChange, out: &mut dyn Write) -> io::Result<bool> {
    let Some(line) = encode_line(row)? else { return Ok(false) };
    serde_json::to_writer(&mut *out, &line)?;
    out.write_all(b"\n")?;
    Ok(true)
}
