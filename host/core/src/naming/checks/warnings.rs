//! Check warnings: logged when they begin and end, and published as metadata if the service opts in.

use super::{HealthChecks, ResolvedCheck, Subject};
use crate::base::ids::ServiceKey;
use crate::model::instance::{KEY_WARNING, KEY_WARNINGS};
use crate::naming::TargetId;
use crate::verdicts::plugin::{Outcome, Verdict};
use std::collections::{BTreeMap, BTreeSet};

/// The targets with a warning, for each service that has any.
#[derive(Debug, Default)]
pub(super) struct WarnedTargets(BTreeMap<ServiceKey, BTreeSet<TargetId>>);

impl WarnedTargets {
    pub(super) fn change(&mut self, service: ServiceKey, id: TargetId, is_warned: bool) {
        if is_warned {
            self.0.entry(service).or_default().insert(id);
        } else if self.0.get_mut(&service).is_some_and(|targets| targets.remove(&id) && targets.is_empty()) {
            self.0.remove(&service);
        }
    }

    pub(super) const fn by_service(&self) -> &BTreeMap<ServiceKey, BTreeSet<TargetId>> {
        &self.0
    }

    pub(super) fn service_count(&self) -> usize {
        self.0.len()
    }

    /// Returns the counts of at most `max` services.
    pub(super) fn first(&self, max: usize) -> Vec<(ServiceKey, usize)> {
        self.0.iter().take(max).map(|(service, targets)| (service.clone(), targets.len())).collect()
    }
}

impl HealthChecks {
    /// Updates the warning state from a local verdict.
    pub(super) fn track_warning(
        &mut self,
        id: TargetId,
        subject: Subject<'_>,
        verdict: &Verdict,
        check: &ResolvedCheck,
    ) {
        let Verdict { outcome, code, message, .. } = verdict;
        let service = subject.service.key;
        let address = || subject.instance.address();
        match self.probes.update_warning(id, *outcome, check.profile.rise) {
            Some(true) => {
                tracing::warn!(
                    %service,
                    address = address(),
                    code,
                    reason = message,
                    "health check passed with a warning"
                );
            }
            Some(false) => tracing::info!(%service, address = address(), "health check warning cleared"),
            None => {}
        }
        let is_warned = self.probes.get(id).is_some_and(|probe| probe.warning_countdown > 0);
        match outcome {
            Outcome::Warning => self.show_warning(subject, Some(code)),
            Outcome::Passed | Outcome::Failed | Outcome::FailedNow if !is_warned => {
                self.show_warning(subject, None);
            }
            _ => {}
        }
    }

    /// Publishes or clears a warning's code. A second code does not replace the first.
    pub(super) fn show_warning(&mut self, subject: Subject<'_>, code: Option<&str>) {
        let setting = || subject.service.metadata?.metadata.get(KEY_WARNINGS);
        let code = code.filter(|_| setting() == Some("true"));
        let shown = code.and_then(|_| subject.stamp(KEY_WARNING));
        self.pending.set_value(subject, KEY_WARNING, shown.or(code));
    }
}
