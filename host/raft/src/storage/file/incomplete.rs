//! Recovers from a crash during creation of the data file.
//!
//! redb writes its magic number last and rejects files without one. No write was acknowledged by then, so the
//! file can be recreated.

use redb::StorageBackend;
use redb::backends::FileBackend;
use std::fs::File;
use std::io;
use std::ops::Bound::Unbounded;
use std::os::unix::fs::FileExt;
use std::path::Path;

/// Length of redb's magic number at the start of the file.
const MAGIC_BYTES: usize = 9;

/// Bytes of redb's header.
const HEADER_BYTES: usize = 320;

/// Upper bound for the size of a new redb file.
const MAX_NEW_FILE_BYTES: u64 = 16 << 20;

/// Truncates the file if its creation never finished, unless it is locked or holds data.
pub(crate) fn truncate_unfinished(path: &Path) -> io::Result<()> {
    let file = match File::options().read(true).write(true).open(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        file => file?,
    };
    let len = file.metadata()?.len();
    if !(1..=MAX_NEW_FILE_BYTES).contains(&len) || !has_no_magic(&file, len)? {
        return Ok(());
    }
    let lock = FileBackend::new(file.try_clone()?);
    // Check again under the lock: its creator may have finished.
    if lock.try_lock_range(Unbounded, Unbounded)? && has_no_magic(&file, len)? && is_blank(&file, len)? {
        tracing::info!("{} was never finished; recreating it", path.display());
        file.set_len(0)?;
    }
    Ok(())
}

fn has_no_magic(file: &File, len: u64) -> io::Result<bool> {
    let mut magic = [0; MAGIC_BYTES];
    let available = usize::try_from(len).unwrap_or(MAGIC_BYTES).min(MAGIC_BYTES);
    file.read_exact_at(&mut magic[..available], 0)?;
    Ok(magic == [0; MAGIC_BYTES])
}

/// Returns whether the first `len` bytes are zero, apart from the header.
fn is_blank(file: &File, len: u64) -> io::Result<bool> {
    let mut bytes = vec![0; 1 << 16];
    let mut at = HEADER_BYTES as u64;
    while at < len {
        let available = usize::try_from(len - at).unwrap_or(bytes.len()).min(bytes.len());
        file.read_exact_at(&mut bytes[..available], at)?;
        if bytes[..available].iter().any(|byte| *byte != 0) {
            return Ok(false);
        }
        at += available as u64;
    }
    Ok(true)
}

#[cfg(test)]
mod tests {
    use crate::storage::db::Db;
    use redb::backends::FileBackend;
    use redb::{BackendError, Database, StorageBackend};
    use std::fs::{self, File};
    use std::io;
    use std::ops::Bound;
    use std::path::Path;
    use std::sync::atomic::{AtomicU32, Ordering};

    /// A file that fails after a number of writes, as if its process was killed.
    #[derive(Debug)]
    struct CrashingFile {
        file: FileBackend,
        remaining_writes: AtomicU32,
    }

    impl CrashingFile {
        fn count_write(&self) -> io::Result<()> {
            let remaining_writes =
                self.remaining_writes.try_update(Ordering::Relaxed, Ordering::Relaxed, |remaining_writes| {
                    remaining_writes.checked_sub(1)
                });
            remaining_writes.map(drop).map_err(|_| io::Error::other("killed"))
        }
    }

    impl StorageBackend for CrashingFile {
        fn len(&self) -> Result<u64, BackendError> {
            self.file.len()
        }
        fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
            self.file.read(offset, out)
        }
        fn set_len(&self, len: u64) -> Result<(), BackendError> {
            self.count_write()?;
            self.file.set_len(len)
        }
        fn sync_data(&self) -> Result<(), BackendError> {
            self.file.sync_data()
        }
        fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
            self.count_write()?;
            self.file.write(offset, data)
        }
        fn try_lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool, BackendError> {
            self.file.try_lock_range(start, end)
        }
    }

    /// Creates a database, crashing after `changes` writes. Returns whether it completed.
    fn create_until_crash(path: &Path, changes: u32) -> bool {
        let file = File::options().read(true).write(true).create_new(true).open(path).unwrap();
        let file = CrashingFile { file: FileBackend::new(file), remaining_writes: AtomicU32::new(changes) };
        Database::builder().create_with_backend(file).is_ok()
    }

    #[test]
    fn interrupted_creation_is_restarted() {
        let directory = tempfile::tempdir().unwrap();
        let mut rejected = 0;
        for changes in 0.. {
            let path = directory.path().join(format!("{changes}.redb"));
            let is_complete = create_until_crash(&path, changes);
            rejected += u32::from(Database::open(&path).is_err());
            Db::open(&path, Some(1)).unwrap();
            if is_complete {
                break;
            }
        }
        assert!(rejected >= 2, "redb accepts unfinished files by itself: {rejected}");
    }

    #[test]
    fn file_with_data_is_not_truncated() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("muster.redb");
        assert!(create_until_crash(&path, u32::MAX));
        let mut bytes = fs::read(&path).unwrap();
        bytes[..super::MAGIC_BYTES].fill(0);
        *bytes.last_mut().unwrap() = 1;
        fs::write(&path, &bytes).unwrap();
        assert!(Db::open(&path, Some(1)).is_err());
        assert_eq!(fs::read(&path).unwrap(), bytes);
    }
}
