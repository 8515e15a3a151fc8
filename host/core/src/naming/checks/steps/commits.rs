//! Hands the pending results to Raft, and tells the parts about the rows that Raft has committed.

use super::HealthChecks;
use crate::base::time::Millis;
use crate::model::instance::{KEY_WARNING, Overlay};
use crate::naming::checks::inputs::Inputs;
use crate::naming::checks::roles::RegistryKnowledge;
use crate::naming::checks::subject::Subject;
use crate::naming::registry::{Registry, ServiceView};
use crate::naming::writes::BackgroundWrite;
use crate::persist::StoredRecord;

impl HealthChecks {
    pub(crate) fn has_pending_verdicts(&self) -> bool {
        !self.output.pending.is_empty()
    }

    /// Returns the writes for the oldest pending results, and the number of their rows.
    pub(crate) fn take_verdicts(&mut self, registry: &Registry) -> (Vec<BackgroundWrite>, usize) {
        let roles = &self.roles;
        self.output.pending.take_writes(
            registry,
            self.date,
            |service| roles.servers_to_reconcile(service),
            |service| roles.primary_record(service).map(|record| &**record),
        )
    }

    /// Ends the writes of [`Self::take_verdicts`]. Results that were not committed stay pending.
    pub(crate) fn finish_verdicts(&mut self, now: Millis, is_committed: bool) {
        self.output.pending.finish_batch(now, is_committed);
    }

    /// Follows a commit that is about to replace the overlay `id` by `new`.
    pub(crate) fn follow_overlay(
        &mut self,
        now: Millis,
        service: ServiceView<'_>,
        id: &str,
        new: Option<&Overlay>,
    ) {
        self.roles.follow_overlay(service, id, new, &mut self.output);
        self.evaluator.review_overlay(service.key, new);
        // If the check is disabled, a timer of the target has to withdraw these.
        if new.is_some_and(|new| new.metadata.get(KEY_WARNING).is_some() || !new.facts.is_empty()) {
            self.scheduler.wake_all(now, Some(service.key), &mut self.output.timers);
        }
    }

    /// Follows a committed record of a service's primary.
    pub(crate) fn follow_primary(
        &mut self,
        now: Millis,
        service: ServiceView<'_>,
        stored: Option<StoredRecord>,
    ) {
        let changed = self.roles.follow_primary(now, service, stored, &self.scheduler);
        self.probe_now(now, changed);
    }

    /// Follows a new list of a service.
    pub(crate) fn follow_list(&mut self, service: ServiceView<'_>) {
        self.roles.follow_list(service);
    }

    /// Hides the facts of an instance that is no longer registered, and has one member remove them.
    pub(crate) fn end_facts(&mut self, service: ServiceView<'_>, id: &str) {
        self.roles.end_facts(service, id, &self.member.ring, &mut self.output);
    }

    /// Ends the facts of a removed instance, unless its client has registered it over another connection.
    pub(crate) fn end_facts_of(&mut self, subject: Subject<'_>) {
        self.roles.end_facts_of(subject, &self.member.ring, &mut self.output);
    }

    /// Reviews the services again whose withdrawal of results may have been lost, or was up to another
    /// member.
    pub(crate) fn retry_leftovers(&mut self) {
        self.evaluator.retry_leftovers();
    }

    /// Compares the committed results and records of some services with the checks and instances that exist.
    pub(crate) fn review_services(&mut self, now: Millis, registry: &Registry, known: RegistryKnowledge) {
        let Self { selector, scheduler, member, .. } = self;
        let inputs = Inputs { registry, selector, scheduler, member };
        self.evaluator.withdraw_leftovers(inputs, known.is_loaded, &mut self.output.pending);
        let surveyed = self.roles.review_primaries(now, inputs, known, &mut self.output);
        surveyed.iter().for_each(|id| self.scheduler.end_standby(*id));
        self.probe_now(now, surveyed);
    }
}
