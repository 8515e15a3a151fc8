//! Masks committed facts that are, or may be, outdated: those of an ended registration, those whose change
//! cannot be committed, and those on a member that is cut off.

use super::fact_mask::FactMask;
use super::facts_state::Uncommitted;
use super::{Naming, TargetId, Timer};
use crate::facts::PRIMARY;
use crate::ids::{ClientId, ServiceKey};
use crate::instance::{Instance, Metadata};
use crate::persist::RowKey;
use crate::plugin::{Outcome, Verdict};
use crate::roles;
use crate::time::Millis;

/// Time that a change of facts has to commit. A commit normally takes milliseconds.
const COMMIT_DEADLINE: Millis = Millis::from_secs(1);
/// Time without a leader after which the facts of other members' checks are stale. An election is shorter.
const CUT_OFF_GRACE: Millis = Millis::from_secs(5);

impl Naming {
    /// Records whether this node misses durable writes, because it has no leader or is stale.
    pub(super) fn set_cut_off(&mut self, now: Millis, is_cut_off: bool) {
        let since = self.cut_off_since.unwrap_or(now);
        self.cut_off_since = is_cut_off.then_some(since);
        if is_cut_off {
            return;
        }
        if now.since(since) >= CUT_OFF_GRACE {
            self.probes.reset_counts();
        }
        let masked = self.registry.fact_masks.iter().flat_map(|(service, masks)| {
            let ids = masks.iter().filter(|(_, mask)| **mask == FactMask::CutOff);
            ids.map(move |(id, _)| (service.clone(), id.clone()))
        });
        for (service, id) in masked.collect::<Vec<_>>() {
            self.set_mask(now, &service, &id, None);
        }
    }

    pub(super) fn mask_of(&self, service: &ServiceKey, instance: &Instance) -> Option<FactMask> {
        self.registry.fact_masks.get(service)?.get(&instance.metadata_id()).copied()
    }

    fn set_mask(&mut self, now: Millis, service: &ServiceKey, id: &str, mask: Option<FactMask>) {
        let all = &mut self.registry.fact_masks;
        if all.get(service).and_then(|masks| masks.get(id)) == mask.as_ref() {
            return;
        }
        let masks = all.entry(service.clone()).or_default();
        match mask {
            Some(mask) => masks.insert(id.to_owned(), mask),
            None => masks.remove(id),
        };
        if masks.is_empty() {
            all.remove(service);
        }
        self.mark_changed(now, service);
    }

    /// Sets the mask of a registered instance. That of its previous registration lasts until its facts are gone.
    pub(super) fn update_mask(
        &mut self,
        now: Millis,
        service: &ServiceKey,
        instance: &Instance,
        mask: Option<FactMask>,
    ) {
        let current = self.mask_of(service, instance);
        if current != mask && current != Some(FactMask::Ended) {
            self.set_mask(now, service, &instance.metadata_id(), mask);
        }
    }

    /// Hides the facts of an instance that is no longer registered, and has one member remove them.
    pub(super) fn end_facts(&mut self, now: Millis, service: &ServiceKey, id: &str) {
        if !self.has_committed_facts(service, id) {
            return;
        }
        self.set_mask(now, service, id, Some(FactMask::Ended));
        let address = id.rsplit_once(':').map_or(id, |(address, _)| address);
        if self.is_checking_member(&ClientId::Address { address: address.into(), ephemeral: false }) {
            self.pending_facts.entry(service.clone()).or_default().insert(id.to_owned(), Metadata::new());
        }
    }

    /// Ends the facts of a removed instance, unless its client has registered it over another connection.
    pub(super) fn end_facts_of(&mut self, now: Millis, service: &ServiceKey, instance: &Instance) {
        let entry = self.registry.services.get(service);
        let is_registered = || {
            let entry = entry.filter(|entry| entry.may_list(&instance.ip, instance.port));
            let publications = entry.into_iter().flat_map(|entry| entry.publications.values());
            publications
                .flat_map(|one| one.instances.iter())
                .any(|other| other.sort_key() == instance.sort_key())
        };
        if self.published_facts(service, instance).is_empty() || !is_registered() {
            self.update_mask(now, service, instance, None);
            self.end_facts(now, service, &instance.metadata_id());
        }
    }

    /// Ends the facts that have outlived their instance, as after a lost write. While the node starts, the
    /// instance may only be missing here.
    pub(super) fn end_orphan_facts(&mut self, now: Millis) {
        if now < self.hold_until() || !self.is_loaded() {
            return;
        }
        let orphans = self.orphans.keys().filter_map(|row| match row {
            RowKey::Overlay(service, id) if self.has_committed_facts(service, id) => {
                Some((service.clone(), id.clone()))
            }
            _ => None,
        });
        for (service, id) in orphans.collect::<Vec<_>>() {
            self.end_facts(now, &service, &id);
        }
    }

