//! Plugin rollouts: decides which version of a plugin runs, and when a new version may replace the active
//! version.
//!
//! This file has [`Rollout`], the state machine for one new version on one member. The machine takes
//! statistics, outside decisions and the time, and returns the next step. Nothing in this folder does I/O:
//! the crate `muster-rollout` (`host/rollout`) loads plugins, calls them and writes to Raft. A health check
//! usually takes this path:
//!
//! ```text
//! received → verified → compiled → validated → shadow → ready → probation → active
//!                                                ↕
//!                                              paused
//! ```
//!
//! A candidate that malfunctions is rolled back. A candidate that merely gives other results may be a fix, so
//! its rollout is paused until an operator decides. Results are compared only before the activation:
//! afterwards the world may change in ways that only the new version understands.
//!
//! For example, an operator installs version 2 of a health check at 10:00. With the default limits, both
//! versions probe until 10:01, and only the verdicts of version 1 count. Once all live members are ready, the
//! leader activates version 2. Until 10:02, a trap in version 2 still restores version 1.
//!
//! # Terms
//!
//! - The *row* is a plugin's entry in the Raft state, [`DesiredPlugin`]. The row says which version runs.
//! - The *candidate* is the version that is being rolled out. The *baseline* is the version that the
//!   candidate replaces: the active version before the activation, and the previous version in probation.
//! - A *serial* numbers the installations of a plugin. Installing a version again gives a new serial.
//! - A *target* is what both versions are called on, such as the instance 10.0.0.5:6379 for a health check.
//! - In *shadow*, both versions of a health check probe real targets. Other kinds of plugin skip shadow, and
//!   are compared on test cases during validation.
//! - In *probation*, the candidate is active, but a malfunction still rolls the candidate back.
//!
//! # Files
//!
//! | file | change this file for |
//! |---|---|
//! | `mod.rs` | the stages, and the conditions that end a stage on one member |
//! | `limits.rs` | the thresholds, their defaults, and which rollback reason a defect gets |
//! | `reason.rs` | the messages and metric labels of rollbacks |
//! | `call.rs` | the form to which a call is reduced for comparison, and the kinds of failure |
//! | `verdict.rs` | which parts of a health check's verdict are compared |
//! | `evidence.rs` | how many anomalies prove a defect, despite flapping targets and busy nodes |
//! | `novelty.rs` | the proof for a result that only the candidate gives on a flapping target |
//! | `stats.rs` | the counts and conclusions that `evidence.rs` passes to the state machine |
//! | `difference.rs` | how differences are stored, merged and worded for the operator |
//! | `version.rs` | what identifies a version |
//! | `desired.rs` | the row, and the effects of votes, activations, rollbacks, grants and bindings |
//! | `version_op.rs` | how versions enter the row, are remembered and are removed |
//! | `guarded_op.rs` | the preconditions that make late proposals harmless |
//! | `member.rs` | what one member runs, fetches and proposes, also after its plugin file has changed |
//! | `file_request.rs` | whether a member's plugin file is behind the cluster's deployments |
//!
//! `tests/` tests the stages and the evidence, and `core/tests/plugin_versions` simulates members and their
//! files. The manual has the rules under "Rollouts" in `reference/members.md`.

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

/// Multiple of a stage's required runs after which the stage ends although a suspicion is neither proven nor
/// cleared. With the default of 50 runs, shadow stops waiting after 800 comparisons.
const MAX_PROLONGATION: u64 = 16;
/// Longest time that shadow waits for the next probe of a target, unless the stall timeout is longer.
const MAX_PROBE_CYCLE: Millis = Millis::from_secs(300);

