//! State machine for the staged rollout of a plugin version.
//!
//! It takes statistics, outside decisions and the time, and returns the next step; the caller loads, calls and
//! counts. A candidate goes through verified → compiled → validated → shadow → canary → ready → probation →
//! active. One that malfunctions is rolled back. One that merely differs from the active version may be a fix,
//! so it is paused until an operator decides.

mod desired;
mod difference;
mod limits;
mod reason;
mod verdict;

pub use desired::{
    CandidateVersion, ClusterGrants, DesiredPlugin, FilterBinding, MAX_BINDINGS, MAX_GRANTS, PluginDigests,
    PluginOp, Promotion, RolledBackVersion, apply_op, may_activate,
};
pub use difference::{
    AddressList, Comparison, Difference, MAX_DIFFERENCES, Review, VerdictSummary, merge_differences,
};
pub use limits::RolloutLimits;
pub use reason::RollbackReason;
pub use verdict::{VerdictEffect, share_position, verdicts_agree};

use crate::time::Millis;

/// The stage of a candidate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RolloutStage {
    /// Its files were received.
    Received,
    /// Its digest and signature are valid.
    Verified,
    /// It is compiled and callable.
    Compiled,
    /// It accepts all settings in use.
    Validated,
    /// It runs alongside the active version; its verdicts are only compared.
    Shadow,
    /// Its verdicts are used for a share of the targets, where the active version agrees.
    Canary,
    /// It differs from the active version, and stays in shadow until an operator decides.
    Paused,
    /// It passed locally and is waiting for the other members.
    Ready,
    /// It is active, but is rolled back automatically if it fails.
    Probation,
    /// It is the active version.
    Active,
}

impl RolloutStage {
    /// Returns the name used in the API, metrics and the CLI.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Received => "received",
            Self::Verified => "verified",
            Self::Compiled => "compiled",
            Self::Validated => "validated",
            Self::Shadow => "shadow",
            Self::Canary => "canary",
            Self::Paused => "paused",
            Self::Ready => "ready",
            Self::Probation => "probation",
            Self::Active => "active",
        }
    }

    /// Returns whether the candidate has yet to be validated.
    pub const fn is_preparing(self) -> bool {
        matches!(self, Self::Received | Self::Verified | Self::Compiled)
    }
}

/// Statistics of the current stage. Excludes calls for which both versions failed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RolloutStats {
    /// Calls that returned a verdict.
    pub responses: u64,
    /// Comparisons in which both verdicts had the same effect.
    pub agreed: u64,
    /// Comparisons in which the effects differed.
    pub disagreed: u64,
    /// Calls that trapped.
    pub traps: u64,
    /// Calls that exceeded the time or CPU limit.
    pub timeouts: u64,
    /// Calls that failed for another reason attributable to the candidate.
    pub faults: u64,
    /// The candidate's p99 latency in microseconds, over the comparisons that agreed.
    pub p99_us: u64,
    /// The active version's p99 latency over the same comparisons.
    pub active_p99_us: u64,
    /// Cases in the latest [`Comparison`].
    pub test_cases: u64,
    /// How many of them differed.
    pub test_differences: u64,
    /// Whether this node has never probed a target with the plugin.
    pub is_unused_here: bool,
}

impl RolloutStats {
    /// Returns the number of calls of the candidate.
    pub const fn runs(&self) -> u64 {
        self.responses + self.failures()
    }

    /// Returns the number of failed calls.
    pub const fn failures(&self) -> u64 {
        self.traps + self.timeouts + self.faults
    }

    /// Returns the number of calls whose effects could be compared.
    pub const fn compared(&self) -> u64 {
        self.agreed + self.disagreed
    }

    /// Returns the count that `stage` needs to complete.
    pub const fn progress(&self, stage: RolloutStage) -> u64 {
        if matches!(stage, RolloutStage::Canary) { self.responses } else { self.compared() }
    }
}

/// The decisions of operators and other members about a candidate.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RolloutDecisions {
    /// The stage to which an operator has promoted it.
    pub promotion: Promotion,
    /// Some member has found that it differs.
    pub paused: bool,
    /// An operator has accepted its differences.
    pub accepted: bool,
    /// It is to become the active version.
    pub activated: bool,
}

impl RolloutDecisions {
    /// Returns whether differences no longer matter. Promotion to the active version implies that.
    pub fn accepts_differences(self) -> bool {
        self.accepted || self.promotion == Promotion::Active
    }
}

/// The next step for the caller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RolloutStep {
    /// The candidate has entered this stage.
    Enter(RolloutStage),
    /// Discard the candidate, restoring the previous version if it was already active.
    RollBack(RollbackReason),
}

/// Why a candidate cannot be promoted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PromoteError {
    /// Its settings have not been validated.
    #[error("it has not been validated yet; wait until it reaches the shadow stage")]
    NotValidated,
    /// It is active.
    #[error("it is the active version already")]
    AlreadyActive,
    /// It waits for a decision.
    #[error(
        "it is paused; review its differences with `muster plugin status`, then run `muster plugin accept`"
    )]
    Paused,
}

