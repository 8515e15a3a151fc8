//! Storage backends for redb.

mod commit_counter;
mod data_file;
mod incomplete;
mod overlay;
mod page_checksums;
#[cfg(test)]
pub(crate) mod simulated_disk;

pub(crate) use commit_counter::CommitCounter;
pub(crate) use data_file::DataFile;
pub use data_file::fsyncs;
pub(crate) use incomplete::truncate_unfinished;
pub(crate) use overlay::OverlayFile;

use crate::space::free_space::parent_dir;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

/// Returns `path` with `.suffix` appended.
pub(crate) fn sibling(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(format!(".{suffix}"));
    name.into()
}

/// Syncs the directory that contains `path`, which makes its creation or renaming durable.
pub(crate) fn sync_parent(path: &Path) -> io::Result<()> {
    File::open(parent_dir(path))?.sync_all()
}

/// Unit of copy-on-write and checksums, in bytes. A power of two, at most redb's page size.
const PAGE: usize = 4_096;

/// Splits a range at page boundaries. Yields page number, offset in the page, offset in the range and length.
fn page_spans(offset: u64, len: usize) -> impl Iterator<Item = (u64, usize, usize, usize)> {
    let mut done = 0;
    std::iter::from_fn(move || {
        let at = offset + done as u64;
        // Less than a page, so it fits.
        let page_offset = usize::try_from(at % PAGE as u64).unwrap_or(0);
        let length = (PAGE - page_offset).min(len - done);
        let span = (at / PAGE as u64, page_offset, done, length);
        done += length;
        (length > 0).then_some(span)
    })
}
