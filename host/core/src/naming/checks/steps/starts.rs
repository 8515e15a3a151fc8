//! Starts the probes that are due or queued.
//!
//! The selector gives the check, the evaluator says how urgent the probe is, and the scheduler decides
//! whether it starts now.

use super::HealthChecks;
use crate::base::time::Millis;
use crate::naming::checks::scheduling::{DueAction, Target};
use crate::naming::checks::selection::{GroupKey, ResolvedCheck};
use crate::naming::checks::subject::Subject;
use crate::naming::registry::Registry;
use crate::naming::{Effect, ProbeJob, TargetId};

impl HealthChecks {
    /// Handles the timer of a target. The next probe is scheduled from the start of this probe.
    pub(super) fn probe_due(&mut self, now: Millis, registry: &Registry, id: TargetId) {
        let Self { scheduler, roles, member, output, .. } = self;
        let needs_review = |target: &Target| {
            roles.may_need_mask(target.service(), member.freshness) || member.ring.owns(target.client())
        };
        if scheduler.skips_timer(now, id, needs_review, &mut output.timers) {
            return;
        }
        let Some((subject, check)) = self.look_up(registry, id) else {
            return self.end_saved_target(registry, id);
        };
        let is_disabled = self.is_disabled(subject, &check);
        if is_disabled && self.scheduler.get(id).is_some_and(Target::is_saved) {
            return self.end_saved_target(registry, id);
        }
        let is_probed_here = !is_disabled && self.probes_here(id);
        self.roles.review_mask(now, subject, is_probed_here, self.member.freshness, &mut self.output);
        if !is_probed_here {
            return self.pass_over(now, id, subject, &check, is_disabled);
        }
        let kind = self.evaluator.probe_kind(id, subject.is_healthy());
        let timers = &mut self.output.timers;
        match self.scheduler.admit(id, kind, &check) {
            DueAction::Start => self.start_probe(now, registry, id, subject, &check),
            DueAction::Skip => {
                self.evaluator.open_gap(now, id, subject.service.key, timers);
                self.scheduler.schedule_next(now, id, &check.profile, timers);
            }
            DueAction::Wait => _ = self.evaluator.open_gap(now, id, subject.service.key, timers),
        }
    }

    /// Returns whether an instance has no check, or the checks of its service are turned off.
    fn is_disabled(&self, subject: Subject<'_>, check: &ResolvedCheck) -> bool {
        !self.selector.is_enabled(subject.service.key) || check.checker.is_none()
    }

    /// Handles the timer of a target that another member probes, or whose check `is_disabled`.
    fn pass_over(
        &mut self,
        now: Millis,
        id: TargetId,
        subject: Subject<'_>,
        check: &ResolvedCheck,
        is_disabled: bool,
    ) {
        self.evaluator.clear_warning(id);
        self.evaluator.forget_probes(id);
        self.roles.forget_facts(id);
        let has_no_check = check.checker.is_none();
        // A check that is only switched off keeps its results. Those of a removed check are withdrawn, by the
        // member that would probe the target.
        if has_no_check && self.probes_here(id) {
            self.output.pending.withdraw_warning(subject);
            self.roles.withdraw_facts(subject, &mut self.output);
        }
        // A warning that is shown, or that a running probe may return, still has to be cleared.
        let needs_cleanup = self.scheduler.get(id).is_some_and(Target::is_running)
            || (has_no_check && self.roles.has_published_facts(subject))
            || subject.shows_warning();
        if is_disabled && !needs_cleanup {
            return self.scheduler.park(id, subject.service.key.clone());
        }
        // The target of another member keeps its timer, because this member may take it over.
        if !is_disabled {
            self.scheduler.begin_standby(id);
        }
        self.scheduler.schedule_next(now, id, &check.profile, &mut self.output.timers);
    }

    /// Starts the probes and the requests for second opinions that were queued behind a concurrency limit.
    pub(super) fn start_queued(&mut self, now: Millis, registry: &Registry) {
        while let Some(id) = self.scheduler.next_queued() {
            let Some((subject, check)) = self.look_up(registry, id) else {
                self.end_saved_target(registry, id);
                continue;
            };
            // The check may have been turned off while the probe was queued.
            if self.is_disabled(subject, &check) {
                self.probe_due(now, registry, id);
                continue;
            }
            self.start_probe(now, registry, id, subject, &check);
            self.output.lateness.record(now, self.scheduler.start_delay(id, &check.profile));
        }
        self.evaluator.send_opinion_requests(now, &mut self.output);
    }

    fn start_probe(
        &mut self,
        now: Millis,
        registry: &Registry,
        id: TargetId,
        subject: Subject<'_>,
        check: &ResolvedCheck,
    ) {
        self.begin_probe(now, id, subject, check);
        self.scheduler.occupy(id, self.evaluator.probe_kind(id, subject.is_healthy()), check);
        let jitter = self.scheduler.schedule_next(now, id, &check.profile, &mut self.output.timers);
        let Some(lateness) = self.scheduler.get(id).map(Target::lateness) else { return };
        let mut job = check.job(id, subject, lateness, self.evaluator.saved_state(id));
        if let Some(group) = self.scheduler.regroup(id, subject, check) {
            self.share_probe(now, registry, group, &mut job, jitter);
        }
        self.output.effects.push(Effect::Probe(job));
    }

    /// Tells all parts that a target's own or shared probe starts.
    fn begin_probe(&mut self, now: Millis, id: TargetId, subject: Subject<'_>, check: &ResolvedCheck) {
        if let Some(start) = self.scheduler.begin(now, id, subject, check) {
            self.evaluator.follow_start(id, start);
            self.roles.note_claim(id, subject);
        }
    }

    /// Adds the other targets of `group` that are nearly due to a probe that starts now.
    fn share_probe(
        &mut self,
        now: Millis,
        registry: &Registry,
        group: GroupKey,
        job: &mut ProbeJob,
        jitter: Millis,
    ) {
        let Some(candidates) = self.scheduler.sharing_candidates(now, job.id) else { return };
        for id in candidates {
            let Some((subject, check)) = self.look_up(registry, id) else { continue };
            let is_in_group = self.scheduler.regroup(id, subject, &check) == Some(group);
            if is_in_group && self.selector.is_enabled(subject.service.key) {
                self.roles.review_mask(now, subject, true, self.member.freshness, &mut self.output);
                self.begin_probe(now, id, subject, &check);
                self.scheduler.join_probe(now, id, &check, job, jitter, &mut self.output.timers);
            }
        }
        self.scheduler.begin_sharing(now, group, job);
    }

    /// Records that a probe only waits for its target, which lets another probe start.
    pub(crate) fn mark_probe_idle(&mut self, now: Millis, registry: &Registry, id: TargetId) {
        self.scheduler.mark_idle(id);
        self.handle(registry, id, |one| one.evaluator.watch_waiting_probe(now, one.probed, one.output));
        self.start_queued(now, registry);
    }

    /// Advances the next probe of a target that this member probes, so that a caller who has asked for the
    /// instance's health soon finds a newer verdict.
    pub(crate) fn refresh(&mut self, now: Millis, id: TargetId) {
        if self.probes_here(id) && self.scheduler.get(id).is_some_and(|target| !target.is_running()) {
            self.scheduler.advance(now, id, &mut self.output.timers);
        }
    }
}
