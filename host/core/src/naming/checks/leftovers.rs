//! Withdraws the stored results of ephemeral instances that no check covers: a failure, a warning and facts.
//!
//! The results are durable, but a check can end while the node is down, the instance is absent or writes
//! fail. So they are compared with the checks that exist, until none is left. The member that would probe the
//! instance decides, so all list the same health while their rules differ.

use super::{HealthChecks, Subject};
use crate::base::ids::{ClientId, ServiceKey};
use crate::checks::named_check::SelectedCheck;
use crate::model::instance::{Instance, KEY_WARNING, Metadata, Overlay};
use crate::naming::MAX_STEP_ITEMS;
use crate::naming::registry::{Registry, ServiceView};
use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};

/// The services that may have such results.
#[derive(Debug, Default)]
pub(super) struct Leftovers {
    due: BTreeSet<ServiceKey>,
    /// Those that are reviewed at the next retry.
    waiting: BTreeSet<ServiceKey>,
}

impl Leftovers {
    /// Schedules the review of a service whose checks have changed.
    pub(super) fn follow_checks(&mut self, service: ServiceView<'_>) {
        if service.overlays.is_some() {
            self.due.insert(service.key.clone());
        }
    }

    /// Schedules a review if `overlay` has results. A withdrawal that may be in flight is not proposed again.
    pub(super) fn follow_overlay(&mut self, service: &ServiceKey, overlay: Option<&Overlay>) {
        if overlay.is_some_and(has_results) && !self.waiting.contains(service) {
            self.due.insert(service.clone());
        }
    }

    /// Schedules a review with the next retries, because only an unchecked instance may be left
    /// at this address.
    pub(super) fn follow_removal(&mut self, subject: Subject<'_>) {
        if subject.overlay().is_some_and(has_results) {
            self.waiting.insert(subject.service.key.clone());
        }
    }

    pub(super) fn is_due(&self) -> bool {
        !self.due.is_empty()
    }
}

fn has_results(overlay: &Overlay) -> bool {
    overlay.is_failed() || overlay.metadata.get(KEY_WARNING).is_some() || !overlay.facts.is_empty()
}

/// Returns an ephemeral instance with this [`Instance::metadata_id`].
pub(super) fn instance_with_id(id: &str) -> Option<Instance> {
    let (address, cluster) = id.rsplit_once(':')?;
    let (ip, port) = address.rsplit_once(':')?;
    Some(Instance { cluster: cluster.into(), ..Instance::new(ip, port.parse().ok()?) })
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

impl HealthChecks {
    /// Reviews the services again whose withdrawal may have been lost, or was up to another member.
    pub(in crate::naming) fn retry_leftovers(&mut self) {
        self.leftovers.due.append(&mut self.leftovers.waiting);
    }

    /// Reviews as many services as one step handles.
    /// Until it `is_loaded`, a member knows neither the instances nor which of them are its own.
    pub(in crate::naming) fn withdraw_leftovers(&mut self, registry: &Registry, is_loaded: bool) {
        let mut handled = 0;
        while handled < MAX_STEP_ITEMS {
            let Some(key) = self.leftovers.due.pop_first() else { return };
            let service = registry.view(&key);
            handled += service.overlays.map_or(1, BTreeMap::len);
            if service.entry.is_some_and(|entry| !entry.ephemeral) {
                continue;
            }
            handled += service.entry.map_or(0, |entry| entry.instances().count());
            if !is_loaded || self.withdraw_uncovered(service) {
                self.leftovers.waiting.insert(key);
            }
        }
    }

    /// Proposes the withdrawals that are up to this member. Returns whether any member has to.
    fn withdraw_uncovered(&mut self, service: ServiceView<'_>) -> bool {
        let has_batch =
            service.entry.is_some_and(|entry| entry.publications.iter().any(|(_, one)| one.is_batch()));
        // Not needed in the usual case, in which a check covers every instance.
        let publishers = LazyCell::new(|| publishers(service));
        let mut coverage = BTreeMap::new();
        let mut has_any = false;
        let with_results = service.overlays.into_iter().flatten().filter(|(_, overlay)| has_results(overlay));
        // An outage leaves many results in a service cluster whose check covers all instances.
        let mut covered_cluster = None;
        for (id, _) in with_results {
            let cluster = id.rsplit(':').next();
            if cluster == covered_cluster {
                continue;
            }
            let Some(instance) = instance_with_id(id) else { continue };
            let checks = coverage
                .entry(instance.cluster.clone())
                .or_insert_with(|| self.candidates(service, &instance.cluster));
            let probes = |check: &SelectedCheck, is_batch: bool| {
                check.covers_ephemeral() && (check.probes_batches || !is_batch)
            };
            // `instance` has no metadata, so a check that selects it selects all.
            if checks.first().is_some_and(|check| check.selects(&instance) && probes(check, has_batch)) {
                covered_cluster = cluster;
                continue;
            }
            let known = publishers.get(&instance.sort_key());
            let is_probed = |(registered, _, is_batch): &Publisher<'_>| {
                checks
                    .iter()
                    .find(|check| check.selects(registered))
                    .is_some_and(|check| probes(check, *is_batch))
            };
            // An absent instance may return with any metadata, and is reviewed again then.
            let may_be_probed = || checks.iter().any(SelectedCheck::covers_ephemeral);
            if known.map_or_else(may_be_probed, |known| known.iter().any(is_probed)) {
                continue;
            }
            let address = ClientId::address(&instance.ip, instance.port, true);
            let client = known.and_then(|known| known.first()).map_or(&address, |(_, client, _)| *client);
            has_any = true;
            if self.ring.owns(client) {
                let subject = Subject { service, instance: &instance };
                self.show_warning(subject, None);
                self.propose_no_facts(subject);
                if !subject.is_healthy() {
                    let reason = "host.no-check no health check covers the instance";
                    self.pending.set_health(subject, None, (true, reason), None);
                }
            }
        }
        has_any
    }

    /// Removes the stored facts, including masked ones, which no timer of a target is left to remove.
    fn propose_no_facts(&mut self, subject: Subject<'_>) {
        if subject.overlay().is_some_and(|overlay| !overlay.facts.is_empty()) {
            self.propose_facts(subject, Metadata::new());
        }
    }
}
