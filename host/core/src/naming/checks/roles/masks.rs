//! Masks committed facts that are, or may be, outdated.
//!
//! A *mask* corrects only this member's lists, so it needs no quorum. `FactMask` says what each mask changes.
//! This file decides when a mask begins and ends:
//!
//! - The registration has ended. A new server at 10.0.0.2:3306 must not inherit `role=primary`.
//! - A change is not committed within a second. A demoted server must not stay listed as the primary.
//! - This member has missed durable writes for 5 s, so the facts from other members' probes are stale.

use super::RoleTracker;
use super::facts_state::Uncommitted;
use crate::base::ids::{ClientId, ServiceKey};
use crate::base::time::Millis;
use crate::cluster::fitness::Freshness;
use crate::model::instance::{Metadata, Overlay};
use crate::model::listed::{FactMask, FactMasks};
use crate::naming::TargetId;
use crate::naming::checks::inputs::Probed;
use crate::naming::checks::output::{Output, Timer};
use crate::naming::checks::subject::Subject;
use crate::naming::registry::ServiceView;
use crate::naming::ring::Ring;
use crate::verdicts::plugin::{Outcome, Verdict};
use crate::verdicts::roles::{self, Role};

/// Time that a change of facts has to commit. A commit normally takes milliseconds.
const COMMIT_DEADLINE: Millis = Millis::from_secs(1);

impl RoleTracker {
    /// Returns the masks of a service's instances, if there are any.
    pub(crate) fn masks(&self, service: &ServiceKey) -> Option<&FactMasks> {
        self.masks.get(service)
    }

    /// Returns whether [`Self::review_mask`] may change anything in a service that another member probes.
    pub(crate) fn may_need_mask(&self, service: &ServiceKey, freshness: Freshness) -> bool {
        !freshness.is_fresh() || self.masks.contains_key(service)
    }

    /// Handles this member's becoming fresh again. Ends the masks that missed writes have caused, and
    /// schedules the end of the member's doubts about recorded primaries (see `surveys`).
    pub(crate) fn follow_return(&mut self, now: Millis, output: &mut Output) {
        self.surveys.end_doubts_soon(now);
        let masked = self.masks.iter().flat_map(|(service, masks)| {
            let ids = masks.iter().filter(|(_, mask)| **mask == FactMask::Behind);
            ids.map(move |(id, _)| (service.clone(), id.clone()))
        });
        for (service, id) in masked.collect::<Vec<_>>() {
            self.set_mask(&service, &id, None, output);
        }
    }

    pub(super) fn mask_of(&self, subject: Subject<'_>) -> Option<FactMask> {
        self.masks.get(subject.service.key)?.get(&subject.instance.metadata_id()).copied()
    }

    fn set_mask(&mut self, service: &ServiceKey, id: &str, mask: Option<FactMask>, output: &mut Output) {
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
        output.changed_lists.push(service.clone());
    }

    /// Sets the mask of a registered instance.
    /// The mask of a previous registration lasts until that registration's facts are gone.
    pub(crate) fn update_mask(&mut self, subject: Subject<'_>, mask: Option<FactMask>, output: &mut Output) {
        let current = self.mask_of(subject);
        if current != mask && current != Some(FactMask::Ended) {
            self.set_mask(subject.service.key, &subject.instance.metadata_id(), mask, output);
        }
    }

    /// Hides the facts of an instance that is no longer registered, and has one member remove them.
    pub(crate) fn end_facts(&mut self, service: ServiceView<'_>, id: &str, ring: &Ring, output: &mut Output) {
        if service.overlays.and_then(|all| all.get(id)).is_none_or(|overlay| overlay.facts.is_empty()) {
            return;
        }
        self.set_mask(service.key, id, Some(FactMask::Ended), output);
        let address = id.rsplit_once(':').map_or(id, |(address, _)| address);
        if ring.owns(&ClientId::Address { address: address.into(), ephemeral: false }) {
            output.pending.set_facts(service.key, id.to_owned(), Metadata::new());
        }
    }

    /// Ends the facts of a removed instance, unless its client has registered it over another connection.
    pub(crate) fn end_facts_of(&mut self, subject: Subject<'_>, ring: &Ring, output: &mut Output) {
        let Subject { service, instance } = subject;
        if self.published_facts(subject).is_empty() || !subject.is_registered() {
            self.update_mask(subject, None, output);
            self.end_facts(service, &instance.metadata_id(), ring, output);
        }
    }

