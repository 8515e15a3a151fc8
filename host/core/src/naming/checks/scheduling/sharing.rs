//! Makes equal probes only once. For example, a Dubbo provider at 10.0.0.2:20880 registers 40 interfaces as
//! 40 services, and gets one probe instead of 40.
//!
//! Every target keeps its own timer, counts and history. When a target starts a probe, the others of its
//! group that are due within half an interval become *shared-probe targets*. They occupy no capacity, get the
//! same result, and are then due together. A target that is added later waits for the next probe.
//!
//! Only the result tells whether the plugin has read anything that differs between the targets, such as the
//! service's name. If it has, the shared-probe targets are probed at once, and the group stops sharing until
//! one of its results is shareable again.

use super::ProbeScheduler;
use crate::base::time::Millis;
use crate::naming::checks::output::{Timer, Timers};
use crate::naming::checks::selection::{GroupKey, ResolvedCheck};
use crate::naming::checks::subject::Subject;
use crate::naming::{ProbeJob, TargetId};
use crate::verdicts::check_state::STARTUP_INTERVAL;
use std::collections::BTreeSet;

impl ProbeScheduler {
    /// Returns the earliest time for a probe ahead of the regular interval: now, but no sooner than a second
    /// after the group's last shared probe. A provider registers its interfaces one after another, and must
    /// not get a probe for each.
    pub(super) fn earliest_start(&self, now: Millis, key: GroupKey) -> Millis {
        let last_start = self.groups.sharing(key).and_then(|group| group.last_start);
        last_start.map_or(now, |start| now.max(start + STARTUP_INTERVAL))
    }

    /// Returns when the group that a new target joins is due.
    pub(super) fn group_due(&self, key: GroupKey) -> Option<Millis> {
        Some(self.get(self.groups.any_member(key)?)?.due)
    }

    /// Moves a target to another group if its check or address has changed, and returns the group's key.
    pub(crate) fn regroup(
        &mut self,
        id: TargetId,
        subject: Subject<'_>,
        check: &ResolvedCheck,
    ) -> Option<GroupKey> {
        let target = self.get_mut(id)?;
        let key = check.group_key(&target.client, subject.instance);
        let previous = std::mem::replace(&mut target.group, key);
        if previous != key {
            self.groups.remove(previous, id);
            self.groups.insert(key, id);
        }
        Some(key)
    }

    /// Returns the targets that may share the probe that `id` starts now; `None` unless its group shares.
    pub(crate) fn sharing_candidates(&self, now: Millis, id: TargetId) -> Option<Vec<TargetId>> {
        let probed = self.get(id)?;
        let may_share = |other: &TargetId| {
            self.get(*other).is_some_and(|other| {
                // Only targets that are nearly due join. A starting instance is probed every second, and
                // would otherwise make the established targets at its address reach `fall` failures within
                // seconds.
                let is_nearly_due = other.due <= now + Millis(other.interval.0 / 2);
                // Not even a collision of keys may give one tenant the results of another.
                let has_same_owner =
                    other.client == probed.client && other.service.namespace() == probed.service.namespace();
                is_nearly_due && has_same_owner && !other.is_running()
            })
        };
        Some(self.groups.sharing(probed.group)?.others(id).filter(may_share).collect())
    }

    /// Adds a target with `check` to a probe that starts now. The target takes over the probe's `jitter`, so
    /// that both are due together again.
    pub(crate) fn join_probe(
        &mut self,
        now: Millis,
        id: TargetId,
        check: &ResolvedCheck,
        job: &mut ProbeJob,
        jitter: Millis,
        timers: &mut Timers,
    ) {
        let Some(target) = self.get_mut(id) else { return };
        target.is_sharing = true;
        self.schedule_with_jitter(now, id, jitter, timers);
        job.shared_targets.push(id);
        if check.fact_names.iter().any(|name| !job.facts.contains(name)) {
            let names: BTreeSet<_> = job.facts.iter().chain(&*check.fact_names).cloned().collect();
            job.facts = names.into_iter().collect();
        }
    }

    /// Records the start of a probe of a group that shares, after all its targets have joined.
    pub(crate) fn begin_sharing(&mut self, now: Millis, key: GroupKey, job: &ProbeJob) {
        if let Some(group) = self.groups.get_mut(key) {
            group.last_start = Some(now);
        }
        if !job.shared_targets.is_empty() {
            self.shared_targets.insert(job.id, job.shared_targets.clone());
        }
    }

    /// Returns the other targets that wait for the running probe of `id`.
    pub(crate) fn shared_targets(&self, id: TargetId) -> &[TargetId] {
        self.shared_targets.get(&id).map_or(&[], Vec::as_slice)
    }

    /// Records whether the result of a probe `is_shareable`, and returns the other targets that waited for
    /// it.
    pub(crate) fn end_sharing(&mut self, id: TargetId, is_shareable: bool) -> Vec<TargetId> {
        let others = self.shared_targets.remove(&id).unwrap_or_default();
        let key = self.get(id).map(|target| target.group);
        if let Some(group) = key.and_then(|key| self.groups.get_mut(key)) {
            group.is_shareable = is_shareable;
        }
        self.shared_results += if is_shareable { others.len() as u64 } else { 0 };
        others
    }

    /// Makes a shared-probe target due, because the result that it waited for does not apply to it.
    pub(crate) fn probe_separately(&mut self, now: Millis, id: TargetId, timers: &mut Timers) {
        let Some(target) = self.get_mut(id) else { return };
        target.is_sharing = false;
        target.needs_spread = true;
        target.runs -= 1;
        target.due = now;
        timers.insert(now, Timer::Probe(id));
    }
}
