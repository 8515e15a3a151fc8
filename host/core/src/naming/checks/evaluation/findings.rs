//! Reports the verdicts that differ from the replicated state of their instance.
//!
//! A change of health is a durable write. Everything else is a *finding* for the instance's
//! [check record](crate::verdicts::check_state::CheckRecord), such as its first pass. A finding about a
//! persistent instance is written through Raft. A finding about an ephemeral instance goes to the member that
//! holds the registration.
//!
//! Every verdict is compared with the replicated state. So a steady instance causes no writes, and the next
//! probe repeats a write that was lost.

use super::VerdictEvaluator;
use crate::base::ids::ClientId;
use crate::base::time::Millis;
use crate::model::instance::{KEY_FAILED_BINDING, Overlay};
use crate::naming::checks::inputs::Probed;
use crate::naming::checks::output::Output;
use crate::verdicts::check_state::{CheckUpdate, Finding, NO_VERDICT_TIMEOUT, Revisions};
use crate::verdicts::plugin::Verdict;

fn report(probed: Probed<'_>, finding: Finding, reason: Option<&str>, output: &mut Output) {
    let Probed { target, subject, .. } = probed;
    // A saved instance has no registration that could take the finding.
    if target.is_saved() {
        return;
    }
    // A pass belongs to the registration that was probed, not to a process that has taken its address since.
    let is_from_probe = matches!(finding, Finding::Passed { .. } | Finding::NotReady { .. });
    let update = CheckUpdate {
        service: target.service().clone(),
        client: target.client().clone(),
        position: target.position(),
        metadata_id: subject.instance.metadata_id(),
        registration: if is_from_probe { target.registration() } else { subject.instance.check.registration },
        finding,
        reason: reason.map(Into::into),
    };
    if subject.instance.ephemeral { output.updates.push(update) } else { output.pending.record(update) }
}

/// Reports a pass, unless the instance's check record already has a pass of this registration and check. The
/// finding does not end a committed failure: only a change of health does.
pub(super) fn report_pass(probed: Probed<'_>, has_role: bool, output: &mut Output) {
    if !probed.subject.instance.check.has_fresh_pass() {
        let revision = probed.check.coverage.revision.clone();
        report(probed, Finding::Passed { revision, has_role }, None, output);
    }
}

impl VerdictEvaluator {
    /// Reports a failed probe, if the record of a new instance lacks it, or a committed failure lacks the
    /// revision of the current check.
    pub(super) fn report_failure(&self, probed: Probed<'_>, verdict: &Verdict, output: &mut Output) {
        let record = &probed.subject.instance.check;
        if record.awaits_readiness() && !record.is_known_unready() {
            let reason = format!("{} {}", verdict.code, verdict.message);
            let finding = Finding::NotReady { revision: probed.check.coverage.revision.clone() };
            report(probed, finding, Some(&reason), output);
        }
        if !probed.subject.is_healthy() {
            self.renew_failure(probed, output);
        }
    }

    /// Reports a lasting lack of verdicts, so that a broken plugin holds no new instance back for ever.
    ///
    /// A new instance that is known to fail stays held back. For an established instance, the gap must
    /// include an inconclusive verdict: probes that are merely late must not invalidate the passes of all
    /// instances of an overloaded member.
    pub(crate) fn report_gap(&self, now: Millis, probed: Probed<'_>, output: &mut Output) {
        let gap = self.targets.get(probed.id).and_then(|state| state.gap.as_ref());
        let Some(gap) = gap.filter(|gap| probed.is_probed_here && now.since(gap.since) >= NO_VERDICT_TIMEOUT)
        else {
            return;
        };
        let record = &probed.subject.instance.check;
        let is_unchecked = if record.awaits_readiness() { !record.is_known_unready() } else { gap.count > 0 };
        if is_unchecked && !record.is_unverified {
            report(probed, Finding::NoVerdict, None, output);
        }
    }

    /// Proposes a change of health, and returns whether it is expected to take effect.
    ///
    /// The recovery of a connected client is proposed by the member that holds the connection. For example,
    /// the client at 10.0.0.2 has disconnected, and its instance is only retained. A pass may then come from
    /// another process, and the probing member may not have heard of the disconnection.
    pub(super) fn propose_health(
        &self,
        probed: Probed<'_>,
        healthy: bool,
        reason: &str,
        output: &mut Output,
    ) -> bool {
        let Probed { id, target, subject, .. } = probed;
        if healthy && matches!(target.client(), ClientId::Connection(_)) {
            output.pending.cancel_failure(subject);
            report(probed, Finding::Recovered, Some(reason), output);
            return !subject.instance.check.is_retained();
        }
        let stamp = self.failure_stamp(probed).map(|stamp| &**stamp);
        output.pending.set_health(subject, Some(id), healthy, reason, stamp);
        true
    }

    /// Adds the revision of the current check to the failure of an instance that has failed again.
    fn renew_failure(&self, probed: Probed<'_>, output: &mut Output) {
        let subject = probed.subject;
        let stamp = self.failure_stamp(probed);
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
            output.pending.set_value(subject, KEY_FAILED_BINDING, revisions.as_ref().map(Revisions::as_str));
        } else {
            report(probed, Finding::StillFailing(revisions.unwrap_or_default()), None, output);
        }
    }
}
