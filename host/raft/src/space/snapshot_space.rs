//! Refuses a snapshot that would not fit on the disk, before its installation can fail.

use crate::space::free_space::DiskSpace;
use parking_lot::Mutex;
use std::path::Path;
use std::time::Duration;
use tokio::time::Instant;

/// Bytes of the data file that one byte of a snapshot may take: pages can be half empty.
const ROW_COST: u64 = 2;
/// Minimum time between log lines; the leader retries many times a second.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// Decides whether a snapshot fits, and logs when it does not.
#[derive(Debug, Default)]
pub(crate) struct InstallSpace {
    logged_at: Mutex<Option<Instant>>,
}

impl InstallSpace {
    /// Returns whether the disk of the data file at `path` has space for the rest of a snapshot and its rows.
    /// The snapshot has at least `total` bytes, of which `received` are written.
    pub(crate) fn snapshot_fits(&self, path: &Path, received: u64, total: u64) -> bool {
        let Ok(space) = DiskSpace::measure(path) else { return true };
        let needed = needed(received, total).saturating_add(space.reserve());
        if space.free >= needed {
            return true;
        }
        let mut logged_at = self.logged_at.lock();
        if logged_at.is_none_or(|at| at.elapsed() >= LOG_INTERVAL) {
            *logged_at = Some(Instant::now());
            tracing::error!(
                free = space.free,
                needed,
                "not enough disk space to install the leader's snapshot; free some"
            );
        }
        false
    }
}

fn needed(received: u64, total: u64) -> u64 {
    total.saturating_sub(received).saturating_add(total.saturating_mul(ROW_COST))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_snapshot_needs_space_for_its_remaining_bytes_and_its_rows() {
        assert_eq!((needed(0, 100), needed(100, 100), needed(0, u64::MAX)), (300, 200, u64::MAX));
        let directory = tempfile::tempdir().unwrap();
        let (path, space) = (directory.path().join("muster.redb"), InstallSpace::default());
        assert!(space.snapshot_fits(&path, 0, 1 << 20));
        assert!(!space.snapshot_fits(&path, 0, DiskSpace::measure(&path).unwrap().free / 2));
    }
}
