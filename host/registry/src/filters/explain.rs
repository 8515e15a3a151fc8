//! Explains to an operator why a subscriber receives the instances that it does.

use super::Filters;
use super::evaluate::Narrowed;
use super::subscribers::Who;
use ipnet::IpNet;
use muster_core::naming::{Query, ServiceSnapshot};
use muster_core::plugin::Settings;
use muster_settings::FilterPolicy;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// Why a subscriber sees what it sees: the filter's part.
#[derive(Clone, Debug)]
pub struct FilterExplained {
    /// name of the plugin
    pub plugin: String,
    /// its version
    pub version: String,
    /// which services the filter is bound to
    pub scope: String,
    /// what the plugin is told, without the secrets
    pub settings: Settings,
    /// what holds when it gives no answer
    pub policy: FilterPolicy,
    /// wall time it has
    pub timeout: Duration,
    /// the network of the settings that the subscriber is in
    pub network: Option<IpNet>,
    /// the labels that come with it
    pub labels: BTreeMap<String, String>,
    /// what it answered
    pub narrowed: Narrowed,
}

impl Filters {
    /// The same with everything that led to it; none when no filter is bound to the service.
    pub async fn explain(
        &self,
        snapshot: &Arc<ServiceSnapshot>,
        query: &Query<'_>,
        who: &Who<'_>,
    ) -> Option<FilterExplained> {
        let binding = self.binding(&snapshot.key)?;
        let reader = self.reader(query.clusters, who);
        let labels = reader.subscriber.labels.clone();
        Some(FilterExplained {
            plugin: binding.plugin.clone(),
            version: binding.filter.descriptor().version.clone(),
            scope: binding.describe(),
            settings: binding.shown.clone(),
            policy: binding.policy(),
            timeout: binding.timeout,
            network: self.network(who.ip).map(|network| network.cidr),
            labels,
            narrowed: self.answers(&binding, snapshot, query, [reader].into()).await.pop()?,
        })
    }
}
