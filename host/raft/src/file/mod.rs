//! The bytes of a data file, as redb asks for them.

mod data_file;
mod overlay;
mod unfinished;

pub(crate) use data_file::DataFile;
pub use data_file::fsyncs;
pub(crate) use overlay::Overlay;
pub(crate) use unfinished::empty_unfinished;

use std::fs::{self, File};
use std::io;
use std::path::Path;

/// A new file at `path` that loses its name at once, so that nothing is left of it whatever ends the process.
pub(crate) fn nameless(path: &Path) -> io::Result<File> {
    let file = File::options().read(true).write(true).create(true).truncate(true).open(path)?;
    fs::remove_file(path)?;
    Ok(file)
}

/// Bytes that are kept as a whole when one of them changes. A power of two, and no more than redb's own page.
const PAGE: usize = 4_096;

/// The pieces of `offset..offset + len`, none of which crosses a page: page, place in it, place in the whole, length.
fn pieces(offset: u64, len: usize) -> impl Iterator<Item = (u64, usize, usize, usize)> {
    let mut done = 0;
    std::iter::from_fn(move || {
        let at = offset + done as u64;
        // less than a page
        let within = usize::try_from(at % PAGE as u64).unwrap_or(0);
        let length = (PAGE - within).min(len - done);
        let piece = (at / PAGE as u64, within, done, length);
        done += length;
        (length > 0).then_some(piece)
    })
}
