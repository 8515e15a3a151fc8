//! Withdraws the stored results of ephemeral instances that no check covers: a failure, a warning and facts.
//!
//! For example, 10.0.0.2:8080 has failed, and the operator then removes the binding. No probe is left that
//! could pass, so the instance would stay unhealthy for ever.
//!
//! A check can also end while the node is down, the instance is absent or writes fail. So a service is
//! *reviewed*, which compares its stored results with the checks that exist, until no leftover remains. The
//! member that would probe the instance decides, so all members list the same health while their rules
//! differ.

use super::VerdictEvaluator;
use crate::base::ids::{ClientId, ServiceKey};
use crate::checks::named_check::SelectedCheck;
use crate::model::instance::{Instance, KEY_WARNING, Metadata, Overlay};
use crate::naming::MAX_STEP_ITEMS;
use crate::naming::checks::inputs::Inputs;
use crate::naming::checks::pending::PendingVerdicts;
use crate::naming::checks::selection::probes_ephemeral;
use crate::naming::checks::subject::{Subject, instance_with_id};
use crate::naming::registry::ServiceView;
use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};

/// The services that may have *leftovers*: stored results of instances that no check covers.
#[derive(Debug, Default)]
pub(super) struct Leftovers {
    /// The services that are reviewed in the next step.
    due: BTreeSet<ServiceKey>,
    /// The services that are reviewed at the next retry.
    waiting: BTreeSet<ServiceKey>,
}

impl VerdictEvaluator {
    /// Schedules the review of a service whose checks have changed.
    pub(crate) fn review_after_new_checks(&mut self, service: ServiceView<'_>) {
        if service.overlays.is_some() {
            self.leftovers.due.insert(service.key.clone());
        }
    }

    /// Schedules a review if `overlay` has results. A withdrawal that may be in flight is not proposed again.
    pub(crate) fn review_overlay(&mut self, service: &ServiceKey, overlay: Option<&Overlay>) {
        if overlay.is_some_and(has_results) && !self.leftovers.waiting.contains(service) {
            self.leftovers.due.insert(service.clone());
        }
    }

    /// Schedules a review for the next `retry_leftovers`, if the instance of a removed target has stored
    /// results. Another client may still publish the address without a check, and no probe would clear the
    /// results.
    pub(crate) fn review_after_removal(&mut self, subject: Subject<'_>) {
        if subject.overlay().is_some_and(has_results) {
            self.leftovers.waiting.insert(subject.service.key.clone());
        }
    }

    pub(crate) fn has_leftovers_due(&self) -> bool {
        !self.leftovers.due.is_empty()
    }
}

fn has_results(overlay: &Overlay) -> bool {
    overlay.is_failed() || overlay.metadata.get(KEY_WARNING).is_some() || !overlay.facts.is_empty()
}

/// An instance as it was registered, with its client and whether it is in a batch.
type Publisher<'a> = (&'a Instance, &'a ClientId, bool);

/// Returns the publishers of each instance, in the same order on every member.
fn publishers(service: ServiceView<'_>) -> BTreeMap<(&str, u16, &str), Vec<Publisher<'_>>> {
    let mut publishers = BTreeMap::<_, Vec<_>>::new();
    for (client, publication) in service.entry.into_iter().flat_map(|entry| entry.sorted()) {
        for instance in publication.instances.iter() {
            publishers.entry(instance.sort_key()).or_default().push((
                &**instance,
                client,
                publication.is_batch(),
            ));
        }
    }
    publishers
}

impl VerdictEvaluator {
    /// Makes the services due again whose last review found leftovers, or had to wait. The withdrawal that
    /// this member proposed may have been dropped, or the member that had to propose it may not have done so.
    pub(crate) fn retry_leftovers(&mut self) {
        self.leftovers.due.append(&mut self.leftovers.waiting);
    }

    /// Reviews as many services as one step handles.
    /// Until its data `is_loaded`, a member knows neither the instances nor which of them are its own.
    pub(crate) fn withdraw_leftovers(
        &mut self,
        inputs: Inputs<'_>,
        is_loaded: bool,
        pending: &mut PendingVerdicts,
    ) {
        let mut handled = 0;
        while handled < MAX_STEP_ITEMS {
            let Some(key) = self.leftovers.due.pop_first() else { return };
            let service = inputs.registry.view(&key);
            handled += service.overlays.map_or(1, BTreeMap::len);
            if service.entry.is_some_and(|entry| !entry.ephemeral) {
                continue;
            }
            handled += service.entry.map_or(0, |entry| entry.instances().count());
            if !is_loaded || withdraw_uncovered(inputs, service, pending) {
                self.leftovers.waiting.insert(key);
            }
        }
    }
}

/// Proposes to withdraw the leftovers of the instances that this member would probe. Returns whether the
/// service has any leftover, whichever member must withdraw it.
fn withdraw_uncovered(inputs: Inputs<'_>, service: ServiceView<'_>, pending: &mut PendingVerdicts) -> bool {
    let has_batch =
        service.entry.is_some_and(|entry| entry.publications.iter().any(|(_, one)| one.is_batch()));
    // Not needed in the usual case, in which a check covers every instance.
    let publishers = LazyCell::new(|| publishers(service));
    let mut coverage = BTreeMap::new();
    let mut has_any = false;
    let with_results = service.overlays.into_iter().flatten().filter(|(_, overlay)| has_results(overlay));
    // The last service cluster whose check covers all instances. An outage leaves many results there, which
    // are skipped without a further lookup.
    let mut covered_cluster = None;
    for (id, _) in with_results {
        let cluster = id.rsplit(':').next();
        if cluster == covered_cluster {
            continue;
        }
        let Some(instance) = instance_with_id(id) else { continue };
        let checks = coverage
            .entry(instance.cluster.clone())
            .or_insert_with(|| inputs.selector.candidates(service, &instance.cluster));
        // `instance` has no metadata, so a check that selects it selects all.
        if checks.first().is_some_and(|check| check.selects(&instance) && probes_ephemeral(check, has_batch))
        {
            covered_cluster = cluster;
            continue;
        }
        let known = publishers.get(&instance.sort_key());
        let is_probed = |(registered, _, is_batch): &Publisher<'_>| {
            checks
                .iter()
                .find(|check| check.selects(registered))
                .is_some_and(|check| probes_ephemeral(check, *is_batch))
        };
        // An absent instance may return with any metadata, and is reviewed again then.
        let may_be_probed = || checks.iter().any(SelectedCheck::covers_ephemeral);
        if known.map_or_else(may_be_probed, |known| known.iter().any(is_probed)) {
            continue;
        }
        let address = ClientId::address(&instance.ip, instance.port, true);
        let client = known.and_then(|known| known.first()).map_or(&address, |(_, client, _)| *client);
        has_any = true;
        if inputs.member.ring.owns(client) {
            let subject = Subject { service, instance: &instance };
            pending.withdraw_warning(subject);
            // Read the overlay itself, so that masked facts go too: the instance has no target whose timer
            // would remove them.
            if subject.overlay().is_some_and(|overlay| !overlay.facts.is_empty()) {
                pending.propose_facts(subject, Metadata::new());
            }
            pending.set_recovered(subject, "host.no-check no health check covers the instance");
        }
    }
    has_any
}
