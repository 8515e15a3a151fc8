//! The state that a plugin passes from one probe of a target to the next, such as the last value
//! of a counter.
//!
//! Only the checking member has it, in memory.
//! It is lost in a takeover or restart, and dropped when the check changes.

use super::probe::ProbeTarget;
use crate::verdicts::plugin::{Outcome, Verdict};

/// Maximum size of a saved state.
pub const MAX_SAVED_STATE_BYTES: usize = 1_024;

impl ProbeTarget {
    /// Returns the state that a probe starts from; empty if there is none.
    pub(super) fn saved_state(&self) -> Vec<u8> {
        self.saved.as_deref().unwrap_or_default().to_vec()
    }

    /// Keeps the state that a probe has left.
    /// Returns whether it is the first, which makes that probe a baseline.
    pub(super) fn save_state(&mut self, state: Option<Vec<u8>>) -> bool {
        let Some(state) = state.filter(|state| state.len() <= MAX_SAVED_STATE_BYTES) else { return false };
        let is_first = self.saved.is_none() && !state.is_empty();
        if is_first || self.saved.is_some() {
            self.saved = Some(state.into());
        }
        is_first
    }
}

/// Keeps a baseline from counting towards a change of health. That probe had nothing to compare with, so a
/// lost state would otherwise fail a working instance or revive a stalled one.
pub(super) fn discount_baseline(verdict: &mut Verdict, is_healthy: bool) {
    let contradicts_health =
        if is_healthy { verdict.outcome.is_failure() } else { verdict.outcome.is_pass() };
    if contradicts_health {
        let message = "the first probe that saves a state does not change the health";
        *verdict = Verdict::from_host(Outcome::Inconclusive, "host.baseline", message);
    }
}
