//! Recovers from a crash during creation of the data file.
//!
//! redb writes its magic number last and rejects files without one. No write was acknowledged by then, so the
//! file can be recreated.

use std::fs::{File, TryLockError};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

/// Bytes of redb's magic number, the first ones of a file.
const MAGIC: usize = 9;

/// Bytes of redb's header.
const HEADER: usize = 320;

/// More than redb gives a new file.
const NEW: u64 = 16 << 20;

/// Truncates the file if its creation never finished, unless it is locked or holds data.
pub(crate) fn empty_unfinished(path: &Path) -> io::Result<()> {
    let file = match File::options().read(true).write(true).open(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        file => file?,
    };
    let len = file.metadata()?.len();
    if !(1..=NEW).contains(&len) || !has_no_magic(&file, len)? {
        return Ok(());
    }
    match file.try_lock() {
        Err(TryLockError::WouldBlock) => Ok(()),
        Err(TryLockError::Error(error)) => Err(error),
        // Check again under the lock: its creator may have finished.
        Ok(()) if has_no_magic(&file, len)? && is_blank(&file, len)? => {
            tracing::info!("{} was never finished; recreating it", path.display());
            file.set_len(0)
        }
        Ok(()) => Ok(()),
    }
}

fn has_no_magic(file: &File, len: u64) -> io::Result<bool> {
    let mut magic = [0; MAGIC];
    let there = usize::try_from(len).unwrap_or(MAGIC).min(MAGIC);
    file.read_exact_at(&mut magic[..there], 0)?;
    Ok(magic == [0; MAGIC])
}

/// Returns whether the first `len` bytes are zero, apart from the header.
fn is_blank(file: &File, len: u64) -> io::Result<bool> {
    let mut bytes = vec![0; 1 << 16];
    let mut at = HEADER as u64;
    while at < len {
        let there = usize::try_from(len - at).unwrap_or(bytes.len()).min(bytes.len());
        file.read_exact_at(&mut bytes[..there], at)?;
        if bytes[..there].iter().any(|byte| *byte != 0) {
            return Ok(false);
        }
        at += there as u64;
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
    struct Killed {
        file: FileBackend,
        left: AtomicU32,
    }

    impl Killed {
        fn change(&self) -> io::Result<()> {
            let left = self.left.try_update(Ordering::Relaxed, Ordering::Relaxed, |left| left.checked_sub(1));
            left.map(drop).map_err(|_| io::Error::other("killed"))
        }
    }

    impl StorageBackend for Killed {
        fn len(&self) -> io::Result<u64> {
            self.file.len()
        }
        fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
            self.file.read(offset, out)
        }
        fn set_len(&self, len: u64) -> io::Result<()> {
            self.change()?;
            self.file.set_len(len)
        }
        fn sync_data(&self) -> io::Result<()> {
            self.file.sync_data()
        }
        fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
            self.change()?;
            self.file.write(offset, data)
        }
        fn try_lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool, BackendError> {
            self.file.try_lock_range(start, end)
        }
    }

    /// Creates a database, crashing after `changes` writes. Returns whether it completed.
    fn made(path: &Path, changes: u32) -> bool {
        let file = File::options().read(true).write(true).create_new(true).open(path).unwrap();
        let file = Killed { file: FileBackend::new(file).unwrap(), left: AtomicU32::new(changes) };
        Database::builder().create_with_backend(file).is_ok()
    }

    #[test]
    fn a_file_whose_making_was_broken_off_anywhere_is_made_again() {
        let directory = tempfile::tempdir().unwrap();
        let mut refused = 0;
        for changes in 0.. {
            let path = directory.path().join(format!("{changes}.redb"));
            let is_whole = made(&path, changes);
            refused += u32::from(Database::open(&path).is_err());
            Db::open(&path, Some(1)).unwrap();
            if is_whole {
                break;
            }
        }
        assert!(refused >= 2, "redb takes them by itself: {refused}");
    }

    #[test]
    fn a_file_that_holds_anything_stays_as_it_is() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("muster.redb");
        assert!(made(&path, u32::MAX));
        let mut bytes = fs::read(&path).unwrap();
        bytes[..super::MAGIC].fill(0);
        *bytes.last_mut().unwrap() = 1;
        fs::write(&path, &bytes).unwrap();
        assert!(Db::open(&path, Some(1)).is_err());
        assert_eq!(fs::read(&path).unwrap(), bytes);
    }
}
