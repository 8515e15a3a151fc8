//! The counts of a candidate's calls on one member, and the conclusions from those counts.
//!
//! The *candidate* is the new version of a plugin, and the *baseline* is the version that the candidate
//! replaces. This file only holds the data. `evidence.rs` counts the calls and draws the conclusions,
//! `host/rollout` adds the latencies and test cases, and `Rollout::advance` in `mod.rs` acts on the result.

use super::call::CallFailure;
use crate::base::time::Millis;

/// The strength of the evidence for a defect.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Certainty {
    /// There is no evidence beyond noise and the tolerance.
    #[default]
    No,
    /// More calls are needed to decide, so the stage is prolonged.
    Suspected,
    /// Noise does not explain the evidence. The rollout is paused or rolled back.
    Proven,
}

/// Statistics of a candidate on one member.
///
/// Responses and comparisons are counted anew in probation, but failures are counted throughout. A failure
/// that the baseline shares is not counted, because the target or its settings may be at fault.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RolloutStats {
    /// Calls that returned a result. In probation, an error that the candidate returns counts too.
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
    /// Whether the candidate's results differ from the baseline's.
    pub differs: Certainty,
    /// Whether the candidate fails where the baseline does not.
    pub fails: Certainty,
    /// Whether the candidate is slow where the baseline is not.
    pub is_slow: Certainty,
    /// The candidate's p99 latency in microseconds, over the comparisons that agreed.
    pub p99_us: u64,
    /// The baseline's p99 latency over the same comparisons.
    pub active_p99_us: u64,
    /// Number of test cases, such as recorded calls and simulated faults, that both versions were given.
    pub test_cases: u64,
    /// Number of those cases that differed.
    pub test_differences: u64,
    /// Number of targets that this node probes, but on which the versions have not been compared.
    pub awaited_targets: u64,
    /// Whether the simulated faults at each step of a probe have yet to be compared. That comparison needs a
    /// recording of a passing probe, which this member lacked during validation.
    pub awaits_step_faults: bool,
    /// For a health check in shadow: the longest probe interval of this node's targets, or zero if this node
    /// has no targets.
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

    /// Counts a failed call by its kind. A suspended plugin was not called, so that failure is not counted.
    pub(super) const fn count_failure(&mut self, failure: CallFailure) {
        match failure {
            CallFailure::Trap => self.traps += 1,
            CallFailure::Timeout => self.timeouts += 1,
            CallFailure::Invalid | CallFailure::Fault | CallFailure::OverLimit => self.faults += 1,
            CallFailure::Suspended => {}
        }
    }
}
