//! Passes the result of a probe, and the second opinions on it, through the parts.
//!
//! The role tracker may correct a verdict, the evaluator decides on the health, and the role tracker then
//! publishes the facts. Finally the scheduler adapts the interval.

use super::{HealthChecks, VerdictHandler};
use crate::base::time::Millis;
use crate::naming::TargetId;
use crate::naming::checks::evaluation::{Decided, ProbeReport};
use crate::naming::checks::subject::Subject;
use crate::naming::registry::Registry;
use crate::verdicts::plugin::Outcome;

impl HealthChecks {
    /// Handles the result of a probe, for its target and for the targets that share it. Any of them may have
    /// left meanwhile.
    pub(crate) fn complete_probe(
        &mut self,
        now: Millis,
        registry: &Registry,
        id: TargetId,
        report: ProbeReport,
    ) {
        let others = self.scheduler.end_sharing(id, report.is_shareable);
        let is_shared = report.is_shareable && !others.is_empty();
        let shared = is_shared.then(|| ProbeReport { state: None, ..report.clone() });
        self.apply_report(now, registry, id, report);
        for other in others {
            match &shared {
                Some(report) => self.apply_report(now, registry, other, report.clone()),
                None => self.scheduler.probe_separately(now, other, &mut self.output.timers),
            }
        }
        self.evaluator.queue_opinion_requests();
        self.start_queued(now, registry);
    }

    fn apply_report(&mut self, now: Millis, registry: &Registry, id: TargetId, report: ProbeReport) {
        let Some((subject, check)) = self.look_up(registry, id) else { return };
        let Some(mut handler) = self.handler(id, subject, &check) else { return };
        let probed = handler.probed;
        // The verdict of a check that was removed or changed meanwhile says nothing about the current check.
        if check.checker.is_none() || probed.has_new_check() {
            return self.scheduler.release(id);
        }
        if handler.roles.has_new_claim(id, subject) {
            self.scheduler.release(id);
            return self.probe_now(now, [id]);
        }
        let duration = report.duration;
        let decided = handler.decide(now, report);
        // During the probe, the target may have moved to another member, or checks may have been turned off.
        let mut needs_confirmation = false;
        if probed.is_probed_here && probed.is_enabled {
            handler.carry_out(now, &decided);
            needs_confirmation = handler.evaluator.needs_quick_confirmation(probed, &decided);
        } else {
            handler.evaluator.forget_probes(id);
        }
        self.scheduler.finish(now, id, &decided.verdict, duration, &check.profile);
        // The quick repeat of a probe is left out while probes are queued, because it would take the place of
        // another target's regular probe.
        if needs_confirmation && self.scheduler.queued() == 0 {
            self.scheduler.advance(now, id, &mut self.output.timers);
        }
    }

    /// Requests opinions on the targets of the probe `run`, if that probe still waits and nothing is queued.
    pub(super) fn request_early_opinions(
        &mut self,
        now: Millis,
        registry: &Registry,
        id: TargetId,
        run: u16,
    ) {
        let is_waiting = self.scheduler.get(id).is_some_and(|target| target.run_tag() == run);
        if !is_waiting || self.scheduler.queued() > 0 || !self.evaluator.can_request_opinions() {
            return;
        }
        for id in [&[id], self.scheduler.shared_targets(id)].concat() {
            self.handle(registry, id, |one| {
                one.evaluator.request_early_opinions(now, one.probed, &one.output.pending);
            });
        }
        self.evaluator.queue_opinion_requests();
        self.evaluator.send_opinion_requests(now, &mut self.output);
    }

    /// Handles the second opinions of the members that responded.
    pub(crate) fn receive_opinions(
        &mut self,
        now: Millis,
        registry: &Registry,
        id: TargetId,
        outcomes: &[Outcome],
        is_shareable: bool,
    ) {
        for id in self.evaluator.end_opinion_request(now, id, is_shareable) {
            let Some(opinions) = self.evaluator.count_opinions(id, outcomes) else { continue };
            self.handle(registry, id, |mut one| {
                if let Some(healthy) = one.evaluator.apply_opinions(one.probed, &opinions, one.output) {
                    one.update_roles(now, healthy);
                }
            });
        }
        self.evaluator.send_opinion_requests(now, &mut self.output);
    }

    /// Proposes the recovery that the probing member has found, for a client that is connected to this
    /// member.
    pub(crate) fn confirm_recovery(&mut self, subject: Subject<'_>, reason: &str) {
        self.output.pending.set_recovered(subject, reason);
    }
}

impl VerdictHandler<'_> {
    fn decide(&mut self, now: Millis, mut report: ProbeReport) -> Decided {
        let Self { probed, evaluator, roles, output } = self;
        let circumstances = evaluator.receive(now, *probed, &mut report, output);
        let previous = evaluator.last_verdict(probed.id).map(|(_, verdict)| verdict);
        let has_new_role = roles.weigh_role(*probed, previous, &mut report.verdict);
        let weighed = evaluator.weigh(now, *probed, &report.verdict, circumstances, has_new_role, output);
        evaluator.decide(now, *probed, report.verdict, weighed, &output.pending)
    }

    fn carry_out(&mut self, now: Millis, decided: &Decided) {
        let probed = self.probed;
        let has_facts = self.roles.has_facts(probed.id);
        let is_healthy = self.evaluator.carry_out(now, probed, decided, has_facts, self.output);
        let has_rejected_role = || self.roles.has_rejected_role(probed.subject);
        self.evaluator.update_own_verdicts(probed, decided, is_healthy, has_rejected_role, self.output);
        self.update_roles(now, is_healthy);
        self.evaluator.defer_unless_fresh(probed, &self.output.pending);
        self.roles.mark_surveyed(probed.subject.service.key, probed.id, self.output);
    }

    /// Publishes the facts and reports the role in the target's last verdict. A saved instance has neither.
    fn update_roles(&mut self, now: Millis, is_healthy: bool) {
        let probed = self.probed;
        if let Some((at, verdict)) = self.evaluator.last_verdict(probed.id)
            && !probed.target.is_saved()
        {
            self.roles.update_facts(at, probed, verdict, is_healthy, self.output);
            self.roles.report_role(now, probed, verdict, is_healthy, self.output);
        }
    }
}
