//! Reports what probes see of the servers of a service with a [recorded primary](crate::primary), and
//! corrects their verdicts by the record.
//!
//! A plugin sees one server, so it passes any server that accepts writes. For example, 10.0.0.2 was promoted,
//! and the former primary 10.0.0.1 returns writable. The record names 10.0.0.2, so the pass of 10.0.0.1
//! becomes the failure of a second primary.
//!
//! The record has a *revision* for each server. A probe notes that revision when it starts, as its *claim*.
//! If the revision has changed when the probe ends, the result may be older than the record, and is
//! discarded.

use super::RoleTracker;
use super::primary_records::{LocalRecord, lacks_servers};
use crate::base::time::Millis;
use crate::naming::TargetId;
use crate::naming::checks::inputs::Probed;
use crate::naming::checks::output::Output;
use crate::naming::checks::subject::Subject;
use crate::primary::{REPLICATION_FACTS, RoleReport, ServerObservation, ServerRecord};
use crate::verdicts::facts::{self, REPLICA, ROLE};
use crate::verdicts::plugin::{Outcome, Verdict};
use crate::verdicts::roles::{self, Role};

/// The fact by which a check says that it would pass this writable server as a replica too.
const REPLICA_PASSES: &str = "replica-passes";

impl LocalRecord {
    /// Returns a report of `observation` at the present revision.
    pub(super) fn report_of(&self, subject: Subject<'_>, observation: ServerObservation) -> RoleReport {
        let server = subject.instance.metadata_id();
        RoleReport {
            revision: self.record.revision_of(&server),
            observation: Some(observation),
            awaits_others: lacks_servers(&self.record, subject.service, &server),
            is_declared: subject.expects_single_primary(),
            server,
            ..RoleReport::default()
        }
    }

    /// Corrects a verdict by the record as it will be after that verdict. If this prediction is wrong, the
    /// list still follows the record. Returns whether the verdict sets the health at once.
    pub(super) fn correct(&self, subject: Subject<'_>, verdict: &mut Verdict) -> bool {
        let server = subject.instance.metadata_id();
        if roles::is_lagging(verdict) && self.record.excuses_lag(&server) {
            verdict.outcome = Outcome::Warning;
        }
        if !verdict.outcome.is_pass() || Role::of(verdict) != Some(Role::Primary) {
            return false;
        }
        let observation = ServerObservation::of(verdict, true);
        let known = self.record.servers().get(&server);
        let is_known = known.is_some_and(|known| known.observation == observation);
        let next = (!is_known).then(|| self.record.after(&self.report_of(subject, observation)));
        let next = next.as_ref().unwrap_or(&self.record);
        if next.servers().get(&server).and_then(ServerRecord::role) == Some(Role::Replica) {
            mark_as_replica(verdict);
            return false;
        }
        if next.is_dormant() || next.awaits_probes() {
            return false;
        }
        if self.record.admits(&server) {
            // The record gives this server writers, so an unhealthy server recovers with this one pass, as
            // when it has just been promoted. The exception is a server that the record last saw writable,
            // but in another state: it has failed as a primary, and needs `rise` passes like any instance.
            return !subject.is_healthy() && (is_known || !known.is_some_and(ServerRecord::is_writable));
        }
        if !next.admits(&server) {
            let message =
                "the server accepts writes, but is not the recorded primary; see `muster service primary`";
            let mut facts = std::mem::take(&mut verdict.facts);
            facts.retain(|(name, _)| REPLICATION_FACTS.contains(&name.as_str()));
            *verdict =
                Verdict { facts, ..Verdict::from_host(Outcome::Failed, roles::SECOND_PRIMARY, message) };
        }
        true
    }
}

/// Turns the pass of a writable server into the verdict for a replica.
fn mark_as_replica(verdict: &mut Verdict) {
    let mut facts = std::mem::take(&mut verdict.facts);
    facts.iter_mut().filter(|(name, _)| name == ROLE).for_each(|(_, role)| REPLICA.clone_into(role));
    if facts::value(&facts, REPLICA_PASSES) != Some("true") {
        let message = "the server accepts writes, but is a replica; to promote it, reset its replication. \
             Two masters need writable-replica=primary";
        *verdict = Verdict::from_host(Outcome::Failed, "host.writable-replica", message);
    }
    verdict.facts = facts;
}

