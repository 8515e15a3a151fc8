//! Flap damping: a flapping instance stays unhealthy until it is stable.
//!
//! As in RFC 2439, each transition to unhealthy adds 1 to an exponentially decaying penalty. The instance is
//! suppressed when the penalty reaches `suppress` and released below `reuse`. Nacos has no equivalent, so
//! damping is off unless a half-life is set.
//!
//! Damping only delays transitions to healthy; it never causes one to unhealthy.

use crate::plugin::Outcome;
use crate::time::Millis;

/// Default suppress threshold, reached by three transitions to unhealthy within half a half-life.
pub const FLAP_SUPPRESS: f64 = 2.5;
/// Default reuse threshold.
pub const FLAP_REUSE: f64 = 1.0;
/// Caps the penalty at this multiple of `suppress`, which limits the suppression of a stable instance to 2.3
/// half-lives by default.
const CEILING: f64 = 2.0;

/// Flap damping parameters.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Numbers {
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
pub struct Damping {
    penalty: f64,
    /// Time at which `penalty` was computed.
    at: Millis,
    /// Health after the last undamped transition.
    last: Option<bool>,
    held: bool,
}

impl Damping {
    /// Returns whether the instance is kept unhealthy regardless of its checks.
    pub fn held(&self) -> bool {
        self.held
    }

    /// Returns the health according to the checks alone, given the published health. Verdicts are counted
    /// against this.
    pub fn believed(&self, healthy: bool) -> bool {
        if self.held { self.last.unwrap_or(healthy) } else { healthy }
    }

    /// The penalty at `now`.
    pub fn penalty(&self, now: Millis, numbers: &Numbers) -> f64 {
        if numbers.half_life == Millis(0) {
            return 0.0;
        }
        self.penalty * 0.5_f64.powf(as_f64(now.since(self.at)) / as_f64(numbers.half_life))
    }

    /// Returns the remaining suppression time assuming no further transitions, or `None` if not suppressed.
    pub fn held_for(&self, now: Millis, numbers: &Numbers) -> Option<Millis> {
        if !self.held {
            return None;
        }
        let halvings = (self.penalty(now, numbers) / numbers.reuse).log2().max(0.0);
        #[allow(
            clippy::cast_possible_truncation,
            clippy::cast_sign_loss,
            reason = "a few half-lives, never negative"
        )]
        let left = (halvings * as_f64(numbers.half_life)).ceil() as u64;
        Some(Millis(left))
    }

    /// Reverts the last transition to unhealthy, which other members did not confirm.
    pub fn contested(&mut self) {
        if self.last == Some(false) {
            self.penalty = (self.penalty - 1.0).max(0.0);
            self.last = Some(true);
            // Confirmation is only requested for instances published as healthy, which cannot have been
            // suppressed.
            self.held = false;
        }
    }

    /// Applies damping to a `transition` counted against [`Self::undamped_health`]. Returns the transition to
    /// publish for an instance whose published health is `healthy`.
    pub fn turn(
        &mut self,
        now: Millis,
        healthy: bool,
        outcome: Outcome,
        turned: Option<bool>,
        numbers: &Numbers,
    ) -> Option<bool> {
        if numbers.half_life == Millis(0) {
            *self = Self::default();
            return turned;
        }
        if outcome == Outcome::Inconclusive {
            return turned;
        }
        self.penalty = self.penalty(now, numbers);
        self.at = now;
        // Retrying a lost proposal does not count as another transition.
        if turned == Some(false) && self.last != Some(false) {
            self.penalty = (self.penalty + 1.0).min(numbers.suppress * CEILING);
            self.held |= self.penalty >= numbers.suppress;
        }
        self.last = turned.or(self.last);
        if !self.held {
            return turned;
        }
        let passed = matches!(outcome, Outcome::Passed | Outcome::Warning);
        if self.penalty >= numbers.reuse {
            return (healthy && !passed && self.last == Some(false)).then_some(false);
        }
        self.held = false;
        if self.last == Some(true) && passed { (!healthy).then_some(true) } else { turned }
    }
}

fn as_f64(time: Millis) -> f64 {
    #[allow(clippy::cast_precision_loss, reason = "times between two checks are far below 2^52 ms")]
    let time = time.0 as f64;
    time
}

#[cfg(test)]
mod tests;
