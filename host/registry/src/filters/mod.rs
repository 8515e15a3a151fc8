//! Push filters: their bindings to services, and a cache of their results.
//!
//! A filter is called once per snapshot and class of subscriber. The host records which subscriber attributes
//! the filter read, and reuses the result for every subscriber with the same values.

mod binder;
mod binding;
mod cache;
mod error;
mod evaluate;
mod explain;
mod last_results;
mod local;
mod retries;
mod rollout;
mod subscribers;

pub(crate) use binder::BindError;
pub use binder::FilterBinder;
pub use error::FilterError;
pub use evaluate::{FILTER_BATCH_SIZE, FilterOutcome, FilterResult};
pub use explain::FilterExplanation;
pub use local::LocalFilters;
pub use rollout::current_calls;
pub use subscribers::{LabelledNetwork, SubscriberInfo};

use arc_swap::ArcSwap;
use binding::ActiveBinding;
use cache::{CachedList, ListKey};
use last_results::LastResults;
use muster_base::clock::Clock;
use muster_core::persist::Labels;
use muster_rollout::ActiveTrials;
use muster_rollout::plugin_failures::PluginFailures;
use muster_settings as settings;
use muster_settings::plugin_secrets::SecretStore;
use muster_wasm::PluginHost;
use parking_lot::Mutex;
use retries::FilterRetries;
use std::collections::HashMap;
use std::sync::{Arc, OnceLock};

/// The filters of this node. Cheap to clone.
#[derive(Clone, Default)]
pub struct PushFilters(Arc<FiltersInner>);

#[derive(Default)]
struct FiltersInner {
    /// Most specific scope first; for equal scopes, cluster-wide bindings first.
    bindings: ArcSwap<Vec<Arc<ActiveBinding>>>,
    /// Longest prefix first; for equal prefixes, cluster-wide labels first.
    networks: ArcSwap<Vec<LabelledNetwork>>,
    /// Bindings and networks from this node's settings.
    local: ArcSwap<LocalFilters>,
    cache: Mutex<HashMap<ListKey, Arc<CachedList>>>,
    last_results: Mutex<LastResults>,
    retries: Mutex<FilterRetries>,
    failures: OnceLock<(PluginFailures, Clock)>,
    trials: OnceLock<ActiveTrials>,
}

impl std::fmt::Debug for PushFilters {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("PushFilters").field("bindings", &self.0.bindings.load().len()).finish_non_exhaustive()
    }
}

impl PushFilters {
    /// Validates the configured filters and binds them to their plugins.
    ///
    /// # Errors
    /// Returns the [`FilterError`] of the first unusable filter.
    pub async fn load(
        host: &PluginHost,
        secrets: &SecretStore,
        filters: &[settings::FilterSettings],
        subscribers: &[settings::SubscriberSettings],
    ) -> Result<Self, FilterError> {
        let local = LocalFilters::load(host, secrets, filters, subscribers).await?;
        let filters = Self::default();
        filters.set_local(local);
        filters.set_cluster_bindings(Vec::new());
        filters.set_cluster_labels(&Labels::new());
        Ok(filters)
    }

    /// Lets rollouts keep and supervise the calls of filters. Only the first call has an effect.
    pub fn follow_trials(&self, trials: ActiveTrials) {
        self.0.trials.get_or_init(|| trials);
    }

    /// Records failed calls in `failures` from now on. Only the first call has an effect.
    pub fn report_failures(&self, failures: PluginFailures, clock: Clock) {
        self.0.failures.get_or_init(|| (failures, clock));
    }
}

fn lock<T>(mutex: &Mutex<T>) -> parking_lot::MutexGuard<'_, T> {
    mutex.lock()
}

#[cfg(test)]
mod tests;
