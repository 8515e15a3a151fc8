//! Decides whether a weighed verdict changes the health of its instance, and carries the decision out.
//!
//! For example, with `fall = 3`, the first two failures of 10.0.0.2:8080 keep the instance healthy. After the
//! third, this member asks other members to probe it too (see `opinions`). A standalone node has no other
//! members, and proposes the change at once. The counting itself is in `VerdictCounts` and `FlapDamping`.
//!
//! Only a *fresh* member, which keeps up with Raft's writes, proposes a change. Any other member defers the
//! change (see `deferred`), because the health that it compares with may be outdated.

use super::VerdictEvaluator;
use super::findings::report_pass;
use super::target_verdicts::TargetVerdicts;
use super::weighing::{WeighedVerdict, Weight};
use crate::base::time::Millis;
use crate::checks::check_timing;
use crate::naming::checks::inputs::Probed;
use crate::naming::checks::output::Output;
use crate::naming::checks::pending::PendingVerdicts;
use crate::verdicts::plugin::{Outcome, Verdict};
use crate::verdicts::readiness::Readiness;
use crate::verdicts::roles;
use std::sync::Arc;

/// The consequence of a verdict for the health of its instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum HealthDecision {
    Keep,
    /// An unhealthy or starting instance has failed again. Other members are asked to probe it, at a limited
    /// rate (see `review_failure`), because a fault in this member's network would hide its passes.
    Review,
    /// Other members are asked for second opinions, and the instance becomes unhealthy if they agree. With no
    /// member to ask, the instance becomes unhealthy at once.
    Confirm,
    /// The instance gets this health.
    Change(bool),
    /// The instance would get this health, but this member is not fresh and so proposes nothing.
    Defer(bool),
}

/// A recorded verdict, and what follows from it.
pub(in crate::naming) struct Decided {
    pub verdict: Arc<Verdict>,
    pub(super) weighed: WeighedVerdict,
    decision: HealthDecision,
}

impl VerdictEvaluator {
    /// Records a verdict with the target's earlier verdicts, and returns what follows from them.
    pub(crate) fn decide(
        &mut self,
        now: Millis,
        probed: Probed<'_>,
        verdict: Verdict,
        weighed: WeighedVerdict,
        pending: &PendingVerdicts,
    ) -> Decided {
        // Successive probes mostly give equal verdicts, so their targets share one allocation.
        if *self.common_verdict != verdict {
            self.common_verdict = Arc::new(verdict);
        }
        let verdict = self.common_verdict.clone();
        let weight = weighed.weight;
        // A second primary needs no second opinions. Its failure comes from the record of the primary, not
        // from the network, and another member's plugin would pass the writable server.
        let is_certain = weight == Weight::Certain || roles::is_second_primary(&verdict);
        // `Weight::Expected` marks the failure of a starting instance, which is still booting. That failure
        // is counted as if the instance were unhealthy already, so it causes no transition, and the instance
        // keeps waiting for its first pass. `expected_health` is unrelated to that weight: it is the health
        // once the pending writes are committed.
        let counts_as_healthy = self.expected_health(probed, pending) && weight != Weight::Expected;
        let is_fresh = probed.member.freshness.is_fresh();
        let decision = match self.count(now, probed, &verdict, weight, counts_as_healthy) {
            Some(healthy) if !is_fresh => HealthDecision::Defer(healthy),
            Some(false) if !is_certain => HealthDecision::Confirm,
            Some(healthy) => HealthDecision::Change(healthy),
            None if is_fresh && verdict.outcome.is_failure() && !counts_as_healthy => HealthDecision::Review,
            None => HealthDecision::Keep,
        };
        Decided { verdict, weighed, decision }
    }

