//! Applies the result of a probe to its target, in three steps: weigh the verdict, decide on the instance's
//! health, and emit the effects.

use super::alone::is_silent;
use super::saved_state::discount_baseline;
use super::{HealthChecks, ProbeReport, ResolvedCheck, Subject};
use crate::base::time::Millis;
use crate::checks::check_timing;
use crate::checks::health::VerdictCounts;
use crate::naming::TargetId;
use crate::naming::registry::Registry;
use crate::verdicts::plugin::Verdict;
use crate::verdicts::readiness::Readiness;
use crate::verdicts::roles;

/// The target of a probe.
#[derive(Clone, Copy)]
struct Probed<'a> {
    id: TargetId,
    subject: Subject<'a>,
    check: &'a ResolvedCheck,
}

/// The effect that a verdict can have on the health.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Weight {
    /// None: it is the failure of a newcomer that is still starting.
    Expected,
    /// It counts towards `rise` or `fall`.
    Counted,
    /// It needs no threshold: it is a newcomer's first pass, ends an inherited pass, or repeats a transition
    /// that could not be proposed.
    Sufficient,
    /// It needs no second opinions either: the role of the server has changed, which is no noise.
    Certain,
}

/// A verdict as it counts for its instance.
struct WeighedVerdict {
    verdict: Verdict,
    weight: Weight,
    /// Whether it is a pass that had a saved state to compare with, or needs none.
    has_passed: bool,
    /// Whether it is a failure without an answer.
    is_silent: bool,
    /// The saved state that the probe started from, for second opinions.
    start_state: Vec<u8>,
}

/// The consequence of a verdict for the health of its instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum HealthDecision {
    Keep,
    /// It has failed again, which may lie in this member's network.
    Review,
    /// It becomes unhealthy, if the other members agree.
    Confirm,
    /// It gets this health.
    Change(bool),
    /// It would get this health, but this member is not fresh and so proposes nothing.
    Defer(bool),
}

impl HealthChecks {
    /// Applies the result of a probe to one target.
    pub(super) fn apply_report(
        &mut self,
        now: Millis,
        registry: &Registry,
        id: TargetId,
        mut report: ProbeReport,
    ) {
        let Some(subject) = self.subject(registry, id) else { return };
        let check = &self.resolve(subject);
        // The verdict of a check that was removed or changed meanwhile says nothing about the current one.
        if check.checker.is_none() || self.has_changed(id, subject, check) {
            return self.probes.release(id);
        }
        if self.has_new_claim(id, subject) {
            self.probes.release(id);
            return self.probe_now(now, id);
        }
        let probed = Probed { id, subject, check };
        let Some(weighed) = self.weigh(now, probed, &mut report) else { return };
        let decision = self.decide(now, probed, weighed.weight, report);
        // During the probe, the target may have moved to another member, or checks may have been turned off.
        if !self.checks_here(id) || !self.is_enabled(subject.service.key) {
            return self.forget_probes(id);
        }
        self.emit(now, probed, &weighed, decision);
        self.mark_surveyed(id);
    }

    /// Corrects the verdict in `report` by what the plugin cannot know, and finds its weight.
    fn weigh(&mut self, now: Millis, probed: Probed<'_>, report: &mut ProbeReport) -> Option<WeighedVerdict> {
        let Probed { id, subject, check } = probed;
        let probe = self.probes.get_mut(id)?;
        let start_state = probe.saved_state();
        let is_starting = probe.is_starting(now);
        let record = &subject.instance.check;
        let probes_successor = record.registration.is_some()
            && probe.registration == record.registration
            && !record.is_newcomer();
        let is_baseline = probe.save_state(report.state.take());
        let is_silent = is_silent(report, check);
        let verdict = &mut report.verdict;
        self.track_gap(now, id, verdict);
        if is_baseline {
            discount_baseline(verdict, subject.is_healthy());
        }
        let has_new_role = self.weigh_role(id, subject, verdict);
        if self.checks_here(id) && !self.saved.contains(id) {
            self.track_warning(id, subject, verdict, check);
        }
        let has_passed = verdict.outcome.is_pass() && !is_baseline;
        let is_repeated = self.deferred.take_if_repeated(id, verdict.outcome)
            || self.repeats_own_verdict(id, subject, verdict.outcome);
        // Another process may have taken the address, and would get calls on the pass of the last one.
        let ends_inherited_pass = probes_successor
            && check.coverage.holds_back()
            && verdict.outcome.is_failure()
            && subject.is_healthy();
        let weight = if has_new_role {
            Weight::Certain
        } else if is_starting && verdict.outcome.is_failure() {
            Weight::Expected
        } else if is_repeated || ends_inherited_pass || (has_passed && record.awaits_readiness()) {
            Weight::Sufficient
        } else {
            Weight::Counted
        };
        Some(WeighedVerdict { verdict: verdict.clone(), weight, has_passed, is_silent, start_state })
    }

