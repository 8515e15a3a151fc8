//! Lets a member that has no connection to the majority act on its own verdicts.
//!
//! It probes every instance, and corrects only [its own lists](crate::model::listed::OwnVerdicts).
//! Nothing of that is proposed. Once it is fresh again, it probes the corrected instances anew, and those results take the
//! usual way, with second opinions. Services with roles keep the rules for primaries instead.

use super::{HealthChecks, ResolvedCheck, Subject};
use crate::base::ids::{ServiceKey, ServiceMap};
use crate::base::time::Millis;
use crate::checks::own_verdicts::OwnVerdicts;
use crate::model::listed::OwnHealth;
use crate::naming::{ProbeReport, TargetId};
use crate::verdicts::plugin::{Outcome, Verdict};
use crate::verdicts::roles;
use std::collections::BTreeSet;

/// The time after its return for which a member keeps a verdict that its probes repeat. The cluster commits
/// it meanwhile, or has overruled it.
const HANDOVER_TIME: Millis = Millis::from_secs(10);

#[derive(Debug, Default)]
pub(super) struct SoleJudge {
    /// Whether this member has lost its connections to the majority, and has not been fresh since.
    is_alone: bool,
    services: ServiceMap<OwnVerdicts>,
    /// The targets whose health it corrects. It probes them for as long, whichever member owns them.
    pub targets: BTreeSet<TargetId>,
    pub ends_at: Option<Millis>,
}

impl SoleJudge {
    /// Returns the health that this member has found for an instance, unless the committed one applies.
    pub(super) fn health_of(&self, subject: Subject<'_>) -> Option<bool> {
        let verdicts = self.services.get(subject.service.key)?;
        let id = subject.instance.metadata_id();
        let differing = verdicts.differing.get(&id).map(|own| *own == OwnHealth::Passing);
        differing.or_else(|| verdicts.passing.contains(&id).then_some(true))
    }

    /// Forgets the verdicts about the instance of a target that has ended, unless it is still registered.
    pub(super) fn follow_removal(&mut self, subject: Subject<'_>) {
        let Some(verdicts) = self.services.get_mut(subject.service.key) else { return };
        if !subject.is_registered() {
            let id = subject.instance.metadata_id();
            verdicts.passing.remove(&id);
            verdicts.differing.remove(&id);
        }
        if verdicts.passing.is_empty() && verdicts.differing.is_empty() {
            self.services.remove(subject.service.key);
        }
    }
}

/// Returns whether a probe has failed without an answer.
pub(super) fn is_silent(report: &ProbeReport, check: &ResolvedCheck) -> bool {
    let has_network_code =
        ["timed-out", "unreachable"].iter().any(|code| report.verdict.code.ends_with(code));
    report.verdict.outcome == Outcome::Failed
        && (has_network_code || report.duration >= check.profile.timeout)
}

impl HealthChecks {
    pub(in crate::naming) const fn is_alone(&self) -> bool {
        self.sole_judge.is_alone
    }

    pub(in crate::naming) fn set_alone(&mut self, now: Millis, is_alone: bool) {
        self.sole_judge.is_alone = is_alone;
        self.sole_judge.ends_at = (!is_alone).then_some(now + HANDOVER_TIME);
        for id in self.sole_judge.targets.clone().into_iter().filter(|_| !is_alone) {
            self.probe_now(now, id);
        }
    }

    /// Returns the verdicts about a service, if they may correct its list.
    pub(in crate::naming) fn own_verdicts(&self, service: &ServiceKey) -> Option<&OwnVerdicts> {
        self.sole_judge.services.get(service)
    }

    pub(super) fn own_verdicts_due(&mut self, now: Millis) {
        if self.sole_judge.ends_at.is_some_and(|at| at <= now) {
            self.remasked.extend(std::mem::take(&mut self.sole_judge).services.into_keys());
        }
    }

    /// Returns whether a member that is fresh again finds what it found alone, and can ask for opinions.
    pub(super) fn repeats_own_verdict(&self, id: TargetId, subject: Subject<'_>, outcome: Outcome) -> bool {
        let can_ask = || self.probes.get(id).is_some_and(|one| !self.ring.others(&one.client, 1).is_empty());
        outcome != Outcome::Inconclusive
            && self.sole_judge.health_of(subject) == Some(outcome.is_pass())
            && !self.is_alone()
            && can_ask()
    }

    /// Updates the own verdicts after a probe. `is_healthy` is the health that the thresholds give.
    pub(super) fn judge_alone(
        &mut self,
        (id, subject, check): (TargetId, Subject<'_>, &ResolvedCheck),
        (verdict, is_silent): (&Verdict, bool),
        is_healthy: bool,
    ) {
        let previous = self.sole_judge.health_of(subject);
        if !self.is_alone() && previous.is_none() {
            return;
        }
        let has_roles = subject.expects_single_primary()
            || subject.instance.check.has_role
            || roles::reported(verdict).is_some()
            || self.has_rejected_role(subject);
        let is_inconclusive = verdict.outcome == Outcome::Inconclusive;
        let health = if self.is_alone() {
            Some(is_healthy)
        } else {
            previous.filter(|healthy| is_inconclusive || *healthy == verdict.outcome.is_pass())
        };
        let is_passing = verdict.outcome.is_pass() && health == Some(true) && !has_roles;
        let health = health.filter(|healthy| !has_roles && *healthy != subject.is_healthy());
        let stamp = self.failure_stamp(id, subject, check).cloned();
        let service = subject.service.key;
        let instance = subject.instance.metadata_id();
        if self.is_alone() && !has_roles && is_healthy != previous.unwrap_or_else(|| subject.is_healthy()) {
            let Verdict { code, message, .. } = verdict;
            tracing::info!(
                %service, instance, healthy = is_healthy, code, reason = message,
                "instance health changed in the lists of this member, which is isolated"
            );
        }
        let SoleJudge { services, targets, .. } = &mut self.sole_judge;
        let verdicts = services.entry(service.clone()).or_default();
        let has_new_pass = if is_passing {
            verdicts.passing.insert(instance.clone()) && !verdicts.differing.is_empty()
        } else {
            verdicts.passing.remove(&instance)
        };
        let has_new_health = match health {
            // Only a failure says how it fails.
            Some(false) if previous == Some(false) && !verdict.outcome.is_failure() => false,
            Some(healthy) => {
                let own = if healthy { OwnHealth::Passing } else { OwnHealth::Failing { stamp, is_silent } };
                verdicts.differing.insert(instance, own.clone()) != Some(own)
            }
            None => verdicts.differing.remove(&instance).is_some(),
        };
        if health.is_some() {
            targets.insert(id);
        } else {
            targets.remove(&id);
        }
        if has_new_health || has_new_pass {
            self.remasked.push(service.clone());
        }
    }
}
