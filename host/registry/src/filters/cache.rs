//! Caches the input of a filter and its results, per instance list.

use super::binding::ActiveBinding;
use super::subscribers::ListRecipient;
use super::{PushFilters, lock};
use crate::encoded::InstanceIndices;
use muster_core::ServiceKey;
use muster_core::naming::{FilterInput, InstanceQuery, ServiceSnapshot};
use muster_wasm::{FilterSubscriber, SnapshotCandidates, SubscriberReads};
use parking_lot::Mutex;
use std::sync::Arc;

/// Maximum number of lists with cached columns and results. When it is reached, the cache is cleared.
const MAX_CACHED_LISTS: usize = 1_024;

/// Maximum number of cached results per list, one per class of subscriber.
const MAX_CACHED_RESULTS: usize = 64;

/// Identifies a list: service, requested clusters, and the healthy-only flag.
pub(super) type ListKey = (ServiceKey, String, bool);

pub(super) struct CachedList {
    pub(super) revision: u64,
    /// The binding that produced the results.
    pub(super) binding: Arc<ActiveBinding>,
    /// The query's result, which the indices of `results` refer to.
    pub(super) candidates: Arc<SnapshotCandidates>,
    /// The list with the failing instances, if the result omits any. The filter gets this one first.
    pub(super) with_failing: Option<(Arc<SnapshotCandidates>, FilterInput)>,
    pub(super) results: Mutex<Vec<(SubscriberReads, InstanceIndices)>>,
}

impl CachedList {
    pub(super) fn get(&self, subscriber: &FilterSubscriber) -> Option<(SubscriberReads, InstanceIndices)> {
        let results = lock(&self.results);
        results.iter().find(|(inputs, _)| inputs.matches(subscriber)).cloned()
    }

    pub(super) fn insert(&self, inputs: SubscriberReads, result: InstanceIndices) {
        let mut results = lock(&self.results);
        if results.len() >= MAX_CACHED_RESULTS {
            results.clear();
        }
        results.push((inputs, result));
    }
}

impl PushFilters {
    /// Clears the cached results, after a filter's version has changed.
    pub fn clear_cache(&self) {
        lock(&self.0.cache).clear();
    }

    pub(super) fn list(
        &self,
        binding: &Arc<ActiveBinding>,
        snapshot: &ServiceSnapshot,
        query: &InstanceQuery<'_>,
        recipient: &ListRecipient,
    ) -> (ListKey, Arc<CachedList>) {
        let key = (snapshot.key.clone(), recipient.clusters.clone(), query.healthy_only);
        let matches = |list: &&Arc<CachedList>| {
            list.revision == snapshot.revision && Arc::ptr_eq(&list.binding, binding)
        };
        let cached = lock(&self.0.cache).get(&key).filter(matches).cloned();
        if let Some(list) = cached {
            return (key, list);
        }
        let query = InstanceQuery { clusters: &recipient.clusters, ..*query };
        let view = |instances| Arc::new(SnapshotCandidates::new(snapshot.key.clone(), instances));
        let input = snapshot.filter_input(&query);
        let (listed, with_failing) = if input.has_omitted() {
            let selected = snapshot.select(&query).instances;
            let listed = selected.iter().map(|one| one.rendered().clone()).collect();
            (listed, Some((view(input.instances.clone()), input)))
        } else {
            (input.instances, None)
        };
        let list = Arc::new(CachedList {
            revision: snapshot.revision,
            binding: Arc::clone(binding),
            candidates: view(listed),
            with_failing,
            results: Mutex::default(),
        });
        let mut cache = lock(&self.0.cache);
        if cache.len() >= MAX_CACHED_LISTS {
            cache.clear();
        }
        cache.insert(key.clone(), list.clone());
        (key, list)
    }
}
