//! Operations on a data file that no node has open.
//!
//! [`examine()`] and [`export()`] never write to the file; even redb's repair after a crash goes to an
//! in-memory overlay. [`recover()`] modifies it after making a copy. [`restore()`] creates one, and
//! [`set_aside()`] moves one away. All of them block, so they are for the command line only.

mod export;
mod inspect;
mod recover;
mod report;
mod restore;
mod set_aside;

pub use crate::error::remedy;
pub use export::{ExportError, ExportSummary, export};
pub use inspect::examine;
pub use recover::{RecoverError, RecoverySummary, recover};
pub use report::{DataFileFacts, DataFileProblem, DataFileProblemKind, Examination};
pub use restore::{RestoreError, RestoreObserver, RestoreSummary, restore};
pub use set_aside::set_aside;

use crate::error::{OpenError, catch_corruption};
use crate::storage::db::Db;
use crate::storage::file::OverlayFile;
use std::path::Path;

/// Opens and verifies a stopped node's file without changing it, and returns its node id. Returns `None` for
/// an empty file, which a crash during creation leaves and a node treats as missing.
fn open_read_only(path: &Path) -> Result<Option<(Db, u64)>, OpenError> {
    let Some(overlay) = OverlayFile::open(path)? else { return Ok(None) };
    catch_corruption(path, || Db::open_backend(path, overlay)).map(Some)
}
