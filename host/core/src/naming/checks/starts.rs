//! Starts the probes that are due.

use super::probe::{DueAction, ProbeTarget};
use super::{HealthChecks, ResolvedCheck, Subject, Timer};
use crate::base::time::Millis;
use crate::checks::health::CheckProfile;
use crate::naming::registry::Registry;
use crate::naming::{Effect, ProbedTargets, TargetId};
use crate::verdicts::check_state::STARTUP_INTERVAL;

/// Number of timers between two reviews of a target that another member probes.
const STANDBY_ROUNDS: u8 = 15;

impl HealthChecks {
    /// Handles a target's timer. The next probe is scheduled from the start of this one.
    pub(super) fn probe_due(&mut self, now: Millis, registry: &Registry, id: TargetId) {
        // Another timer may have replaced this one.
        if self.probes.get(id).is_some_and(|probe| probe.due > now) || self.stand_by(now, id) {
            return;
        }
        let Some(subject) = self.subject(registry, id) else { return self.end_saved_target(registry, id) };
        let check = self.resolve(subject);
        let has_no_check = check.checker.is_none();
        let is_disabled = !self.is_enabled(subject.service.key) || has_no_check;
        if is_disabled && self.saved.contains(id) {
            return self.end_saved_target(registry, id);
        }
        let is_probed_here = !is_disabled && self.checks_here(id);
        self.review_mask(now, subject, is_probed_here);
        if !is_probed_here {
            self.probes.clear_warning(id);
            self.forget_facts(id);
            self.forget_probes(id);
            // Only the removal of the check withdraws its results, and only the responsible member does so.
            let must_withdraw = has_no_check && self.checks_here(id);
            if must_withdraw {
                self.show_warning(subject, None);
                self.withdraw_facts(subject);
            }
            // A warning that is shown, or that a running probe may return, still has to be cleared.
            let is_running = self.probes.get(id).is_some_and(ProbeTarget::is_running);
            let has_stale_facts = has_no_check && !self.published_facts(subject).is_empty();
            let needs_cleanup = is_running || has_stale_facts || subject.shows_warning();
            // The target of another member keeps its timer, because this member may take it over.
            let needs_timer = !is_disabled || needs_cleanup;
            if let Some(probe) = self.probes.get_mut(id).filter(|_| !is_disabled && !is_running) {
                probe.standby_rounds = STANDBY_ROUNDS;
            }
            if needs_timer {
                return self.schedule_next_probe(now, id, &check.profile);
            }
            return self.park(id, subject.service.key.clone());
        }
        let is_healthy = subject.is_healthy();
        match self.probes.on_due(id, is_healthy, &check.profile) {
            DueAction::Start => self.start_probe(now, registry, id, subject, is_healthy, &check),
            DueAction::Skip => {
                self.open_gap(now, id);
                self.schedule_next_probe(now, id, &check.profile);
            }
            DueAction::Wait => _ = self.open_gap(now, id),
        }
    }

    /// Only renews the timer of another member's target, without reading the registry, unless it needs a
    /// review. Returns whether it did.
    fn stand_by(&mut self, now: Millis, id: TargetId) -> bool {
        let Some(probe) = self.probes.get_mut(id).filter(|probe| probe.standby_rounds > 0) else {
            return false;
        };
        let may_need_mask = self.cut_off_since.is_some() || self.masks.contains_key(&probe.service);
        if may_need_mask || self.ring.owns(&probe.client) {
            probe.standby_rounds = 0;
            return false;
        }
        probe.standby_rounds -= 1;
        self.set_timer(now, id, Millis(0));
        true
    }

    /// Drops what this node knows from probing a target. It would be outdated if the target came back.
    pub(super) fn forget_probes(&mut self, id: TargetId) {
        self.deferred.remove(id);
        self.close_gap(id);
        if let Some(probe) = self.probes.get_mut(id) {
            probe.saved = None;
            probe.has_verdict = false;
        }
    }

