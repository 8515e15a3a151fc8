//! The bindings and subscriber labels of this node's settings.

use super::binding::{ActiveBinding, bind, validate_settings};
use super::{FilterError, LabelledNetwork, PushFilters};
use muster_settings::plugin_secrets::SecretStore;
use muster_settings::{FilterSettings, SubscriberSettings};
use muster_wasm::PluginHost;
use std::sync::Arc;

/// Validated `[[filter]]` and `[[subscriber]]` settings.
#[derive(Default)]
pub struct LocalFilters {
    pub(super) bindings: Vec<Arc<ActiveBinding>>,
    pub(super) networks: Vec<LabelledNetwork>,
}

impl LocalFilters {
    /// Validates the configured filters and binds them to their plugins.
    ///
    /// # Errors
    /// Returns the [`FilterError`] of the first unusable filter.
    pub async fn load(
        host: &PluginHost,
        secrets: &SecretStore,
        filters: &[FilterSettings],
        subscribers: &[SubscriberSettings],
    ) -> Result<Self, FilterError> {
        let mut bindings = Vec::new();
        for filter in filters {
            validate_settings(host, filter).await?;
            bindings.push(Arc::new(bind(host, secrets, filter)?));
        }
        let network = |item: &SubscriberSettings| LabelledNetwork {
            cidr: item.cidr,
            labels: item.labels.clone(),
            is_cluster_wide: false,
        };
        Ok(Self { bindings, networks: subscribers.iter().map(network).collect() })
    }
}

impl PushFilters {
    /// Replaces the local bindings and labels. They take effect when the cluster-wide ones are next set.
    ///
    /// A binding that has not changed is kept with its cached and last good results, and causes no push.
    pub(super) fn set_local(&self, mut local: LocalFilters) {
        let mut previous = self.0.local.load().bindings.clone();
        for binding in &mut local.bindings {
            // The first binding of a scope applies, so those of one scope are paired in order.
            let Some(index) = previous.iter().position(|old| old.scope == binding.scope) else { continue };
            let old = previous.remove(index);
            if old.is_equivalent(binding) && old.configured_settings == binding.configured_settings {
                *binding = old;
            }
        }
        self.0.local.store(Arc::new(local));
    }
}
