//! How much room the disk has left, and when that is too little for more data.
//!
//! A write that meets a full disk fails inside the storage, which then has to be opened again. So growth ends a little
//! before: what is left over is for votes, and for whatever makes room. Beyond that there is a file beside the data
//! that is nothing but room ([`Ballast`]); it is given up when others fill the disk to the last byte.

use rustix::fs::{FallocateFlags, fallocate, statvfs};
use rustix::process::{Resource, getrlimit};
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

/// Of the disk's size, this part is kept free of new data …
const SHARE: u64 = 20;
/// … but no less and no more than this, in bytes.
const LEAST: u64 = 4 << 20;
const MOST: u64 = 64 << 20;
/// Bytes of the ballast.
const BALLAST: u64 = 2 << 20;

/// What is left for a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Room {
    /// bytes that may still be written
    pub(crate) free: u64,
    /// bytes of the disk
    total: u64,
}

impl Room {
    /// For the file at `path`: what its disk has, or what the system lets files grow to, if that is less.
    pub(crate) fn of(path: &Path) -> io::Result<Self> {
        let disk = statvfs(folder(path))?;
        let free = disk.f_bavail.saturating_mul(disk.f_frsize);
        let total = disk.f_blocks.saturating_mul(disk.f_frsize);
        let grown = std::fs::metadata(path).map_or(0, |file| file.len());
        let limit = getrlimit(Resource::Fsize).current.map_or(u64::MAX, |limit| limit.saturating_sub(grown));
        Ok(Self { free: free.min(limit), total })
    }

    /// Below this the store takes no more data.
    pub(crate) fn reserve(self) -> u64 {
        (self.total / SHARE).clamp(LEAST, MOST)
    }

    pub(crate) fn is_short(self) -> bool {
        self.free < self.reserve()
    }

    /// Enough to go on after it was short: more than what made it so, or it would go back and forth.
    pub(crate) fn is_ample(self) -> bool {
        self.free >= self.reserve() + self.reserve() / 4
    }
}

/// The folder that the file at `path` is in.
pub(crate) fn folder(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// A file that is nothing but room.
#[derive(Debug)]
pub(crate) struct Ballast(PathBuf);

impl Ballast {
    /// Beside the file at `path`.
    pub(crate) fn beside(path: &Path) -> Self {
        Self(path.with_extension("reserve"))
    }

    /// Takes the room, unless that was done. Without it nothing is lost but the reserve.
    pub(crate) fn take(&self) {
        if std::fs::metadata(&self.0).is_ok_and(|file| file.len() == BALLAST) {
            return;
        }
        let take = || -> io::Result<()> {
            Ok(fallocate(File::create(&self.0)?, FallocateFlags::empty(), 0, BALLAST)?)
        };
        if let Err(error) = take() {
            tracing::debug!(%error, file = %self.0.display(), "no reserve could be made");
            self.give();
        }
    }

    /// Gives it back to the disk.
    pub(crate) fn give(&self) {
        // It may not have been there.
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