    /// Records the verdict with the target's earlier ones, and returns what follows from them.
    fn decide(
        &mut self,
        now: Millis,
        probed: Probed<'_>,
        weight: Weight,
        report: ProbeReport,
    ) -> HealthDecision {
        let Probed { id, subject, check } = probed;
        let is_failure = report.verdict.outcome.is_failure();
        let is_certain = weight == Weight::Certain || roles::is_second_primary(&report.verdict);
        // A starting instance is treated like one that has failed before, so it stays pending.
        let counts_as_healthy = self.expected_health(subject) && weight != Weight::Expected;
        let is_decisive = matches!(weight, Weight::Sufficient | Weight::Certain);
        let is_fresh = self.cut_off_since.is_none();
        match self.probes.finish(now, id, report, counts_as_healthy, is_decisive, &check.profile) {
            Some(healthy) if !is_fresh => HealthDecision::Defer(healthy),
            Some(false) if !is_certain => HealthDecision::Confirm,
            Some(healthy) => HealthDecision::Change(healthy),
            None if is_fresh && is_failure && !counts_as_healthy => HealthDecision::Review,
            None => HealthDecision::Keep,
        }
    }

    /// Carries out the decision, and reports where the verdict differs from the replicated state.
    fn emit(&mut self, now: Millis, probed: Probed<'_>, weighed: &WeighedVerdict, decision: HealthDecision) {
        let Probed { id, subject, check } = probed;
        let WeighedVerdict { verdict, has_passed, is_silent, start_state, .. } = weighed;
        let new_health = match decision {
            HealthDecision::Keep => None,
            HealthDecision::Review => {
                self.review_failure(now, id, subject, check, start_state);
                None
            }
            HealthDecision::Confirm if self.request_opinions(now, id, subject, check, start_state) => None,
            HealthDecision::Confirm => self.change_health(probed, false, verdict),
            HealthDecision::Change(healthy) => self.change_health(probed, healthy, verdict),
            HealthDecision::Defer(healthy) => {
                self.deferred.add_transition(id, healthy);
                Some(healthy)
            }
        };
        if *has_passed {
            self.report_pass(id, subject, check, roles::reported(verdict).is_some());
        } else if verdict.outcome.is_failure() {
            self.report_failure(id, subject, check, verdict);
        } else {
            self.report_gap(now, id, subject);
        }
        let is_healthy = new_health.unwrap_or_else(|| self.expected_health(subject));
        self.judge_alone((id, subject, check), (verdict, *is_silent), is_healthy);
        if !self.saved.contains(id) {
            self.update_facts(id, subject, check, is_healthy);
            self.report_role(now, id, subject, check, is_healthy);
        }
        if self.cut_off_since.is_some() && !self.pending.is_empty() {
            self.deferred.add(id);
        }
        if *has_passed || verdict.outcome.is_failure() {
            self.confirm_soon(now, id, check);
        }
    }

    /// Repeats a probe that contradicts the instance's health after a second, unless probes are queued.
    /// The default interval of `--readiness` would otherwise take 15 s for three failures.
    fn confirm_soon(&mut self, now: Millis, id: TargetId, check: &ResolvedCheck) {
        let is_confirming = self.state(id).is_some_and(|state| state.counts != VerdictCounts::default());
        let has_default_interval = || check_timing::interval(&check.selected.settings.metadata).is_none();
        let has_readiness = check.coverage.readiness == Readiness::Full;
        if is_confirming && has_readiness && has_default_interval() && self.probes.waiting() == 0 {
            self.advance_probe(now, id);
        }
    }

    /// Proposes and logs the change of health that `verdict` has caused. Returns the health, if it did.
    fn change_health(&mut self, probed: Probed<'_>, healthy: bool, verdict: &Verdict) -> Option<bool> {
        let Probed { id, subject, .. } = probed;
        let reason = format!("{} {}", verdict.code, verdict.message);
        if !self.set_health(id, subject, healthy, reason.trim()) {
            return None;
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
        Some(healthy)
    }
}
