//! Asks for second opinions while the *deciding* probe of a target is still waiting: the probe whose failure
//! would reach `fall`.
//!
//! For example, 10.0.0.2 is silent, and the timeout is 3 s. If the other members were asked only after this
//! member's timeout, the failure would be confirmed after 6 s. They are asked after a quarter of the timeout,
//! so it is confirmed after 3.75 s.
//!
//! The responses count only if this member's own probe has failed by then. Earlier responses are dropped: a
//! member that responds so quickly can as well be asked again.

use super::VerdictEvaluator;
use crate::base::time::Millis;
use crate::naming::checks::inputs::Probed;
use crate::naming::checks::output::{Output, Timer};
use crate::naming::checks::pending::PendingVerdicts;

impl VerdictEvaluator {
    /// Sets the timer of a probe that has begun to wait, if its failure would make an instance unhealthy.
    pub(crate) fn watch_waiting_probe(&self, now: Millis, probed: Probed<'_>, output: &mut Output) {
        if self.is_deciding(now, probed, &output.pending) {
            let delay = Millis(probed.check.profile.timeout.0 / 4);
            output.timers.insert(now + delay, Timer::Suspicion(probed.id, probed.target.run_tag()));
        }
    }

    /// Prepares an early request about a target whose probe still waits.
    pub(crate) fn request_early_opinions(
        &mut self,
        now: Millis,
        probed: Probed<'_>,
        pending: &PendingVerdicts,
    ) {
        if !self.is_deciding(now, probed, pending) || probed.has_new_check() {
            return;
        }
        if self.request_opinions(now, probed, &self.saved_state(probed.id), pending)
            && let Some(request) =
                &mut self.targets.entry(probed.id, probed.subject.service.key).opinion_request
        {
            request.is_early = true;
            request.was_healthy = false;
        }
    }

    /// Returns whether the running probe of a target decides its health, and other members may be asked now.
    fn is_deciding(&self, now: Millis, probed: Probed<'_>, pending: &PendingVerdicts) -> bool {
        let Probed { id, target, check, member, .. } = probed;
        let state = self.targets.get(id);
        let is_last_chance = state.map_or(0, |state| state.counts.failures()) + 1 >= check.profile.fall;
        let may_ask = || {
            state.is_none_or(|state| state.opinion_request.is_none() && now >= state.next_review)
                && member.freshness.is_fresh()
                && !member.ring.others(target.client(), 1).is_empty()
        };
        is_last_chance
            && probed.is_probed_here
            && target.is_running()
            && !target.is_starting(now)
            && may_ask()
            && self.expected_health(probed, pending)
    }
}
