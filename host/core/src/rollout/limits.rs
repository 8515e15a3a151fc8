//! The thresholds that a candidate must meet, their defaults, and the rollback reason for a proven defect.
//!
//! The *candidate* is the new version of a plugin, and the *baseline* is the version that the candidate
//! replaces. Operators set the thresholds in `[plugins.rollout]`.
//!
//! Change this file for a default, or for the definition of "slow". `evidence.rs` decides when a defect is
//! proven, `mod.rs` when a stage ends, and `reason.rs` has the messages.

use super::{Certainty, RollbackReason, RolloutStage, RolloutStats};
use crate::base::time::Millis;

/// Thresholds that a candidate must meet. Shares are in permille: 20 means 2%.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RolloutLimits {
    /// Share of probes that the candidate also runs in shadow.
    pub shadow_share: u16,
    /// Minimum number of compared verdicts in shadow.
    pub shadow_runs: u64,
    /// Minimum duration of shadow.
    pub shadow_time: Millis,
    /// Maximum share of differences that neither repeat nor are explained by changing targets. A difference
    /// that repeats on one target pauses the rollout whatever its share.
    pub max_mismatches: u16,
    /// Maximum share of calls in which the candidate fails and the baseline does not.
    pub max_faults: u16,
    /// Maximum ratio of the candidate's p99 latency to the active version's.
    pub max_slowdown: u16,
    /// Latency increase that is always allowed, because small differences are noise.
    pub latency_slack: Millis,
    /// Time without a comparison after which shadow is reported as stalled, and the member defers to the
    /// others. Also the longest prolongation of probation.
    pub stall_timeout: Millis,
    /// Minimum period after activation in which a failing version is rolled back automatically.
    pub probation: Millis,
}

impl Default for RolloutLimits {
    fn default() -> Self {
        Self {
            shadow_share: 500,
            shadow_runs: 50,
            shadow_time: Millis::from_secs(60),
            max_mismatches: 20,
            max_faults: 0,
            max_slowdown: 3,
            latency_slack: Millis(100),
            stall_timeout: Millis::from_secs(60),
            probation: Millis::from_secs(60),
        }
    }
}

impl RolloutLimits {
    /// Returns the minimum number of runs and the minimum duration of a stage.
    pub const fn requirements(&self, stage: RolloutStage) -> (u64, Millis) {
        match stage {
            RolloutStage::Probation => (1, self.probation),
            _ => (self.shadow_runs, self.shadow_time),
        }
    }

    /// Returns the reason for a rollback, if the candidate is proven to fail where the baseline does not.
    /// Among several kinds of failure, the reason names traps first, then faults, then timeouts.
    pub(super) fn malfunction(&self, stats: &RolloutStats) -> Option<RollbackReason> {
        let RolloutStats { traps, timeouts, faults, .. } = *stats;
        let runs = stats.runs();
        match (stats.fails, traps, faults) {
            (Certainty::Proven, 0, 0) => Some(RollbackReason::Timeouts { timeouts, runs }),
            (Certainty::Proven, 0, _) => Some(RollbackReason::Faults { faults, runs }),
            (Certainty::Proven, ..) => Some(RollbackReason::Traps { traps, runs }),
            _ => None,
        }
    }

    /// Returns the reason for a rollback, if the candidate is proven to be much slower than the baseline.
    pub(super) fn slowdown(&self, stats: &RolloutStats) -> Option<RollbackReason> {
        let RolloutStats { p99_us, active_p99_us, .. } = *stats;
        (self.slowness(stats) == Certainty::Proven)
            .then_some(RollbackReason::Latency { p99_us, active_p99_us })
    }

    /// Returns how certain it is that the candidate is too slow. Slow calls count only if they also show in
    /// the 99th percentile.
    pub(super) fn slowness(&self, stats: &RolloutStats) -> Certainty {
        if self.is_slow(stats.p99_us, stats.active_p99_us) { stats.is_slow } else { Certainty::No }
    }

    /// Returns whether `micros` exceeds `reference` by both the allowed factor and the slack.
    ///
    /// With the defaults, 20 ms against 2 ms is not slow, because the increase is below 100 ms. Neither is
    /// 500 ms against 200 ms, because the factor is below 3. But 150 ms against 2 ms is slow.
    pub(super) fn is_slow(&self, micros: u64, reference: u64) -> bool {
        micros > reference.saturating_mul(self.max_slowdown.into())
            && micros > reference.saturating_add(self.latency_slack.0.saturating_mul(1000))
    }
}
