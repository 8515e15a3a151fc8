//! Explains to an operator why a subscriber receives the instances that it does.

use super::PushFilters;
use super::evaluate::FilterResult;
use super::subscribers::SubscriberInfo;
use ipnet::IpNet;
use muster_core::naming::{InstanceQuery, ServiceSnapshot};
use muster_core::verdicts::plugin::Settings;
use muster_settings::FilterPolicy;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// Explains a filter's effect on the list of one subscriber.
#[derive(Clone, Debug)]
pub struct FilterExplanation {
    /// Plugin name.
    pub plugin: String,
    /// Plugin version.
    pub version: String,
    /// The services that the filter is bound to.
    pub scope: String,
    /// The plugin's settings, without secrets.
    pub settings: Settings,
    /// The policy for failed calls.
    pub policy: FilterPolicy,
    /// Wall-clock timeout of a call.
    pub timeout: Duration,
    /// The labelled network that contains the subscriber.
    pub network: Option<IpNet>,
    /// The labels that the filter sees.
    pub labels: BTreeMap<String, String>,
    /// Those of them that come from the subscriber's connection instead of that network.
    pub connection_labels: BTreeMap<String, String>,
    /// The filter's result.
    pub result: FilterResult,
}

impl PushFilters {
    /// Filters the list for one client and explains the result. Returns `None` if no filter is bound to the
    /// service.
    pub async fn explain(
        &self,
        snapshot: &Arc<ServiceSnapshot>,
        query: &InstanceQuery<'_>,
        client: &SubscriberInfo<'_>,
    ) -> Option<FilterExplanation> {
        let binding = self.binding(&snapshot.key)?;
        let recipient = self.recipient(query.clusters, client);
        let labels = recipient.subscriber.labels.clone();
        let network = self.network(client.ip);
        let mut connection_labels = client.connection_labels();
        connection_labels
            .retain(|name, _| network.as_ref().is_none_or(|network| !network.labels.contains_key(name)));
        Some(FilterExplanation {
            plugin: binding.plugin.clone(),
            version: binding.filter.as_ref().map_or("-".into(), |filter| filter.descriptor().version.clone()),
            scope: binding.describe(),
            settings: binding.redacted_settings.clone(),
            policy: binding.policy(),
            timeout: binding.timeout,
            network: network.map(|network| network.cidr),
            labels,
            connection_labels,
            result: self.evaluate_batch(&binding, snapshot, query, [recipient].into()).await.pop()?,
        })
    }
}
