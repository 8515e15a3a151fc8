//! Thresholds that a candidate must meet.

use super::{RollbackReason, RolloutStage, RolloutStats};
use crate::time::Millis;

/// Minimum number of calls for a meaningful p99.
const MIN_LATENCY_SAMPLES: u64 = 100;
/// Maximum number of test cases to which the tolerance applies. Their differences are never a matter of
/// timing, so a single one exceeds the default tolerance however many cases there are.
const MAX_TOLERATED_CASES: u64 = 40;

/// Thresholds that a candidate must meet. Shares are in permille.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RolloutLimits {
    /// Share of probes that the candidate also runs in shadow.
    pub shadow_share: u16,
    /// Minimum number of compared verdicts in shadow.
    pub shadow_runs: u64,
    /// Minimum duration of shadow.
    pub shadow_time: Millis,
    /// Share of targets in canary.
    pub canary_share: u16,
    /// Minimum number of verdicts in canary.
    pub canary_runs: u64,
    /// Minimum duration of canary.
    pub canary_time: Millis,
    /// Maximum share of mismatched verdicts. Some are expected: a target can change between two probes.
    pub max_mismatches: u16,
    /// Maximum share of failed calls.
    pub max_faults: u16,
    /// Maximum ratio of the candidate's p99 latency to the active version's.
    pub max_slowdown: u16,
    /// Latency increase that is always allowed, because small differences are noise.
    pub latency_slack: Millis,
    /// Time without progress after which the rollout is reported as stalled.
    pub stall_timeout: Millis,
    /// Period after activation in which a failing version is rolled back automatically.
    pub probation: Millis,
}

impl Default for RolloutLimits {
    fn default() -> Self {
        Self {
            shadow_share: 500,
            shadow_runs: 50,
            shadow_time: Millis::from_secs(30),
            canary_share: 100,
            canary_runs: 50,
            canary_time: Millis::from_secs(60),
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
            RolloutStage::Canary => (self.canary_runs, self.canary_time),
            RolloutStage::Probation => (self.shadow_runs, self.probation),
            _ => (self.shadow_runs, self.shadow_time),
        }
    }

    /// Returns the reason for rolling the candidate back without asking, if there is one.
    pub(super) fn malfunction(&self, stage: RolloutStage, stats: &RolloutStats) -> Option<RollbackReason> {
        self.fault_violation(stats, self.requirements(stage).0).or_else(|| self.latency_violation(stats))
    }

    /// Returns whether the differences exceed the tolerance.
    pub(super) fn differs(&self, stage: RolloutStage, stats: &RolloutStats) -> bool {
        let compared = stats.compared().max(self.requirements(stage).0);
        let cases = stats.test_cases.min(MAX_TOLERATED_CASES);
        exceeds_share(stats.disagreed, compared, self.max_mismatches)
            || exceeds_share(stats.test_differences.min(cases), cases, self.max_mismatches)
    }

    fn fault_violation(&self, stats: &RolloutStats, min_runs: u64) -> Option<RollbackReason> {
        let runs = stats.runs();
        let RolloutStats { traps, timeouts, faults, .. } = *stats;
        if !exceeds_share(stats.failures(), runs.max(min_runs), self.max_faults) {
            return None;
        }
        Some(match (traps, timeouts) {
            (0, 0) => RollbackReason::Faults { faults, runs },
            (0, _) => RollbackReason::Timeouts { timeouts, runs },
            _ => RollbackReason::Traps { traps, runs },
        })
    }

    fn latency_violation(&self, stats: &RolloutStats) -> Option<RollbackReason> {
        let RolloutStats { p99_us, active_p99_us, .. } = *stats;
        let max = active_p99_us.saturating_mul(self.max_slowdown.into());
        let max = max.max(active_p99_us.saturating_add(self.latency_slack.0.saturating_mul(1000)));
        let has_enough_samples = stats.agreed >= MIN_LATENCY_SAMPLES && active_p99_us > 0;
        (has_enough_samples && p99_us > max).then_some(RollbackReason::Latency { p99_us, active_p99_us })
    }
}

fn exceeds_share(count: u64, total: u64, permille: u16) -> bool {
    count.saturating_mul(1000) > total.saturating_mul(permille.into())
}
