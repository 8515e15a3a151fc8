//! Lets a disconnected member act on its own verdicts.
//!
//! For example, member A loses its connections to the majority at 10:00, and 10.0.0.2 dies at 10:01. A can
//! commit nothing, but its clients should stop calling 10.0.0.2. So A probes every instance, and corrects
//! only its own lists. `OwnVerdicts`, in `crate::checks`, limits how many instances that may hide.
//!
//! Nothing of that is proposed. Once the member is fresh again, it probes the corrected instances anew, and
//! those results take the usual way, with second opinions. Services with roles follow the rules for primaries
//! instead.

use super::VerdictEvaluator;
use super::decision::Decided;
use crate::base::ids::{ServiceKey, ServiceMap};
use crate::base::time::Millis;
use crate::checks::own_verdicts::OwnVerdicts;
use crate::model::listed::OwnHealth;
use crate::naming::TargetId;
use crate::naming::checks::inputs::Probed;
use crate::naming::checks::output::Output;
use crate::naming::checks::subject::Subject;
use crate::verdicts::plugin::{Outcome, Verdict};
use crate::verdicts::roles;
use std::collections::BTreeSet;

/// Time for which a member that is fresh again keeps its own verdicts, as long as its probes repeat them.
/// Meanwhile the cluster commits each verdict, or overrules it.
const HANDOVER_TIME: Millis = Millis::from_secs(10);

/// What this member has found while it was disconnected.
#[derive(Debug, Default)]
pub(super) struct OwnResults {
    services: ServiceMap<OwnVerdicts>,
    /// The targets whose health this member corrects in its own lists. This member probes such a target until
    /// the correction ends, even if another member owns the target.
    targets: BTreeSet<TargetId>,
    /// When the results are dropped, once the member is fresh again.
    ends_at: Option<Millis>,
}

impl OwnResults {
    /// Returns the health that this member has found for an instance, unless the committed health applies.
    pub(super) fn health_of(&self, subject: Subject<'_>) -> Option<bool> {
        let verdicts = self.services.get(subject.service.key)?;
        let id = subject.instance.metadata_id();
        let differing = verdicts.differing.get(&id).map(|own| *own == OwnHealth::Passing);
        differing.or_else(|| verdicts.passing.contains(&id).then_some(true))
    }

    pub(super) fn remove_target(&mut self, id: TargetId) {
        self.targets.remove(&id);
    }
}

impl VerdictEvaluator {
    /// Returns this member's own verdicts about a service, if they may correct its list.
    pub(crate) fn own_verdicts(&self, service: &ServiceKey) -> Option<&OwnVerdicts> {
        self.own.services.get(service)
    }

    /// Returns whether this member corrects the health of a target in its own lists.
    pub(crate) fn corrects(&self, id: TargetId) -> bool {
        self.own.targets.contains(&id)
    }

    /// Keeps the own verdicts without a time limit, because this member has become disconnected.
    pub(crate) fn keep_own_verdicts(&mut self) {
        self.own.ends_at = None;
    }

    /// Begins to hand the own verdicts over to the cluster. Returns the targets that must be probed again.
    pub(crate) fn hand_over_own_verdicts(&mut self, now: Millis) -> BTreeSet<TargetId> {
        self.own.ends_at = Some(now + HANDOVER_TIME);
        self.own.targets.clone()
    }

    /// Returns when [`Self::expire_own_verdicts`] is due.
    pub(crate) const fn next_deadline(&self) -> Option<Millis> {
        self.own.ends_at
    }

    pub(crate) fn expire_own_verdicts(&mut self, now: Millis, output: &mut Output) {
        if self.own.ends_at.is_some_and(|at| at <= now) {
            output.changed_lists.extend(std::mem::take(&mut self.own).services.into_keys());
        }
    }

    /// Forgets the verdicts about the instance of a target that has ended, unless it is still registered.
    pub(crate) fn forget_own_verdicts(&mut self, subject: Subject<'_>) {
        let Some(verdicts) = self.own.services.get_mut(subject.service.key) else { return };
        if !subject.is_registered() {
            let id = subject.instance.metadata_id();
            verdicts.passing.remove(&id);
            verdicts.differing.remove(&id);
        }
        if verdicts.passing.is_empty() && verdicts.differing.is_empty() {
            self.own.services.remove(subject.service.key);
        }
    }

    /// Returns whether a member that is fresh again finds what it found while it was disconnected, and can
    /// ask for second opinions.
    pub(super) fn repeats_own_verdict(&self, probed: Probed<'_>, outcome: Outcome) -> bool {
        outcome != Outcome::Inconclusive
            && self.own.health_of(probed.subject) == Some(outcome.is_pass())
            && !probed.member.freshness.is_disconnected()
            && !probed.member.ring.others(probed.target.client(), 1).is_empty()
    }

    /// Updates the own verdicts after a probe. `is_healthy` is the health that the thresholds give.
    pub(crate) fn update_own_verdicts(
        &mut self,
        probed: Probed<'_>,
        decided: &Decided,
        is_healthy: bool,
        has_rejected_role: impl FnOnce() -> bool,
        output: &mut Output,
    ) {
        let Probed { id, subject, member, .. } = probed;
        let verdict = &*decided.verdict;
        let is_disconnected = member.freshness.is_disconnected();
        let previous = self.own.health_of(subject);
        if !is_disconnected && previous.is_none() {
            return;
        }
        let has_roles = subject.expects_single_primary()
            || subject.instance.check.has_role
            || roles::reported(verdict).is_some()
            || has_rejected_role();
        let is_inconclusive = verdict.outcome == Outcome::Inconclusive;
        // During the handover, the first verdict that differs ends the correction.
        let health = if is_disconnected {
            Some(is_healthy)
        } else {
            previous.filter(|healthy| is_inconclusive || *healthy == verdict.outcome.is_pass())
        };
        let is_passing = verdict.outcome.is_pass() && health == Some(true) && !has_roles;
        let health = health.filter(|healthy| !has_roles && *healthy != subject.is_healthy());
        let stamp = self.failure_stamp(probed).cloned();
        let service = subject.service.key;
        let instance = subject.instance.metadata_id();
        if is_disconnected && !has_roles && is_healthy != previous.unwrap_or_else(|| subject.is_healthy()) {
            let Verdict { code, message, .. } = verdict;
            tracing::info!(
                %service, instance, healthy = is_healthy, code, reason = message,
                "instance health changed in the lists of this member, which is isolated"
            );
        }
        let OwnResults { services, targets, .. } = &mut self.own;
        let verdicts = services.entry(service.clone()).or_default();
        // A failure applies only while another instance passes, so a new pass can change the list.
        let has_new_pass = if is_passing {
            verdicts.passing.insert(instance.clone()) && !verdicts.differing.is_empty()
        } else {
            verdicts.passing.remove(&instance)
        };
        let has_new_health = match health {
            // The instance is still unhealthy, but this verdict is no failure. Keep the stamp and `is_silent`
            // of the last failure.
            Some(false) if previous == Some(false) && !verdict.outcome.is_failure() => false,
            Some(healthy) => {
                let is_silent = decided.weighed.circumstances.is_silent;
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
            output.changed_lists.push(service.clone());
        }
    }
}
