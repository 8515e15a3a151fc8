//! Keeps a binding from emptying a service: its failures hide ephemeral instances only while
//! another one passes.
//!
//! Only the member that probes an instance knows that it passes, and a new instance is healthy without having
//! passed. So a few passing instances are stored as *witnesses*, but only while their service has failures: a
//! healthy one causes no writes. Failures and witnesses carry the stamp of their binding's revision. The
//! failures of a wrong check thus stay without effect after it is corrected or removed, until new verdicts
//! have replaced them.

use super::{HealthChecks, ResolvedCheck, Subject};
use crate::check_binding::ALLOW_EMPTY_STAMP;
use crate::instance::{Instance, KEY_FAILED_BINDING, KEY_PASSED_BINDING};
use crate::naming::TargetId;
use crate::naming::instances::InstanceList;
use crate::naming::registry::ServiceView;
use crate::naming::snapshot::{BoundFailures, CheckNotes};
use crate::persist::MetadataEdit;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Number of witnesses at which no more are stored.
/// With several, the loss of one brings no failed instance back.
const ENOUGH_WITNESSES: usize = 3;

fn takes_traffic(listed: &Instance) -> bool {
    listed.healthy && listed.enabled && listed.weight > 0.0
}

/// Returns the protocol that an instance has registered. An application may register its web port and its
/// Dubbo port under one name, and a consumer can use only one of them. So a witness counts only for its own
/// protocol.
fn protocol(listed: &Instance) -> &str {
    let is_dubbo_application = || listed.metadata.iter().any(|(key, _)| key.starts_with("dubbo."));
    listed.metadata.get("protocol").unwrap_or_else(|| if is_dubbo_application() { "dubbo" } else { "" })
}

/// Returns the listed ephemeral instances that have a stamp under `key`.
fn stamped<'a>(
    service: ServiceView<'a>,
    list: &'a InstanceList,
    key: &'a str,
) -> impl Iterator<Item = (&'a str, &'a Arc<Instance>)> {
    let overlays = service.overlays.into_iter().flatten();
    let all =
        overlays.filter_map(move |(id, overlay)| Some((overlay.metadata.get(key)?, list.get_by_id(id)?)));
    all.filter(|(_, instance)| instance.ephemeral)
}

/// Returns healthy copies of those `failed` instances that nothing but their check makes unhealthy.
fn spare(service: ServiceView<'_>, failed: Vec<&Arc<Instance>>) -> InstanceList {
    if failed.is_empty() {
        return InstanceList::default();
    }
    let registered = service.entry.into_iter().flat_map(|entry| entry.instances());
    let down: BTreeSet<_> = registered.filter(|one| !one.healthy).map(|one| one.sort_key()).collect();
    let spared = failed.into_iter().filter(|one| !down.contains(&one.sort_key()) && !one.has_rejected_role());
    InstanceList::deduplicate(
        spared.map(|one| Arc::new(Instance { healthy: true, ..Instance::clone(one) })).collect(),
    )
    .0
}

impl<'a> Subject<'a> {
    pub(super) fn stamp(self, key: &str) -> Option<&'a str> {
        self.overlay()?.metadata.get(key)
    }
}

impl HealthChecks {
    /// Proposes a health transition that the check of an instance has found.
    pub(super) fn set_health(&mut self, subject: Subject<'_>, healthy: bool, reason: &str) {
        let check = self.resolve(subject);
        self.proposals.set_health(subject, healthy, reason, check.stamp());
    }