    /// Ends the mask of a previous registration's facts, if the commit that is about to replace the overlay
    /// `id` by `new` changes or removes those facts.
    pub(crate) fn follow_overlay(
        &mut self,
        service: ServiceView<'_>,
        id: &str,
        new: Option<&Overlay>,
        output: &mut Output,
    ) {
        let old = service.overlays.and_then(|all| all.get(id));
        let has_new_facts = old.zip(new).is_none_or(|(old, new)| old.facts != new.facts);
        if has_new_facts && self.masks(service.key).and_then(|masks| masks.get(id)) == Some(&FactMask::Ended)
        {
            self.set_mask(service.key, id, None, output);
            // A member that is catching up must not remove the facts of a later registration.
            output.pending.cancel_removal_of_facts(service.key, id);
        }
    }

    /// Retries the removal of a previous registration's facts, and updates the mask of a target that is not
    /// probed here. Every member does so whenever the target is due.
    pub(crate) fn review_mask(
        &mut self,
        now: Millis,
        subject: Subject<'_>,
        is_probed_here: bool,
        freshness: Freshness,
        output: &mut Output,
    ) {
        let current = self.mask_of(subject);
        if current == Some(FactMask::Ended) {
            output.pending.propose_facts(subject, Metadata::new());
        } else if !is_probed_here {
            let is_stale = freshness.has_outlasted_election(now) && self.has_published_facts(subject);
            // Until writes arrive again, nothing is newer than this node's own last verdict.
            let kept = current.filter(|_| !freshness.is_fresh());
            self.update_mask(subject, kept.or(is_stale.then_some(FactMask::Behind)), output);
        }
    }

    /// Compares the `facts` that follow from a verdict with the committed facts, and masks the committed
    /// facts if the change is not committed in time. `healthy` includes a transition that is not committed
    /// yet.
    pub(super) fn await_commit(
        &mut self,
        now: Millis,
        probed: Probed<'_>,
        facts: Metadata,
        verdict: &Verdict,
        healthy: bool,
        output: &mut Output,
    ) {
        let Probed { id, subject, member, .. } = probed;
        let role = roles::reported(verdict).and(Role::of(verdict));
        let mask = match role {
            Some(_) if !healthy && roles::rejected(verdict).is_some() => FactMask::Rejected,
            Some(Role::Replica) => FactMask::Demoted,
            _ => FactMask::Outdated,
        };
        // An inconclusive verdict, or a healthy instance's failure without a role, says nothing about the
        // facts, and must not weaken the current mask.
        let is_conclusive = match verdict.outcome {
            Outcome::Passed | Outcome::Warning => true,
            Outcome::Failed | Outcome::FailedNow => role.is_some() || !subject.is_healthy(),
            Outcome::Inconclusive => false,
        };
        let current = self.mask_of(subject);
        let Some(state) = self.targets.get_mut(&id) else { return };
        let previous = state.uncommitted.take().filter(|change| !self.is_committed(subject, change));
        let deadline = previous.as_ref().map_or(now + COMMIT_DEADLINE, |change| change.deadline);
        let mask = if is_conclusive { mask } else { current.map_or(mask, |current| current.max(mask)) };
        let change = Uncommitted { facts, mask, deadline };
        if self.is_committed(subject, &change) {
            if is_conclusive {
                self.update_mask(subject, None, output);
            }
            return;
        }
        if current.is_some() || !member.freshness.is_fresh() || deadline <= now {
            self.update_mask(subject, Some(mask), output);
        } else if previous.is_none() {
            output.timers.insert(deadline, Timer::Commit(id));
        }
        if let Some(state) = self.targets.get_mut(&id) {
            state.uncommitted = Some(change);
        }
    }

    /// Handles the deadline of a change of facts.
    pub(crate) fn commit_due(
        &mut self,
        now: Millis,
        id: TargetId,
        subject: Subject<'_>,
        output: &mut Output,
    ) {
        let change = self.targets.get(&id).and_then(|state| state.uncommitted.as_ref());
        let overdue = change.filter(|change| change.deadline <= now && !self.is_committed(subject, change));
        if let Some(mask) = overdue.map(|change| change.mask) {
            let service = subject.service.key;
            let address = subject.instance.address();
            tracing::warn!(%service, address, "failed to publish facts; marking them as stale");
            self.update_mask(subject, Some(mask), output);
        }
    }

    fn is_committed(&self, subject: Subject<'_>, change: &Uncommitted) -> bool {
        change.facts == self.published_facts(subject)
            && !(change.mask == FactMask::Rejected && subject.is_healthy())
    }
}
