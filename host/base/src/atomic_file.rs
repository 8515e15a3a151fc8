//! Replaces a file atomically: readers see the old content or the new one, never a part.
//!
//! The content goes into a temporary file in the same directory, which is then renamed. All functions block.

use std::fs::{self, File, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use tempfile::NamedTempFile;

/// File mode for the owner only.
pub const PRIVATE: u32 = 0o600;
/// File mode that leaves permissions to the umask, as [`File::create`] does.
pub const DEFAULT_MODE: u32 = 0o666;

const PREFIX: &str = ".muster-";
const SUFFIX: &str = ".tmp";

/// The extent of syncing to disk, which decides what a power failure can leave behind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fsync {
    /// The file may be old, new or empty.
    Never,
    /// The file is old or new.
    File,
    /// The file is new.
    FileAndDirectory,
}

/// Replaces `path` with `content`, in a new file with `mode` minus the umask.
///
/// # Errors
/// See [`AtomicFile::commit`].
pub fn write(path: &Path, content: &[u8], mode: u32, fsync: Fsync) -> io::Result<()> {
    let mut file = AtomicFile::create(path, mode)?;
    file.write_all(content)?;
    file.commit(fsync).map(drop)
}

/// A file that is written in pieces and replaces its destination on [`commit`](Self::commit).
/// Dropping it discards it.
#[derive(Debug)]
pub struct AtomicFile {
    temporary: NamedTempFile,
    path: PathBuf,
}

impl AtomicFile {
    /// Starts a replacement for `path`, with `mode` minus the umask.
    ///
    /// # Errors
    /// Fails if no file can be created in the directory of `path`.
    pub fn create(path: &Path, mode: u32) -> io::Result<Self> {
        let mut builder = tempfile::Builder::new();
        builder.prefix(PREFIX).suffix(SUFFIX).permissions(Permissions::from_mode(mode));
        Ok(Self { temporary: builder.tempfile_in(directory_of(path))?, path: path.to_owned() })
    }

    /// Returns the temporary file, for example to change its owner.
    pub fn as_file(&self) -> &File {
        self.temporary.as_file()
    }

    /// Moves the file into place and returns it, still open for writing at its end.
    ///
    /// # Errors
    /// After an error the destination is unchanged, unless only the final sync of the directory failed.
    pub fn commit(self, fsync: Fsync) -> io::Result<File> {
        if fsync != Fsync::Never {
            self.as_file().sync_all()?;
        }
        let file = self.temporary.persist(&self.path)?;
        if fsync == Fsync::FileAndDirectory {
            File::open(directory_of(&self.path))?.sync_all()?;
        }
        Ok(file)
    }
}

impl Write for AtomicFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.as_file().write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.as_file().flush()
    }
}

/// Removes the temporary files that a killed process left in `directory` and its immediate subdirectories.
///
/// The caller must be the only writer there. Files that cannot be removed stay; nothing reads them.
pub fn remove_leftovers(directory: &Path) {
    let entries = |directory: &Path| fs::read_dir(directory).into_iter().flatten().flatten();
    let subdirectories = entries(directory).filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
    for entry in entries(directory).chain(subdirectories.flat_map(|entry| entries(&entry.path()))) {
        if entry.file_name().to_str().is_some_and(|name| name.starts_with(PREFIX) && name.ends_with(SUFFIX)) {
            let _ = fs::remove_file(entry.path());
        }
    }
}

fn directory_of(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn count(directory: &Path) -> usize {
        fs::read_dir(directory).unwrap().count()
    }

    #[test]
    fn a_file_is_replaced_only_on_commit_and_gets_the_requested_mode() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("file");
        let mode = || path.metadata().unwrap().permissions().mode() & 0o777;
        fs::write(&path, "old").unwrap();
        let usual_mode = mode();
        AtomicFile::create(&path, PRIVATE).unwrap().write_all(b"discarded").unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"old");
        write(&path, b"private", PRIVATE, Fsync::FileAndDirectory).unwrap();
        assert_eq!((fs::read(&path).unwrap(), mode()), (b"private".to_vec(), 0o600));
        let mut file = AtomicFile::create(&path, DEFAULT_MODE).unwrap();
        file.write_all(b"new").unwrap();
        file.commit(Fsync::File).unwrap().write_all(b", appended").unwrap();
        assert_eq!((fs::read(&path).unwrap(), mode()), (b"new, appended".to_vec(), usual_mode));
        assert_eq!(count(directory.path()), 1);
    }

    #[test]
    fn a_failed_rename_leaves_no_temporary_file() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("directory");
        fs::create_dir(&path).unwrap();
        assert!(write(&path, b"new", PRIVATE, Fsync::Never).is_err());
        assert_eq!(count(directory.path()), 1);
    }

    #[test]
    fn only_leftovers_are_removed() {
        let directory = tempfile::tempdir().unwrap();
        let (outer, inner) = (directory.path(), &directory.path().join("plugins"));
        fs::create_dir(inner).unwrap();
        for directory in [outer, inner] {
            fs::write(directory.join("other.tmp"), "").unwrap();
            std::mem::forget(AtomicFile::create(&directory.join("file"), PRIVATE).unwrap());
        }
        assert_eq!((count(outer), count(inner)), (3, 2));
        remove_leftovers(outer);
        assert_eq!((count(outer), count(inner)), (2, 1));
    }
}
