//! Connects plugin rollouts to the services and push filters of this node.

use crate::filters::{Binder, covers, filter, left_by};
use crate::naming::Published;
use futures_util::future::BoxFuture;
use muster_core::health::Scope;
use muster_core::naming::ServiceSnapshot;
use muster_core::plugin::Settings;
use muster_rollout::Registry;
use muster_rollout::plugins::Identity;
use muster_wasm::PluginVersion;
use std::sync::Arc;

/// The [`Registry`] of a running node.
#[derive(Debug)]
pub struct RolloutTarget {
    /// The current snapshots of all services.
    pub published: Arc<Published>,
    /// The filter bindings, and the handle of the naming state.
    pub binder: Binder,
}

impl Registry for RolloutTarget {
    fn sync(&self) -> BoxFuture<'_, bool> {
        Box::pin(async { self.binder.naming.step(|_, _| ()).await.is_ok() })
    }

    fn services(&self, scope: &Scope) -> Vec<Arc<ServiceSnapshot>> {
        let snapshots = self.published.all().into_iter().map(|service| service.snapshot.clone());
        snapshots.filter(|snapshot| covers(scope, &snapshot.key)).collect()
    }

    fn cluster_filters(&self) -> Vec<muster_settings::Filter> {
        self.binder
            .agreed
            .bound()
            .into_iter()
            .filter_map(|(plugin, bound)| filter(&plugin, bound).ok())
            .collect()
    }

    fn clear_filter_cache(&self) {
        self.binder.filters.forget();
    }

    fn rebind_filters(&self) -> BoxFuture<'_, ()> {
        Box::pin(self.binder.follow())
    }

    fn push_filtered_lists<'a>(&'a self, plugin: &'a Identity) -> BoxFuture<'a, ()> {
        Box::pin(self.binder.push_again(plugin))
    }

    fn count_selected<'a>(
        &'a self,
        version: &'a PluginVersion,
        service: &'a ServiceSnapshot,
        settings: &'a Arc<Settings>,
    ) -> BoxFuture<'a, Option<usize>> {
        Box::pin(left_by(version, service, settings))
    }
}
