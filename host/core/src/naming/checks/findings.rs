//! Reports the verdicts that differ from an instance's [record](crate::verdicts::check_state::CheckRecord).
//!
//! Every verdict is compared with the replicated state. So a steady instance causes no writes, and the next
//! probe repeats a write that was lost.

use super::{HealthChecks, ResolvedCheck, Subject};
use crate::base::ids::ClientId;
use crate::base::time::Millis;
use crate::model::instance::{KEY_FAILED_BINDING, Overlay};
use crate::naming::TargetId;
use crate::verdicts::check_state::{CheckUpdate, Finding, NO_VERDICT_TIMEOUT, Revisions};
use crate::verdicts::plugin::Verdict;

impl HealthChecks {
    /// Returns the findings about ephemeral instances since the last call.
    pub(in crate::naming) fn take_updates(&mut self) -> Vec<CheckUpdate> {
        std::mem::take(&mut self.updates)
    }

    fn report(&mut self, id: TargetId, subject: Subject<'_>, finding: Finding) {
        self.report_with_reason(id, subject, finding, None);
    }

    fn report_with_reason(
        &mut self,
        id: TargetId,
        subject: Subject<'_>,
        finding: Finding,
        reason: Option<&str>,
    ) {
        // A saved instance has no registration that could take the finding.
        let Some(probe) = self.probes.get(id).filter(|_| !self.saved.contains(id)) else { return };
        let is_from_probe = matches!(finding, Finding::Passed { .. } | Finding::NotReady { .. });
        let update = CheckUpdate {
            service: probe.service.clone(),
            client: probe.client.clone(),
            position: probe.position,
            metadata_id: subject.instance.metadata_id(),
            registration: if is_from_probe {
                probe.registration
            } else {
                subject.instance.check.registration
            },
            finding,
            reason: reason.map(Into::into),
        };
        if subject.instance.ephemeral { self.updates.push(update) } else { self.pending.record(update) }
    }

    /// Reports a pass, unless the record has it. A committed failure still wins.
    pub(super) fn report_pass(
        &mut self,
        id: TargetId,
        subject: Subject<'_>,
        check: &ResolvedCheck,
        has_role: bool,
    ) {
        if !subject.instance.check.has_fresh_pass() {
            self.report(id, subject, Finding::Passed { revision: check.coverage.revision.clone(), has_role });
        }
    }

    /// Reports a failed probe, if the record of a newcomer or a committed failure lacks its revision.
    pub(super) fn report_failure(
        &mut self,
        id: TargetId,
        subject: Subject<'_>,
        check: &ResolvedCheck,
        verdict: &Verdict,
    ) {
        let record = &subject.instance.check;
        if record.awaits_readiness() && !record.is_known_unready() {
            let reason = format!("{} {}", verdict.code, verdict.message);
            let finding = Finding::NotReady { revision: check.coverage.revision.clone() };
            self.report_with_reason(id, subject, finding, Some(&reason));
        }
        if !subject.is_healthy() {
            self.renew_failure(id, subject, check);
        }
    }

    /// Reports a lasting lack of verdicts, unless the instance is a newcomer that is known to fail.
    /// Probes that are merely late only list a newcomer, so that a busy member ends no pass.
    pub(super) fn report_gap(&mut self, now: Millis, id: TargetId, subject: Subject<'_>) {
        let Some(probe) = self.probes.get(id).filter(|_| self.checks_here(id)) else { return };
        let Some(gap) = probe.gap.as_ref().filter(|gap| now.since(gap.since) >= NO_VERDICT_TIMEOUT) else {
            return;
        };
        let record = &subject.instance.check;
        let is_unchecked = if record.awaits_readiness() { !record.is_known_unready() } else { gap.count > 0 };
        if is_unchecked && !record.is_unverified {
            self.report(id, subject, Finding::NoVerdict);
        }
    }

    /// Proposes a health transition that the check of an instance has found, and returns whether it did.
    ///
    /// Another process may answer at the address of a retained instance, and this member may not have heard
    /// of the retention. So the holder of a connection proposes its recovery.
    pub(super) fn set_health(
        &mut self,
        id: TargetId,
        subject: Subject<'_>,
        healthy: bool,
        reason: &str,
    ) -> bool {
        let has_holder =
            self.probes.get(id).is_some_and(|probe| matches!(probe.client, ClientId::Connection(_)));
        if healthy && has_holder {
            if let Some(row) = self.pending.find(subject) {
                row.health.take_if(|pending| !pending.healthy);
            }
            self.report_with_reason(id, subject, Finding::Recovered, Some(reason));
            return !subject.instance.check.is_retained();
        }
        let check = self.resolve(subject);
        let stamp = self.failure_stamp(id, subject, &check);
        self.pending.set_health(subject, Some(id), (healthy, reason), stamp.map(|stamp| &**stamp));
        true
    }

    /// Proposes the recovery that the probing member has found, for a client that is connected to this one.
    pub(in crate::naming) fn confirm_recovery(&mut self, subject: Subject<'_>, reason: &str) {
        if !subject.is_healthy() {
            self.pending.set_health(subject, None, (true, reason), None);
        }
    }

    /// Adds the current revision to the failure of an instance that has failed again.
    fn renew_failure(&mut self, id: TargetId, subject: Subject<'_>, check: &ResolvedCheck) {
        let stamp = self.failure_stamp(id, subject, check);
        let stored = if subject.instance.ephemeral {
            subject.overlay().map(Overlay::failed_revisions).unwrap_or_default()
        } else {
            subject.instance.check.failed.clone()
        };
        if stored.newest() == stamp.map(|stamp| &**stamp) {
            return;
        }
        let revisions = stamp.map(|stamp| stored.followed_by(stamp));
        if subject.instance.ephemeral {
            self.pending.set_value(subject, KEY_FAILED_BINDING, revisions.as_ref().map(Revisions::as_str));
        } else {
            self.report(id, subject, Finding::StillFailing(revisions.unwrap_or_default()));
        }
    }
}
