//! Makes equal probes once, such as those of a provider's interfaces.
//!
//! Every target keeps its own timer, counts and history. When one starts a probe, the members of its group
//! that are due within half an interval become its *followers*. They occupy no capacity, get the same result,
//! and are then due together. A target that arrives later waits for the next probe.
//!
//! Only the result tells whether the plugin has read anything that differs between them. If it has, the
//! followers are probed at once, and the group stops sharing until one of its results is shareable again.

use super::groups::GroupKey;
use super::{HealthChecks, ProbeReport, ResolvedCheck, Subject, Timer};
use crate::base::time::Millis;
use crate::naming::registry::Registry;
use crate::naming::{ProbeJob, TargetId};
use crate::verdicts::check_state::STARTUP_INTERVAL;
use std::collections::BTreeSet;

impl HealthChecks {
    /// Returns when a target that a deployment waits for may be probed.
    /// A provider registers its interfaces one after another, and must not get a probe for each.
    pub(super) fn earliest_start(&self, now: Millis, key: GroupKey) -> Millis {
        let last_start = self.probes.groups.sharing(key).and_then(|group| group.last_start);
        last_start.map_or(now, |start| now.max(start + STARTUP_INTERVAL))
    }

    /// Returns when the group that a new target joins is due.
    pub(super) fn group_due(&self, key: GroupKey) -> Option<Millis> {
        Some(self.probes.get(self.probes.groups.any_member(key)?)?.due)
    }

    /// Moves a target to another group if its check or address has changed, and returns its key.
    pub(super) fn regroup(
        &mut self,
        id: TargetId,
        subject: Subject<'_>,
        check: &ResolvedCheck,
    ) -> Option<GroupKey> {
        let probe = self.probes.get_mut(id)?;
        let key = check.group_key(&probe.client, subject.instance);
        let previous = std::mem::replace(&mut probe.group, key);
        if previous != key {
            self.probes.groups.remove(previous, id);
            self.probes.groups.insert(key, id);
        }
        Some(key)
    }

    /// Adds the followers to a probe that starts now. They take over its `jitter`.
    pub(super) fn add_followers(
        &mut self,
        now: Millis,
        registry: &Registry,
        job: &mut ProbeJob,
        jitter: Millis,
    ) {
        let Some(leader) = self.probes.get(job.id) else { return };
        let key = leader.group;
        let Some(group) = self.probes.groups.sharing(key) else { return };
        let may_follow = |id: &TargetId| {
            self.probes.get(*id).is_some_and(|probe| {
                // The frequent probes of a newcomer must not use up the `fall` failures of the others.
                let is_nearly_due = probe.due <= now + Millis(probe.state.interval.0 / 2);
                // Not even a collision of keys may give one tenant the results of another.
                let has_same_owner =
                    probe.client == leader.client && probe.service.namespace() == leader.service.namespace();
                is_nearly_due && has_same_owner && !probe.is_running()
            })
        };
        for id in group.others(job.id).filter(may_follow).collect::<Vec<_>>() {
            let Some(subject) = self.subject(registry, id) else { continue };
            let check = self.resolve(subject);
            if self.regroup(id, subject, &check) != Some(key) || !self.is_enabled(subject.service.key) {
                continue;
            }
            self.review_mask(now, subject, true);
            if let Some(probe) = self.probes.get_mut(id) {
                probe.begin(now, &subject.instance.check, check.fingerprint(subject), &check.profile);
                probe.is_following = true;
            }
            self.note_claim(id, subject);
            self.set_timer(now, id, jitter);
            job.followers.push(id);
            if check.fact_names.iter().any(|name| !job.facts.contains(name)) {
                let names: BTreeSet<_> = job.facts.iter().chain(&*check.fact_names).cloned().collect();
                job.facts = names.into_iter().collect();
            }
        }
        if let Some(group) = self.probes.groups.get_mut(key) {
            group.last_start = Some(now);
        }
        if !job.followers.is_empty() {
            self.followers.insert(job.id, job.followers.clone());
        }
    }

    /// Handles the result of a probe, for its target and its followers. Any of them may have left meanwhile.
    pub(in crate::naming) fn complete_probe(
        &mut self,
        now: Millis,
        registry: &Registry,
        id: TargetId,
        report: ProbeReport,
    ) {
        let followers = self.followers.remove(&id).unwrap_or_default();
        let key = self.probes.get(id).map(|probe| probe.group);
        if let Some(group) = key.and_then(|key| self.probes.groups.get_mut(key)) {
            group.is_shareable = report.is_shareable;
        }
        let is_shared = report.is_shareable && !followers.is_empty();
        let shared = is_shared.then(|| ProbeReport { state: None, ..report.clone() });
        self.apply_report(now, registry, id, report);
        for follower in followers {
            if let Some(report) = &shared {
                self.probes.shared_results += 1;
                self.apply_report(now, registry, follower, report.clone());
            } else {
                self.probe_alone(now, follower);
            }
        }
        self.queue_opinion_requests();
        self.start_queued(now, registry);
    }

    /// Makes a follower due, because the result does not apply to it.
    fn probe_alone(&mut self, now: Millis, id: TargetId) {
        let Some(probe) = self.probes.get_mut(id) else { return };
        probe.is_following = false;
        probe.needs_spread = true;
        probe.state.runs -= 1;
        probe.due = now;
        self.timers.insert(now, Timer::Probe(id));
    }
}