    /// Returns the notes for a service's next list, and proposes the witnesses that it lacks.
    pub(in crate::naming) fn review_list(
        &mut self,
        service: ServiceView<'_>,
        list: &InstanceList,
    ) -> CheckNotes {
        let mut notes = CheckNotes { failures: None, skips_batches: self.batches.has_skipped(service.key) };
        if self.rules.bindings().is_empty() {
            return notes;
        }
        let failed: Vec<_> =
            stamped(service, list, KEY_FAILED_BINDING).filter(|(_, one)| !one.healthy).collect();
        if failed.is_empty() {
            self.witnesses.remove(service.key);
            return notes;
        }
        let guarded = failed.iter().filter(|(stamp, _)| *stamp != ALLOW_EMPTY_STAMP);
        let mut counts: BTreeMap<_, usize> =
            guarded.map(|&(stamp, one)| ((stamp, protocol(one)), 0)).collect();
        for (stamp, one) in stamped(service, list, KEY_PASSED_BINDING).filter(|(_, one)| takes_traffic(one)) {
            counts.entry((stamp, protocol(one))).and_modify(|count| *count += 1);
        }
        let unwitnessed =
            failed.iter().filter(|&&(stamp, one)| counts.get(&(stamp, protocol(one))) == Some(&0));
        let unwitnessed: Vec<_> = unwitnessed.map(|(_, instance)| *instance).collect();
        let spared = spare(service, unwitnessed);
        let all =
            InstanceList::deduplicate(failed.into_iter().map(|(_, instance)| instance.clone()).collect()).0;
        notes.failures = Some(Box::new(BoundFailures { all, spared }));
        let mut fewest = BTreeMap::new();
        for (&(stamp, protocol), &count) in &counts {
            self.propose_witnesses(service, list, (stamp, protocol), ENOUGH_WITNESSES.saturating_sub(count));
            let known = fewest.entry(stamp.to_owned()).or_insert(count);
            *known = count.min(*known);
        }
        self.witnesses.insert(service.key.clone(), fewest);
        notes
    }

    /// Proposes up to `max` witnesses from their last verdicts, so that a failure need not wait for
    /// their next probes.
    fn propose_witnesses(
        &mut self,
        service: ServiceView<'_>,
        list: &InstanceList,
        (stamp, wanted_protocol): (&str, &str),
        max: usize,
    ) {
        let publications = service.entry.into_iter().flat_map(|entry| entry.publications.iter());
        let targets = publications.flat_map(|(client, one)| self.targets_of(service.key, client, one));
        let passing = targets.filter_map(|(instance, target)| {
            let id = target.filter(|id| self.is_passing(*id) && self.checks_here(*id))?;
            let subject = Subject { service, instance };
            let check = self.cached(service.key, instance)?;
            let is_current = check.stamp() == Some(stamp) && !self.has_changed(id, subject, check);
            // Only a verdict replaces a stamp.
            // Two registrations with different checks would do so in turn, without end.
            let is_free = subject.stamp(KEY_PASSED_BINDING).is_none();
            let listed = list.get(instance.sort_key())?;
            (is_current && is_free && takes_traffic(listed) && protocol(listed) == wanted_protocol)
                .then_some(subject)
        });
        for subject in passing.take(max).collect::<Vec<_>>() {
            self.stamp(subject, KEY_PASSED_BINDING, Some(stamp));
        }
    }

    fn is_passing(&self, id: TargetId) -> bool {
        let last =
            self.probes.get(id).filter(|probe| probe.has_verdict).and_then(|probe| probe.state.last.as_ref());
        last.is_some_and(|(_, verdict)| verdict.outcome.is_pass())
    }

    /// Updates the stamps of an instance after a verdict. This also repeats a proposal that was lost.
    pub(super) fn update_stamps(&mut self, id: TargetId, subject: Subject<'_>, check: &ResolvedCheck) {
        if subject.service.overlays.is_none()
            || !subject.instance.ephemeral
            || self.rules.bindings().is_empty()
        {
            return;
        }
        let last = self.state(id).and_then(|state| state.last.as_ref());
        if !subject.is_healthy() && last.is_some_and(|(_, verdict)| verdict.outcome.is_failure()) {
            self.stamp(subject, KEY_FAILED_BINDING, check.stamp());
        }
        let witnesses = |stamp: Option<&str>| self.witnesses.get(subject.service.key)?.get(stamp?).copied();
        let is_needed = witnesses(check.stamp()).is_some_and(|count| count < ENOUGH_WITNESSES);
        let is_obsolete = witnesses(subject.stamp(KEY_PASSED_BINDING)).is_none();
        let lacks_verdicts = self.unchecked.get(subject.service.key).is_some_and(|all| all.contains(&id));
        if is_needed && self.is_passing(id) {
            self.stamp(subject, KEY_PASSED_BINDING, check.stamp());
        } else if is_obsolete || lacks_verdicts {
            self.stamp(subject, KEY_PASSED_BINDING, None);
        }
    }

    /// Proposes to store or remove the stamp under `key`, unless that changes nothing.
    pub(super) fn stamp(&mut self, subject: Subject<'_>, key: &str, stamp: Option<&str>) {
        let edit = match stamp {
            _ if subject.stamp(key) == stamp => return,
            Some(stamp) => MetadataEdit::Put([(key, stamp)].into_iter().collect()),
            None => MetadataEdit::Remove(vec![key.into()]),
        };
        self.proposals.edit_overlay(subject, edit, None);
    }
}