/// The stage of a candidate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
pub enum RolloutStage {
    /// The candidate's files were received.
    Received,
    /// The candidate's digest and signature are valid.
    Verified,
    /// The candidate is compiled and callable.
    Compiled,
    /// The candidate accepts all settings in use.
    Validated,
    /// The candidate probes alongside the active version. Its verdicts are compared, but not used.
    Shadow,
    /// The candidate differs from the active version, and waits for an operator. Shadow calls go on.
    Paused,
    /// The candidate has passed on this member, and waits for the other members.
    Ready,
    /// The candidate is active, but a malfunction rolls it back automatically.
    Probation,
    /// The candidate has passed probation, and the rollout is over.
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
    /// The stage to which an operator has promoted the candidate.
    pub promotion: Promotion,
    /// Whether some member has found that the candidate differs.
    pub paused: bool,
    /// Whether an operator has accepted the candidate's differences.
    pub accepted: bool,
    /// Whether the candidate is to become the active version, so that the remaining comparisons are skipped.
    pub activated: bool,
    /// Whether the candidate has completed the current stage on another member: shadow before the activation,
    /// and probation afterwards.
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
    /// Discard the candidate. If the candidate is in probation, restore the previous version.
    RollBack(RollbackReason),
}

/// Why a candidate cannot be promoted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PromoteError {
    /// The candidate has yet to validate the settings in use.
    #[error("it has not been validated yet; wait until it reaches the shadow stage")]
    NotValidated,
    /// The candidate is the active version already.
    #[error("it is the active version already")]
    AlreadyActive,
    /// The candidate is paused, and its differences need a decision first.
    #[error(
        "it is paused; review its differences with `muster plugin status`, then run `muster plugin accept`"
    )]
    Paused,
}

/// The stage of one candidate on one member. The caller drives the rollout with [`Rollout::advance`].
#[derive(Clone, Debug, PartialEq)]
pub struct Rollout {
    limits: RolloutLimits,
    stage: RolloutStage,
    entered_at: Millis,
    /// Whether the candidate goes through shadow.
    has_trial: bool,
    /// Whether shadow has run out of probes here, so that this member defers to the other members.
    is_idle: bool,
    /// When [`Self::progress`] last grew, and its value then. Used to detect a stall.
    last_progress: (Millis, u64),
    /// When the number of targets without a comparison last changed, and that number.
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

    /// Resumes the probation of the active version after a restart. The probation time begins again at `now`.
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

    /// Returns whether shadow has had no new comparison for the stall timeout.
    pub fn is_stalled(&self, now: Millis) -> bool {
        self.stage == RolloutStage::Shadow && now.since(self.last_progress.0) >= self.limits.stall_timeout
    }

    /// Returns this member's vote on the candidate.
    ///
    /// - `Some(true)`: the candidate has passed here.
    /// - `Some(false)`: this member has no probes to compare, and defers to the others. For example, other
    ///   members probe the only two instances, and this member must not block the rollout.
    /// - `None`: this member holds the candidate back, or the vote is over.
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

    /// Records that the candidate accepts all settings in use.
    ///
    /// `has_trial` says whether the candidate needs shadow: it is a health check that has instances, and an
    /// active version to be compared with.
    pub const fn validated(&mut self, now: Millis, has_trial: bool) {
        self.has_trial = has_trial;
        self.enter(now, RolloutStage::Validated);
    }

    /// Returns the promotion that advances the candidate by one stage, or with `to_active` past all stages.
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

    /// Returns the number of runs that count for the current stage: responses in probation, and compared
    /// calls before.
    pub const fn progress(&self, stats: &RolloutStats) -> u64 {
        match self.stage {
            RolloutStage::Probation => stats.responses,
            _ => stats.compared(),
        }
    }

    /// Returns the minimum duration of the current stage.
    pub fn min_duration(&self, decisions: RolloutDecisions) -> Millis {
        // For example, a member restarts at 10:05, and the others have been ready since 10:01. That member
        // must not delay the activation by more than its own comparisons take.
        let is_waived = decisions.passed_elsewhere && self.stage != RolloutStage::Probation;
        if is_waived { Millis(0) } else { self.limits.requirements(self.stage).1 }
    }

    /// Returns whether shadow or a pause still waits for the first comparison on some targets.
    ///
    /// A version may be wrong for a single target, so every target is compared. But a target may have been
    /// deregistered, so the wait ends when no further target was covered for two probe intervals. That time
    /// is capped at 5 minutes, but is never below the stall timeout. For example, with an interval of 60 s
    /// and the last new target at 10:00, the wait ends at 10:02.
    pub fn awaits_targets(&self, now: Millis, stats: &RolloutStats) -> bool {
        let cycle = stats.probe_cycle.unwrap_or_default();
        let patience = (cycle + cycle).min(MAX_PROBE_CYCLE).max(self.limits.stall_timeout);
        matches!(self.stage, RolloutStage::Shadow | RolloutStage::Paused)
            && stats.awaited_targets > 0
            && now.since(self.last_coverage.0) < patience
    }

