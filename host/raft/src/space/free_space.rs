//! Free disk space and the reserve.
//!
//! A write to a full disk fails the storage, so growth stops earlier and leaves a reserve for votes,
//! verdicts, drains and deletions. A [`Ballast`] file is released if other programs fill the disk.

use rustix::fs::{FallocateFlags, fallocate, statvfs};
use rustix::process::{Resource, getrlimit};
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

/// The reserve is the disk size divided by this.
const RESERVE_DIVISOR: u64 = 20;
const MIN_RESERVE_BYTES: u64 = 4 << 20;
const MAX_RESERVE_BYTES: u64 = 64 << 20;
/// Bytes of the ballast.
const BALLAST_BYTES: u64 = 2 << 20;

/// Space available to a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct DiskSpace {
    /// Free bytes.
    pub(crate) free: u64,
    /// Size of the disk.
    total: u64,
}

impl DiskSpace {
    /// Measures the free space for the file at `path`, capped by the file size limit.
    pub(crate) fn measure(path: &Path) -> io::Result<Self> {
        let disk = statvfs(parent_dir(path))?;
        let free = disk.f_bavail.saturating_mul(disk.f_frsize);
        let total = disk.f_blocks.saturating_mul(disk.f_frsize);
        let file_bytes = std::fs::metadata(path).map_or(0, |file| file.len());
        let limit =
            getrlimit(Resource::Fsize).current.map_or(u64::MAX, |limit| limit.saturating_sub(file_bytes));
        Ok(Self { free: free.min(limit), total })
    }

    /// Returns the free space below which the store stops growing.
    pub(crate) fn reserve(self) -> u64 {
        (self.total / RESERVE_DIVISOR).clamp(MIN_RESERVE_BYTES, MAX_RESERVE_BYTES)
    }

    pub(crate) fn is_low(self) -> bool {
        self.free < self.reserve()
    }

    /// Returns whether writes may resume. The threshold is above the reserve, for hysteresis.
    pub(crate) fn has_recovered(self) -> bool {
        self.free >= self.reserve() + self.reserve() / 4
    }
}

pub(crate) fn parent_dir(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// A file that only reserves disk space.
#[derive(Debug)]
pub(crate) struct Ballast(PathBuf);

impl Ballast {
    pub(crate) fn beside(path: &Path) -> Self {
        Self(path.with_extension("reserve"))
    }

    /// Releases the ballast of the data file at `path`, if less is free. Opening the file writes to it.
    pub(crate) fn make_room_to_open(path: &Path) {
        if DiskSpace::measure(path).is_ok_and(|space| space.free < BALLAST_BYTES) {
            Self::beside(path).release();
        }
    }

    /// Allocates the file if needed. Failure only costs the reserve.
    pub(crate) fn allocate(&self) {
        if std::fs::metadata(&self.0).is_ok_and(|file| file.len() == BALLAST_BYTES) {
            return;
        }
        let try_allocate = || -> io::Result<()> {
            Ok(fallocate(File::create(&self.0)?, FallocateFlags::empty(), 0, BALLAST_BYTES)?)
        };
        if let Err(error) = try_allocate() {
            tracing::debug!(%error, file = %self.0.display(), "failed to allocate the ballast file");
            self.release();
        }
    }

    pub(crate) fn release(&self) {
        // It may not exist.
        let _ = std::fs::remove_file(&self.0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn low_space_threshold_has_hysteresis() {
        let disk = |free| DiskSpace { free, total: 100 << 20 };
        assert!(!disk(6 << 20).is_low() && disk((5 << 20) - 1).is_low());
        assert!(!disk(6 << 20).has_recovered() && disk(7 << 20).has_recovered());
        let large = |free| DiskSpace { free, total: 1 << 40 };
        assert!(!large(64 << 20).is_low() && large((64 << 20) - 1).is_low());
    }

    #[test]
    fn ballast_is_allocated_and_released() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("muster.redb");
        assert!(DiskSpace::measure(&path).unwrap().free > 0);
        let ballast = Ballast::beside(&path);
        ballast.allocate();
        ballast.allocate();
        let file = directory.path().join("muster.reserve");
        assert_eq!(std::fs::metadata(&file).unwrap().len(), BALLAST_BYTES);
        ballast.release();
        ballast.release();
        assert!(!file.exists());
    }
}
