//! Counts of a candidate's calls, and the conclusions from them.

use super::call::CallFailure;
use crate::base::time::Millis;

/// The strength of the evidence for a defect.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Certainty {
    /// There is none beyond noise and the tolerance.
    #[default]
    No,
    /// More calls are needed.
    Suspected,
    /// Noise does not explain it.
    Proven,
}

/// Statistics of a candidate. Results are counted anew in probation, failures throughout.
/// Calls that failed in both versions are excluded.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RolloutStats {
    /// Calls that returned a result.
    pub responses: u64,
    /// Comparisons in which both results had the same effect.
    pub agreed: u64,
    /// Comparisons in which the effects differed.
    pub disagreed: u64,
    /// Calls that trapped.
    pub traps: u64,
    /// Calls that exceeded the time or CPU limit.
    pub timeouts: u64,
    /// Calls that failed for another reason attributable to the candidate.
    pub faults: u64,
    /// Whether its results differ from the baseline's.
    pub differs: Certainty,
    /// Whether it fails where the baseline does not.
    pub fails: Certainty,
    /// Whether it is slow where the baseline is not.
    pub is_slow: Certainty,
    /// The candidate's p99 latency in microseconds, over the comparisons that agreed.
    pub p99_us: u64,
    /// The baseline's p99 latency over the same comparisons.
    pub active_p99_us: u64,
    /// Cases on which it was validated.
    pub test_cases: u64,
    /// Number of those cases that differed.
    pub test_differences: u64,
    /// Targets that this node probes, but on which the versions have not been compared.
    pub awaited_targets: u64,
    /// Whether the first passing probe of a check is being recorded, or compared with its steps broken.
    pub awaits_step_faults: bool,
    /// For a health check: the longest interval of this node's targets, or zero if it has none.
    pub probe_cycle: Option<Millis>,
}

impl RolloutStats {
    /// Returns the number of calls of the candidate.
    pub const fn runs(&self) -> u64 {
        self.responses + self.traps + self.timeouts + self.faults
    }

    /// Returns the number of calls whose effects could be compared.
    pub const fn compared(&self) -> u64 {
        self.agreed + self.disagreed
    }

    pub(super) const fn count_failure(&mut self, failure: CallFailure) {
        match failure {
            CallFailure::Trap => self.traps += 1,
            CallFailure::Timeout => self.timeouts += 1,
            CallFailure::Invalid | CallFailure::Fault | CallFailure::OverLimit => self.faults += 1,
            CallFailure::Suspended => {}
        }
    }
}
