//! Connects plugin rollouts to the services and push filters of this node.

use crate::filters::{FilterBinder, count_selected, covers, to_filter_settings};
use crate::naming::PublishedServices;
use futures_util::future::BoxFuture;
use muster_core::health::{CheckRules, ServiceScope};
use muster_core::naming::ServiceSnapshot;
use muster_core::plugin::Settings;
use muster_rollout::RolloutRegistry;
use muster_rollout::plugins::PluginIdentity;
use muster_wasm::PluginVersion;
use std::sync::Arc;

/// The [`RolloutRegistry`] of a running node.
#[derive(Debug)]
pub struct RolloutTarget {
    /// The current snapshots of all services.
    pub published: Arc<PublishedServices>,
    /// The filter bindings, and the handle of the naming state.
    pub binder: FilterBinder,
}

impl RolloutRegistry for RolloutTarget {
    fn sync(&self) -> BoxFuture<'_, bool> {
        Box::pin(async { self.binder.naming.step(|_, _| ()).await.is_ok() })
    }

    fn services(&self, scope: &ServiceScope) -> Vec<Arc<ServiceSnapshot>> {
        let snapshots = self.published.all().into_iter().map(|service| service.snapshot.clone());
        snapshots.filter(|snapshot| covers(scope, &snapshot.key)).collect()
    }

    fn check_rules(&self) -> &CheckRules {
        self.published.check_rules()
    }

    fn cluster_filters(&self) -> Vec<muster_settings::FilterSettings> {
        self.binder
            .desired
            .filter_bindings()
            .into_iter()
            .filter_map(|(plugin, bound)| to_filter_settings(&plugin, bound).ok())
            .collect()
    }

    fn clear_filter_cache(&self) {
        self.binder.filters.clear_cache();
    }

    fn rebind_filters(&self) -> BoxFuture<'_, ()> {
        Box::pin(self.binder.sync_bindings())
    }

    fn push_filtered_lists<'a>(&'a self, plugin: &'a PluginIdentity) -> BoxFuture<'a, ()> {
        Box::pin(self.binder.push_filtered_lists(plugin))
    }

    fn count_selected<'a>(
        &'a self,
        version: &'a PluginVersion,
        service: &'a ServiceSnapshot,
        settings: &'a Arc<Settings>,
    ) -> BoxFuture<'a, Option<usize>> {
        Box::pin(count_selected(version, service, settings))
    }
}
