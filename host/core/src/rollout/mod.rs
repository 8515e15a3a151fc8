//! State machine for the staged rollout of a plugin version.
//!
//! It takes statistics and the time and returns decisions; the caller loads, calls and counts. A candidate
//! goes through verified → compiled → validated → shadow → canary → active. In shadow it runs alongside the
//! active version, and its verdicts are only compared. In canary it checks a share of the targets, but its
//! failures apply only if the active version agrees. A faulty candidate is thus detected before it can change
//! an instance's health.

mod judge;
mod limits;
mod reason;
mod wanted;

pub use judge::{Effect, Worth, in_share, settled, worth};
pub use limits::Limits;
pub use reason::Reason;
pub use wanted::{
    Act, Bound, Coming, Digests, Granted, MAX_BOUND, MAX_GRANTED, Push, Wanted, Withdrawn, act, may_activate,
};

use crate::time::Millis;

/// The stage of a candidate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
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

impl Stage {
    /// Returns the name used in the API, metrics and the CLI.
    pub const fn word(self) -> &'static str {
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
    pub const fn is_watched(self) -> bool {
        matches!(self, Self::Shadow | Self::Canary { .. } | Self::Ready | Self::Probation)
    }
}

/// How a candidate is tested.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trial {
    /// A health check in use: shadow, then canary.
    OnTargets,
    /// Nothing to compare: another kind of plugin, or an unused health check.
    None,
}

/// Determines which nodes must approve an activation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Company {
    /// Only this node.
    Alone,
    /// All members.
    Members,
}

/// Statistics of the current stage. Excludes calls for which both versions failed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Seen {
    /// Calls that returned a verdict.
    pub answers: u64,
    /// Comparisons in which both verdicts had the same effect.
    pub agreed: u64,
    /// Comparisons in which the effects differed.
    pub disagreed: u64,
    /// Calls that trapped.
    pub traps: u64,
    /// Calls that exceeded the time or CPU limit.
    pub deadlines: u64,
    /// Calls that failed for another reason attributable to the candidate.
    pub faults: u64,
    /// The candidate passed a target despite an injected fault.
    pub fooled: bool,
    /// The candidate passed targets, but has not been tested with an injected fault yet.
    pub unshown: bool,
    /// The candidate's p99 latency in microseconds.
    pub p99_us: u64,
    /// The active version's p99 latency over the same period.
    pub active_p99_us: u64,
}

impl Seen {
    /// All calls of the candidate.
    pub const fn runs(&self) -> u64 {
        self.answers + self.failures()
    }

    /// Returns the number of failed calls.
    pub const fn failures(&self) -> u64 {
        self.traps + self.deadlines + self.faults
    }

    /// Calls whose effects could be compared.
    pub const fn compared(&self) -> u64 {
        self.agreed + self.disagreed
    }
}

/// The next step for the caller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Decision {
    /// Do nothing.
    Stay,
    /// Enter this stage and reset the statistics.
    Enter(Stage),
    /// Report the candidate as ready; the cluster decides on activation.
    Ready,
    /// Activate the candidate and keep the previous version.
    Activate,
    /// Discard the candidate, restoring the previous version if it was already active.
    RollBack(Reason),
    /// End probation. The previous version is kept only for a manual rollback.
    Settle,
}

/// Why a candidate cannot be promoted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotNow {
    /// Its settings have not been validated.
    #[error("it has not been validated yet; wait until it reaches the shadow stage")]
    NotValidated,
    /// It is active.
    #[error("it is the active version already")]
    IsActive,
    /// It was rolled back.
    #[error("it was rolled back; install it again")]
    IsOver,
}

/// The rollout of one candidate.
#[derive(Clone, Debug, PartialEq)]
pub struct Rollout {
    limits: Limits,
    company: Company,
    trial: Trial,
    /// Whether it became ready through actual calls or an operator's promotion.
    tried: bool,
    stage: Stage,
    left: Stage,
    entered: Millis,
    /// Time and count of the latest progress.
    moved: (Millis, u64),
    quiet: bool,
    reason: Option<Reason>,
}

impl Rollout {
    /// Starts the rollout of a newly received candidate.
    pub fn new(now: Millis, limits: Limits, company: Company) -> Self {
        let stage = Stage::Received;
        Self {
            limits,
            company,
            trial: Trial::None,
            tried: false,
            stage,
            left: stage,
            entered: now,
            moved: (now, 0),
            quiet: false,
            reason: None,
        }
    }

    /// Returns the current stage.
    pub const fn stage(&self) -> Stage {
        self.stage
    }

    /// Returns the previous stage. After a rollback, this is the stage that failed.
    pub const fn left(&self) -> Stage {
        self.left
    }

    /// Returns when the current stage began.
    pub const fn entered(&self) -> Millis {
        self.entered
    }

    /// Returns the reason for the rollback, if any.
    pub const fn reason(&self) -> Option<&Reason> {
        self.reason.as_ref()
    }

    /// Returns whether the rollout is stalled for lack of probes.
    pub const fn is_quiet(&self) -> bool {
        self.quiet
    }

    /// Returns `Some` if the candidate is ready on this node, with whether it was exercised.
    pub fn ready(&self) -> Option<bool> {
        (self.stage == Stage::Ready).then_some(self.tried)
    }

