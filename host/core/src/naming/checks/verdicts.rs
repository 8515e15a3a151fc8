//! Starts the probes that are due, and handles their verdicts.

use super::probe::{DueAction, ProbeTarget};
use super::saved_state::discount_baseline;
use super::{HealthChecks, ProbeReport, ResolvedCheck, Subject, Timer};
use crate::check_state::STARTUP_INTERVAL;
use crate::check_timing;
use crate::health::{CheckProfile, VerdictCounts};
use crate::naming::registry::Registry;
use crate::naming::{Effect, ProbedTargets, TargetId};
use crate::plugin::Verdict;
use crate::roles;
use crate::time::Millis;

/// Number of timers between two reviews of a target that another member probes.
const STANDBY_ROUNDS: u8 = 15;

impl HealthChecks {
    /// Handles a target's timer. The next probe is scheduled from the start of this one.
    pub(super) fn probe_due(&mut self, now: Millis, registry: &Registry, id: TargetId) {
        // Another timer may have replaced this one.
        if self.probes.get(id).is_some_and(|probe| probe.due > now) || self.stand_by(now, id) {
            return;
        }
        let Some(subject) = self.subject(registry, id) else { return };
        let check = self.resolve(subject);
        let has_no_check = check.checker.is_none();
        let is_disabled = !self.is_enabled(subject.service.key) || has_no_check;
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
    fn forget_probes(&mut self, id: TargetId) {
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
            let Some(subject) = self.subject(registry, id) else { continue };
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
            probe.begin(now, &subject.instance.check, check.fingerprint(subject));
        }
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

    /// Applies the result of a probe to one target.
    pub(super) fn apply_report(
        &mut self,
        now: Millis,
        registry: &Registry,
        id: TargetId,
        mut report: ProbeReport,
    ) {
        let Some(subject) = self.subject(registry, id) else { return };
        let check = self.resolve(subject);
        let service = subject.service.key;
        // The verdict of a check that was removed or changed meanwhile says nothing about the current one.
        let is_obsolete = check.checker.is_none() || self.has_changed(id, subject, &check);
        if is_obsolete {
            return self.probes.release(id);
        }
        let Some(probe) = self.probes.get_mut(id) else { return };
        let state = probe.saved_state();
        let is_starting = probe.is_starting(now);
        let is_baseline = probe.save_state(report.state.take());
        self.track_gap(now, id, &report.verdict);
        if is_baseline {
            discount_baseline(&mut report.verdict, subject.is_healthy());
        }
        self.hold_second_primary(subject, &mut report.verdict);
        let verdict = report.verdict.clone();
        let mut has_new_role = false;
        if self.checks_here(id) {
            self.track_warning(id, subject, &verdict, &check);
            has_new_role = self.track_role(id, subject, &verdict);
        }
        let mut is_healthy = subject.is_healthy();
        let has_passed = verdict.outcome.is_pass() && !is_baseline;
        let is_admitted = has_passed && subject.instance.check.awaits_readiness();
        // A starting instance is treated like one that has failed before, so it stays pending.
        let keeps_failing = verdict.outcome.is_failure() && (!is_healthy || (is_starting && !has_new_role));
        let is_decisive = has_new_role || is_admitted;
        let transition =
            self.probes.finish(now, id, report, is_healthy && !keeps_failing, is_decisive, &check.profile);
        // During the probe, the target may have moved to another member, or checks may have been turned off.
        let decides_health = self.checks_here(id) && self.is_enabled(service);
        if decides_health {
            let is_cut_off = self.cut_off_since.is_some();
            match transition {
                // Nothing is proposed, but the facts that readers see here are masked accordingly.
                _ if is_cut_off => is_healthy = transition.unwrap_or(is_healthy),
                Some(healthy) => {
                    // A failure may lie in this member's network, but a new role is the
                    // target's own statement.
                    let is_doubtful = !healthy && !has_new_role && !roles::is_second_primary(&verdict);
                    let awaits_opinions =
                        is_doubtful && self.request_opinions(now, id, subject, &check, &state);
                    if !awaits_opinions && self.change_health(id, subject, healthy, &verdict) {
                        is_healthy = healthy;
                    }
                }
                None if keeps_failing => self.review_failure(now, id, subject, &check, &state),
                None => {}
            }
            if has_passed {
                self.report_pass(id, subject, &check, roles::reported(&verdict).is_some());
            } else if verdict.outcome.is_failure() {
                self.report_failure(id, subject, &check);
            } else {
                self.report_gap(now, id, subject);
            }
            self.update_facts(id, subject, &check, is_healthy);
            if has_passed || verdict.outcome.is_failure() {
                self.confirm_soon(now, id, &check);
            }
        } else {
            self.forget_probes(id);
        }
    }

    /// Repeats a probe that contradicts the instance's health after a second, unless probes are queued.
    /// The default interval of `--readiness` would otherwise take 15 s for three failures.
    fn confirm_soon(&mut self, now: Millis, id: TargetId, check: &ResolvedCheck) {
        let is_confirming = self.state(id).is_some_and(|state| state.counts != VerdictCounts::default());
        let has_default_interval = || check_timing::interval(&check.selected.settings.metadata).is_none();
        if is_confirming && check.coverage.readiness && has_default_interval() && self.probes.waiting() == 0 {
            self.advance_probe(now, id);
        }
    }

    /// Proposes and logs the change of health that `verdict` has caused, and returns whether it did.
    fn change_health(
        &mut self,
        id: TargetId,
        subject: Subject<'_>,
        healthy: bool,
        verdict: &Verdict,
    ) -> bool {
        let reason = format!("{} {}", verdict.code, verdict.message);
        if !self.set_health(id, subject, healthy, reason.trim()) {
            return false;
        }
        let service = subject.service.key;
        let address = subject.instance.address();
        tracing::info!(
            %service,
            address,
            healthy,
            code = verdict.code,
            reason = verdict.message,
            "instance health changed"
        );
        true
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
