//! Probes the [saved instances](crate::naming::retention::last_known) that had a check before the restart.
//!
//! A probe can only fail such an instance, because another process may answer at its address. The members'
//! saved lists can differ, so each member probes its own, and asks for second opinions as usual.
//!
//! A target ends at its next timer once its instance has registered again or is discarded. So the many
//! registrations after a restart need not look for it.

use super::{HealthChecks, Subject};
use crate::base::ids::{ClientId, ServiceKey};
use crate::base::time::Millis;
use crate::model::instance::Instance;
use crate::naming::TargetId;
use crate::naming::registry::Registry;
use crate::naming::retention::imported::{OwnedInstanceKey, instance_key};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Default)]
pub(super) struct SavedTargets {
    instances: BTreeMap<TargetId, OwnedInstanceKey>,
    by_service: BTreeMap<ServiceKey, BTreeSet<OwnedInstanceKey>>,
}

impl SavedTargets {
    pub(super) fn contains(&self, id: TargetId) -> bool {
        self.instances.contains_key(&id)
    }
}

/// Only an instance that was probed has a stored record. One of a batch may be left out of its check.
fn has_check(instance: &Instance) -> bool {
    instance.check.revision().is_some() && !instance.check.has_nothing_stored()
}

impl HealthChecks {
    /// Adds a target for each saved instance of a service that has a check and no target.
    pub(in crate::naming) fn follow_saved(&mut self, now: Millis, registry: &Registry, service: &ServiceKey) {
        for instance in registry.last_known.saved_instances(service).filter(|instance| has_check(instance)) {
            let key = instance_key(instance);
            if self.saved.by_service.entry(service.clone()).or_default().insert(key.clone()) {
                // The services at one address share a client, and so can share their probes.
                let client = ClientId::Connection(format!("saved_{}_{}", instance.ip, instance.port).into());
                let id =
                    self.add_target(now, &client, Subject { service: registry.view(service), instance }, 0);
                self.saved.instances.insert(id, key);
            }
        }
    }

    /// Returns the instance of a target, if it is a saved one that still has a check.
    pub(super) fn saved_subject<'a>(&self, registry: &'a Registry, id: TargetId) -> Option<Subject<'a>> {
        let key = self.saved.instances.get(&id)?;
        let (service, instance) = registry.last_known.find_saved(&self.probes.get(id)?.service, key)?;
        has_check(instance).then(|| Subject { service: registry.view(service), instance })
    }

    /// Removes a target that has no instance, if it was that of a saved one.
    pub(super) fn end_saved_target(&mut self, registry: &Registry, id: TargetId) {
        let Some(key) = self.saved.instances.remove(&id) else { return };
        let Some(service) = self.probes.get(id).map(|probe| probe.service.clone()) else { return };
        self.drop_target(id);
        let (ip, port, cluster) = key.clone();
        let instance = Instance { cluster, ..Instance::new(&ip, port) };
        self.sole_judge.follow_removal(Subject { service: registry.view(&service), instance: &instance });
        if self.saved.by_service.get_mut(&service).is_some_and(|all| all.remove(&key) && all.is_empty()) {
            self.saved.by_service.remove(&service);
            // Only the removal of a service clears its part of the cache.
            if !registry.services.contains_key(&service) {
                self.forget_service(&service);
            }
        }
    }
}
