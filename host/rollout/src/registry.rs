//! The interface between a rollout and the users of plugins: the service registry and the configuration centre.

use crate::plugins::PluginIdentity;
use futures_util::future::BoxFuture;
use muster_core::config::ValidatorInput;
use muster_core::health::CheckRules;
use muster_core::naming::{ProbedTargets, ServiceSnapshot};
use muster_core::rollout::Comparison;
use muster_wasm::PluginVersion;
use std::sync::Arc;

/// The configurations that validators check.
pub trait RolloutConfigs: Send + Sync {
    /// Returns calls of the validator `name` for a sample of the stored configurations that it is bound to.
    fn validator_inputs<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Vec<ValidatorInput>>;
}

/// The services and push filters that use plugins.
pub trait RolloutRegistry: Send + Sync {
    /// Waits until the registry has processed the changes committed so far. Returns `false` if it has stopped.
    fn sync(&self) -> BoxFuture<'_, bool>;

    /// Returns the current snapshots of all services.
    fn services(&self) -> Vec<Arc<ServiceSnapshot>>;

    /// Returns the targets that this node probes with the health check `name`.
    fn probed_targets<'a>(&'a self, name: &'a str) -> BoxFuture<'a, ProbedTargets>;

    /// Returns the rules that select the check of a service cluster.
    fn check_rules(&self) -> Arc<CheckRules>;

    /// Returns the valid filter bindings that were made through the API.
    fn cluster_filters(&self) -> Vec<muster_settings::FilterSettings>;

    /// Discards the cached results of all filters.
    fn clear_filter_cache(&self);

    /// Applies the current cluster-wide filter bindings.
    fn rebind_filters(&self) -> BoxFuture<'_, ()>;

    /// Sends the lists that `plugin` filters to their subscribers again, or polls it if it is the lookup.
    fn push_filtered_lists<'a>(&'a self, plugin: &'a PluginIdentity) -> BoxFuture<'a, ()>;

    /// Compares the instances that two versions of a filter select for this node's subscribers. Returns an
    /// error if the candidate fails where the active version does not.
    fn compare_filters<'a>(
        &'a self,
        candidate: &'a PluginVersion,
        active: &'a PluginVersion,
    ) -> BoxFuture<'a, Result<Comparison, String>>;

    /// Like [`RolloutRegistry::compare_filters`], for the members that two versions of a lookup find.
    fn compare_lookups<'a>(
        &'a self,
        candidate: &'a PluginVersion,
        active: &'a PluginVersion,
    ) -> BoxFuture<'a, Result<Comparison, String>>;
}
