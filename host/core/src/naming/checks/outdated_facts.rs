//! Masks committed facts that are, or may be, outdated: those of an ended registration, those whose change
//! cannot be committed, and those on a member that is cut off.

use super::facts_state::Uncommitted;
use super::{HealthChecks, Subject, Timer};
use crate::base::ids::{ClientId, ServiceKey};
use crate::base::time::Millis;
use crate::model::instance::{KEY_WARNING, Metadata, Overlay};
use crate::model::listed::FactMask;
use crate::naming::TargetId;
use crate::naming::registry::{Registry, ServiceView};
use crate::verdicts::plugin::{Outcome, Verdict};
use crate::verdicts::roles::{self, Role};

/// Time that a change of facts has to commit. A commit normally takes milliseconds.
const COMMIT_DEADLINE: Millis = Millis::from_secs(1);
/// Time without a leader after which the facts of other members' checks are stale. An election is shorter.
pub(super) const CUT_OFF_GRACE: Millis = Millis::from_secs(5);

impl HealthChecks {
    /// Records whether this node misses durable writes, because it has no leader or is stale.
    pub(in crate::naming) fn set_cut_off(&mut self, now: Millis, is_cut_off: bool) {
        if is_cut_off {
            self.cut_off_since.get_or_insert(now);
            self.primaries.doubts_end = None;
            return;
        }
        self.retry_leftovers();
        let Some(since) = self.cut_off_since.take() else { return };
        if now.since(since) >= CUT_OFF_GRACE {
            self.probes.reset_counts();
            self.deferred.forget_transitions();
            self.request_surveys(now);
        }
        for id in self.deferred.take_targets() {
            self.probe_now(now, id);
        }
        // The leader is back before the entries that this member has missed.
        self.primaries.doubts_end = Some(now + CUT_OFF_GRACE);
        let masked = self.masks.iter().flat_map(|(service, masks)| {
            let ids = masks.iter().filter(|(_, mask)| **mask == FactMask::CutOff);
            ids.map(move |(id, _)| (service.clone(), id.clone()))
        });
        for (service, id) in masked.collect::<Vec<_>>() {
            self.set_mask(&service, &id, None);
        }
    }

    pub(super) fn mask_of(&self, subject: Subject<'_>) -> Option<FactMask> {
        self.masks.get(subject.service.key)?.get(&subject.instance.metadata_id()).copied()
    }

    fn set_mask(&mut self, service: &ServiceKey, id: &str, mask: Option<FactMask>) {
        let all = &mut self.masks;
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
        self.remasked.push(service.clone());
    }

    /// Sets the mask of a registered instance.
    /// That of its previous registration lasts until its facts are gone.
    pub(super) fn update_mask(&mut self, subject: Subject<'_>, mask: Option<FactMask>) {
        let current = self.mask_of(subject);
        if current != mask && current != Some(FactMask::Ended) {
            self.set_mask(subject.service.key, &subject.instance.metadata_id(), mask);
        }
    }

    /// Hides the facts of an instance that is no longer registered, and has one member remove them.
    pub(in crate::naming) fn end_facts(&mut self, service: ServiceView<'_>, id: &str) {
        if service.overlays.and_then(|all| all.get(id)).is_none_or(|overlay| overlay.facts.is_empty()) {
            return;
        }
        self.set_mask(service.key, id, Some(FactMask::Ended));
        let address = id.rsplit_once(':').map_or(id, |(address, _)| address);
        if self.ring.owns(&ClientId::Address { address: address.into(), ephemeral: false }) {
            self.pending.set_facts(service.key, id.to_owned(), Metadata::new());
        }
    }

    /// Ends the facts of a removed instance, unless its client has registered it over another connection.
    pub(in crate::naming) fn end_facts_of(&mut self, subject: Subject<'_>) {
        let Subject { service, instance } = subject;
        if self.published_facts(subject).is_empty() || !subject.is_registered() {
            self.update_mask(subject, None);
            self.end_facts(service, &instance.metadata_id());
        }
    }

