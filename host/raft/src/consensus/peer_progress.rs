//! The progress that the other members have reported; `store::progress` exchanges it.

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

/// The progress of one member, or the best of several.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProgressReport {
    /// Last applied index.
    pub applied: u64,
    /// Whether it is fit.
    #[serde(rename = "is_current")]
    pub is_fit: bool,
    /// The index that it serves to clients; 0 if it is not ready, or runs a release that does not say.
    #[serde(default)]
    pub served: u64,
    /// Set by a leader without a quorum. A member of 0.10.0 never sets it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lost_quorum: Option<LostQuorum>,
}

/// A leader's report that it can commit nothing.
///
/// Raft keeps such a leader in its role, and it goes on sending entries. For example, a zone with the leader
/// and one follower is cut off from the other three members. Only this report tells the follower.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LostQuorum {
    /// The term in which it leads.
    pub term: u64,
    /// Whether it also lacks connections to a majority. If not, the members are only slow, and an election
    /// would slow them further.
    pub is_disconnected: bool,
}

/// Combines the reports of the other members.
#[derive(Debug, Default)]
pub(crate) struct PeerProgress(Mutex<ProgressReport>);

impl PeerProgress {
    pub(crate) fn record_report(&self, report: ProgressReport) {
        let mut best = self.0.lock();
        best.applied = best.applied.max(report.applied);
        best.is_fit |= report.is_fit;
        best.served = best.served.max(report.served);
    }

    /// Returns what was recorded since the last call. The highest index is kept, since it stays committed.
    pub(crate) fn take(&self) -> ProgressReport {
        let mut best = self.0.lock();
        let kept = ProgressReport { applied: best.applied, ..ProgressReport::default() };
        std::mem::replace(&mut best, kept)
    }
}
