//! State machine for the staged rollout of a plugin version.
//!
//! It takes statistics, outside decisions and the time, and returns the next step; the caller loads, calls
//! and counts. A candidate goes through verified → compiled → validated → shadow → ready → probation →
//! active. One that malfunctions is rolled back. One that merely differs from the active version may be a
//! fix, so it is paused until an operator decides. Versions are compared only before the activation:
//! afterwards the world may change in ways that only the new one understands.

mod call;
mod desired;
mod difference;
mod evidence;
mod file_request;
mod guarded_op;
mod limits;
mod member;
mod novelty;
mod reason;
mod stats;
mod verdict;
mod version;
mod version_op;

pub use call::{CallEffect, CallFailure, ObservedCall, fingerprint};
pub use desired::{
    BoundNames, CandidateVersion, ClusterGrants, DesiredPlugin, FilterBinding, MAX_BINDINGS, MAX_GRANTS,
    PluginOp, Promotion, RolledBackVersion, apply_op, may_activate,
};
pub use difference::{
    AddressList, Comparison, Difference, MAX_DIFFERENCES, Review, VerdictSummary, merge_differences,
};
pub use evidence::{ComparisonOutcome, Evidence, MAX_REPETITIONS};
pub use file_request::RowMark;
pub use guarded_op::{GuardedOp, apply_guarded_op};
pub use limits::RolloutLimits;
pub use member::{
    FetchPolicy, MemberStep, MemberVersions, Obstacle, PROVISIONAL_LOOKUP_DELAY, Refusal, RowProposal, Trial,
    TrialRole,
};
pub use reason::RollbackReason;
pub use stats::{Certainty, RolloutStats};
pub use verdict::published_facts;
pub use version::{KnownVersion, PluginDigests, VersionId};
pub use version_op::{
    LocalDecisions, MAX_KNOWN_VERSIONS, PausedVersion, VersionOp, apply_version_op, share_version,
};

use crate::base::time::Millis;

/// Multiple of its required runs after which a stage ends although a suspicion is neither proven nor cleared.
const MAX_PROLONGATION: u64 = 16;
/// Longest time that shadow waits for the next probe of a target, unless the stall timeout is longer.
const MAX_PROBE_CYCLE: Millis = Millis::from_secs(300);

/// The stage of a candidate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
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
    /// It differs from the active version, and stays in shadow until an operator decides.
    Paused,
    /// It passed locally and is waiting for the other members.
    Ready,
    /// It is active, but is rolled back automatically if it malfunctions.
    Probation,
    /// It is the active version.
    Active,
}

impl RolloutStage {
    /// Returns the name used in the API, metrics and the CLI.
    pub fn as_str(self) -> &'static str {
        self.into()
    }

    /// Returns whether the candidate has yet to be validated.
    pub const fn is_preparing(self) -> bool {
        matches!(self, Self::Received | Self::Verified | Self::Compiled)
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
    /// Another member has exercised it, and has completed the stage: the trial before
    /// activation, probation after.
    pub passed_elsewhere: bool,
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
    /// Whether it goes through shadow.
    has_trial: bool,
    /// Whether shadow has run out of probes, so that this member defers to the others.
    is_idle: bool,
    /// Time and count of the latest progress.
    last_progress: (Millis, u64),
    /// Time and count of the latest change in the number of awaited targets.
    last_coverage: (Millis, u64),
}

impl Rollout {
    /// Starts the rollout of a newly received candidate.
    pub const fn new(now: Millis, limits: RolloutLimits) -> Self {
        let stage = RolloutStage::Received;
        Self {
            limits,
            stage,
            entered_at: now,
            has_trial: false,
            is_idle: false,
            last_progress: (now, 0),
            last_coverage: (now, 0),
        }
    }

    /// Resumes the probation of the active version.
    pub const fn in_probation(now: Millis, limits: RolloutLimits) -> Self {
        let mut rollout = Self::new(now, limits);
        rollout.enter(now, RolloutStage::Probation);
        rollout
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

    /// Returns whether the candidate goes through shadow.
    pub const fn has_trial(&self) -> bool {
        self.has_trial
    }

    /// Returns whether shadow is stalled for lack of probes.
    pub fn is_stalled(&self, now: Millis) -> bool {
        self.stage == RolloutStage::Shadow && now.since(self.last_progress.0) >= self.limits.stall_timeout
    }

    /// Returns `Some` if this node does not hold the candidate back, with whether it has passed here.
    pub const fn ready(&self) -> Option<bool> {
        match self.stage {
            RolloutStage::Ready => Some(true),
            RolloutStage::Shadow if self.is_idle => Some(false),
            _ => None,
        }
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
            RolloutStage::Validated | RolloutStage::Shadow if !to_active => Ok(Promotion::PastShadow),
            _ => Ok(Promotion::Active),
        }
    }

    /// Returns the count that the current stage needs to complete.
    pub const fn progress(&self, stats: &RolloutStats) -> u64 {
        match self.stage {
            RolloutStage::Probation => stats.responses,
            _ => stats.compared(),
        }
    }

    /// Returns the minimum duration of the current stage.
    pub fn min_duration(&self, decisions: RolloutDecisions) -> Millis {
        // A member that restarts must not delay the others by more than its own evidence takes.
        let is_waived = decisions.passed_elsewhere && self.stage != RolloutStage::Probation;
        if is_waived { Millis(0) } else { self.limits.requirements(self.stage).1 }
    }

