//! Second opinions, which keep one member's network problem from deciding an instance's health.
//!
//! Other members probe a target before it is marked unhealthy. They also probe an unhealthy one from time to time,
//! since the checking member would miss its recovery for the same reason.

use super::probe::OpinionRequest;
use super::{HealthChecks, ResolvedCheck, Subject};
use crate::audit;
use crate::health;
use crate::naming::registry::Registry;
use crate::naming::{Effect, TargetId};
use crate::plugin::Outcome;
use crate::time::Millis;

/// Time beyond the check timeout to wait for second opinions. Afterwards they may be requested again.
const SECOND_OPINION_TIMEOUT: Millis = Millis::from_secs(10);
/// Minimum time between two requests about a target that is unhealthy.
const REVIEW_INTERVAL: Millis = Millis::from_secs(10);
/// Minimum time between such requests for all targets, so that they never delay those about new failures.
const REVIEW_SPACING: Millis = Millis(100);

impl HealthChecks {
    /// Asks other members to probe a target that has failed here, unless a request is pending. Returns `false` if
    /// there is no member to ask. They start from the same `state` as the probe that failed.
    pub(super) fn request_opinions(
        &mut self,
        now: Millis,
        id: TargetId,
        subject: Subject<'_>,
        check: &ResolvedCheck,
        state: &[u8],
    ) -> bool {
        let count = usize::try_from(check.profile.second_opinions).unwrap_or(usize::MAX);
        let members = self.probes.get(id).map(|probe| self.ring.others(&probe.client, count));
        let Some(members) = members.filter(|members| !members.is_empty()) else { return false };
        let was_healthy = subject.is_healthy();
        if let Some(probe) = self.probes.get_mut(id)
            && probe.opinion_request.is_none_or(|pending| pending.deadline <= now)
        {
            let deadline = now + check.profile.timeout + SECOND_OPINION_TIMEOUT;
            probe.opinion_request = Some(OpinionRequest { deadline, was_healthy });
            probe.next_review = now + REVIEW_INTERVAL;
            let job = check.job(id, subject, Millis(0), state.to_vec());
            self.effects.push(Effect::RequestOpinions { job, members });
        }
        true
    }

    /// Requests second opinions on an unhealthy target that has failed again, if they are due. They carry no facts, so
    /// a target that has any recovers only through its own checks, as does one that flap damping holds.
    pub(super) fn review_failure(
        &mut self,
        now: Millis,
        id: TargetId,
        subject: Subject<'_>,
        check: &ResolvedCheck,
        state: &[u8],
    ) {
        let is_due = self.probes.get(id).is_some_and(|probe| {
            now >= probe.next_review.max(self.probes.next_review)
                && probe.facts.is_none()
                && !probe.state.damping.suppressed()
        });
        if is_due && !subject.expects_single_primary() {
            self.probes.next_review = now + REVIEW_SPACING;
            self.request_opinions(now, id, subject, check, state);
        }
    }

    /// Handles the second opinions of the members that responded.
    pub(in crate::naming) fn receive_opinions(
        &mut self,
        registry: &Registry,
        id: TargetId,
        outcomes: &[Outcome],
    ) {
        let majority = health::majority_health(outcomes);
        let Some(was_healthy) = self.probes.finish_opinions(id, majority == Some(false)) else { return };
        let Some(subject) = self.subject(registry, id) else { return };
        let (service, address) = (subject.service.key, subject.instance.address());
        let Some(healthy) = majority.filter(|healthy| *healthy != was_healthy) else {
            if was_healthy {
                tracing::info!(%service, address, ?outcomes, "other members did not confirm the failure; instance stays healthy");
            }
            return;
        };
        let check = self.resolve(subject);
        let still_counts =
            self.is_enabled(service) && self.checks_here(id) && !self.has_changed(id, subject, &check);
        if subject.is_healthy() == healthy || !still_counts {
            return;
        }
        tracing::info!(%service, address, healthy, ?outcomes, "instance health changed, confirmed by other members");
        self.update_facts(id, subject, &check, healthy);
        let reason = match self.probes.get(id).and_then(|probe| probe.state.last.as_ref()) {
            _ if healthy => "host.outvoted the check passes on the other members".to_owned(),
            Some((_, last)) if last.outcome.is_failure() => {
                format!("{} {}", last.code, last.message)
            }
            // Another probe has finished while the members were asked.
            _ => audit::CONFIRMED_BY_MEMBERS.to_owned(),
        };
        self.proposals.set_health(subject, healthy, reason.trim());
    }
}
