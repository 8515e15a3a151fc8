//! The interface between a rollout and the users of plugins: the service registry and
//! the configuration centre.

use crate::call_input::CallInput;
use crate::plugins::PluginIdentity;
use futures_util::future::BoxFuture;
use muster_core::checks::health::CheckRules;
use muster_core::config::{ConfigKey, ValidatorInput};
use muster_core::naming::{ProbedTargets, ServiceSnapshot};
use muster_core::verdicts::plugin::Settings;
use muster_wasm::{LookupCall, PluginVersion};
use std::sync::Arc;

/// The configurations that validators check.
pub trait RolloutConfigs: Send + Sync {
    /// Returns calls of the validator `name` for a sample of the stored configurations that it is bound to.
    fn validator_inputs<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Vec<ValidatorInput>>;

    /// Returns whether a configuration, or the rules that it is validated against, are a secret now.
    fn is_secret(&self, key: &ConfigKey) -> bool;
}

/// The services and push filters that use plugins.
pub trait RolloutRegistry: Send + Sync {
    /// Waits until the registry has processed the changes committed so far.
    /// Returns `false` if it has stopped.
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

    /// Returns the calls that the filter `name` gets for this node's subscribers, with
    /// their unresolved settings.
    fn filter_calls<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Vec<(Settings, CallInput)>>;

    /// Returns the call of the lookup in use, with its secrets unresolved, if it is the plugin `name`.
    fn lookup_call(&self, name: &str) -> Option<LookupCall>;

    /// Returns whether the last call of the lookup in use has failed.
    fn is_lookup_failing(&self) -> bool;

    /// Checks that a version of the lookup in use lists every connected member, or returns the reason.
    fn check_lookup<'a>(&'a self, version: &'a PluginVersion) -> BoxFuture<'a, Result<(), String>>;

    /// Returns the `[lookup]` section in use, if a switch has replaced the one that the node started with.
    fn switched_lookup(&self) -> Option<Arc<muster_settings::LookupSettings>>;
}