    /// Returns whether the stage is prolonged to prove or clear a suspected defect.
    ///
    /// For example, the 50th comparison is the first that differs: ending shadow now could activate a wrong
    /// version. Differences no longer count once accepted, and in probation only failures count.
    /// `MAX_PROLONGATION` limits the extra runs.
    pub fn has_suspicion(&self, stats: &RolloutStats, decisions: RolloutDecisions) -> bool {
        let differs = if decisions.accepts_differences() { Certainty::No } else { stats.differs };
        let is_compared = self.stage != RolloutStage::Probation;
        let may_differ =
            is_compared && [differs, self.limits.slowness(stats)].contains(&Certainty::Suspected);
        let runs = self.limits.requirements(self.stage).0.max(MAX_REPETITIONS.into());
        (may_differ || stats.fails == Certainty::Suspected)
            && self.progress(stats) < runs.saturating_mul(MAX_PROLONGATION)
    }

    /// Returns how many extra probes shadow needs now, so that a small service completes the stage in time.
    ///
    /// The required runs are spread over three quarters of the stage, which leaves room for the interval
    /// between probes. For example, of 50 runs in 60 s, 20 are due after 18 s, and all after 45 s. A
    /// suspicion asks for at least [`MAX_REPETITIONS`] runs.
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

    /// Returns the time after which probation ends: the configured time, plus the stall timeout while the
    /// candidate has not been called. By default, that is one minute or two.
    pub fn probation_length(&self, stats: &RolloutStats) -> Millis {
        self.limits.probation + if stats.runs() == 0 { self.limits.stall_timeout } else { Millis(0) }
    }

    /// Takes at most one step, and returns that step. The caller repeats the call until the result is `None`.
    ///
    /// A proven malfunction rolls the candidate back in any stage from validation to probation, and a proven
    /// slowdown does so before probation. Time alone activates no version: probation begins only with
    /// [`RolloutDecisions::activated`].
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
        // A probe cycle of zero means that this member has no targets, and need not wait for a stall.
        let is_unused = has_elapsed && progress == 0 && stats.probe_cycle == Some(Millis(0));
        self.is_idle = (is_unused || self.is_stalled(now)) && !awaits_targets && !stats.awaits_step_faults;
        let is_over =
            decisions.passed_elsewhere || now.since(self.entered_at) >= self.probation_length(stats);
        let is_accepted = decisions.accepts_differences();
        let differs_here = stats.differs == Certainty::Proven || stats.test_differences > 0;
        let differs = !is_accepted && (decisions.paused || differs_here);
        // The order of the arms is their precedence: an activation overrides a pause, and a pause overrides
        // readiness and a promotion past shadow.
        let next = match self.stage {
            Probation if is_over && !self.awaits_confirmation(now, stats, decisions) => Active,
            Probation => return None,
            _ if decisions.activated => Probation,
            Paused if !is_accepted => return None,
            _ if differs => Paused,
            Ready => return None,
            _ if decisions.promotion != Promotion::None || !self.has_trial => Ready,
            Validated | Paused => Shadow,
            // An operator's acceptance also ends a shadow stage that has no calls to compare.
            Shadow if is_complete || (self.is_idle && is_accepted) => Ready,
            _ => return None,
        };
        // The comparisons go on during a pause, so the time of the pause counts for shadow. For example, a
        // candidate that is paused at 10:00 and accepted at 10:30 need not wait another minute.
        let paused_at = (self.stage == Paused && next == Shadow).then_some(self.entered_at);
        self.enter(now, next);
        self.entered_at = paused_at.unwrap_or(now);
        Some(RolloutStep::Enter(next))
    }

    /// Returns whether probation is prolonged for a suspected malfunction. The calls that would decide may
    /// never come, so the stall timeout limits the extra time.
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
