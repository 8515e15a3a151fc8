//! Free disk space and the reserve.
//!
//! A write to a full disk fails the storage, so growth stops earlier and leaves a reserve for votes and
//! deletions. A [`Ballast`] file is released if other programs fill the disk.

use rustix::fs::{FallocateFlags, fallocate, statvfs};
use rustix::process::{Resource, getrlimit};
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

/// The reserve is the disk size divided by this.
const SHARE: u64 = 20;
const LEAST: u64 = 4 << 20;
const MOST: u64 = 64 << 20;
/// Bytes of the ballast.
const BALLAST: u64 = 2 << 20;

/// Space available to a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Room {
    /// Free bytes.
    pub(crate) free: u64,
    /// Size of the disk.
    total: u64,
}

impl Room {
    /// Measures the free space for the file at `path`, capped by the file size limit.
    pub(crate) fn of(path: &Path) -> io::Result<Self> {
        let disk = statvfs(folder(path))?;
        let free = disk.f_bavail.saturating_mul(disk.f_frsize);
        let total = disk.f_blocks.saturating_mul(disk.f_frsize);
        let grown = std::fs::metadata(path).map_or(0, |file| file.len());
        let limit = getrlimit(Resource::Fsize).current.map_or(u64::MAX, |limit| limit.saturating_sub(grown));
        Ok(Self { free: free.min(limit), total })
    }

    /// Returns the free space below which the store stops growing.
    pub(crate) fn reserve(self) -> u64 {
        (self.total / SHARE).clamp(LEAST, MOST)
    }

    pub(crate) fn is_short(self) -> bool {
        self.free < self.reserve()
    }

    /// Returns whether writes may resume. The threshold is above the reserve, for hysteresis.
    pub(crate) fn is_ample(self) -> bool {
        self.free >= self.reserve() + self.reserve() / 4
    }
}

pub(crate) fn folder(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// A file that only reserves disk space.
#[derive(Debug)]
pub(crate) struct Ballast(PathBuf);

impl Ballast {
    pub(crate) fn beside(path: &Path) -> Self {
        Self(path.with_extension("reserve"))
    }

    /// Allocates the file if needed. Failure only costs the reserve.
    pub(crate) fn take(&self) {
        if std::fs::metadata(&self.0).is_ok_and(|file| file.len() == BALLAST) {
            return;
        }
        let take = || -> io::Result<()> {
            Ok(fallocate(File::create(&self.0)?, FallocateFlags::empty(), 0, BALLAST)?)
        };
        if let Err(error) = take() {
            tracing::debug!(%error, file = %self.0.display(), "failed to allocate the ballast file");
            self.give();
        }
    }

    pub(crate) fn give(&self) {
        // It may not exist.
        let _ = std::fs::remove_file(&self.0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn growth_ends_before_the_disk_does_and_begins_again_a_little_later() {
        let disk = |free| Room { free, total: 100 << 20 };
        assert!(!disk(6 << 20).is_short() && disk((5 << 20) - 1).is_short());
        assert!(!disk(6 << 20).is_ample() && disk(7 << 20).is_ample());
        let large = |free| Room { free, total: 1 << 40 };
        assert!(!large(64 << 20).is_short() && large((64 << 20) - 1).is_short());
    }

    #[test]
    fn the_ballast_takes_room_and_gives_it_back() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("muster.redb");
        assert!(Room::of(&path).unwrap().free > 0);
        let ballast = Ballast::beside(&path);
        ballast.take();
        ballast.take();
        let file = folder.path().join("muster.reserve");
        assert_eq!(std::fs::metadata(&file).unwrap().len(), BALLAST);
        ballast.give();
        ballast.give();
        assert!(!file.exists());
    }
}