impl RoleTracker {
    fn claim_revision(&self, subject: Subject<'_>) -> Option<u64> {
        Some(self.primary_record(subject.service.key)?.revision_of(&subject.instance.metadata_id()))
    }

    /// Notes the revision on which a probe starts.
    pub(crate) fn note_claim(&mut self, id: TargetId, subject: Subject<'_>) {
        let revision = self.claim_revision(subject);
        if revision.is_some() || self.has_facts(id) {
            self.targets.entry(id).or_default().claim_revision = revision;
        }
    }

    /// Returns the revision on which the latest probe of a target started.
    fn probed_revision(&self, id: TargetId) -> Option<u64> {
        self.targets.get(&id)?.claim_revision
    }

    /// Returns whether the server's revision in the record has changed since its probe started, so that the
    /// probe's result may be older than the record.
    pub(crate) fn has_new_claim(&self, id: TargetId, subject: Subject<'_>) -> bool {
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

    /// Reports the last verdict of a target, unless the record has it. `is_healthy` includes a transition
    /// that is not committed yet.
    pub(crate) fn report_role(
        &mut self,
        now: Millis,
        probed: Probed<'_>,
        verdict: &Verdict,
        is_healthy: bool,
        output: &mut Output,
    ) {
        let Probed { id, subject, member, .. } = probed;
        let service = subject.service.key;
        let Some(record) = self.primary_record(service).cloned() else { return };
        let Some(revision) = self.probed_revision(id) else { return };
        let server = subject.instance.metadata_id();
        let known = record.servers().get(&server);
        let Some((observation, is_confirmed)) = self.observe(probed, verdict, known, is_healthy) else {
            return;
        };
        let Some(local) = self.primaries.by_service.get(service) else { return };
        let has_waited = local.has_waited(now, &server);
        // Applying a report visits every server, and a pool may have many, so a report that cannot change the
        // record is skipped. It can if the server's state differs, or if its promotion window has expired
        // (`has_waited`). So can any report on the recorded server, or one that activates an unused record.
        let is_news = known.is_none_or(|known| known.observation != observation)
            || has_waited
            || record.primary().is_some_and(|primary| primary.server == server)
            || (record.is_dormant() && subject.expects_single_primary());
        if !is_news && member.freshness.is_fresh() {
            return;
        }
        let report =
            RoleReport { revision, is_confirmed, has_waited, ..local.report_of(subject, observation) };
        let next = record.after(&report);
        if is_confirmed {
            self.update_doubts(now, probed, &record, &next, output);
        }
        if is_news && next != *record {
            output.pending.report_role(service, report);
        }
    }

    /// Returns the observation to report for a server, and whether the last verdict has established that
    /// observation. If not, the observation is carried over from the record, as after an inconclusive
    /// verdict.
    fn observe(
        &mut self,
        probed: Probed<'_>,
        verdict: &Verdict,
        known: Option<&ServerRecord>,
        is_healthy: bool,
    ) -> Option<(ServerObservation, bool)> {
        let check = probed.check;
        let state = self.targets.get_mut(&probed.id)?;
        // A first probe without a result is reported too, because an empty record waits for all servers.
        let before = known.map_or_else(ServerObservation::unknown, |known| known.observation.clone());
        if verdict.outcome == Outcome::Inconclusive {
            let is_stale = before.is_stale || (state.inconclusive >= check.profile.fall && !before.is_down());
            return Some((ServerObservation { is_stale, ..before }, false));
        }
        let is_silent = Role::of(verdict).is_none() && verdict.outcome.is_failure();
        state.silent = if is_silent { state.silent.saturating_add(1) } else { 0 };
        // A standby is a replica that the check rejects for its role. It is unhealthy already, so its health
        // cannot show whether `fall` is reached. Its silent probes are counted here instead, so that one
        // timeout does not report the standby as down.
        let is_standby = known.and_then(ServerRecord::role) == Some(Role::Replica) && !before.is_passing;
        let is_below_fall = verdict.outcome == Outcome::Failed && state.silent < check.profile.fall;
        if is_silent && (is_healthy || (is_standby && is_below_fall)) {
            return Some((before, false));
        }
        Some((ServerObservation::of(verdict, is_healthy || roles::is_second_primary(verdict)), true))
    }
}
