//! Connects plugin rollouts to the services, push filters and member lookup of this node.

use futures_util::future::BoxFuture;
use muster_cluster::MemberList;
use muster_core::checks::health::CheckRules;
use muster_core::naming::{ProbedTargets, ServiceSnapshot};
use muster_core::verdicts::plugin::{PluginKind, Settings};
use muster_lookup::ActiveLookup;
use muster_protocols::grpc::GrpcServer;
use muster_registry::filters::{FilterBinder, current_calls};
use muster_registry::naming::{NamingError, PublishedServices};
use muster_rollout::plugin_failures::PluginFailures;
use muster_rollout::plugins::PluginIdentity;
use muster_rollout::{CallInput, RolloutRegistry};
use muster_wasm::{LookupCall, PluginVersion};
use std::sync::Arc;
use std::time::Duration;

const OVERLOAD_DELAY: Duration = Duration::from_secs(1);

/// The [`RolloutRegistry`] of a running node.
pub(super) struct RolloutTarget {
    /// The current snapshots of all services.
    pub(super) published: Arc<PublishedServices>,
    /// The filter bindings, and the handle of the naming state.
    pub(super) binder: FilterBinder,
    /// The connections of subscribers, for their labels.
    pub(super) grpc: Arc<GrpcServer>,
    /// The member lookup.
    pub(super) lookup: ActiveLookup,
    /// The failures of the lookup, among others.
    pub(super) failures: PluginFailures,
    /// The members that it has found, and those of the Raft group.
    pub(super) members: MemberList,
}

impl RolloutRegistry for RolloutTarget {
    fn sync(&self) -> BoxFuture<'_, bool> {
        Box::pin(async { self.binder.naming.step(|_, _| ()).await.is_ok() })
    }

    fn services(&self) -> Vec<Arc<ServiceSnapshot>> {
        self.published.all().into_iter().map(|service| service.snapshot.clone()).collect()
    }

    fn probed_targets<'a>(&'a self, name: &'a str) -> BoxFuture<'a, ProbedTargets> {
        Box::pin(async move {
            loop {
                let name = name.to_owned();
                match self.binder.naming.step(move |naming, _| naming.probed_targets(&name)).await {
                    Err(NamingError::Overloaded) => tokio::time::sleep(OVERLOAD_DELAY).await,
                    result => return result.unwrap_or_default(),
                }
            }
        })
    }

    fn check_rules(&self) -> Arc<CheckRules> {
        self.published.check_rules()
    }

    fn cluster_filters(&self) -> Vec<muster_settings::FilterSettings> {
        self.binder.cluster_filters()
    }

    fn clear_filter_cache(&self) {
        self.binder.filters.clear_cache();
    }

    fn rebind_filters(&self) -> BoxFuture<'_, ()> {
        Box::pin(self.binder.sync_bindings())
    }

    fn push_filtered_lists<'a>(&'a self, plugin: &'a PluginIdentity) -> BoxFuture<'a, ()> {
        if plugin.0 == PluginKind::MemberLookup {
            self.lookup.refresh(&plugin.1);
        }
        Box::pin(self.binder.push_filtered_lists(plugin))
    }

    fn filter_calls<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Vec<(Settings, CallInput)>> {
        Box::pin(current_calls(name, &self.binder, &self.grpc))
    }

    fn lookup_call(&self, name: &str) -> Option<LookupCall> {
        self.lookup.call(name)
    }

    fn is_lookup_failing(&self) -> bool {
        self.failures.is_lookup_failing()
    }

    fn check_lookup<'a>(&'a self, version: &'a PluginVersion) -> BoxFuture<'a, Result<(), String>> {
        Box::pin(self.lookup.check_version(version, &self.members))
    }

    fn switched_lookup(&self) -> Option<Arc<muster_settings::LookupSettings>> {
        self.lookup.switched()
    }
}
