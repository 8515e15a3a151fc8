//! The snapshots that readers see: one per service, replaced atomically and read without locking the naming
//! state.

use super::dns_names::{NameIndex, NameMatch};
use super::sorted_keys::SortedKeys;
use super::updates::ServiceUpdates;
use crate::encoded::EncodedLists;
use arc_swap::ArcSwap;
use dashmap::DashMap;
use muster_core::ServiceKey;
use muster_core::base::ids::{PassThroughHasher, ServiceKeySet};
use muster_core::checks::health::CheckRules;
use muster_core::model::host_drain::HostDrains;
use muster_core::naming::ServiceSnapshot;
use muster_core::sites::Evacuation;
use parking_lot::{Mutex, MutexGuard, RwLock};
use std::collections::{BTreeMap, BTreeSet};
use std::hash::BuildHasherDefault;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use tokio::sync::watch;

/// Maximum number of changed services that wait to be stored, as they do while the disk hangs.
/// Beyond it, all count as changed.
const MAX_UNSAVED: usize = 250_000;

/// All services of this node.
#[derive(Debug, Default)]
pub struct PublishedServices {
    services: DashMap<ServiceKey, Arc<PublishedService>, BuildHasherDefault<PassThroughHasher>>,
    namespaces: Mutex<BTreeMap<String, NamespaceIndex>>,
    /// Present if the DNS interface is on.
    dns_names: OnceLock<RwLock<NameIndex>>,
    /// The services that have changed since they were last stored; `None` means all.
    unsaved: Mutex<Option<ServiceKeySet>>,
    check_rules: ArcSwap<CheckRules>,
    evacuations: ArcSwap<Vec<Evacuation>>,
    host_drains: ArcSwap<HostDrains>,
    site_reads: watch::Sender<()>,
    updates: ServiceUpdates,
    is_reloading: AtomicBool,
}

/// The services of one namespace, sorted by group and name. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub(crate) struct NamespaceIndex {
    pub(crate) all: SortedKeys,
    pub(crate) with_instances: SortedKeys,
}

/// A snapshot with its cached encodings.
#[derive(Debug)]
pub struct PublishedService {
    /// The service.
    pub snapshot: Arc<ServiceSnapshot>,
    /// Its encoded lists.
    pub lists: EncodedLists,
}

impl PublishedService {
    /// Wraps a snapshot with an empty cache.
    pub fn new(snapshot: Arc<ServiceSnapshot>) -> Self {
        Self { snapshot, lists: EncodedLists::default() }
    }
}

impl PublishedServices {
    /// Returns whether the lists are from before a long suspension, and are being replaced.
    pub fn is_reloading(&self) -> bool {
        self.is_reloading.load(Ordering::Relaxed)
    }

    pub(super) fn set_reloading(&self, is_reloading: bool) {
        self.is_reloading.store(is_reloading, Ordering::Relaxed);
    }

    /// Creates an empty set of services, whose checks follow `check_rules`.
    pub fn new(check_rules: CheckRules) -> Self {
        Self { check_rules: ArcSwap::from_pointee(check_rules), ..Self::default() }
    }

    /// Returns the rules that select the check of a service cluster.
    pub fn check_rules(&self) -> Arc<CheckRules> {
        self.check_rules.load_full()
    }

    /// Replaces those rules.
    pub(crate) fn set_check_rules(&self, rules: Arc<CheckRules>) {
        self.check_rules.store(rules);
    }

    /// Returns the evacuations, sorted by scope.
    pub fn evacuations(&self) -> Arc<Vec<Evacuation>> {
        self.evacuations.load_full()
    }

    /// Returns the drains of hosts.
    pub fn host_drains(&self) -> Arc<HostDrains> {
        self.host_drains.load_full()
    }

    pub(super) fn set_host_drains(&self, drains: Arc<HostDrains>) {
        self.host_drains.store(drains);
    }

    pub(super) fn set_evacuations(&self, evacuations: Arc<Vec<Evacuation>>) {
        self.evacuations.store(evacuations);
    }

    /// Returns a receiver that changes whenever the other sites must be read at once.
    pub fn site_reads(&self) -> watch::Receiver<()> {
        self.site_reads.subscribe()
    }

    pub(super) fn request_site_reads(&self) {
        self.site_reads.send_replace(());
    }

    /// Returns the current snapshot of a service.
    pub fn get(&self, key: &ServiceKey) -> Option<Arc<PublishedService>> {
        self.services.get(key).map(|entry| entry.value().clone())
    }

    /// Like [`Self::get`], but not a service that only other sites have.
    pub fn get_own(&self, key: &ServiceKey) -> Option<Arc<PublishedService>> {
        self.get(key).filter(|service| service.snapshot.exists_here())
    }

    /// Returns the snapshots that are selected, unordered. It must not block.
    pub fn snapshots(&self, is_selected: impl Fn(&ServiceSnapshot) -> bool) -> Vec<Arc<ServiceSnapshot>> {
        let selected = self.services.iter().filter(|entry| is_selected(&entry.snapshot));
        selected.map(|entry| entry.snapshot.clone()).collect()
    }

    /// Returns all services, unordered.
    pub fn all(&self) -> Vec<Arc<PublishedService>> {
        self.services.iter().map(|entry| entry.value().clone()).collect()
    }

