//! The targets of instances that a client registers together, as Dubbo does for a service
//! with several protocols.
//!
//! They are kept apart from the publications, most of which have one instance and no room for a list.

use crate::base::ids::{ClientId, ServiceKey, ServiceMap};
use crate::model::instance::Instance;
use crate::naming::TargetId;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The instances of a batch in their order, each with its target if it is checked.
pub(super) type BatchTargets = Vec<(Arc<Instance>, Option<TargetId>)>;

#[derive(Debug, Default)]
pub(super) struct Batches {
    /// Only batches with a target.
    targets: BTreeMap<(ServiceKey, ClientId), BatchTargets>,
    /// The clients whose batch a check leaves out without having been told to.
    skipped: ServiceMap<BTreeSet<ClientId>>,
}

impl Batches {
    pub(super) fn get(&self, service: &ServiceKey, client: &ClientId) -> Option<&BatchTargets> {
        self.targets.get(&(service.clone(), client.clone()))
    }

    pub(super) fn get_mut(&mut self, service: &ServiceKey, client: &ClientId) -> Option<&mut BatchTargets> {
        self.targets.get_mut(&(service.clone(), client.clone()))
    }

    pub(super) fn take(&mut self, service: &ServiceKey, client: &ClientId) -> BatchTargets {
        self.targets.remove(&(service.clone(), client.clone())).unwrap_or_default()
    }

    pub(super) fn insert(&mut self, service: &ServiceKey, client: &ClientId, targets: BatchTargets) {
        if targets.iter().any(|(_, target)| target.is_some()) {
            self.targets.insert((service.clone(), client.clone()), targets);
        }
    }

    pub(super) fn has_skipped(&self, service: &ServiceKey) -> bool {
        self.skipped.contains_key(service)
    }

    /// Records whether a batch is left out. Returns whether that changes [`Self::has_skipped`].
    pub(super) fn set_skipped(&mut self, service: &ServiceKey, client: &ClientId, is_skipped: bool) -> bool {
        let before = self.has_skipped(service);
        if is_skipped {
            self.skipped.entry(service.clone()).or_default().insert(client.clone());
        } else if self.skipped.get_mut(service).is_some_and(|all| all.remove(client) && all.is_empty()) {
            self.skipped.remove(service);
        }
        before != self.has_skipped(service)
    }
}
