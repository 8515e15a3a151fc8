//! Lists the instances of other sites, and follows what decides whether callers get them.

use super::lists::capacity::{CapacityInputs, CapacityTracker};
use super::lists::snapshot::copies::{Fallback, SiteInstances};
use super::{Effect, JOB_IN_PROGRESS, MAX_STEP_ITEMS, Naming, Protection};
use crate::base::ids::{ServiceKey, ServiceKeySet, ServiceMap};
use crate::base::scope::Scope;
use crate::base::time::Millis;
use crate::model::instance_list::InstanceList;
use crate::sites::{Evacuation, Site};
use arcstr::ArcStr;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The instances of one site in as many services as one step handles.
#[derive(Debug)]
pub struct SiteUpdate {
    site: ArcStr,
    services: Vec<(ServiceKey, Option<SiteInstances>)>,
}

impl SiteUpdate {
    /// Returns the updates that pass on the `changed` services of a site.
    pub fn of(name: &ArcStr, site: &Site, changed: &[ServiceKey]) -> Vec<Self> {
        let copies = |service: &ServiceKey| {
            Some(SiteInstances {
                site: name.clone(),
                state: site.state(),
                copies: site.get(service)?.clone(),
            })
        };
        let update = |services: &[ServiceKey]| Self {
            site: name.clone(),
            services: services.iter().map(|service| (service.clone(), copies(service))).collect(),
        };
        changed.chunks(MAX_STEP_ITEMS).map(update).collect()
    }
}

#[derive(Debug, Default)]
struct SiteReads {
    /// When the last successful request began.
    read_at: Millis,
    /// The services whose own instances have failed since.
    waiting: ServiceKeySet,
}

/// The inputs of fallbacks, other than the instances.
#[derive(Debug, Default)]
pub(super) struct Fallbacks {
    reads: BTreeMap<ArcStr, SiteReads>,
    capacities: ServiceMap<CapacityTracker>,
    /// By [`EvacuationScope::id`](crate::sites::EvacuationScope::id).
    evacuations: BTreeMap<String, (Scope, Evacuation)>,
    /// The services that are to be published again.
    to_publish: Vec<ServiceKey>,
    /// Whether own instances have failed in this step.
    pub(super) is_read_due: bool,
}

impl Fallbacks {
    pub(super) fn next_deadline(&self) -> Option<Millis> {
        (!self.to_publish.is_empty()).then_some(JOB_IN_PROGRESS)
    }

    pub(super) fn is_evacuated(&self, service: &ServiceKey) -> bool {
        self.evacuations.values().any(|(scope, _)| scope.covers_service(service))
    }
}

impl Naming {
    /// Replaces the instances of a site in some services.
    pub fn update_site(&mut self, SiteUpdate { site, services }: SiteUpdate) {
        for (service, copies) in services {
            if let Some(reads) = self.fallbacks.reads.get_mut(&site).filter(|_| copies.is_none()) {
                reads.waiting.remove(&service);
            }
            let known = self.registry.site_instances.remove(&service);
            let others = known.iter().flat_map(|all| all.iter()).filter(|one| one.site != site);
            let mut sites: Vec<_> = others.cloned().chain(copies).collect();
            sites.sort_unstable_by(|a, b| a.site.cmp(&b.site));
            if sites.is_empty() {
                self.fallbacks.capacities.remove(&service);
            } else {
                self.registry.site_instances.insert(service.clone(), sites.into());
            }
            self.review_listing(&service);
        }
    }

    /// Records that a request to a site, which began at `started`, has succeeded. Call it after the
    /// [updates](Self::update_site) of its listing.
    pub fn confirm_site(&mut self, site: &ArcStr, started: Millis) {
        let reads = self.fallbacks.reads.entry(site.clone()).or_default();
        reads.read_at = started;
        self.fallbacks.to_publish.extend(std::mem::take(&mut reads.waiting));
        self.publish_fallbacks();
    }

    /// Follows the committed row of an evacuation.
    pub(super) fn replace_evacuation(&mut self, id: String, row: Option<Evacuation>) {
        let Fallbacks { evacuations, to_publish, .. } = &mut self.fallbacks;
        let new = row.map(|row| (row.scope.scope(), row));
        let old = evacuations.remove(&id);
        if let Some((scope, _)) = new.as_ref().or(old.as_ref()) {
            let registry = &self.registry;
            let unregistered = registry.site_instances.keys().chain(registry.last_known.saved_services());
            let unregistered = unregistered.filter(|service| !registry.services.contains_key(*service));
            let services = registry.services.keys().chain(unregistered);
            to_publish.extend(services.filter(|service| scope.covers_service(service)).cloned());
        }
        evacuations.extend(new.map(|new| (id, new)));
        let all = evacuations.values().map(|(_, evacuation)| evacuation.clone()).collect();
        self.effects.push(Effect::Evacuations(Arc::new(all)));
        self.publish_fallbacks();
    }

    /// Publishes as many of the services whose fallback may have changed as one step handles.
    pub(super) fn publish_fallbacks(&mut self) {
        let rest = self.fallbacks.to_publish.len().saturating_sub(MAX_STEP_ITEMS);
        for service in self.fallbacks.to_publish.split_off(rest) {
            if self.is_listed(&service) {
                self.mark_changed(&service);
            }
        }
    }

    fn is_listed(&self, service: &ServiceKey) -> bool {
        self.registry.exists_here(service) || self.registry.usable_site_instances(service).is_some()
    }

    /// Publishes a service again, or removes it if nothing is left of it.
    pub(super) fn review_listing(&mut self, service: &ServiceKey) {
        if !self.is_listed(service) {
            self.effects.push(Effect::Unpublish(service.clone()));
            self.revision += 1;
            self.removed_revision = self.revision;
        }
        self.mark_changed(service);
    }

    /// Returns the site instances for a service's next snapshot, which has these own `instances`.
    pub(super) fn fallback(
        &mut self,
        now: Millis,
        service: &ServiceKey,
        instances: &InstanceList,
    ) -> Option<Fallback> {
        let sites = self.registry.usable_site_instances(service)?;
        let threshold = self.registry.metadata.get(service).map_or(0.0, |stored| stored.protect_threshold);
        let inputs = CapacityInputs {
            threshold: (self.options.protection != Protection::Off).then_some(threshold),
            own_verdicts: self.checks.evaluator().own_verdicts(service),
        };
        let Fallbacks { reads, capacities, is_read_due, .. } = &mut self.fallbacks;
        let mut tracker = capacities.remove(service).unwrap_or_default();
        let capacity = tracker.follow(now, instances, inputs);
        if !tracker.is_unused() {
            capacities.insert(service.clone(), tracker);
        }
        let failed_at = capacity.worsened_at();
        let read_at = |site: &SiteInstances| {
            let reads = reads.entry(site.site.clone()).or_default();
            if failed_at > Some(reads.read_at) {
                *is_read_due |= reads.waiting.insert(service.clone()) || failed_at == Some(now);
            }
            reads.read_at
        };
        let read_at = sites.iter().map(read_at).collect();
        Some(Fallback::new((sites.clone(), read_at), capacity, self.registry.exists_here(service)))
    }
}
