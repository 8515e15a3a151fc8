//! Moves a stopped member's durable data aside, so that it starts empty and replicates from the others.

use crate::storage::corruption_marker::marker_path;
use crate::storage::file::{CommitCounter, sync_parent};
use crate::storage::snapshot_files::SnapshotFiles;
use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

/// Moves the data file at `path` and the files that belong to it into a new directory beside it.
/// Returns that directory.
///
/// Nothing is deleted. The caller must make sure that other members hold the data.
///
/// # Errors
/// Returns the first I/O error. The member keeps its data unless the data file itself has been moved.
pub fn set_aside(path: &Path) -> io::Result<PathBuf> {
    let target = create_directory(path)?;
    // Snapshots can be rebuilt, so move them first. Move the markers last: the data file must never be left
    // without them.
    let mut files: Vec<PathBuf> =
        SnapshotFiles::beside(path).list()?.into_iter().map(|(_, file)| file).collect();
    files.extend([path.to_owned(), marker_path(path), CommitCounter::path(path)]);
    for file in files.iter().filter(|file| file.exists()) {
        let moved = target.join(file.file_name().unwrap_or_default());
        fs::rename(file, &moved)?;
        sync_parent(&moved)?;
        sync_parent(file)?;
    }
    Ok(target)
}

fn create_directory(path: &Path) -> io::Result<PathBuf> {
    let mut number = 1;
    loop {
        let target = path.with_file_name(format!("before-rebuild-{number}"));
        match fs::create_dir(&target) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => number += 1,
            created => return created.map(|()| target),
        }
    }
}