    /// Returns the thresholds of this rollout.
    pub const fn limits(&self) -> &Limits {
        &self.limits
    }

    /// Records a completed preparation step: `Verified` or `Compiled`.
    pub fn prepared(&mut self, now: Millis, step: Stage) {
        self.enter(now, step);
    }

    /// Records that the candidate accepts all settings in use. With nothing to compare, it becomes active or
    /// ready immediately.
    pub fn validated(&mut self, now: Millis, trial: Trial) -> Decision {
        self.trial = trial;
        match trial {
            Trial::OnTargets => self.go(now, Stage::Shadow),
            Trial::None => self.passed(now, true),
        }
    }

    /// Rolls back after a failed preparation step.
    pub fn refused(&mut self, now: Millis, why: String) -> Decision {
        self.roll_back(now, Reason::Refused(why))
    }

    /// Evaluates the statistics of the current stage.
    pub fn observe(&mut self, now: Millis, seen: &Seen) -> Decision {
        if !self.stage.is_watched() {
            return Decision::Stay;
        }
        if let Some(reason) = self.limits.broken(self.stage, seen) {
            return self.roll_back(now, reason);
        }
        let progress = match self.stage {
            // Only verdicts compared with the active version count as progress.
            Stage::Shadow | Stage::Ready => seen.compared(),
            _ => seen.runs(),
        };
        if progress > self.moved.1 {
            (self.moved, self.quiet) = ((now, progress), false);
        }
        let past = |time: Millis| now.since(self.entered) >= time;
        match self.stage {
            Stage::Shadow
                if progress >= self.limits.shadow_runs && past(self.limits.shadow_time) && !seen.unshown =>
            {
                self.go(now, Stage::Canary { share: self.limits.canary_share })
            }
            Stage::Canary { .. }
                if seen.answers >= self.limits.canary_runs && past(self.limits.canary_time) =>
            {
                self.passed(now, true)
            }
            Stage::Probation if past(self.limits.probation) => {
                self.enter(now, Stage::Active);
                Decision::Settle
            }
            Stage::Shadow | Stage::Canary { .. } => self.waited(now),
            // It has targets after all, so test it as on any other member.
            Stage::Ready if !self.tried && progress > 0 => self.go(now, Stage::Shadow),
            _ => Decision::Stay,
        }
    }

    /// Activates a ready candidate once all members have approved it.
    pub fn agreed(&mut self, now: Millis) -> Decision {
        match self.stage {
            Stage::Ready => self.activate(now),
            _ => Decision::Stay,
        }
    }

    /// Advances to the next stage, or past canary, at an operator's request.
    ///
    /// # Errors
    /// Returns [`PromoteError`], and changes nothing, if the current stage cannot be skipped.
    pub fn promote(&mut self, now: Millis, to_the_end: bool) -> Result<Decision, NotNow> {
        match self.stage {
            Stage::Shadow if !to_the_end => {
                Ok(self.go(now, Stage::Canary { share: self.limits.canary_share }))
            }
            Stage::Shadow | Stage::Canary { .. } | Stage::Ready => Ok(self.passed(now, true)),
            Stage::Probation | Stage::Active => Err(NotNow::IsActive),
            Stage::RolledBack => Err(NotNow::IsOver),
            Stage::Received | Stage::Verified | Stage::Compiled | Stage::Validated => {
                Err(NotNow::NotValidated)
            }
        }
    }

    /// Rolls back at an operator's request.
    pub fn withdraw(&mut self, now: Millis) -> Decision {
        self.roll_back(now, Reason::Operator)
    }

    /// Handles a lack of progress. A canary without targets gets a larger share, and a member without targets
    /// defers to the others; otherwise the rollout is marked as stalled. Time alone never activates a
    /// version.
    fn waited(&mut self, now: Millis) -> Decision {
        if now.since(self.moved.0) < self.limits.patience {
            return Decision::Stay;
        }
        match self.stage {
            Stage::Canary { share } if self.moved.1 == 0 && share < 1000 => {
                self.go(now, Stage::Canary { share: share.saturating_mul(3).clamp(1, 1000) })
            }
            stage if self.moved.1 == 0 && self.company == Company::Members => {
                self.passed(now, stage != Stage::Shadow)
            }
            _ => {
                self.quiet = true;
                Decision::Stay
            }
        }
    }

    fn passed(&mut self, now: Millis, tried: bool) -> Decision {
        match self.company {
            Company::Alone => self.activate(now),
            Company::Members => {
                self.enter(now, Stage::Ready);
                self.tried = tried;
                Decision::Ready
            }
        }
    }

    fn activate(&mut self, now: Millis) -> Decision {
        self.enter(now, Stage::Probation);
        Decision::Activate
    }

    fn go(&mut self, now: Millis, stage: Stage) -> Decision {
        self.enter(now, stage);
        Decision::Enter(stage)
    }

    fn roll_back(&mut self, now: Millis, reason: Reason) -> Decision {
        self.enter(now, Stage::RolledBack);
        self.reason = Some(reason.clone());
        Decision::RollBack(reason)
    }

    fn enter(&mut self, now: Millis, stage: Stage) {
        self.left = std::mem::replace(&mut self.stage, stage);
        (self.entered, self.moved, self.quiet) = (now, (now, 0), false);
    }
}

#[cfg(test)]
mod tests;
