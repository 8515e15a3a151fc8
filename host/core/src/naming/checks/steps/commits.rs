//! Keeps the results that are stored in Raft in line with the checks and the instances.
//!
//! - `take_verdicts` and `finish_verdicts` hand the pending results to Raft.
//! - The `follow_` functions tell the parts about a committed overlay (the values stored for an instance
//!   apart from its registration), a committed record of a service's primary, or a rebuilt list.
//! - The other functions clean up where no probe would: they remove the results of instances that have left
//!   or have lost their check, and update the records of primaries.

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
    ///
    /// The writes include the records of primaries that must be created, converted or removed. For such a
    /// record, `servers_to_reconcile` gives the servers that pass with a role. `self.date` is the wall-clock
    /// time that the commands for records carry.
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

    /// Handles a commit that is about to replace the overlay of the instance `id` (`ip:port:cluster`) by
    /// `new`.
    ///
    /// The commit may end a mask on the instance's facts. It may also store a result whose check has ended
    /// while the write was under way, so a service with such results is reviewed.
    pub(crate) fn follow_overlay(
        &mut self,
        now: Millis,
        service: ServiceView<'_>,
        id: &str,
        new: Option<&Overlay>,
    ) {
        self.roles.follow_overlay(service, id, new, &mut self.output);
        self.evaluator.review_overlay(service.key, new);
        // If the check has been removed meanwhile, the target's timer must withdraw the new warning and
        // facts. But a target without a check is parked, and has no timer. `wake_all` gives the service's
        // parked targets a timer, and leaves the other targets alone.
        if new.is_some_and(|new| new.metadata.get(KEY_WARNING).is_some() || !new.facts.is_empty()) {
            self.scheduler.wake_all(now, Some(service.key), &mut self.output.timers);
        }
    }

    /// Takes over the committed record of a service's primary, or its removal. The servers about which the
    /// record has concluded something new are probed at once, so that their health and facts follow the
    /// record.
    pub(crate) fn follow_primary(
        &mut self,
        now: Millis,
        service: ServiceView<'_>,
        stored: Option<StoredRecord>,
    ) {
        let changed = self.roles.follow_primary(now, service, stored, &self.scheduler);
        self.probe_now(now, changed);
    }

    /// Schedules a review of the record of a service's primary, after the service's list has been rebuilt.
    ///
    /// For example, the ephemeral primary 10.0.0.1 has left with its client. No probe can fail that server,
    /// so the review must report its absence. Does nothing for a service that neither has nor needs a record.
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

    /// Schedules another review of the services that may still have *leftovers*: a stored failure, warning or
    /// facts of an instance that no check covers.
    ///
    /// `Naming` calls this periodically, because one review may not be enough. A member drops its proposals
    /// while it may be missing Raft's writes, and only the member that would probe an instance withdraws its
    /// leftovers.
    pub(crate) fn retry_leftovers(&mut self) {
        self.evaluator.retry_leftovers();
    }

    /// Reviews the services that are due, as many as one step handles: withdraws their leftovers, and updates
    /// the records of their primaries. `known` says whether an instance that is missing here can be taken as
    /// gone, which is not so right after a start.
    pub(crate) fn review_services(&mut self, now: Millis, registry: &Registry, known: RegistryKnowledge) {
        let Self { selector, scheduler, member, .. } = self;
        let inputs = Inputs { registry, selector, scheduler, member };
        self.evaluator.withdraw_leftovers(inputs, known.is_loaded, &mut self.output.pending);
        let surveyed = self.roles.review_primaries(now, inputs, known, &mut self.output);
        // `surveyed` has the targets of the surveys that begin now: this member may have missed a failover,
        // so it probes every server itself. The targets that other members own are on standby, and would skip
        // their timers.
        surveyed.iter().for_each(|id| self.scheduler.end_standby(*id));
        self.probe_now(now, surveyed);
    }
}
