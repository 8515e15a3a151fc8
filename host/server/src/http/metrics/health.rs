//! The metrics of unhealthy instances, of services that are down, and of their primaries.

use super::all;
use super::text::Scrape;
use muster_core::ServiceKey;
use muster_core::naming::{Protection, ServiceState};
use muster_core::views::sites::{CallDestination, DestinationReason};
use muster_registry::http::survey::StateView;
use muster_registry::naming::PublishedServices;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

/// Maximum number of series of a metric that names services or namespaces.
const MAX_NAMED_SERVICES: usize = 1_000;

#[derive(Default)]
pub(super) struct HealthTotals {
    unhealthy_instances: usize,
    /// Sorted, so that all members name the same ones.
    down: BTreeSet<ServiceKey>,
    /// The number of those that have failed, by namespace.
    failed: BTreeMap<String, usize>,
    falling_back: usize,
    /// With the site. Those of services that are absent here come last.
    fallbacks: BTreeSet<(bool, ServiceKey, String, DestinationReason)>,
    primary_problems: BTreeSet<(ServiceKey, &'static str)>,
}

impl HealthTotals {
    /// Returns `None` if this member's data is not current, since alerts take the maximum of all members.
    /// Visits every instance, so it runs on a blocking thread.
    pub(super) fn of(published: &PublishedServices, states: &StateView) -> Option<Self> {
        let mut totals = states.is_current().then(Self::default)?;
        let existing = published.all().into_iter().map(|service| service.snapshot.clone());
        for service in existing.chain(states.removed(|key| published.get(key).is_some())) {
            let state = states.of(&service);
            totals.unhealthy_instances += service.summary(Protection::Off, state).unhealthy();
            let is_down = state == ServiceState::Down && totals.down.insert(service.key.clone());
            if is_down && states.has_failed(&service) {
                *totals.failed.entry(service.key.namespace().to_owned()).or_default() += 1;
            }
            if let Some(CallDestination { sites, reason, .. }) = states.destination(&service, []) {
                totals.falling_back += 1;
                let is_absent = reason == DestinationReason::Absent;
                if !is_absent || states.is_subscribed(&service.key) {
                    totals
                        .fallbacks
                        .extend(sites.into_iter().map(|site| (is_absent, service.key.clone(), site, reason)));
                }
            }
            if let Some(primary) = service.primary_status() {
                let problems =
                    [(!primary.rivals.is_empty(), "conflict"), (!primary.is_working, "no-primary")];
                let present = problems.into_iter().filter(|(is_present, _)| *is_present);
                totals.primary_problems.extend(present.map(|(_, problem)| (service.key.clone(), problem)));
            }
        }
        Some(totals)
    }

    pub(super) fn write(&self, scrape: &mut Scrape) {
        scrape.add_single(&all::UNHEALTHY, self.unhealthy_instances);
        scrape.add_single(&all::SERVICES_DOWN, self.failed.values().sum::<usize>());
        let mut namespaces: Vec<_> = self.failed.iter().collect();
        namespaces.sort_by_key(|(_, count)| Reverse(**count));
        let mut series = scrape.metric(&all::NAMESPACE_SERVICES_DOWN);
        for (namespace, count) in namespaces.into_iter().take(MAX_NAMED_SERVICES) {
            series.add(&[namespace.as_str()], *count);
        }
        let mut series = scrape.metric(&all::SERVICE_DOWN);
        for service in self.down.iter().take(MAX_NAMED_SERVICES) {
            series.add(&[service.namespace(), service.group(), service.name()], 1_u8);
        }
        scrape.add_single(&all::FALLING_BACK, self.falling_back);
        let mut series = scrape.metric(&all::SERVICE_FALLBACK);
        for (_, service, site, reason) in self.fallbacks.iter().take(MAX_NAMED_SERVICES) {
            series.add(&[service.namespace(), service.group(), service.name(), site, reason.into()], 1_u8);
        }
        let mut series = scrape.metric(&all::PRIMARY_PROBLEM);
        for (service, problem) in self.primary_problems.iter().take(MAX_NAMED_SERVICES) {
            series.add(&[service.namespace(), service.group(), service.name(), problem], 1_u8);
        }
    }
}
