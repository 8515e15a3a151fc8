//! Catalog views of services and instances.

use super::service;
use crate::catalog::{MAX_INLINE_ITEMS, NamePattern, ServicePage, ServiceSearch};
use crate::http::call::Call;
use crate::http::error::ApiError;
use crate::http::errors::service_not_found;
use crate::http::{codes, forms, long_reply};
use crate::naming::PublishedServices;
use crate::wire::Hosts;
use http::StatusCode;
use muster_api::naming::NacosServiceSummary;
use muster_core::Listed;
use muster_core::access::Principal;
use muster_core::base::ids::{DEFAULT_GROUP, ServiceKey};
use muster_core::naming::{Calls, InstanceQuery, ServiceSnapshot};
use muster_protocols::http::PageRequest;
use muster_wasm::PluginHost;
use serde::ser::SerializeSeq;
use serde::{Serialize, Serializer};
use std::sync::Arc;

/// Encoding this many names, or counting this many instances, costs about as much as encoding one instance.
const CHEAP_ITEMS_PER_INSTANCE: usize = 10;

/// Returns an instance with its actual health, or as unhealthy while it is held back. Gateways and sync
/// tools choose their targets from Nacos's administrative views too.
pub(super) fn reported(snapshot: &ServiceSnapshot, instance: &Listed) -> Listed {
    if snapshot.is_held_back(instance) { instance.shown_as(false) } else { instance.clone() }
}

fn summary(snapshot: &ServiceSnapshot) -> NacosServiceSummary {
    let decision = snapshot.decide(&InstanceQuery::default());
    let healthy = decision.instances.iter().filter(|one| one.calls == Calls::Served).count();
    let admitted = decision.instances.iter().filter(|one| one.calls.exclusion().is_none()).count();
    NacosServiceSummary {
        name: snapshot.key.name().into(),
        group_name: snapshot.key.group().into(),
        cluster_count: snapshot.clusters().len(),
        ip_count: snapshot.instances.len(),
        healthy_instance_count: healthy,
        trigger_flag: is_protection_triggered(snapshot, healthy, admitted).to_string(),
    }
}

/// Returns whether healthy / total is at or below the stored or default threshold. Never true for an empty
/// service (N144).
fn is_protection_triggered(snapshot: &ServiceSnapshot, healthy: usize, total: usize) -> bool {
    let threshold = snapshot.protect_threshold().unwrap_or_default();
    #[allow(clippy::cast_precision_loss, reason = "counts of instances are far below 2^24")]
    let share = healthy as f32 / total as f32;
    !snapshot.instances.is_empty() && share <= threshold
}

/// Returns a page of the services of a namespace that match the name parameters (N143).
///
/// # Errors
/// A name parameter is not a valid pattern, the node is too busy to search, or its instances are not
/// up to date.
pub(crate) async fn services(
    call: &Call<'_>,
    page: PageRequest,
    skip_empty: bool,
    with_hosts: bool,
) -> Result<(usize, ServiceList), ApiError> {
    if with_hosts {
        call.app.lists.ensure_all_current()?;
    }
    let search = ServiceSearch {
        namespace: Some(forms::namespace(call).to_owned()),
        group: None,
        group_pattern: NamePattern::new(call.params.get("groupNameParam"))?,
        name_pattern: NamePattern::new(call.params.get("serviceNameParam"))?,
        skip_empty,
    };
    let ServicePage { total, keys } = find(call, search, page).await?;
    let published = call.app.naming.published().clone();
    let plugins = call.app.plugins.clone();
    Ok((total, ServiceList { keys, with_hosts, published, plugins, principal: call.principal.clone() }))
}

/// Returns the number of services in the requested group, and a page of their bare names.
///
/// # Errors
/// The node is too busy to search.
pub(crate) async fn names_in_group(
    call: &Call<'_>,
    page: PageRequest,
) -> Result<(usize, ServiceNames), ApiError> {
    let search = ServiceSearch {
        namespace: Some(forms::namespace(call).to_owned()),
        group: Some(call.params.or("groupName", DEFAULT_GROUP).to_owned()),
        ..ServiceSearch::default()
    };
    let ServicePage { total, keys } = find(call, search, page).await?;
    Ok((total, ServiceNames(keys)))
}

/// Runs a search for the sender of the request.
///
/// # Errors
/// As [`services`].
pub(crate) async fn find(
    call: &Call<'_>,
    search: ServiceSearch,
    page: PageRequest,
) -> Result<ServicePage, ApiError> {
    Ok(call.app.lists.catalog().find(&long_reply::caller(call), search, page).await?)
}

