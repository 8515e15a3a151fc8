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
