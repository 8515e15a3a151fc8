//! Reports what probes see of the servers of a service with a [recorded primary](crate::primary), and fails
//! the writable servers that the record does not admit.

use super::{HealthChecks, ResolvedCheck, Subject};
use crate::naming::TargetId;
use crate::plugin::{Outcome, Verdict};
use crate::primary::{PrimaryClaim, PrimaryRecord, RoleReport, ServerObservation};
use crate::roles::{self, Role};
use crate::time::Millis;

/// Returns the record as it would be after `report`.
fn after(record: &PrimaryRecord, report: &RoleReport) -> PrimaryRecord {
    let mut next = record.clone();
    next.report(report, Millis(0));
    next
}

impl HealthChecks {
    fn claim_revision(&self, subject: Subject<'_>) -> Option<u64> {
        Some(self.primary_record(subject.service.key)?.revision_of(&subject.instance.metadata_id()))
    }

    /// Notes the revision on which a probe starts.
    pub(super) fn note_claim(&mut self, id: TargetId, subject: Subject<'_>) {
        let revision = self.claim_revision(subject);
        if let Some(probe) =
            self.probes.get_mut(id).filter(|probe| revision.is_some() || probe.facts.is_some())
        {
            probe.facts.get_or_insert_default().claim_revision = revision;
        }
    }

    /// Returns the revision on which the latest probe of a target started.
    fn probed_revision(&self, id: TargetId) -> Option<u64> {
        self.probes.get(id)?.facts.as_ref()?.claim_revision
    }

    /// Returns whether the record has learnt more of a server since its probe started.
    pub(super) fn has_new_claim(&self, id: TargetId, subject: Subject<'_>) -> bool {
        self.probed_revision(id) != self.claim_revision(subject)
    }

    /// Lets no server become a primary before its service has a record. The record is proposed as soon as the
    /// service declares a single primary, and all servers are probed again once it is committed.
    pub(super) fn await_record(verdict: &mut Verdict) {
        if verdict.outcome.is_pass() && Role::of(verdict) == Some(Role::Primary) {
            let message = "the server accepts writes, but the record of the primary is not created yet";
            *verdict = Verdict::from_host(Outcome::Inconclusive, "host.unrecorded", message);
        }
    }

    /// Fails a writable server that the record does not admit, and would not after this verdict either.
    /// Returns whether the verdict sets the health at once, because the record has decided it.
    pub(super) fn follow_record(record: &PrimaryRecord, subject: Subject<'_>, verdict: &mut Verdict) -> bool {
        if !verdict.outcome.is_pass() || Role::of(verdict) != Some(Role::Primary) {
            return false;
        }
        let server = subject.instance.metadata_id();
        let is_enabled = subject.is_enabled();
        let observation =
            ServerObservation { role: Some(Role::Primary), is_enabled, ..ServerObservation::PASSING };
        let is_known = record.servers().get(&server).is_some_and(|known| known.observation == observation);
        if record.admits(&server) {
            return is_known && !subject.is_healthy();
        }
        let revision = record.revision_of(&server);
        let report = RoleReport::new(server, revision, Some(observation));
        // If this turns out wrong, the list still follows the record.
        if is_known || !after(record, &report).admits(&report.server) {
            let message =
                "the server accepts writes, but is not the recorded primary; see `muster service primary`";
            *verdict = Verdict::from_host(Outcome::Failed, roles::SECOND_PRIMARY, message);
        }
        true
    }

    /// Reports the last verdict of a target, unless the record has it. `is_healthy` includes a transition
    /// that is not committed yet.
    pub(super) fn report_role(
        &mut self,
        now: Millis,
        id: TargetId,
        subject: Subject<'_>,
        check: &ResolvedCheck,
        is_healthy: bool,
    ) {
        let service = subject.service.key;
        let Some(local) = self.primaries.by_service.get(service) else { return };
        let Some(revision) = self.probed_revision(id) else { return };
        let record = local.record.clone();
        let server = subject.instance.metadata_id();
        let has_waited = local.has_waited(now, &server);
        let known = record.servers().get(&server).map(|known| known.observation);
        let Some((observation, is_new)) = self.observe(id, known, check, is_healthy) else { return };
        let observation = ServerObservation { is_enabled: subject.is_enabled(), ..observation };
        if is_new {
            self.update_doubts(subject, &record, observation);
        }
        let report = RoleReport { has_waited, ..RoleReport::new(server, revision, Some(observation)) };
        if (known != Some(observation) || has_waited) && after(&record, &report) != *record {
            self.pending.report_role(service, report);
        }
    }

    /// Returns the state of a server after its last verdict, and whether that verdict has established it.
    fn observe(
        &mut self,
        id: TargetId,
        known: Option<ServerObservation>,
        check: &ResolvedCheck,
        is_healthy: bool,
    ) -> Option<(ServerObservation, bool)> {
        let probe = self.probes.get_mut(id)?;
        let (_, verdict) = probe.state.last.as_ref()?;
        let state = probe.facts.as_mut()?;
        if verdict.outcome == Outcome::Inconclusive {
            let is_stale = known?.is_stale || state.inconclusive >= check.profile.fall;
            return Some((ServerObservation { is_stale, ..known? }, false));
        }
        let role = Role::of(verdict);
        let is_silent = role.is_none() && verdict.outcome.is_failure();
        state.silent = if is_silent { state.silent.saturating_add(1) } else { 0 };
        // A standby is unhealthy already, so no threshold keeps one timeout from reporting it as down.
        let is_standby = known.is_some_and(|known| known.role == Some(Role::Replica) && !known.is_passing);
        let is_below_fall = verdict.outcome == Outcome::Failed && state.silent < check.profile.fall;
        if is_silent && (is_healthy || (is_standby && is_below_fall)) {
            return Some((known?, false));
        }
        let is_passing = is_healthy || roles::is_second_primary(verdict);
        Some((ServerObservation { role, is_passing, ..ServerObservation::PASSING }, true))
    }

    /// A member that cannot report what it sees gives no writers to a server that may have lost the record.
    /// A later pass changes nothing: the others may have recorded a successor that this member cannot reach.
    fn update_doubts(
        &mut self,
        subject: Subject<'_>,
        record: &PrimaryRecord,
        observation: ServerObservation,
    ) {
        if self.cut_off_since.is_none() {
            return;
        }
        let Some(local) = self.primaries.by_service.get_mut(subject.service.key) else { return };
        let server = subject.instance.metadata_id();
        let before = local.doubts.len();
        let claim = record.servers().get(&server).map(|known| known.claim);
        if record.admits(&server) {
            local.doubts.extend((!observation.can_take_writes()).then_some(server));
        } else if claim == Some(PrimaryClaim::Replica) && observation.is_writable() {
            local.doubts.extend(record.servers().keys().filter(|other| record.admits(other)).cloned());
        }
        if local.doubts.len() != before {
            self.remasked.push(subject.service.key.clone());
        }
    }
}
