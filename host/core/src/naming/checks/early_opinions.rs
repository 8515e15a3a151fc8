//! Asks for second opinions while the deciding probe of a target is still waiting.
//!
//! Otherwise the other members would begin to wait for a silent target only after this one's timeout.
//! Their responses count only if this member's own probe has failed by then. Earlier ones are dropped: a
//! member that responds so quickly can as well be asked again.

use super::{HealthChecks, Subject, Timer};
use crate::base::time::Millis;
use crate::naming::TargetId;
use crate::naming::registry::Registry;

impl HealthChecks {
    /// Sets the timer of a probe that has begun to wait, if its failure would make an instance unhealthy.
    pub(super) fn watch_waiting_probe(&mut self, now: Millis, registry: &Registry, id: TargetId) {
        let Some(subject) = self.deciding(now, registry, id) else { return };
        let Some(run) = self.probes.get(id).map(|probe| probe.run_tag()) else { return };
        let delay = Millis(self.resolve(subject).profile.timeout.0 / 4);
        self.timers.insert(now + delay, Timer::Suspicion(id, run));
    }

    /// Requests opinions on the targets of the probe `run`, if it still waits and nothing is queued.
    pub(super) fn request_early_opinions(
        &mut self,
        now: Millis,
        registry: &Registry,
        id: TargetId,
        run: u16,
    ) {
        let is_waiting = self.probes.get(id).is_some_and(|probe| probe.run_tag() == run);
        if !is_waiting || self.probes.waiting() > 0 || !self.opinions.has_room() {
            return;
        }
        let followers = self.followers.get(&id).cloned().unwrap_or_default();
        for id in [id].into_iter().chain(followers) {
            let Some(subject) = self.deciding(now, registry, id) else { continue };
            let check = self.resolve(subject);
            let state = self.probes.get(id).map(|probe| probe.saved_state()).unwrap_or_default();
            if self.has_changed(id, subject, &check)
                || !self.request_opinions(now, id, subject, &check, &state)
            {
                continue;
            }
            if let Some(request) = self.probes.get_mut(id).and_then(|probe| probe.opinion_request.as_mut()) {
                request.is_early = true;
                request.was_healthy = false;
            }
        }
        self.queue_opinion_requests();
        self.send_opinion_requests(now);
    }

    /// Returns the instance of a target whose running probe decides its health, if members may be asked now.
    fn deciding<'r>(&mut self, now: Millis, registry: &'r Registry, id: TargetId) -> Option<Subject<'r>> {
        let probe = self.probes.get(id).filter(|probe| probe.is_running() && !probe.is_starting(now))?;
        let may_ask = probe.opinion_request.is_none()
            && now >= probe.next_review
            && self.cut_off_since.is_none()
            && !self.ring.others(&probe.client, 1).is_empty();
        let failures = may_ask.then(|| probe.state.counts.failures())?;
        let subject = self.subject(registry, id).filter(|subject| self.expected_health(*subject))?;
        (failures + 1 >= self.resolve(subject).profile.fall && self.checks_here(id)).then_some(subject)
    }
}
