//! A data file that no node has open: what an operator can find out about it and do with it.
//!
//! [`examine()`] and [`export()`] write nothing to the file, not even the repair that one needs whose node was killed: what
//! they write goes to an overlay in memory. [`recover()`] changes it, after a copy was made.
//! [`restore()`] makes a new one, and [`set_aside()`] moves one out of the way.
//!
//! These functions wait for the disk: they are for a command line, not for a node.

mod export;
mod inspect;
mod recover;
mod report;
mod restore;
mod set_aside;

pub use crate::error::remedy;
pub use export::{ExportError, Exported, export};
pub use inspect::examine;
pub use recover::{RecoverError, Recovered, recover};
pub use report::{Examination, Facts, Finding, Kind};
pub use restore::{RestoreError, Restored, Watch, restore};
pub use set_aside::set_aside;

use crate::error::{OpenError, guarded};
use crate::storage::db::Db;
use crate::storage::file::Overlay;
use std::path::Path;

/// Opens the file of a node that does not run, with all its checksums checked, and leaves it as it is. Answers whose it
/// is, too; none where the file is empty. That is what a crash leaves between the creation of the file and the first
/// write, and a node starts on it as where there is no file.
fn look_into(path: &Path) -> Result<Option<(Db, u64)>, OpenError> {
    let Some(overlay) = Overlay::open(path)? else { return Ok(None) };
    guarded(path, || Db::over(path, overlay)).map(Some)
}
