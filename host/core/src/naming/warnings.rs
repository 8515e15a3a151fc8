//! Check warnings: logged when they begin and end, and published as metadata if the service opts in.

use super::effect::TargetId;
use super::{Naming, ResolvedCheck};
use crate::ids::ServiceKey;
use crate::instance::{Instance, KEY_WARNING, KEY_WARNINGS, Metadata};
use crate::persist::MetadataEdit;
use crate::plugin::{Outcome, Verdict};
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

/// Number of targets with a warning, for each service that has any.
#[derive(Debug, Default)]
pub(super) struct WarningCounts(BTreeMap<ServiceKey, usize>);

impl WarningCounts {
    pub(super) fn change(&mut self, service: ServiceKey, is_warned: bool) {
        match self.0.entry(service) {
            Entry::Vacant(vacant) if is_warned => drop(vacant.insert(1)),
            Entry::Vacant(_) => {}
            Entry::Occupied(mut occupied) if is_warned => *occupied.get_mut() += 1,
            Entry::Occupied(occupied) if *occupied.get() == 1 => drop(occupied.remove()),
            Entry::Occupied(mut occupied) => *occupied.get_mut() -= 1,
        }
    }

    /// Returns the counts of at most `max` services.
    pub(super) fn first(&self, max: usize) -> Vec<(ServiceKey, usize)> {
        self.0.iter().take(max).map(|(service, count)| (service.clone(), *count)).collect()
    }
}

impl Naming {
    /// Returns whether the instance's metadata shows a warning.
    pub(super) fn shows_warning(&self, service: &ServiceKey, instance: &Instance) -> bool {
        let overlays = self.registry.overlays.get(service);
        let overlay = overlays.and_then(|all| all.get(&instance.metadata_id()));
        overlay.is_some_and(|overlay| overlay.metadata.get(KEY_WARNING).is_some())
    }

    /// Updates the warning state from a local verdict.
    pub(super) fn track_warning(
        &mut self,
        id: TargetId,
        instance: &Instance,
        service: &ServiceKey,
        verdict: &Verdict,
        check: &ResolvedCheck,
    ) {
        let Verdict { outcome, code, message, .. } = verdict;
        let address = || instance.address();
        match self.probes.update_warning(id, *outcome, check.profile.rise) {
            Some(true) => {
                tracing::warn!(%service, address = address(), code, reason = message, "health check passed with a warning");
            }
            Some(false) => tracing::info!(%service, address = address(), "health check warning cleared"),
            None => {}
        }
        let is_warned = self.probes.get(id).is_some_and(|probe| probe.warning_countdown > 0);
        match outcome {
            Outcome::Warning => self.show_warning(service, instance, Some(code)),
            Outcome::Passed | Outcome::Failed | Outcome::FailedNow if !is_warned => {
                self.show_warning(service, instance, None);
            }
            _ => {}
        }
    }

    /// Publishes or clears a warning's code. A second code does not replace the first.
    pub(super) fn show_warning(&mut self, service: &ServiceKey, instance: &Instance, code: Option<&str>) {
        let is_enabled = || {
            let metadata = self.registry.metadata.get(service);
            metadata.and_then(|all| all.metadata.get(KEY_WARNINGS)).is_some_and(|value| value == "true")
        };
        let code = code.filter(|_| is_enabled());
        let is_shown = self.shows_warning(service, instance);
        let edit = match code {
            Some(code) if !is_shown => MetadataEdit::Put(Metadata::from([(KEY_WARNING.into(), code.into())])),
            None if is_shown => MetadataEdit::Remove(vec![KEY_WARNING.into()]),
            _ => return,
        };
        self.findings.entry((service.clone(), edit)).or_default().push((instance.metadata_id(), None));
    }
}
