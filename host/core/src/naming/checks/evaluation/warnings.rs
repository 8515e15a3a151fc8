//! Follows the warnings of checks: passes with a complaint, such as a certificate that expires soon.
//!
//! A warning never changes the health. It is logged when it begins and ends, and its code is published in the
//! instance's metadata if the service opts in. A warning lasts until `rise` conclusive verdicts have none. So
//! a replica whose lag crosses the limit at every second probe causes one log line and one write.

use super::{VerdictEvaluator, remove_from};
use crate::model::instance::{KEY_WARNING, KEY_WARNINGS};
use crate::naming::TargetId;
use crate::naming::checks::inputs::Probed;
use crate::naming::checks::pending::PendingVerdicts;
use crate::naming::checks::subject::Subject;
use crate::verdicts::plugin::{Outcome, Verdict};

impl VerdictEvaluator {
    /// Updates the warning of a target from a verdict of this member.
    pub(super) fn track_warning(
        &mut self,
        probed: Probed<'_>,
        verdict: &Verdict,
        pending: &mut PendingVerdicts,
    ) {
        let Probed { id, subject, check, .. } = probed;
        let Verdict { outcome, code, message, .. } = verdict;
        let service = subject.service.key;
        let countdown = &mut self.targets.entry(id, service).warning_countdown;
        let was_warned = *countdown > 0;
        *countdown = match outcome {
            Outcome::Warning => check.profile.rise.max(1),
            Outcome::Inconclusive => return,
            Outcome::Passed | Outcome::Failed | Outcome::FailedNow => countdown.saturating_sub(1),
        };
        let is_warned = *countdown > 0;
        if is_warned && !was_warned {
            self.warned.entry(service.clone()).or_default().insert(id);
            let address = subject.instance.address();
            tracing::warn!(%service, address, code, reason = message, "health check passed with a warning");
        } else if was_warned && !is_warned {
            remove_from(&mut self.warned, service, id);
            tracing::info!(%service, address = subject.instance.address(), "health check warning cleared");
        }
        if *outcome == Outcome::Warning {
            publish_warning(subject, code, pending);
        } else if !is_warned {
            pending.withdraw_warning(subject);
        }
    }

    /// Clears the warning of a target that was removed, or that this member no longer probes.
    pub(crate) fn clear_warning(&mut self, id: TargetId) {
        if let Some(state) = self.targets.get_mut(id).filter(|state| state.warning_countdown > 0) {
            state.warning_countdown = 0;
            remove_from(&mut self.warned, &state.service, id);
        }
    }
}

/// Publishes a warning's code, if the service opts in. A second code does not replace the first, so that a
/// plugin cannot cause a write for each probe.
fn publish_warning(subject: Subject<'_>, code: &str, pending: &mut PendingVerdicts) {
    let setting = subject.service.metadata.and_then(|stored| stored.metadata.get(KEY_WARNINGS));
    let shown = (setting == Some("true")).then(|| subject.overlay_value(KEY_WARNING).unwrap_or(code));
    pending.set_value(subject, KEY_WARNING, shown);
}