/// Services as a JSON array of their bare names.
pub(crate) struct ServiceNames(Vec<ServiceKey>);

impl ServiceNames {
    /// Returns the cost of encoding it, for [`long_reply::json`].
    pub(crate) fn encoding_cost(&self) -> usize {
        self.0.len() / CHEAP_ITEMS_PER_INSTANCE
    }
}

impl Serialize for ServiceNames {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.0.iter().map(ServiceKey::name))
    }
}

/// Services as a JSON array. Each is read when it is encoded, so a slow reader retains no snapshots.
pub(crate) struct ServiceList {
    keys: Vec<ServiceKey>,
    /// Whether to encode the clusters and hosts of each service instead of their numbers.
    with_hosts: bool,
    published: Arc<PublishedServices>,
    plugins: PluginHost,
    principal: Principal,
}

impl ServiceList {
    /// Returns the cost of encoding it, for [`long_reply::json`].
    pub(crate) fn encoding_cost(&self) -> usize {
        let instances: usize =
            self.snapshots().take(MAX_INLINE_ITEMS).map(|snapshot| snapshot.instances.len()).sum();
        self.keys.len() + if self.with_hosts { instances } else { instances / CHEAP_ITEMS_PER_INSTANCE }
    }

    /// Returns the snapshots, skipping services that were removed since the search.
    fn snapshots(&self) -> impl Iterator<Item = Arc<ServiceSnapshot>> {
        self.keys.iter().filter_map(|key| Some(self.published.get(key)?.snapshot.clone()))
    }
}

impl Serialize for ServiceList {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut array = serializer.serialize_seq(None)?;
        for snapshot in self.snapshots() {
            if self.with_hosts {
                let detail = service::detail_for(
                    &self.principal,
                    &self.plugins,
                    &self.published.check_rules(),
                    snapshot,
                );
                let mut instances: Vec<_> =
                    detail.snapshot.instances.iter().map(|one| reported(&detail.snapshot, one)).collect();
                instances.sort_by(|a, b| a.cluster.cmp(&b.cluster));
                let key = detail.snapshot.key.clone();
                let mut clusters = instances.chunk_by(|a, b| a.cluster == b.cluster);
                let hosts = || Hosts {
                    service: &key,
                    instances: clusters.next().unwrap_or_default(),
                    all_healthy: false,
                };
                array.serialize_element(&detail.into_nacos(hosts))?;
            } else {
                array.serialize_element(&summary(&snapshot))?;
            }
        }
        array.end()
    }
}

/// Returns the instances of one service cluster, including disabled ones, or 404 (N165).
pub(crate) fn instances_of_cluster(
    call: &Call<'_>,
    service: &ServiceKey,
    cluster: &str,
) -> Result<Vec<Listed>, ApiError> {
    let missing = |text| ApiError::coded(StatusCode::NOT_FOUND, codes::SERVER_ERROR, text);
    let published = call.app.lists.current(service)?;
    let published = published.ok_or_else(|| {
        missing(format!("service {} is not found!", service.grouped()))
            .with_reason(&service_not_found(service))
    })?;
    let is_in_cluster = |instance: &&Listed| *instance.cluster == *cluster;
    let found = published.snapshot.instances.iter().filter(is_in_cluster);
    let found: Vec<_> = found.map(|one| reported(&published.snapshot, one)).collect();
    if found.is_empty() {
        return Err(missing(format!("cluster {cluster} is not found!")));
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;
    use muster_core::Instance;
    use muster_core::model::service::ServiceMetadata;

    fn snapshot(threshold: f32, healthy: &[bool]) -> ServiceSnapshot {
        let instance = |(port, healthy): (usize, &bool)| {
            let port = u16::try_from(port).unwrap();
            Listed::from(Instance { healthy: *healthy, ..Instance::new("10.0.0.5", port) })
        };
        ServiceSnapshot {
            key: ServiceKey::new("", "", "orders"),
            ephemeral: true,
            revision: 1,
            metadata: Some(Arc::new(ServiceMetadata {
                protect_threshold: threshold,
                ..ServiceMetadata::default()
            })),
            instances: healthy.iter().enumerate().map(instance).collect(),
            checks: Default::default(),
        }
    }

    #[test]
    fn n144_the_flag_is_set_at_the_threshold_and_never_for_an_empty_service() {
        let flag = |threshold, healthy: &[bool]| summary(&snapshot(threshold, healthy)).trigger_flag;
        assert_eq!(flag(0.5, &[true, false]), "true");
        assert_eq!(flag(0.5, &[true, true, false]), "false");
        assert_eq!(flag(0.5, &[]), "false");
        assert_eq!(flag(0.0, &[false]), "true");
    }
}