    /// Returns whether shadow or a pause waits for the first comparison on some targets.
    /// It gives up when none has come for too long, because they may have left.
    pub fn awaits_targets(&self, now: Millis, stats: &RolloutStats) -> bool {
        let cycle = stats.probe_cycle.unwrap_or_default();
        let patience = (cycle + cycle).min(MAX_PROBE_CYCLE).max(self.limits.stall_timeout);
        matches!(self.stage, RolloutStage::Shadow | RolloutStage::Paused)
            && stats.awaited_targets > 0
            && now.since(self.last_coverage.0) < patience
    }

    /// Returns whether the stage is prolonged to prove or clear a suspicion.
    pub fn has_suspicion(&self, stats: &RolloutStats, decisions: RolloutDecisions) -> bool {
        let differs = if decisions.accepts_differences() { Certainty::No } else { stats.differs };
        let is_compared = self.stage != RolloutStage::Probation;
        let may_differ =
            is_compared && [differs, self.limits.slowness(stats)].contains(&Certainty::Suspected);
        let runs = self.limits.requirements(self.stage).0.max(MAX_REPETITIONS.into());
        (may_differ || stats.fails == Certainty::Suspected)
            && self.progress(stats) < runs.saturating_mul(MAX_PROLONGATION)
    }

    /// Returns how many more runs shadow needs now. They are spread over three quarters of the stage, which
    /// leaves room for the interval between probes.
    pub fn missing_runs(&self, now: Millis, stats: &RolloutStats, decisions: RolloutDecisions) -> u64 {
        if self.stage != RolloutStage::Shadow {
            return 0;
        }
        let runs = self.limits.requirements(self.stage).0;
        let time = self.min_duration(decisions);
        let due = runs.saturating_mul(now.since(self.entered_at).0).saturating_mul(4) / time.0.max(1) / 3;
        let missing = due.min(runs).saturating_sub(self.progress(stats));
        if self.has_suspicion(stats, decisions) { missing.max(MAX_REPETITIONS.into()) } else { missing }
    }

    /// Returns the time after which probation ends: its minimum, and longer while there has been no call.
    pub fn probation_length(&self, stats: &RolloutStats) -> Millis {
        self.limits.probation + if stats.runs() == 0 { self.limits.stall_timeout } else { Millis(0) }
    }

    /// Takes at most one step. Time alone activates no version.
    pub fn advance(
        &mut self,
        now: Millis,
        stats: &RolloutStats,
        decisions: RolloutDecisions,
    ) -> Option<RolloutStep> {
        use RolloutStage::{Active, Paused, Probation, Ready, Shadow, Validated};
        if self.stage.is_preparing() || self.stage == Active {
            return None;
        }
        let slowdown = || self.limits.slowdown(stats).filter(|_| self.stage != Probation);
        if let Some(reason) = self.limits.malfunction(stats).or_else(slowdown) {
            return Some(RolloutStep::RollBack(reason));
        }
        let progress = self.progress(stats);
        if progress > self.last_progress.1 {
            self.last_progress = (now, progress);
        }
        if stats.awaited_targets != self.last_coverage.1 {
            self.last_coverage = (now, stats.awaited_targets);
        }
        let has_elapsed = now.since(self.entered_at) >= self.min_duration(decisions);
        let has_runs = progress >= self.limits.requirements(self.stage).0;
        let awaits_targets = self.awaits_targets(now, stats);
        let has_evidence = has_runs && !awaits_targets && !stats.awaits_step_faults;
        let is_complete = has_elapsed && has_evidence && !self.has_suspicion(stats, decisions);
        let is_unused = has_elapsed && progress == 0 && stats.probe_cycle == Some(Millis(0));
        self.is_idle = (is_unused || self.is_stalled(now)) && !awaits_targets && !stats.awaits_step_faults;
        let is_over =
            decisions.passed_elsewhere || now.since(self.entered_at) >= self.probation_length(stats);
        let is_accepted = decisions.accepts_differences();
        let differs_here = stats.differs == Certainty::Proven || stats.test_differences > 0;
        let differs = !is_accepted && (decisions.paused || differs_here);
        let next = match self.stage {
            Probation if is_over && !self.awaits_confirmation(now, stats, decisions) => Active,
            Probation => return None,
            _ if decisions.activated => Probation,
            Paused if !is_accepted => return None,
            _ if differs => Paused,
            Ready => return None,
            _ if decisions.promotion != Promotion::None || !self.has_trial => Ready,
            Validated | Paused => Shadow,
            Shadow if is_complete || (self.is_idle && is_accepted) => Ready,
            _ => return None,
        };
        // The comparisons go on during a pause, so its time counts for shadow.
        let paused_at = (self.stage == Paused && next == Shadow).then_some(self.entered_at);
        self.enter(now, next);
        self.entered_at = paused_at.unwrap_or(now);
        Some(RolloutStep::Enter(next))
    }

    /// Returns whether probation is prolonged for a suspicion. The calls that would decide may never come.
    fn awaits_confirmation(&self, now: Millis, stats: &RolloutStats, decisions: RolloutDecisions) -> bool {
        let limit = self.limits.probation + self.limits.stall_timeout;
        self.has_suspicion(stats, decisions) && now.since(self.entered_at) < limit
    }

    const fn enter(&mut self, now: Millis, stage: RolloutStage) {
        self.stage = stage;
        self.entered_at = now;
        self.last_progress = (now, 0);
        self.is_idle = false;
    }
}

#[cfg(test)]
mod tests;
