//! The instances that are registered here, as another registry should list them.
//! Imported and last-known instances are not among them. Nor are the ephemeral instances that clients do not
//! get because of their check, since Dubbo calls whatever is listed.

use crate::base::hash::HashSet;
use crate::base::ids::ServiceKey;
use crate::base::time::Millis;
use crate::model::instance::{Instance, InstanceSortKey};
use crate::model::listed::Listed;
use crate::naming::NamingView;
use crate::naming::lists::calls::DecidedInstance;
use crate::naming::lists::query::{ExclusionStep, InstanceQuery};
use crate::naming::registry::ServiceEntry;
use std::sync::Arc;

/// The registrations of a service.
#[derive(Clone, Debug, PartialEq)]
pub struct RegisteredService {
    /// The service.
    pub service: ServiceKey,
    /// Its instances, with their overrides applied.
    pub instances: Vec<Arc<Instance>>,
    /// Instances whose connection has just ended, and whose providers may be moving to the other registry.
    pub departed: Vec<Arc<Instance>>,
}

/// The services that have changed since a revision.
#[derive(Clone, Debug, PartialEq)]
pub struct Registrations {
    /// Identifies this run of the node. Revisions of different runs are unrelated.
    pub run: u64,
    /// The current revision.
    pub revision: u64,
    /// Whether `services` has only those that changed.
    pub is_delta: bool,
    /// False while providers may still have to register again after a start.
    pub is_complete: bool,
    /// The services, unordered.
    pub services: Vec<RegisteredService>,
}

impl NamingView<'_> {
    /// Returns the registrations of the services that have changed since `after`, a run and a revision, or
    /// else of all. Returns `None` while this member is loading or not fresh.
    pub fn registrations(&self, now: Millis, after: Option<(u64, u64)>) -> Option<Registrations> {
        if !self.naming.is_loaded() || !self.naming.fitness.is_fresh() {
            return None;
        }
        let run = self.naming.options.seed;
        let after = after.filter(|(known, _)| *known == run).map(|(_, revision)| revision);
        let has_changed = |(key, entry): &(&ServiceKey, &ServiceEntry)| {
            let revisions = entry.snapshot.as_ref().map(|snapshot| snapshot.revision).zip(after);
            revisions.is_none_or(|(revision, after)| revision > after) || self.naming.dirty.contains(*key)
        };
        let view = |(key, entry): (&ServiceKey, &ServiceEntry)| {
            let mut seen = HashSet::default();
            let published = entry.newest_first().flat_map(|(_, publication)| publication.instances.iter());
            let omitted = self.omitted_by_checks(entry);
            let is_omitted = |instance: &Arc<Instance>| {
                let listed = entry.snapshot.as_ref().and_then(|list| list.instances.get(instance.sort_key()));
                // Only the next snapshot decides on a newcomer that has just registered.
                let is_newcomer = || Listed::from_rendered(instance.clone()).awaits_admission();
                omitted.contains(&instance.sort_key()) || (listed.is_none() && is_newcomer())
            };
            let shown = published.filter(|instance| seen.insert(instance.sort_key()));
            let shown = shown.filter(|instance| !instance.ephemeral || !is_omitted(instance));
            let served = |instance: &Instance| entry.snapshot.as_ref()?.substitute(instance).cloned();
            let listed = shown.map(|one| served(one).unwrap_or_else(|| self.as_listed(key, one)));
            RegisteredService {
                service: key.clone(),
                instances: listed.map(|one| one.rendered().clone()).collect(),
                departed: self.naming.registry.last_known.imported.departed(key).cloned().collect(),
            }
        };
        let services = self.naming.registry.services.iter().map(|(key, entry)| (key, &**entry));
        Some(Registrations {
            run,
            revision: self.naming.revision,
            is_delta: after.is_some(),
            is_complete: !self.naming.is_in_restart_hold(now) || self.naming.has_loaded_complete_data(),
            services: services.filter(has_changed).map(view).collect(),
        })
    }

    /// Returns the instances that are held back, or hidden because they fail.
    fn omitted_by_checks<'a>(&self, entry: &'a ServiceEntry) -> HashSet<InstanceSortKey<'a>> {
        let Some(snapshot) = entry.snapshot.as_ref() else { return HashSet::default() };
        let protection = self.naming.options.protection;
        let query = InstanceQuery { clusters: "", healthy_only: false, enabled_only: true, protection };
        let is_omitted = |one: &DecidedInstance<'_>| {
            one.calls.exclusion() == Some(ExclusionStep::Failing) || snapshot.is_held_back(one.instance)
        };
        snapshot
            .decide(&query)
            .instances
            .into_iter()
            .filter(is_omitted)
            .map(|one| one.instance.sort_key())
            .collect()
    }
}