    /// Returns the targets that this node probes with `plugin`.
    pub(in crate::naming) fn probed_targets(&mut self, registry: &Registry, plugin: &str) -> ProbedTargets {
        let mut targets = ProbedTargets::default();
        for id in self.probes.ids() {
            let Some(subject) = self.subject(registry, id) else { continue };
            let check = self.resolve(subject);
            let is_probed = self.is_enabled(subject.service.key);
            if check.checker.kind == plugin && is_probed && self.checks_here(id) {
                targets.ids.push(id);
                targets.max_interval = targets.max_interval.max(check.profile.max_interval);
            }
        }
        targets
    }

    /// Starts the probes and the requests for second opinions that were queued behind a concurrency limit.
    pub(super) fn start_queued(&mut self, now: Millis, registry: &Registry) {
        while let Some(id) = self.probes.next_waiting() {
            let Some(subject) = self.subject(registry, id) else {
                self.end_saved_target(registry, id);
                continue;
            };
            let check = self.resolve(subject);
            self.start_probe(now, registry, id, subject, subject.is_healthy(), &check);
            if let Some(state) = self.state(id) {
                // An adaptive interval may stretch to its maximum.
                let delay = (state.interval + state.lateness).since(check.profile.max_interval);
                self.lateness.record(now, delay);
            }
        }
        self.send_opinion_requests(now);
    }

    /// Records that a probe only waits for its target, which lets another start.
    pub(in crate::naming) fn mark_probe_idle(&mut self, now: Millis, registry: &Registry, id: TargetId) {
        self.probes.mark_idle(id);
        self.watch_waiting_probe(now, registry, id);
        self.start_queued(now, registry);
    }

    fn start_probe(
        &mut self,
        now: Millis,
        registry: &Registry,
        id: TargetId,
        subject: Subject<'_>,
        is_healthy: bool,
        check: &ResolvedCheck,
    ) {
        if let Some(probe) = self.probes.get_mut(id) {
            probe.begin(now, &subject.instance.check, check.fingerprint(subject), &check.profile);
        }
        self.note_claim(id, subject);
        self.probes.occupy(id, is_healthy, &check.profile);
        let jitter = self.draw_jitter(id, &check.profile);
        self.set_timer(now, id, jitter);
        let Some(probe) = self.probes.get(id) else { return };
        let mut job = check.job(id, subject, probe.state.lateness, probe.saved_state());
        self.regroup(id, subject, check);
        self.add_followers(now, registry, &mut job, jitter);
        self.effects.push(Effect::Probe(job));
    }

    fn schedule_next_probe(&mut self, now: Millis, id: TargetId, profile: &CheckProfile) {
        let jitter = self.draw_jitter(id, profile);
        self.set_timer(now, id, jitter);
    }

    fn draw_jitter(&mut self, id: TargetId, profile: &CheckProfile) -> Millis {
        let max = self.state(id).map_or(0, |state| fraction_of(state.interval, profile.jitter));
        Millis(self.random_up_to(max))
    }

    /// Makes a target due after its interval and `jitter`.
    pub(super) fn set_timer(&mut self, now: Millis, id: TargetId, jitter: Millis) {
        let Some(probe) = self.probes.get_mut(id) else { return };
        let max_advance =
            if std::mem::take(&mut probe.needs_spread) { probe.state.interval.0 / 2 } else { 0 };
        let advance = Millis(self.random_up_to(max_advance));
        let Some(probe) = self.probes.get_mut(id) else { return };
        let pause = (probe.state.interval + jitter).since(advance);
        probe.due = now + if probe.is_starting(now) { pause.min(STARTUP_INTERVAL) } else { pause };
        self.timers.insert(probe.due, Timer::Probe(id));
    }
}

/// Returns `fraction` (0 to 1) of an interval, in milliseconds.
fn fraction_of(interval: Millis, fraction: f64) -> u64 {
    #[allow(
        clippy::cast_precision_loss,
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "an interval is far below 2^52 ms and never negative"
    )]
    let millis = (fraction.clamp(0.0, 1.0) * interval.0 as f64) as u64;
    millis
}