    /// Follows a commit that is about to replace the overlay `id` by `new`.
    pub(in crate::naming) fn follow_overlay(
        &mut self,
        now: Millis,
        service: ServiceView<'_>,
        id: &str,
        new: Option<&Overlay>,
    ) {
        let old = service.overlays.and_then(|all| all.get(id));
        let has_new_facts = old.zip(new).is_none_or(|(old, new)| old.facts != new.facts);
        if has_new_facts && self.masks(service.key).and_then(|masks| masks.get(id)) == Some(&FactMask::Ended)
        {
            self.set_mask(service.key, id, None);
            // A member that is catching up must not remove the facts of a later registration.
            self.pending.cancel_removal_of_facts(service.key, id);
        }
        self.leftovers.follow_overlay(service.key, new);
        // If its check is disabled, these have to be withdrawn.
        if new.is_some_and(|new| new.metadata.get(KEY_WARNING).is_some() || !new.facts.is_empty()) {
            self.wake_all(now, Some(service.key));
        }
    }

    /// Retries the removal of a previous registration's facts, and updates the mask of a target that is not
    /// probed here. Every member does so whenever the target is due.
    pub(super) fn review_mask(&mut self, now: Millis, subject: Subject<'_>, is_probed_here: bool) {
        let current = self.mask_of(subject);
        if current == Some(FactMask::Ended) {
            self.propose_facts(subject, Metadata::new());
        } else if !is_probed_here {
            let is_stale = self.cut_off_since.is_some_and(|since| now.since(since) >= CUT_OFF_GRACE)
                && !self.published_facts(subject).is_empty();
            // Until writes arrive again, nothing is newer than this node's own last verdict.
            let kept = current.filter(|_| self.cut_off_since.is_some());
            self.update_mask(subject, kept.or(is_stale.then_some(FactMask::CutOff)));
        }
    }

    /// Compares the `facts` that follow from a verdict with the committed ones, and masks those if the change
    /// is not committed in time. `healthy` includes a transition that is not committed yet.
    pub(super) fn await_commit(
        &mut self,
        now: Millis,
        id: TargetId,
        subject: Subject<'_>,
        facts: Metadata,
        (verdict, healthy): (&Verdict, bool),
    ) {
        let role = roles::reported(verdict).and(Role::of(verdict));
        let mask = match role {
            Some(_) if !healthy && roles::rejected(verdict).is_some() => FactMask::Rejected,
            Some(Role::Replica) => FactMask::Demoted,
            _ => FactMask::Outdated,
        };
        // Other verdicts say nothing about the facts, and must not weaken the current mask.
        let is_conclusive = match verdict.outcome {
            Outcome::Passed | Outcome::Warning => true,
            Outcome::Failed | Outcome::FailedNow => role.is_some() || !subject.is_healthy(),
            Outcome::Inconclusive => false,
        };
        let current = self.mask_of(subject);
        let Some(state) = self.probes.get_mut(id).and_then(|probe| probe.facts.as_mut()) else { return };
        let previous = state.uncommitted.take().filter(|change| !self.is_committed(subject, change));
        let deadline = previous.as_ref().map_or(now + COMMIT_DEADLINE, |change| change.deadline);
        let mask = if is_conclusive { mask } else { current.map_or(mask, |current| current.max(mask)) };
        let change = Uncommitted { facts, mask, deadline };
        if self.is_committed(subject, &change) {
            if is_conclusive {
                self.update_mask(subject, None);
            }
            return;
        }
        if current.is_some() || self.cut_off_since.is_some() || deadline <= now {
            self.update_mask(subject, Some(mask));
        } else if previous.is_none() {
            self.timers.insert(deadline, Timer::Commit(id));
        }
        if let Some(state) = self.probes.get_mut(id).and_then(|probe| probe.facts.as_mut()) {
            state.uncommitted = Some(change);
        }
    }

    /// Handles the deadline of a change of facts.
    pub(super) fn commit_due(&mut self, now: Millis, registry: &Registry, id: TargetId) {
        let Some(subject) = self.subject(registry, id) else { return };
        let change = self.probes.get(id).and_then(|probe| probe.facts.as_ref()?.uncommitted.as_ref());
        let overdue = change.filter(|change| change.deadline <= now && !self.is_committed(subject, change));
        if let Some(mask) = overdue.map(|change| change.mask) {
            let service = subject.service.key;
            let address = subject.instance.address();
            tracing::warn!(%service, address, "failed to publish facts; marking them as stale");
            self.update_mask(subject, Some(mask));
        }
    }

    fn is_committed(&self, subject: Subject<'_>, change: &Uncommitted) -> bool {
        change.facts == self.published_facts(subject)
            && !(change.mask == FactMask::Rejected && subject.is_healthy())
    }
}