    /// Applies the thresholds and flap damping. Returns the instance's new health, if it changes.
    fn count(
        &mut self,
        now: Millis,
        probed: Probed<'_>,
        verdict: &Arc<Verdict>,
        weight: Weight,
        is_healthy: bool,
    ) -> Option<bool> {
        let profile = &probed.check.profile;
        let outcome = verdict.outcome;
        let state = self.targets.entry(probed.id, probed.subject.service.key);
        state.inconclusive += u64::from(outcome == Outcome::Inconclusive);
        state.history.record(now, verdict);
        state.last = Some((now, verdict.clone()));
        let was_suppressed = state.damping.suppressed();
        let transition = if matches!(weight, Weight::Sufficient | Weight::Certain) {
            (state.counts, state.damping) = Default::default();
            Some(outcome.is_pass()).filter(|new| *new != is_healthy)
        } else {
            let transition = state.counts.record(state.damping.undamped_health(is_healthy), outcome, profile);
            state.damping.apply(now, is_healthy, outcome, transition, &profile.damping())
        };
        let is_suppressed = state.damping.suppressed();
        self.suppressed = self.suppressed + usize::from(is_suppressed) - usize::from(was_suppressed);
        self.suppressions += u64::from(is_suppressed && !was_suppressed);
        transition
    }

    /// Carries out a decision, and reports where the verdict differs from the replicated state. Returns the
    /// instance's health, including a transition that is not committed yet.
    pub(crate) fn carry_out(
        &mut self,
        now: Millis,
        probed: Probed<'_>,
        decided: &Decided,
        has_facts: bool,
        output: &mut Output,
    ) -> bool {
        let Decided { verdict, weighed, decision } = decided;
        let start_state = &weighed.circumstances.start_state;
        let new_health = match *decision {
            HealthDecision::Keep => None,
            // Second opinions carry no facts, so an instance with facts recovers only through its own probes.
            HealthDecision::Review if has_facts => None,
            HealthDecision::Review => {
                self.review_failure(now, probed, start_state, &output.pending);
                None
            }
            HealthDecision::Confirm if self.request_opinions(now, probed, start_state, &output.pending) => {
                None
            }
            HealthDecision::Confirm => self.change_health(probed, false, verdict, output),
            HealthDecision::Change(healthy) => self.change_health(probed, healthy, verdict, output),
            HealthDecision::Defer(healthy) => {
                self.deferred.add_transition(probed.id, healthy);
                Some(healthy)
            }
        };
        if weighed.has_passed {
            report_pass(probed, roles::reported(verdict).is_some(), output);
        } else if verdict.outcome.is_failure() {
            self.report_failure(probed, verdict, output);
        } else {
            self.report_gap(now, probed, output);
        }
        new_health.unwrap_or_else(|| self.expected_health(probed, &output.pending))
    }

    /// Remembers the target for a new probe once this member is fresh, if the member is not fresh now and any
    /// result is pending. `defer_pending` drops those results, and this probe may have caused some.
    pub(crate) fn defer_unless_fresh(&mut self, probed: Probed<'_>, pending: &PendingVerdicts) {
        if !probed.member.freshness.is_fresh() && !pending.is_empty() {
            self.deferred.add(probed.id);
        }
    }

    /// Returns whether this member should repeat its own probe after a second, because the latest verdicts
    /// contradict the instance's health but are too few to change it. No second opinions are involved.
    ///
    /// This applies only under `--readiness` with the default interval, where three failures would otherwise
    /// take 15 s.
    pub(crate) fn needs_quick_confirmation(&self, probed: Probed<'_>, decided: &Decided) -> bool {
        let check = probed.check;
        (decided.weighed.has_passed || decided.verdict.outcome.is_failure())
            && self.targets.get(probed.id).is_some_and(TargetVerdicts::is_confirming)
            && check.coverage.readiness == Readiness::Full
            && check_timing::interval(&check.selected.settings.metadata).is_none()
    }

    /// Proposes and logs the change of health that `verdict` has caused. Returns the new health, or `None` if
    /// the proposal will not take effect (see `propose_health`).
    fn change_health(
        &self,
        probed: Probed<'_>,
        healthy: bool,
        verdict: &Verdict,
        output: &mut Output,
    ) -> Option<bool> {
        let reason = format!("{} {}", verdict.code, verdict.message);
        if !self.propose_health(probed, healthy, reason.trim(), output) {
            return None;
        }
        let service = probed.subject.service.key;
        let address = probed.subject.instance.address();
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
