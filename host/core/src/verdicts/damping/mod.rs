//! Flap damping: a flapping instance stays unhealthy until it is stable.
//!
//! As in RFC 2439, each transition to unhealthy adds 1 to an exponentially decaying penalty. The instance is
//! suppressed when the penalty reaches `suppress` and released below `reuse`. Nacos has no equivalent, so
//! damping is off unless a half-life is set.
//!
//! Damping only delays transitions to healthy; it never causes one to unhealthy.

use crate::base::time::Millis;
use crate::verdicts::plugin::Outcome;

/// Default suppress threshold, reached by three transitions to unhealthy within half a half-life.
pub const FLAP_SUPPRESS: f64 = 2.5;
/// Default reuse threshold.
pub const FLAP_REUSE: f64 = 1.0;
/// Caps the penalty at this multiple of `suppress`, which limits the suppression of a stable instance to 2.3
/// half-lives by default.
const MAX_PENALTY_FACTOR: f64 = 2.0;

/// Flap damping parameters.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct DampingParams {
    /// Half-life of the penalty; 0 disables damping.
    pub half_life: Millis,
    /// Penalty at which an instance is suppressed.
    pub suppress: f64,
    /// Penalty below which it is released.
    pub reuse: f64,
}

/// Damping state of one instance, local to the member that checks it. It resets when another member takes
/// over.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct FlapDamping {
    penalty: f64,
    /// Time at which `penalty` was computed.
    at: Millis,
    /// Health after the last undamped transition.
    last_transition: Option<bool>,
    suppressed: bool,
}

impl FlapDamping {
    /// Returns whether the instance is kept unhealthy regardless of its checks.
    pub fn suppressed(&self) -> bool {
        self.suppressed
    }

    /// Returns the health according to the checks alone, given the published health. Verdicts are counted
    /// against this.
    pub fn undamped_health(&self, healthy: bool) -> bool {
        if self.suppressed { self.last_transition.unwrap_or(healthy) } else { healthy }
    }

    /// Returns the penalty at `now`.
    pub fn penalty(&self, now: Millis, params: &DampingParams) -> f64 {
        if params.half_life == Millis(0) {
            return 0.0;
        }
        self.penalty * 0.5_f64.powf(as_f64(now.since(self.at)) / as_f64(params.half_life))
    }

    /// Returns the remaining suppression time assuming no further transitions, or `None` if not suppressed.
    pub fn suppressed_for(&self, now: Millis, params: &DampingParams) -> Option<Millis> {
        if !self.suppressed {
            return None;
        }
        let halvings = (self.penalty(now, params) / params.reuse).log2().max(0.0);
        #[allow(
            clippy::cast_possible_truncation,
            clippy::cast_sign_loss,
            reason = "a few half-lives, never negative"
        )]
        let remaining = (halvings * as_f64(params.half_life)).ceil() as u64;
        Some(Millis(remaining))
    }

    /// Reverts the last transition to unhealthy, which other members did not confirm.
    pub fn revert_transition(&mut self) {
        if self.last_transition == Some(false) {
            self.penalty = (self.penalty - 1.0).max(0.0);
            self.last_transition = Some(true);
            // Confirmation is only requested for instances published as healthy, which cannot have been
            // suppressed.
            self.suppressed = false;
        }
    }

    /// Applies damping to a `transition` counted against [`Self::undamped_health`]. Returns the transition to
    /// publish for an instance whose published health is `healthy`.
    pub fn apply(
        &mut self,
        now: Millis,
        healthy: bool,
        outcome: Outcome,
        transition: Option<bool>,
        params: &DampingParams,
    ) -> Option<bool> {
        if params.half_life == Millis(0) {
            *self = Self::default();
            return transition;
        }
        if outcome == Outcome::Inconclusive {
            return transition;
        }
        self.penalty = self.penalty(now, params);
        self.at = now;
        // Retrying a lost proposal does not count as another transition.
        if transition == Some(false) && self.last_transition != Some(false) {
            self.penalty = (self.penalty + 1.0).min(params.suppress * MAX_PENALTY_FACTOR);
            self.suppressed |= self.penalty >= params.suppress;
        }
        self.last_transition = transition.or(self.last_transition);
        if !self.suppressed {
            return transition;
        }
        let passed = outcome.is_pass();
        if self.penalty >= params.reuse {
            return (healthy && !passed && self.last_transition == Some(false)).then_some(false);
        }
        self.suppressed = false;
        if self.last_transition == Some(true) && passed { (!healthy).then_some(true) } else { transition }
    }
}

fn as_f64(time: Millis) -> f64 {
    #[allow(clippy::cast_precision_loss, reason = "times between two checks are far below 2^52 ms")]
    let time = time.0 as f64;
    time
}

#[cfg(test)]
mod tests;
