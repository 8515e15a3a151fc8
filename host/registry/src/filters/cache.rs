//! Caches the input of a filter and its results, per instance list.

use super::binding::Binding;
use super::candidates::SnapshotCandidates;
use super::subscribers::Reader;
use super::{Filters, lock};
use crate::encoded::Which;
use muster_core::ServiceKey;
use muster_core::naming::{Query, ServiceSnapshot};
use muster_wasm::{Asked, FilterSubscriber};
use std::sync::{Arc, Mutex};

/// Maximum number of lists with cached columns and results. When it is reached, the cache is cleared.
const KEPT_LISTS: usize = 1_024;

/// Maximum number of cached results per list, one per class of subscriber.
const KEPT_ANSWERS: usize = 64;

/// Identifies a list: service, requested clusters, and the healthy-only flag.
pub(super) type ListKey = (ServiceKey, String, bool);

pub(super) struct List {
    pub(super) revision: u64,
    /// The binding that produced the results.
    pub(super) binding: Arc<Binding>,
    pub(super) candidates: Arc<SnapshotCandidates>,
    pub(super) answers: Mutex<Vec<(Asked, Which)>>,
}

impl List {
    pub(super) fn known(&self, subscriber: &FilterSubscriber) -> Option<(Asked, Which)> {
        let answers = lock(&self.answers);
        answers.iter().find(|(asked, _)| asked.same_for(subscriber)).cloned()
    }

    pub(super) fn remember(&self, asked: Asked, answer: Which) {
        let mut answers = lock(&self.answers);
        if answers.len() >= KEPT_ANSWERS {
            answers.clear();
        }
        answers.push((asked, answer));
    }
}

impl Filters {
    /// Clears the cached results, after a filter's version has changed.
    pub(crate) fn forget(&self) {
        lock(&self.0.memo).clear();
    }

    pub(super) fn list(
        &self,
        binding: &Arc<Binding>,
        snapshot: &ServiceSnapshot,
        query: &Query<'_>,
        reader: &Reader,
    ) -> (ListKey, Arc<List>) {
        let key = (snapshot.key.clone(), reader.clusters.clone(), query.healthy_only);
        let is_it =
            |list: &&Arc<List>| list.revision == snapshot.revision && Arc::ptr_eq(&list.binding, binding);
        let known = lock(&self.0.memo).get(&key).filter(is_it).cloned();
        if let Some(list) = known {
            return (key, list);
        }
        let selected = snapshot.select(&Query { clusters: &reader.clusters, ..*query });
        let candidates = SnapshotCandidates::new(snapshot.key.clone(), selected.instances);
        let list = Arc::new(List {
            revision: snapshot.revision,
            binding: Arc::clone(binding),
            candidates: Arc::new(candidates),
            answers: Mutex::default(),
        });
        let mut memo = lock(&self.0.memo);
        if memo.len() >= KEPT_LISTS {
            memo.clear();
        }
        memo.insert(key.clone(), list.clone());
        (key, list)
    }
}
