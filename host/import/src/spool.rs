//! Keeps the planned writes in a temporary file, so that the source is read once and memory stays small.

use super::entry::{Entry, EntryId};
use muster_command::Failure;
use std::fmt::Display;
use std::fs::File;
use std::ops::Range;
use std::os::unix::fs::FileExt;

pub(super) struct Spool {
    /// Has no name, so it vanishes with the process.
    file: File,
    entries: Vec<(EntryId, Range<u64>)>,
}

fn describe(error: impl Display) -> Failure {
    let directory = std::env::temp_dir();
    Failure::Failed(format!(
        "temporary file in {}: {error}; set TMPDIR to another directory",
        directory.display()
    ))
}

impl Spool {
    pub(super) fn new() -> Result<Self, Failure> {
        Ok(Self { file: tempfile::tempfile().map_err(describe)?, entries: Vec::new() })
    }

    pub(super) fn push(&mut self, entry: &Entry) -> Result<(), Failure> {
        let bytes = serde_json::to_vec(entry).map_err(describe)?;
        let start = self.entries.last().map_or(0, |(_, range)| range.end);
        self.file.write_all_at(&bytes, start).map_err(describe)?;
        self.entries.push((entry.id.clone(), start..start + bytes.len() as u64));
        Ok(())
    }

    /// Returns the entries in the order of their ids.
    pub(super) fn into_sorted(self) -> impl ExactSizeIterator<Item = Result<Entry, Failure>> {
        let Self { file, mut entries } = self;
        entries.sort_by(|(left, _), (right, _)| left.cmp(right));
        entries.into_iter().map(move |(_, range)| {
            let mut bytes = vec![0; usize::try_from(range.end - range.start).unwrap_or_default()];
            file.read_exact_at(&mut bytes, range.start).map_err(describe)?;
            serde_json::from_slice(&bytes).map_err(describe)
        })
    }
}