    /// Returns the keys of all services, unordered.
    pub fn keys(&self) -> Vec<ServiceKey> {
        self.services.iter().map(|entry| entry.key().clone()).collect()
    }

    /// Returns whether any service is ephemeral.
    pub(crate) fn has_ephemeral(&self) -> bool {
        self.services.iter().any(|entry| entry.snapshot.ephemeral && entry.snapshot.exists_here())
    }

    /// Returns the current index of a namespace.
    pub(crate) fn index(&self, namespace: &str) -> NamespaceIndex {
        self.lock_index().get(namespace).cloned().unwrap_or_default()
    }

    /// Returns the namespaces that have services.
    pub fn namespaces(&self) -> BTreeSet<String> {
        self.lock_index().keys().cloned().collect()
    }

    /// Like [`Self::namespaces`], without those whose services only other sites have.
    pub fn own_namespaces(&self) -> BTreeSet<String> {
        let mut all = self.namespaces();
        all.retain(|namespace| self.index(namespace).all.iter().any(|key| self.get_own(key).is_some()));
        all
    }

    /// Returns the number of services in a namespace, without the empty ones that only await their expiry.
    pub fn count_lasting(&self, namespace: &str) -> usize {
        let is_lasting = |service: &Arc<PublishedService>| {
            let ServiceSnapshot { instances, metadata, .. } = &*service.snapshot;
            !instances.is_empty() || metadata.as_ref().is_some_and(|stored| stored.is_kept())
        };
        self.index(namespace).all.iter().filter_map(|key| self.get(key)).filter(is_lasting).count()
    }

    /// Returns the services that have changed since the last call, or `None` if any may have.
    pub(crate) fn take_unsaved(&self) -> Option<ServiceKeySet> {
        self.unsaved.lock().replace(ServiceKeySet::default())
    }

    fn mark_unsaved(&self, key: &ServiceKey) {
        self.unsaved.lock().take_if(|unsaved| unsaved.insert(key.clone()) && unsaved.len() > MAX_UNSAVED);
    }

    /// Returns the changes that events are derived from.
    pub const fn updates(&self) -> &ServiceUpdates {
        &self.updates
    }

    /// Returns the number of services.
    pub fn len(&self) -> usize {
        self.services.len()
    }

    /// Returns whether there are no services.
    pub fn is_empty(&self) -> bool {
        self.services.is_empty()
    }

    /// Returns the previous snapshot.
    pub(crate) fn publish(&self, snapshot: Arc<ServiceSnapshot>) -> Option<Arc<ServiceSnapshot>> {
        let key = snapshot.key.clone();
        let fill =
            |snapshot: &ServiceSnapshot| (!snapshot.instances.is_empty(), snapshot.has_instances_anywhere());
        let (has_own, has_any) = fill(&snapshot);
        let previous = self.services.insert(key.clone(), Arc::new(PublishedService::new(snapshot)));
        let previous = previous.map(|previous| previous.snapshot.clone());
        let before = previous.as_deref().map(fill);
        if before != Some((has_own, has_any)) {
            self.update_index(&key, true, has_own);
            self.update_dns_names(&key, before.map(|(_, had_any)| had_any), Some(has_any));
        }
        self.mark_unsaved(&key);
        previous
    }

    /// Returns the previous snapshot.
    pub(crate) fn remove(&self, key: &ServiceKey) -> Option<Arc<ServiceSnapshot>> {
        self.update_index(key, false, false);
        let previous = self.services.remove(key).map(|(_, previous)| previous.snapshot.clone());
        self.update_dns_names(key, previous.as_deref().map(ServiceSnapshot::has_instances_anywhere), None);
        self.mark_unsaved(key);
        previous
    }

    /// Indexes the DNS names of the services that are published from now on, in `namespaces` or in all.
    pub fn index_dns_names(&self, domain: String, namespaces: Option<BTreeSet<String>>) {
        self.dns_names.get_or_init(|| RwLock::new(NameIndex::new(domain, namespaces)));
    }

    /// Looks up the lower-case labels below the DNS zone.
    pub fn find_dns_name(&self, labels: &[String]) -> NameMatch {
        let Some(names) = self.dns_names.get() else { return NameMatch::Missing };
        names.read().find(labels)
    }

    /// Returns the name to show for a service, if it is served over DNS.
    pub(crate) fn dns_name(&self, key: &ServiceKey) -> Option<String> {
        self.dns_names.get()?.read().name_of(key)
    }

    fn update_dns_names(&self, key: &ServiceKey, before: Option<bool>, after: Option<bool>) {
        if let Some(names) = self.dns_names.get() {
            names.write().update(key, before, after);
        }
    }

    fn update_index(&self, key: &ServiceKey, exists: bool, has_instances: bool) {
        let mut namespaces = self.lock_index();
        let index = namespaces.entry(key.namespace().to_owned()).or_default();
        index.all.set(key, exists);
        index.with_instances.set(key, has_instances);
        if index.all.is_empty() {
            namespaces.remove(key.namespace());
        }
    }

    fn lock_index(&self) -> MutexGuard<'_, BTreeMap<String, NamespaceIndex>> {
        self.namespaces.lock()
    }
}
