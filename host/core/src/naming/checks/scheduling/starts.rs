//! Starts, queues and ends the probe of a target that is due.
//!
//! `capacity` has the limits and the order of the queues. `timing` decides when the target is due again.

use super::ProbeScheduler;
use super::capacity::{ProbeClass, ProbeKind};
use super::target::{ProbeStart, Target};
use crate::base::time::Millis;
use crate::checks::health::{CheckProfile, ProbeResult, next_interval};
use crate::naming::TargetId;
use crate::naming::checks::selection::ResolvedCheck;
use crate::naming::checks::subject::Subject;
use crate::naming::registry::OptionalDeadline;
use crate::verdicts::plugin::{Outcome, Verdict};
use crate::verdicts::roles;

/// The action to take when the timer of a target fires.
pub(in crate::naming) enum DueAction {
    /// Start the probe.
    Start,
    /// The previous probe is still running, so this probe is left out.
    Skip,
    /// The probe is queued, until `ProbeScheduler::next_queued` returns it.
    Wait,
}

/// Returns the class of a probe. A regular probe yields to others while its interval may still grow.
fn class_of(target: &Target, kind: ProbeKind, check: &ResolvedCheck) -> ProbeClass {
    let may_wait = kind == ProbeKind::Regular && target.interval < check.profile.max_interval;
    ProbeClass { kind: if may_wait { ProbeKind::Adaptive } else { kind }, check_type: check.check_type }
}

impl ProbeScheduler {
    /// Decides whether a due target starts, is queued, or is skipped because its probe is still running
    /// (Nacos: "started before last one finished"). A skip lengthens the interval, as a slow response does.
    pub(crate) fn admit(&mut self, id: TargetId, kind: ProbeKind, check: &ResolvedCheck) -> DueAction {
        let Some((target, capacity)) = self.with_capacity(id) else { return DueAction::Wait };
        if target.is_waiting {
            return DueAction::Wait;
        }
        if target.is_running() {
            let slow = ProbeResult { outcome: Outcome::Failed, duration: Millis(0) };
            target.interval = next_interval(target.interval, &slow, &check.profile);
            self.overlaps += u64::from(!target.is_sharing);
            return DueAction::Skip;
        }
        let class = class_of(target, kind, check);
        if capacity.may_start(class, &target.service, &target.host) {
            return DueAction::Start;
        }
        target.is_waiting = true;
        if !std::mem::replace(&mut target.is_queued, true) {
            capacity.enqueue(id, class, &target.service, &target.host);
        }
        DueAction::Wait
    }

    /// Dequeues the next target that may start.
    pub(crate) fn next_queued(&mut self) -> Option<TargetId> {
        while let Some(id) = self.capacity.dequeue() {
            let Some(target) = self.get_mut(id) else { continue };
            target.is_queued = false;
            if std::mem::take(&mut target.is_waiting) {
                return Some(id);
            }
        }
        None
    }

    /// Notes the start of a target's own or shared probe.
    pub(crate) fn begin(
        &mut self,
        now: Millis,
        id: TargetId,
        subject: Subject<'_>,
        check: &ResolvedCheck,
    ) -> Option<ProbeStart> {
        self.get_mut(id).map(|target| target.begin(now, subject, check))
    }

    /// Takes the capacity for a target's own probe.
    pub(crate) fn occupy(&mut self, id: TargetId, kind: ProbeKind, check: &ResolvedCheck) {
        let Some((target, capacity)) = self.with_capacity(id) else { return };
        let class = class_of(target, kind, check);
        target.slot = Some(capacity.occupy(class, &target.service, target.host.clone()));
    }

    /// Returns by how much the latest probe of a target started later than its settings allow. An adaptive
    /// interval may stretch to its maximum: with 2 s of at most 5 s, a wait of 4 s is 1 s late.
    pub(crate) fn start_delay(&self, id: TargetId, profile: &CheckProfile) -> Millis {
        self.get(id)
            .map_or(Millis(0), |target| (target.interval + target.lateness).since(profile.max_interval))
    }

    /// Records that a running probe only waits for its target, and so needs no CPU.
    pub(crate) fn mark_idle(&mut self, id: TargetId) {
        if let Some((Target { slot: Some(slot), service, .. }, capacity)) = self.with_capacity(id) {
            capacity.mark_idle(slot, service);
        }
    }

    /// Ends a probe with a verdict, and adapts the target's interval to it.
    pub(crate) fn finish(
        &mut self,
        now: Millis,
        id: TargetId,
        verdict: &Verdict,
        duration: Millis,
        profile: &CheckProfile,
    ) {
        let Some(target) = self.get_mut(id) else { return };
        // A server in the wrong role responds, and may be promoted at any time, so there is no backoff.
        let has_wrong_role = roles::rejected(verdict).is_some() || roles::is_second_primary(verdict);
        let outcome = if has_wrong_role { Outcome::Passed } else { verdict.outcome };
        target.interval = next_interval(target.interval, &ProbeResult { outcome, duration }, profile);
        target.last_result = OptionalDeadline::at(now);
        self.release(id);
    }

    /// Ends the running probe of a target, if there is one, without using its result.
    pub(crate) fn release(&mut self, id: TargetId) {
        let Some((target, capacity)) = self.with_capacity(id) else { return };
        target.is_sharing = false;
        if let Some(slot) = target.slot.take() {
            capacity.release(slot, &target.service, &target.host);
        }
    }
}
