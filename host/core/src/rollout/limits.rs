//! Thresholds that a candidate must meet.

use super::{Reason, Seen, Stage};
use crate::time::Millis;

/// Minimum number of calls for a meaningful p99.
const LATENCY_RUNS: u64 = 100;

/// Thresholds that a candidate must meet. Shares are in permille.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Share of probes that the candidate also runs in shadow.
    pub shadow_share: u16,
    /// Minimum number of compared verdicts in shadow.
    pub shadow_runs: u64,
    /// Minimum duration of shadow.
    pub shadow_time: Millis,
    /// Initial share of targets in canary.
    pub canary_share: u16,
    /// Minimum number of verdicts in canary.
    pub canary_runs: u64,
    /// Minimum duration of canary.
    pub canary_time: Millis,
    /// Maximum share of mismatched verdicts. Some are expected: a target can change between two probes.
    pub mismatches: u16,
    /// Maximum share of failed calls.
    pub faults: u16,
    /// Maximum ratio of the candidate's p99 latency to the active version's.
    pub slowdown: u16,
    /// Latency increase that is always allowed, because small differences are noise.
    pub slack: Millis,
    /// Time without progress after which the rollout is reported as stalled or the canary share grows.
    pub patience: Millis,
    /// Period after activation in which a failing version is rolled back automatically.
    pub probation: Millis,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            shadow_share: 500,
            shadow_runs: 50,
            shadow_time: Millis::from_secs(30),
            canary_share: 100,
            canary_runs: 50,
            canary_time: Millis::from_secs(60),
            mismatches: 20,
            faults: 0,
            slowdown: 3,
            slack: Millis(100),
            patience: Millis::from_secs(60),
            probation: Millis::from_secs(60),
        }
    }
}

impl Limits {
    /// Returns the first violated limit.
    pub(super) fn broken(&self, stage: Stage, seen: &Seen) -> Option<Reason> {
        let enough = match stage {
            Stage::Canary { .. } => self.canary_runs,
            _ => self.shadow_runs,
        };
        let fooled = || seen.fooled.then_some(Reason::Fooled);
        self.faulty(seen, enough)
            .or_else(fooled)
            .or_else(|| {
                let compared = seen.compared();
                let differ = above(seen.disagreed, compared.max(enough), self.mismatches);
                differ.then_some(Reason::Mismatch { disagreed: seen.disagreed, compared })
            })
            .or_else(|| self.slow(seen))
    }

    fn faulty(&self, seen: &Seen, enough: u64) -> Option<Reason> {
        let runs = seen.runs();
        let Seen { traps, deadlines, faults, .. } = *seen;
        if !above(seen.failures(), runs.max(enough), self.faults) {
            return None;
        }
        Some(match (traps, deadlines) {
            (0, 0) => Reason::Faults { faults, runs },
            (0, _) => Reason::Deadlines { deadlines, runs },
            _ => Reason::Traps { traps, runs },
        })
    }

    fn slow(&self, seen: &Seen) -> Option<Reason> {
        let Seen { p99_us, active_p99_us, .. } = *seen;
        let most = active_p99_us.saturating_mul(self.slowdown.into());
        let most = most.max(active_p99_us.saturating_add(self.slack.0.saturating_mul(1000)));
        let known = seen.answers >= LATENCY_RUNS && active_p99_us > 0;
        (known && p99_us > most).then_some(Reason::Latency { p99_us, active_p99_us })
    }
}

fn above(count: u64, of: u64, permille: u16) -> bool {
    count.saturating_mul(1000) > of.saturating_mul(permille.into())
}
