//! Finds the targets of a publication: the instances that one client has registered in one service.
//!
//! Most publications have one instance, and store its target themselves. A *batch* has several, as when Dubbo
//! registers 10.0.0.2:20880 and 10.0.0.2:50051 for a service with two protocols. The targets of batches are
//! kept here, so that the other publications need no room for a list.

use super::ProbeScheduler;
use crate::base::ids::{ClientId, ServiceKey, ServiceMap};
use crate::model::instance::Instance;
use crate::naming::TargetId;
use crate::naming::registry::{Publication, Registry, ServiceView};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The instances of a batch in their order, each with its target if it is checked.
pub(crate) type BatchTargets = Vec<(Arc<Instance>, Option<TargetId>)>;

#[derive(Debug, Default)]
pub(super) struct Batches {
    /// Only batches with a target.
    targets: BTreeMap<(ServiceKey, ClientId), BatchTargets>,
    /// The clients whose batch is unchecked only because the check leaves out batches by default. Reports
    /// name such services, because the operator may expect the instances to be checked.
    skipped: ServiceMap<BTreeSet<ClientId>>,
}

/// The targets that a publication had before it changed. Each instance of the new publication claims its
/// previous target, and so keeps its verdicts when other instances join or leave the batch.
pub(in crate::naming) struct PreviousTargets {
    /// The unclaimed target of a publication that had one instance.
    pub single: Option<TargetId>,
    /// The instances of a batch, with their unclaimed targets.
    pub batch: BatchTargets,
    /// The indexes of `batch`, by `ip:port:cluster`.
    positions: BTreeMap<String, usize>,
}

impl PreviousTargets {
    /// Takes the previous target of `instance`, if it had one.
    pub(crate) fn claim(&mut self, instance: &Instance, is_batch: bool) -> Option<TargetId> {
        let single = self.single.take_if(|_| !is_batch);
        single.or_else(|| self.batch.get_mut(*self.positions.get(&instance.metadata_id())?)?.1.take())
    }
}

impl ProbeScheduler {
    /// Returns the instances of a publication, each with its target if it has one.
    pub(crate) fn targets_of<'a, 'p>(
        &'a self,
        service: &ServiceKey,
        client: &ClientId,
        publication: &'p Publication,
    ) -> impl Iterator<Item = (&'p Arc<Instance>, Option<TargetId>)> + use<'a, 'p> {
        let key = publication.is_batch().then(|| (service.clone(), client.clone()));
        let batch = key.and_then(|key| self.batches.targets.get(&key));
        let target = move |position: usize| publication.target.or_else(|| batch?.get(position)?.1);
        publication.instances.iter().enumerate().map(move |(position, instance)| (instance, target(position)))
    }

    /// Returns the instances of a service that have a target, in the same order on every member.
    pub(crate) fn targets_in<'a>(
        &'a self,
        service: ServiceView<'a>,
    ) -> impl Iterator<Item = (&'a Arc<Instance>, TargetId)> {
        let publications = service.entry.into_iter().flat_map(|entry| entry.sorted());
        let all = publications.flat_map(move |(client, one)| self.targets_of(service.key, client, one));
        all.filter_map(|(instance, target)| Some((instance, target?)))
    }

    /// Takes the targets of a batch that has ended or changed.
    pub(crate) fn take_batch(&mut self, service: &ServiceKey, client: &ClientId) -> BatchTargets {
        self.batches.targets.remove(&(service.clone(), client.clone())).unwrap_or_default()
    }

    /// Takes the targets of a publication that has changed. [`Self::store_targets`] puts them back.
    pub(crate) fn take_targets(
        &mut self,
        service: &ServiceKey,
        client: &ClientId,
        publication: &Publication,
    ) -> PreviousTargets {
        let batch = self.take_batch(service, client);
        let positions = batch.iter().enumerate().map(|(at, (one, _))| (one.metadata_id(), at)).collect();
        PreviousTargets { single: publication.target, batch, positions }
    }

    /// Records that the instance of a target has moved to `position` in its batch.
    pub(crate) fn set_position(&mut self, id: TargetId, position: usize) {
        if let Some(target) = self.get_mut(id) {
            target.position = position;
        }
    }

    /// Stores the targets of all instances of a publication.
    pub(crate) fn store_targets(
        &mut self,
        registry: &mut Registry,
        service: &ServiceKey,
        client: &ClientId,
        mut targets: BatchTargets,
    ) {
        let Some(publication) = registry.publication(client, service) else { return };
        publication.target = targets.pop_if(|_| !publication.is_batch()).and_then(|(_, target)| target);
        if targets.iter().any(|(_, target)| target.is_some()) {
            self.batches.targets.insert((service.clone(), client.clone()), targets);
        }
    }

    /// Stores a new target in the place of the target that its instance had.
    pub(crate) fn store_replacement(&mut self, registry: &mut Registry, id: TargetId) {
        let Some(target) = self.get(id) else { return };
        let position = target.position;
        let key = (target.service.clone(), target.client.clone());
        if let Some((_, stored)) = self.batches.targets.get_mut(&key).and_then(|all| all.get_mut(position)) {
            *stored = Some(id);
        } else if let Some(publication) = registry.publication(&key.1, &key.0) {
            publication.target = Some(id);
        }
    }

    /// Returns whether a batch of the service is unchecked only because its check leaves out batches by
    /// default.
    pub(crate) fn has_skipped_batch(&self, service: &ServiceKey) -> bool {
        self.batches.skipped.contains_key(service)
    }

    /// Records whether a batch is left out. Returns whether that changes [`Self::has_skipped_batch`].
    pub(crate) fn set_skipped(&mut self, service: &ServiceKey, client: &ClientId, is_skipped: bool) -> bool {
        let before = self.has_skipped_batch(service);
        let skipped = &mut self.batches.skipped;
        if is_skipped {
            skipped.entry(service.clone()).or_default().insert(client.clone());
        } else if skipped.get_mut(service).is_some_and(|all| all.remove(client) && all.is_empty()) {
            skipped.remove(service);
        }
        before != self.has_skipped_batch(service)
    }
}
