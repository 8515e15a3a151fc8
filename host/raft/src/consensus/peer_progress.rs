//! The progress that the other members have reported; `store::lag` acts on it.

use crate::consensus::snapshot_progress::Chunk;
use muster_core::cluster::lag::{Observation, SnapshotProgress};
use parking_lot::{Mutex, MutexGuard};
use serde::{Deserialize, Serialize};

/// A member's report on its durable data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ProgressReport {
    /// Last applied index.
    pub(crate) applied: u64,
    /// Whether it is ready, not stuck, and in contact with a leader.
    pub(crate) is_current: bool,
}

/// Collects the next [`Observation`].
#[derive(Debug, Default)]
pub(crate) struct PeerProgress(Mutex<Observation>);

impl PeerProgress {
    pub(crate) fn record_report(&self, report: ProgressReport) {
        let mut seen = self.seen();
        seen.peer_applied = seen.peer_applied.max(report.applied);
        seen.has_current_peer |= report.is_current;
    }

    pub(crate) fn record_chunk(&self, chunk: Chunk) {
        self.seen().snapshot = Some(SnapshotProgress { bytes: chunk.end(), is_complete: chunk.is_last });
    }

    /// Returns what was recorded since the last call. The highest index is kept, since it stays committed.
    pub(crate) fn take(&self, applied: u64) -> Observation {
        let mut seen = self.seen();
        let next = Observation { peer_applied: seen.peer_applied, ..Observation::default() };
        Observation { applied, ..std::mem::replace(&mut *seen, next) }
    }

    fn seen(&self) -> MutexGuard<'_, Observation> {
        self.0.lock()
    }
}
