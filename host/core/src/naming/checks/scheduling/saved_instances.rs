//! The targets of [saved instances](crate::naming::retention::last_known): those that a member lists after
//! its restart, until their clients register again.
//!
//! For example, 10.0.0.2:8080 dies while the node is down. Without a probe it would get calls until the saved
//! lists are discarded. A probe can only fail such an instance, because another process may answer at its
//! address. The members' saved lists can differ, so each member probes its own, and asks for second opinions
//! as usual.
//!
//! A target ends at its next timer once its instance has registered again or is discarded. So the many
//! registrations after a restart need not look for the target.

use super::ProbeScheduler;
use crate::base::ids::{ClientId, ServiceKey};
use crate::base::time::Millis;
use crate::model::instance::Instance;
use crate::naming::TargetId;
use crate::naming::checks::output::Timers;
use crate::naming::checks::selection::ResolvedCheck;
use crate::naming::checks::subject::Subject;
use crate::naming::registry::Registry;
use crate::naming::retention::imported::{OwnedInstanceKey, instance_key};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Default)]
pub(super) struct SavedTargets {
    instances: BTreeMap<TargetId, OwnedInstanceKey>,
    by_service: BTreeMap<ServiceKey, BTreeSet<OwnedInstanceKey>>,
}

impl SavedTargets {
    /// Returns the instance of a target, if it is still saved and still has a check.
    pub(super) fn subject<'a>(
        &self,
        registry: &'a Registry,
        id: TargetId,
        service: &ServiceKey,
    ) -> Option<Subject<'a>> {
        let (service, instance) = registry.last_known.find_saved(service, self.instances.get(&id)?)?;
        has_check(instance).then(|| Subject { service: registry.view(service), instance })
    }

    pub(super) fn remove(&mut self, id: TargetId, service: &ServiceKey) {
        let Some(key) = self.instances.remove(&id) else { return };
        if self.by_service.get_mut(service).is_some_and(|all| all.remove(&key) && all.is_empty()) {
            self.by_service.remove(service);
        }
    }
}

/// Returns whether a check covers a saved instance now, and the instance was probed before the restart.
///
/// Only a probed instance has a stored check record. The covering check alone proves nothing, because the
/// instance may have been in a batch, which that check leaves out.
fn has_check(instance: &Instance) -> bool {
    instance.check.revision().is_some() && !instance.check.has_nothing_stored()
}

impl ProbeScheduler {
    /// Returns whether a saved instance has a check, and no target yet.
    pub(crate) fn lacks_saved_target(&self, service: &ServiceKey, instance: &Instance) -> bool {
        has_check(instance)
            && !self.saved.by_service.get(service).is_some_and(|all| all.contains(&instance_key(instance)))
    }

    /// Adds the target of a saved instance.
    pub(crate) fn add_saved(
        &mut self,
        now: Millis,
        subject: Subject<'_>,
        check: &ResolvedCheck,
        timers: &mut Timers,
    ) {
        let Subject { service, instance } = subject;
        // The services at one address get the same client, and so can share their probes.
        let client = ClientId::Connection(format!("saved_{}_{}", instance.ip, instance.port).into());
        let id = self.add(now, &client, 0, subject, check, timers);
        if let Some(target) = self.get_mut(id) {
            target.is_saved = true;
        }
        let key = instance_key(instance);
        self.saved.by_service.entry(service.key.clone()).or_default().insert(key.clone());
        self.saved.instances.insert(id, key);
    }

    /// Returns the service and the address of a saved instance's target, also after the instance has gone.
    pub(crate) fn saved_address(&self, id: TargetId) -> Option<(ServiceKey, Instance)> {
        let (ip, port, cluster) = self.saved.instances.get(&id)?.clone();
        Some((self.get(id)?.service.clone(), Instance { cluster, ..Instance::new(&ip, port) }))
    }

    pub(crate) fn has_saved_targets(&self, service: &ServiceKey) -> bool {
        self.saved.by_service.contains_key(service)
    }
}
