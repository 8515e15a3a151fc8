//! A copy, outside the data file, of the number of its durable commits.
//!
//! After a crash redb rolls back the newest commit if its checksums are wrong, assuming that it was torn. If
//! that commit was complete and was damaged later, an acknowledged write would vanish unnoticed. The copy
//! tells the two cases apart: it is updated after each durable commit. It is never synced, so a power cut can
//! leave it behind the data file, but never ahead.

use super::sibling;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

/// The open counter file. Dropping it removes the file: redb never rolls back after a clean close.
#[derive(Debug)]
pub(crate) struct CommitCounter {
    path: PathBuf,
    file: File,
    commits: u64,
}

impl CommitCounter {
    /// Returns the path of the counter of the data file at `data`.
    pub(crate) fn path(data: &Path) -> PathBuf {
        sibling(data, "commits")
    }

    /// Returns the count that the last process left, if there is an intact one.
    pub(crate) fn read(data: &Path) -> Option<u64> {
        let bytes = fs::read(Self::path(data)).ok()?;
        let commits = u64::from_le_bytes(*bytes.first_chunk()?);
        (bytes == encode(commits)).then_some(commits)
    }

    /// Removes the counter of a data file that was deleted, which says nothing about its successor.
    pub(crate) fn remove(data: &Path) -> io::Result<()> {
        match fs::remove_file(Self::path(data)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            result => result,
        }
    }

    pub(crate) fn create(data: &Path) -> io::Result<Self> {
        let path = Self::path(data);
        Ok(Self { file: File::create(&path)?, path, commits: 0 })
    }

    /// Records that commit number `commits` is durable.
    pub(crate) fn advance(&mut self, commits: u64) -> io::Result<()> {
        self.commits = self.commits.max(commits);
        self.file.write_all_at(&encode(self.commits), 0)
    }
}

impl Drop for CommitCounter {
    fn drop(&mut self) {
        // A leftover counter is still accurate.
        let _ = fs::remove_file(&self.path);
    }
}

fn encode(commits: u64) -> Vec<u8> {
    let count = commits.to_le_bytes();
    [&count[..], &crc32fast::hash(&count).to_le_bytes()].concat()
}