    fn has_committed_facts(&self, service: &ServiceKey, id: &str) -> bool {
        let overlay = self.registry.overlays.get(service).and_then(|all| all.get(id));
        overlay.is_some_and(|overlay| !overlay.facts.is_empty())
    }

    /// Handles a commit that replaced an instance's facts.
    pub(super) fn facts_replaced(&mut self, now: Millis, service: &ServiceKey, id: &str) {
        if self.registry.fact_masks.get(service).and_then(|masks| masks.get(id)) != Some(&FactMask::Ended) {
            return;
        }
        self.set_mask(now, service, id, None);
        // A member that is catching up must not remove the facts of a later registration.
        if let Some(pending) = self.pending_facts.get_mut(service) {
            pending.remove(id);
            if pending.is_empty() {
                self.pending_facts.remove(service);
            }
        }
    }

    /// Retries the removal of a previous registration's facts, and updates the mask of a target that is not
    /// probed here. Every member does so whenever the target is due.
    pub(super) fn review_mask(
        &mut self,
        now: Millis,
        (service, instance): (&ServiceKey, &Instance),
        is_probed_here: bool,
    ) {
        let current = self.mask_of(service, instance);
        if current == Some(FactMask::Ended) {
            self.propose_facts(service, instance, Metadata::new());
        } else if !is_probed_here {
            let is_stale = self.cut_off_since.is_some_and(|since| now.since(since) >= CUT_OFF_GRACE)
                && !self.published_facts(service, instance).is_empty();
            // Until writes arrive again, nothing is newer than this node's own last verdict.
            let kept = current.filter(|_| self.cut_off_since.is_some());
            self.update_mask(now, service, instance, kept.or(is_stale.then_some(FactMask::CutOff)));
        }
    }

    /// Compares the `facts` that follow from a verdict with the committed ones, and masks those if the change is
    /// not committed in time. `healthy` includes a transition that is not committed yet.
    pub(super) fn await_commit(
        &mut self,
        now: Millis,
        id: TargetId,
        (service, instance): (&ServiceKey, &Instance),
        facts: Metadata,
        (verdict, healthy): (&Verdict, bool),
    ) {
        let role = roles::reported(verdict);
        let mask = match role {
            Some(_) if !healthy && roles::rejected(verdict).is_some() => FactMask::Rejected,
            Some(role) if role != PRIMARY => FactMask::Demoted,
            _ => FactMask::Outdated,
        };
        // Other verdicts say nothing about the facts, and must not weaken the current mask.
        let is_conclusive = match verdict.outcome {
            Outcome::Passed | Outcome::Warning => true,
            Outcome::Failed | Outcome::FailedNow => role.is_some() || !self.is_healthy(service, instance),
            Outcome::Inconclusive => false,
        };
        let current = self.mask_of(service, instance);
        let Some(state) = self.probes.get_mut(id).and_then(|probe| probe.facts.as_mut()) else { return };
        let previous =
            state.uncommitted.take().filter(|change| !self.is_committed(service, instance, change));
        let deadline = previous.as_ref().map_or(now + COMMIT_DEADLINE, |change| change.deadline);
        let mask = if is_conclusive { mask } else { current.map_or(mask, |current| current.max(mask)) };
        let change = Uncommitted { facts, mask, deadline };
        if self.is_committed(service, instance, &change) {
            if is_conclusive {
                self.update_mask(now, service, instance, None);
            }
            return;
        }
        if current.is_some() || self.cut_off_since.is_some() || deadline <= now {
            self.update_mask(now, service, instance, Some(mask));
        } else if previous.is_none() {
            self.wheel.insert(deadline, Timer::Commit(id));
        }
        if let Some(state) = self.probes.get_mut(id).and_then(|probe| probe.facts.as_mut()) {
            state.uncommitted = Some(change);
        }
    }

    /// Handles the deadline of a change of facts.
    pub(super) fn commit_due(&mut self, now: Millis, id: TargetId) {
        let Some((instance, service)) = self.instance_of(id) else { return };
        let change = self.probes.get(id).and_then(|probe| probe.facts.as_ref()?.uncommitted.as_ref());
        let overdue =
            change.filter(|change| change.deadline <= now && !self.is_committed(&service, &instance, change));
        if let Some(mask) = overdue.map(|change| change.mask) {
            tracing::warn!(%service, address = instance.address(), "failed to publish facts; marking them as stale");
            self.update_mask(now, &service, &instance, Some(mask));
        }
    }

    fn is_committed(&self, service: &ServiceKey, instance: &Instance, change: &Uncommitted) -> bool {
        change.facts == self.published_facts(service, instance)
            && !(change.mask == FactMask::Rejected && self.is_healthy(service, instance))
    }
}
