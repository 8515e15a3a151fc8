//! The state that a plugin passes from one probe of a target to the next, such as the last value of a counter
//! that must keep growing.
//!
//! Only the probing member has the state, in memory. It is lost in a takeover or a restart, and dropped when
//! the check changes. The first probe that saves a state is a *baseline*, which cannot change the health.

use super::VerdictEvaluator;
use super::target_verdicts::TargetVerdicts;
use crate::naming::TargetId;
use crate::verdicts::plugin::{Outcome, Verdict};

/// Maximum size of a saved state.
pub const MAX_SAVED_STATE_BYTES: usize = 1_024;

impl VerdictEvaluator {
    /// Returns the state that the next probe of a target starts from; empty if there is none.
    pub(crate) fn saved_state(&self, id: TargetId) -> Vec<u8> {
        self.targets.get(id).map(TargetVerdicts::saved_state).unwrap_or_default()
    }
}

impl TargetVerdicts {
    pub(super) fn saved_state(&self) -> Vec<u8> {
        self.saved.as_deref().unwrap_or_default().to_vec()
    }

    /// Keeps the state that a probe has left.
    /// Returns whether that is the first state, which makes that probe a baseline.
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
/// lost state would otherwise fail a working instance or revive a stalled instance.
pub(super) fn discount_baseline(verdict: &mut Verdict, is_healthy: bool) {
    let contradicts_health =
        if is_healthy { verdict.outcome.is_failure() } else { verdict.outcome.is_pass() };
    if contradicts_health {
        let message = "the first probe that saves a state does not change the health";
        *verdict = Verdict::from_host(Outcome::Inconclusive, "host.baseline", message);
    }
}
