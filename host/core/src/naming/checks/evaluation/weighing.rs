//! Finds the weight of a verdict: whether it counts towards `rise` or `fall`, needs no threshold, or has no
//! effect because the instance is still starting.
//!
//! This is the first stage, in two calls. Between them, the role tracker may correct the verdict of a
//! database. `decision` then applies the thresholds.

use super::VerdictEvaluator;
use super::saved_state::discount_baseline;
use crate::base::time::Millis;
use crate::naming::checks::inputs::Probed;
use crate::naming::checks::output::Output;
use crate::naming::checks::selection::ResolvedCheck;
use crate::verdicts::plugin::{Outcome, Verdict};

/// The result of a probe.
#[derive(Clone, Debug)]
pub struct ProbeReport {
    /// The checker's verdict; [`Outcome::Inconclusive`] for any failure that the target did not cause.
    pub verdict: Verdict,
    /// Duration of the probe.
    pub duration: Millis,
    /// The state for the next probe; `None` keeps the current one.
    pub state: Option<Vec<u8>>,
    /// Whether the result holds for every instance with this check, address and port: the plugin is pure, and
    /// has used neither the target's details nor a state.
    pub is_shareable: bool,
}

/// The effect that a verdict can have on the health.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Weight {
    /// No effect: a new instance that is still starting has failed.
    Expected,
    /// The verdict counts towards `rise` or `fall`.
    Counted,
    /// The verdict needs no threshold. It is the first pass of a held-back instance, a failure of a new
    /// registration that has only inherited the pass of its address, or a repeat of a transition that this
    /// member could not propose.
    Sufficient,
    /// The verdict needs no second opinions either: the server reports a new role, which is not noise.
    Certain,
}

/// What is known about a probe, apart from its verdict.
pub(in crate::naming) struct ProbeCircumstances {
    /// The saved state that the probe started from. Second opinions start from the same state.
    pub(super) start_state: Vec<u8>,
    /// Whether the probe has saved the first state, and so had nothing to compare with.
    is_baseline: bool,
    /// Whether the probe failed without an answer, which may lie in this member's network.
    pub(super) is_silent: bool,
}

/// How a verdict counts for its instance.
pub(in crate::naming) struct WeighedVerdict {
    pub(super) weight: Weight,
    /// Whether the verdict is a pass that had a saved state to compare with, or needs none.
    pub(super) has_passed: bool,
    pub(super) circumstances: ProbeCircumstances,
}

fn is_silent(report: &ProbeReport, check: &ResolvedCheck) -> bool {
    let has_network_code =
        ["timed-out", "unreachable"].iter().any(|code| report.verdict.code.ends_with(code));
    report.verdict.outcome == Outcome::Failed
        && (has_network_code || report.duration >= check.profile.timeout)
}

impl VerdictEvaluator {
    /// Takes the saved state out of a report, and corrects its verdict if the probe was only a baseline.
    pub(crate) fn receive(
        &mut self,
        now: Millis,
        probed: Probed<'_>,
        report: &mut ProbeReport,
        output: &mut Output,
    ) -> ProbeCircumstances {
        let state = self.targets.entry(probed.id, probed.subject.service.key);
        let start_state = state.saved_state();
        let is_baseline = state.save_state(report.state.take());
        let is_silent = is_silent(report, probed.check);
        self.track_gap(now, probed, &report.verdict, &mut output.timers);
        if is_baseline {
            discount_baseline(&mut report.verdict, probed.subject.is_healthy());
        }
        ProbeCircumstances { start_state, is_baseline, is_silent }
    }

    /// Finds the weight of a verdict. `has_new_role` is what the role tracker has found in that verdict.
    pub(crate) fn weigh(
        &mut self,
        now: Millis,
        probed: Probed<'_>,
        verdict: &Verdict,
        circumstances: ProbeCircumstances,
        has_new_role: bool,
        output: &mut Output,
    ) -> WeighedVerdict {
        let Probed { id, target, subject, check, .. } = probed;
        let record = &subject.instance.check;
        if probed.is_probed_here && !target.is_saved() {
            self.track_warning(probed, verdict, &mut output.pending);
        }
        let has_passed = verdict.outcome.is_pass() && !circumstances.is_baseline;
        let is_repeated = self.deferred.take_if_repeated(id, verdict.outcome)
            || self.repeats_own_verdict(probed, verdict.outcome);
        // An instance that registers again inherits the pass of its address. If a new pod has taken
        // 10.0.0.2:8080 and is not ready, that pod must not get calls for another `fall` intervals.
        let probes_successor = record.registration.is_some()
            && target.registration() == record.registration
            && !record.is_newcomer();
        let ends_inherited_pass = probes_successor
            && check.coverage.holds_back()
            && verdict.outcome.is_failure()
            && subject.is_healthy();
        let weight = if has_new_role {
            Weight::Certain
        } else if target.is_starting(now) && verdict.outcome.is_failure() {
            Weight::Expected
        } else if is_repeated || ends_inherited_pass || (has_passed && record.awaits_readiness()) {
            Weight::Sufficient
        } else {
            Weight::Counted
        };
        WeighedVerdict { weight, has_passed, circumstances }
    }
}
