//! The data file as redb's storage backend.

use super::page_checksums::PageChecksums;
use crate::failures::FailureKind;
use redb::backends::FileBackend;
use redb::{BackendError, DatabaseError, StorageBackend};
use std::fs::File;
use std::ops::Bound;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::{fmt, io};

static FSYNCS: AtomicU64 = AtomicU64::new(0);

/// Returns the number of fsyncs of data files in this process.
pub fn fsyncs() -> u64 {
    FSYNCS.load(Ordering::Relaxed)
}

fn count_failure(_: &BackendError) {
    FailureKind::DiskWrite.record();
}

/// Called with a description when a page has changed on the disk.
type OnCorruption = Box<dyn Fn(&str) + Send + Sync>;

/// The file that redb writes to. A read fails if the bytes differ from those written.
pub(crate) struct DataFile {
    file: FileBackend,
    checksums: PageChecksums,
    on_corruption: OnCorruption,
    #[cfg(test)]
    path: std::path::PathBuf,
}

impl DataFile {
    /// Opens the file at `path`, or creates it.
    pub(crate) fn open(path: &Path, on_corruption: OnCorruption) -> Result<Self, DatabaseError> {
        let file = File::options().read(true).write(true).create(true).truncate(false).open(path)?;
        Ok(Self {
            file: FileBackend::new(file),
            checksums: PageChecksums::default(),
            on_corruption,
            #[cfg(test)]
            path: path.to_owned(),
        })
    }
}

impl fmt::Debug for DataFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("DataFile").field(&self.file).finish()
    }
}

type LockResult = Result<bool, BackendError>;

impl StorageBackend for DataFile {
    fn len(&self) -> Result<u64, BackendError> {
        self.file.len()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        self.file.read(offset, out)?;
        self.checksums.verify(offset, out).map_err(|page| {
            let reason = format!("the page at byte {page} does not match its checksum");
            (self.on_corruption)(&reason);
            io::Error::new(io::ErrorKind::InvalidData, reason).into()
        })
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        self.checksums.truncate(len);
        self.file.set_len(len).inspect_err(count_failure)
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        FSYNCS.fetch_add(1, Ordering::Relaxed);
        #[cfg(test)]
        super::simulated_disk::SimulatedDisk::sync(&self.path);
        self.file.sync_data().inspect_err(count_failure)
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        let written = self.file.write(offset, data).inspect_err(count_failure);
        match written {
            Ok(()) => self.checksums.record_write(offset, data),
            // The pages' content is now unknown, but not corrupt: redb fails from here on and is reopened.
            Err(_) => self.checksums.truncate(0),
        }
        written
    }

    fn close(&self) -> Result<(), BackendError> {
        self.file.close()
    }

    fn try_lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> LockResult {
        self.file.try_lock_range(start, end)
    }

    fn try_lock_shared_range(&self, start: Bound<u64>, end: Bound<u64>) -> LockResult {
        self.file.try_lock_shared_range(start, end)
    }

    fn lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.file.lock_range(start, end)
    }

    fn lock_shared_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.file.lock_shared_range(start, end)
    }

    fn unlock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.file.unlock_range(start, end)
    }

    fn query_lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> LockResult {
        self.file.query_lock_range(start, end)
    }
}
