//! State machine for the staged rollout of a plugin version.
//!
//! It takes statistics and the time and returns decisions; the caller loads, calls and counts. A candidate
//! goes through verified → compiled → validated → shadow → canary → active. In shadow it runs alongside the
//! active version, and its verdicts are only compared. In canary it checks a share of the targets, but its
//! failures apply only if the active version agrees. A faulty candidate is thus detected before it can change
//! an instance's health.

mod desired;
mod limits;
mod reason;
mod verdict;

pub use desired::{
    CandidateVersion, ClusterGrants, DesiredPlugin, FilterBinding, MAX_BINDINGS, MAX_GRANTS, PluginDigests,
    PluginOp, Promotion, RolledBackVersion, apply_op, may_activate,
};
pub use limits::RolloutLimits;
pub use reason::RollbackReason;
pub use verdict::{VerdictEffect, VerdictTrust, in_share, verdict_trust, verdicts_agree};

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
    /// It checks a share of the targets.
    Canary {
        /// Share of targets in permille.
        share: u16,
    },
    /// It passed locally and is waiting for the other members.
    Ready,
    /// It is active, but is rolled back automatically if it fails.
    Probation,
    /// It is the active version.
    Active,
    /// It was rolled back.
    RolledBack,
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
            Self::Canary { .. } => "canary",
            Self::Ready => "ready",
            Self::Probation => "probation",
            Self::Active => "active",
            Self::RolledBack => "rolled-back",
        }
    }

    /// Returns whether the candidate is called and its statistics are evaluated in this stage.
    pub const fn is_monitored(self) -> bool {
        matches!(self, Self::Shadow | Self::Canary { .. } | Self::Ready | Self::Probation)
    }
}

/// How a candidate is tested.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TrialMode {
    /// A health check in use: shadow, then canary.
    OnTargets,
    /// Nothing to compare: another kind of plugin, or an unused health check.
    None,
}

/// Determines which nodes must approve an activation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RolloutMode {
    /// Only this node.
    Standalone,
    /// All members.
    Cluster,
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
    /// The candidate passed a target despite an injected fault.
    pub missed_fault: bool,
    /// The candidate passed targets, but has not been tested with an injected fault yet.
    pub fault_injection_pending: bool,
    /// The candidate's p99 latency in microseconds.
    pub p99_us: u64,
    /// The active version's p99 latency over the same period.
    pub active_p99_us: u64,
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
}

/// The next step for the caller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RolloutDecision {
    /// Do nothing.
    Stay,
    /// Enter this stage and reset the statistics.
    Enter(RolloutStage),
    /// Report the candidate as ready; the cluster decides on activation.
    Ready,
    /// Activate the candidate and keep the previous version.
    Activate,
    /// Discard the candidate, restoring the previous version if it was already active.
    RollBack(RollbackReason),
    /// End probation. The previous version is kept only for a manual rollback.
    Finalize,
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
    /// It was rolled back.
    #[error("it was rolled back; install it again")]
    RolledBack,
}

/// The rollout of one candidate.
#[derive(Clone, Debug, PartialEq)]
pub struct Rollout {
    limits: RolloutLimits,
    mode: RolloutMode,
    trial: TrialMode,
    /// Whether it became ready through actual calls or an operator's promotion.
    exercised: bool,
    stage: RolloutStage,
    previous_stage: RolloutStage,
    entered_at: Millis,
    /// Time and count of the latest progress.
    last_progress: (Millis, u64),
    stalled: bool,
    reason: Option<RollbackReason>,
}

impl Rollout {
    /// Starts the rollout of a newly received candidate.
    pub fn new(now: Millis, limits: RolloutLimits, mode: RolloutMode) -> Self {
        let stage = RolloutStage::Received;
        Self {
            limits,
            mode,
            trial: TrialMode::None,
            exercised: false,
            stage,
            previous_stage: stage,
            entered_at: now,
            last_progress: (now, 0),
            stalled: false,
            reason: None,
        }
    }

    /// Returns the current stage.
    pub const fn stage(&self) -> RolloutStage {
        self.stage
    }

    /// Returns the previous stage. After a rollback, this is the stage that failed.
    pub const fn previous_stage(&self) -> RolloutStage {
        self.previous_stage
    }

    /// Returns when the current stage began.
    pub const fn entered_at(&self) -> Millis {
        self.entered_at
    }

    /// Returns the reason for the rollback, if any.
    pub const fn reason(&self) -> Option<&RollbackReason> {
        self.reason.as_ref()
    }

    /// Returns whether the rollout is stalled for lack of probes.
    pub const fn is_stalled(&self) -> bool {
        self.stalled
    }

    /// Returns `Some` if the candidate is ready on this node, with whether it was exercised.
    pub fn ready(&self) -> Option<bool> {
        (self.stage == RolloutStage::Ready).then_some(self.exercised)
    }

    /// Returns the thresholds of this rollout.
    pub const fn limits(&self) -> &RolloutLimits {
        &self.limits
    }

    /// Records a completed preparation step: `Verified` or `Compiled`.
    pub fn prepared(&mut self, now: Millis, step: RolloutStage) {
        self.enter(now, step);
    }

    /// Records that the candidate accepts all settings in use. With nothing to compare, it becomes active or
    /// ready immediately.
    pub fn validated(&mut self, now: Millis, trial: TrialMode) -> RolloutDecision {
        self.trial = trial;
        match trial {
            TrialMode::OnTargets => self.advance(now, RolloutStage::Shadow),
            TrialMode::None => self.pass(now, true),
        }
    }