/// The rollout of one candidate.
#[derive(Clone, Debug, PartialEq)]
pub struct Rollout {
    limits: RolloutLimits,
    stage: RolloutStage,
    entered_at: Millis,
    /// Whether it goes through shadow and canary.
    has_trial: bool,
    /// Whether it became ready through actual calls or an operator's decision.
    exercised: bool,
    /// Time and count of the latest progress.
    last_progress: (Millis, u64),
}

impl Rollout {
    /// Starts the rollout of a newly received candidate.
    pub const fn new(now: Millis, limits: RolloutLimits) -> Self {
        let stage = RolloutStage::Received;
        Self { limits, stage, entered_at: now, has_trial: false, exercised: false, last_progress: (now, 0) }
    }

    /// Returns the current stage. After a rollback, this is the stage that failed.
    pub const fn stage(&self) -> RolloutStage {
        self.stage
    }

    /// Returns when the current stage began.
    pub const fn entered_at(&self) -> Millis {
        self.entered_at
    }

    /// Returns the thresholds of this rollout.
    pub const fn limits(&self) -> &RolloutLimits {
        &self.limits
    }

    /// Returns whether the candidate goes through shadow and canary.
    pub const fn has_trial(&self) -> bool {
        self.has_trial
    }

    /// Returns whether shadow or canary is stalled for lack of probes.
    pub fn is_stalled(&self, now: Millis) -> bool {
        matches!(self.stage, RolloutStage::Shadow | RolloutStage::Canary)
            && now.since(self.last_progress.0) >= self.limits.stall_timeout
    }

    /// Returns `Some` if the candidate is ready on this node, with whether it was exercised.
    pub fn ready(&self) -> Option<bool> {
        (self.stage == RolloutStage::Ready).then_some(self.exercised)
    }

    /// Records a completed preparation step: `Verified` or `Compiled`.
    pub const fn prepared(&mut self, now: Millis, step: RolloutStage) {
        self.enter(now, step);
    }

    /// Records that the candidate accepts all settings in use. `has_trial`: it is a health check with targets
    /// and an active version to compare with.
    pub const fn validated(&mut self, now: Millis, has_trial: bool) {
        self.has_trial = has_trial;
        self.enter(now, RolloutStage::Validated);
    }

    /// Returns the promotion that advances the candidate by one stage, or with `to_active` past all.
    ///
    /// # Errors
    /// Returns [`PromoteError`] if the current stage cannot be skipped.
    pub const fn promotion(&self, to_active: bool) -> Result<Promotion, PromoteError> {
        match self.stage {
            stage if stage.is_preparing() => Err(PromoteError::NotValidated),
            RolloutStage::Probation | RolloutStage::Active => Err(PromoteError::AlreadyActive),
            RolloutStage::Paused if !to_active => Err(PromoteError::Paused),
            RolloutStage::Validated | RolloutStage::Shadow if !to_active => Ok(Promotion::Canary),
            _ => Ok(Promotion::Active),
        }
    }

    /// Takes at most one step. Time alone never activates a version.
    pub fn advance(
        &mut self,
        now: Millis,
        stats: &RolloutStats,
        decisions: RolloutDecisions,
    ) -> Option<RolloutStep> {
        use RolloutStage::{Active, Canary, Paused, Probation, Ready, Shadow, Validated};
        if self.stage.is_preparing() || self.stage == Active {
            return None;
        }
        if let Some(reason) = self.limits.malfunction(self.stage, stats) {
            return Some(RolloutStep::RollBack(reason));
        }
        let progress = stats.progress(self.stage);
        if progress > self.last_progress.1 {
            self.last_progress = (now, progress);
        }
        let (runs, time) = self.limits.requirements(self.stage);
        let has_elapsed = now.since(self.entered_at) >= time;
        let is_complete = has_elapsed && progress >= runs;
        let is_idle = progress == 0 && (self.is_stalled(now) || (has_elapsed && stats.is_unused_here));
        let is_accepted = decisions.accepts_differences();
        let is_promoted = decisions.promotion == Promotion::Active;
        let differs = !is_accepted && (decisions.paused || self.limits.differs(self.stage, stats));
        let next = match self.stage {
            // The caller restores the previous version, and makes this one a paused candidate.
            Probation if differs => return Some(RolloutStep::RollBack(RollbackReason::Mismatch)),
            Probation if has_elapsed => Active,
            Probation => return None,
            _ if decisions.activated => Probation,
            Paused if !is_accepted => return None,
            _ if differs => Paused,
            Ready if self.exercised => return None,
            _ if is_promoted || !self.has_trial => Ready,
            // It has targets after all, so test it as on any other member.
            Ready if progress > 0 => Shadow,
            Ready if is_accepted => Ready,
            Validated => Shadow,
            Paused => Canary,
            Shadow if is_complete || decisions.promotion == Promotion::Canary => Canary,
            Canary if is_complete => Ready,
            // A member without targets defers to the others.
            Shadow | Canary if is_idle => Ready,
            _ => return None,
        };
        self.exercised = self.stage != Shadow || is_accepted;
        self.enter(now, next);
        Some(RolloutStep::Enter(next))
    }

    const fn enter(&mut self, now: Millis, stage: RolloutStage) {
        (self.stage, self.entered_at, self.last_progress) = (stage, now, (now, 0));
    }
}

#[cfg(test)]
mod tests;
