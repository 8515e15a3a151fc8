//! Stores passes as 0.6.0 does, while a member runs it. The release after 0.7.0 deletes this module.
//!
//! That release replicates no passes. Instead, a few passing instances are stored in their overlays as
//! *witnesses*, while their service has failures. A witness counts as a pass until the instance has its own,
//! so the end of an upgrade changes no list.

use super::{HealthChecks, ResolvedCheck, Subject};
use crate::check_binding::ALLOW_EMPTY_STAMP;
use crate::ids::ServiceMap;
use crate::instance::{Instance, KEY_FAILED_BINDING, KEY_PASSED_BINDING};
use crate::naming::TargetId;
use crate::naming::calls::{protocol, takes_calls};
use crate::naming::instances::InstanceList;
use crate::naming::registry::{Registry, ServiceView};
use crate::time::Millis;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Number of witnesses at which no more are stored.
/// With several, the loss of one brings no failed instance back.
const ENOUGH_WITNESSES: usize = 3;

/// The number of witnesses of each revision that has failures in a service.
pub(super) type WitnessCounts = ServiceMap<BTreeMap<String, usize>>;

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

impl HealthChecks {
    pub(in crate::naming) const fn has_older_member(&self) -> bool {
        self.witnesses.is_some()
    }

    pub(in crate::naming) fn set_has_older_member(
        &mut self,
        now: Millis,
        registry: &mut Registry,
        has_one: bool,
    ) {
        self.witnesses = has_one.then(WitnessCounts::default);
        self.remasked.extend(registry.overlays.keys().filter(|_| has_one).cloned());
        self.reselect_all(now, registry);
    }

    /// Proposes the witnesses that a service's next list lacks.
    pub(super) fn review_witnesses(&mut self, service: ServiceView<'_>, list: &InstanceList) {
        let Some(witnesses) = &mut self.witnesses else { return };
        let failed: Vec<_> =
            stamped(service, list, KEY_FAILED_BINDING).filter(|(_, one)| !one.healthy).collect();
        if failed.is_empty() {
            witnesses.remove(service.key);
            return;
        }
        let guarded = failed.iter().filter(|(stamp, _)| *stamp != ALLOW_EMPTY_STAMP);
        let mut counts: BTreeMap<_, usize> =
            guarded.map(|&(stamp, one)| ((stamp, protocol(one)), 0)).collect();
        for (stamp, one) in stamped(service, list, KEY_PASSED_BINDING).filter(|(_, one)| takes_calls(one)) {
            counts.entry((stamp, protocol(one))).and_modify(|count| *count += 1);
        }
        let mut fewest = BTreeMap::new();
        for (&(stamp, protocol), &count) in &counts {
            self.propose_witnesses(service, list, (stamp, protocol), ENOUGH_WITNESSES.saturating_sub(count));
            let known = fewest.entry(stamp.to_owned()).or_insert(count);
            *known = count.min(*known);
        }
        self.witnesses.get_or_insert_default().insert(service.key.clone(), fewest);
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
            let is_current = check.coverage.revision == stamp && !self.has_changed(id, subject, check);
            // Only a verdict replaces a stamp.
            // Two registrations with different checks would do so in turn, without end.
            let is_free = subject.stamp(KEY_PASSED_BINDING).is_none();
            let listed = list.get(instance.sort_key())?;
            (is_current && is_free && takes_calls(listed) && protocol(listed) == wanted_protocol)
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

    /// Makes an instance a witness after a verdict, or ends that. This also repeats a proposal that was lost.
    pub(super) fn update_witness(&mut self, id: TargetId, subject: Subject<'_>, check: &ResolvedCheck) {
        if subject.service.overlays.is_none() || !subject.instance.ephemeral {
            return;
        }
        let revision = Some(&*check.coverage.revision);
        let counts = self.witnesses.as_ref().and_then(|all| all.get(subject.service.key));
        let count = |revision: Option<&str>| counts?.get(revision?).copied();
        let is_needed = count(revision).is_some_and(|count| count < ENOUGH_WITNESSES);
        let is_obsolete = if self.has_older_member() {
            count(subject.stamp(KEY_PASSED_BINDING)).is_none()
        } else {
            subject.instance.check.has_current_pass()
        };
        let lacks_verdicts = self.unchecked.get(subject.service.key).is_some_and(|all| all.contains(&id));
        if is_needed && self.is_passing(id) {
            self.stamp(subject, KEY_PASSED_BINDING, revision);
        } else if is_obsolete || lacks_verdicts {
            self.stamp(subject, KEY_PASSED_BINDING, None);
        }
    }
}