    /// Rolls back after a failed preparation step.
    pub fn reject(&mut self, now: Millis, reason: String) -> RolloutDecision {
        self.roll_back(now, RollbackReason::Rejected(reason))
    }

    /// Evaluates the statistics of the current stage.
    pub fn observe(&mut self, now: Millis, stats: &RolloutStats) -> RolloutDecision {
        if !self.stage.is_monitored() {
            return RolloutDecision::Stay;
        }
        if let Some(reason) = self.limits.violation(self.stage, stats) {
            return self.roll_back(now, reason);
        }
        let progress = match self.stage {
            // Only verdicts compared with the active version count as progress.
            RolloutStage::Shadow | RolloutStage::Ready => stats.compared(),
            _ => stats.runs(),
        };
        if progress > self.last_progress.1 {
            (self.last_progress, self.stalled) = ((now, progress), false);
        }
        let has_elapsed = |time: Millis| now.since(self.entered_at) >= time;
        match self.stage {
            RolloutStage::Shadow
                if progress >= self.limits.shadow_runs
                    && has_elapsed(self.limits.shadow_time)
                    && !stats.fault_injection_pending =>
            {
                self.advance(now, RolloutStage::Canary { share: self.limits.canary_share })
            }
            RolloutStage::Canary { .. }
                if stats.responses >= self.limits.canary_runs && has_elapsed(self.limits.canary_time) =>
            {
                self.pass(now, true)
            }
            RolloutStage::Probation if has_elapsed(self.limits.probation) => {
                self.enter(now, RolloutStage::Active);
                RolloutDecision::Finalize
            }
            RolloutStage::Shadow | RolloutStage::Canary { .. } => self.check_stall(now),
            // It has targets after all, so test it as on any other member.
            RolloutStage::Ready if !self.exercised && progress > 0 => self.advance(now, RolloutStage::Shadow),
            _ => RolloutDecision::Stay,
        }
    }

    /// Activates a ready candidate once all members have approved it.
    pub fn on_cluster_ready(&mut self, now: Millis) -> RolloutDecision {
        match self.stage {
            RolloutStage::Ready => self.activate(now),
            _ => RolloutDecision::Stay,
        }
    }

    /// Advances to the next stage, or past canary, at an operator's request.
    ///
    /// # Errors
    /// Returns [`PromoteError`], and changes nothing, if the current stage cannot be skipped.
    pub fn promote(&mut self, now: Millis, skip_canary: bool) -> Result<RolloutDecision, PromoteError> {
        match self.stage {
            RolloutStage::Shadow if !skip_canary => {
                Ok(self.advance(now, RolloutStage::Canary { share: self.limits.canary_share }))
            }
            RolloutStage::Shadow | RolloutStage::Canary { .. } | RolloutStage::Ready => {
                Ok(self.pass(now, true))
            }
            RolloutStage::Probation | RolloutStage::Active => Err(PromoteError::AlreadyActive),
            RolloutStage::RolledBack => Err(PromoteError::RolledBack),
            RolloutStage::Received
            | RolloutStage::Verified
            | RolloutStage::Compiled
            | RolloutStage::Validated => Err(PromoteError::NotValidated),
        }
    }

    /// Rolls back at an operator's request.
    pub fn cancel(&mut self, now: Millis) -> RolloutDecision {
        self.roll_back(now, RollbackReason::Operator)
    }

    /// Handles a lack of progress. A canary without targets gets a larger share, and a member without targets
    /// defers to the others; otherwise the rollout is marked as stalled. Time alone never activates a
    /// version.
    fn check_stall(&mut self, now: Millis) -> RolloutDecision {
        if now.since(self.last_progress.0) < self.limits.stall_timeout {
            return RolloutDecision::Stay;
        }
        match self.stage {
            RolloutStage::Canary { share } if self.last_progress.1 == 0 && share < 1000 => {
                self.advance(now, RolloutStage::Canary { share: share.saturating_mul(3).clamp(1, 1000) })
            }
            stage if self.last_progress.1 == 0 && self.mode == RolloutMode::Cluster => {
                self.pass(now, stage != RolloutStage::Shadow)
            }
            _ => {
                self.stalled = true;
                RolloutDecision::Stay
            }
        }
    }

    fn pass(&mut self, now: Millis, exercised: bool) -> RolloutDecision {
        match self.mode {
            RolloutMode::Standalone => self.activate(now),
            RolloutMode::Cluster => {
                self.enter(now, RolloutStage::Ready);
                self.exercised = exercised;
                RolloutDecision::Ready
            }
        }
    }

    fn activate(&mut self, now: Millis) -> RolloutDecision {
        self.enter(now, RolloutStage::Probation);
        RolloutDecision::Activate
    }

    fn advance(&mut self, now: Millis, stage: RolloutStage) -> RolloutDecision {
        self.enter(now, stage);
        RolloutDecision::Enter(stage)
    }

    fn roll_back(&mut self, now: Millis, reason: RollbackReason) -> RolloutDecision {
        self.enter(now, RolloutStage::RolledBack);
        self.reason = Some(reason.clone());
        RolloutDecision::RollBack(reason)
    }

    fn enter(&mut self, now: Millis, stage: RolloutStage) {
        self.previous_stage = std::mem::replace(&mut self.stage, stage);
        (self.entered_at, self.last_progress, self.stalled) = (now, (now, 0), false);
    }
}

#[cfg(test)]
mod tests;
