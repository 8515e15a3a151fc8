//! Counts of this process's failures to replicate and to write, for metrics.

use std::sync::atomic::{AtomicU64, Ordering};

/// A kind of failure.
#[derive(Clone, Copy, Debug)]
pub enum FailureKind {
    /// The leader's heartbeat to a member failed.
    Heartbeat,
    /// Log entries could not be sent to a member, because it is unreachable.
    MemberUnreachable,
    /// A member did not respond to log entries, or responded with an error.
    Replication,
    /// A write, resize or fsync of the data file failed.
    DiskWrite,
}

static COUNTS: [AtomicU64; 4] = [const { AtomicU64::new(0) }; 4];

impl FailureKind {
    /// Returns the number of these failures since the process started.
    pub fn count(self) -> u64 {
        COUNTS[self as usize].load(Ordering::Relaxed)
    }

    pub(crate) fn record(self) {
        COUNTS[self as usize].fetch_add(1, Ordering::Relaxed);
    }
}
