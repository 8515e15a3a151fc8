//! `/v3/admin/muster/services`: services with their health, instances and subscribers.

use super::V3;
use crate::http::call::Call;
use crate::http::ops::checker;
use crate::http::ops::push_state::PushState;
use crate::http::ops::service::{self, ServiceDetail};
use crate::http::ops::subscribers::{self, Subscriber};
use crate::http::router::{GET, HttpResult, Table};
use crate::http::survey::causes::Causes;
use crate::http::survey::counts::SubscriberCounts;
use crate::http::survey::{self, ServiceSummary, summary};
use crate::http::views::SelectorView;
use crate::http::{forms, long_reply, reply};
use arcstr::ArcStr;
use muster_cluster::{Aggregated, MissingMember};
use muster_core::access::Action;
use muster_core::named_check::CheckSource;
use muster_core::naming::{InstanceCause, ServiceSnapshot};
use muster_core::{ClientId, Metadata};
use muster_protocols::async_handler;
use serde::Serialize;
use serde_json::Value;
use std::collections::BTreeMap;

pub(super) fn routes(table: &mut Table<'_>) {
    table.read(V3, GET, "/v3/admin/muster/services", async_handler!(list));
    table.read(V3, GET, "/v3/admin/muster/services/detail", async_handler!(detail));
    table.read(V3, GET, "/v3/admin/muster/services/subscribers", async_handler!(subscribers));
}

#[derive(Serialize)]
struct ListView {
    services: Vec<ServiceSummary>,
}

async fn list(call: &Call<'_>) -> HttpResult {
    let view = survey::services(call).await?.map(|services| ListView { services });
    long_reply::json(call, view.value.services.len(), reply::enveloped(view)).await
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct DetailView {
    service: ServiceSummary,
    protect_threshold: f64,
    metadata: Metadata,
    selector: SelectorView,
    writable: bool,
    clusters: Vec<ClusterView>,
    instances: Vec<InstanceView>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ClusterView {
    name: String,
    instances: usize,
    checked: bool,
    health_checker: Value,
    source: CheckSource,
    check_port: u16,
    use_instance_port: bool,
    metadata: Metadata,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct InstanceView {
    ip: ArcStr,
    port: u16,
    cluster_name: ArcStr,
    weight: f64,
    enabled: bool,
    ephemeral: bool,
    healthy: bool,
    effective_healthy: bool,
    metadata: Metadata,
    cause: Option<InstanceCause>,
}

async fn detail(call: &Call<'_>) -> HttpResult {
    let snapshot = service::found(call.app, &forms::service(call)?)?;
    let (causes, counts) =
        tokio::join!(Causes::fetch(call.app, &snapshot), SubscriberCounts::fetch(call.app));
    let counts = counts?;
    let summary = ServiceSummary::new(
        &snapshot,
        call.app.lists.protection(),
        &call.app.published().check_rules(),
        &counts,
    );
    let instances = snapshot.instances.iter().map(|instance| InstanceView {
        ip: instance.ip.clone(),
        port: instance.port,
        cluster_name: instance.cluster.clone(),
        weight: instance.weight,
        enabled: instance.enabled,
        ephemeral: instance.ephemeral,
        healthy: instance.healthy,
        effective_healthy: instance.is_shown_healthy(instance.enabled && summary.health.protected),
        metadata: instance.metadata.clone(),
        cause: causes.value.of(instance),
    });
    let instances: Vec<_> = instances.collect();
    let ServiceDetail { metadata, protect_threshold, selector, .. } = service::detail(call, snapshot.clone());
    let writable = call.principal.allows(Action::Write, &(&snapshot.key).into());
    let value = DetailView {
        service: summary,
        protect_threshold,
        metadata,
        selector,
        writable,
        clusters: clusters(call, &snapshot, writable),
        instances,
    };
    let missing = MissingMember::merge([causes.missing, counts.missing()].concat());
    long_reply::json(call, snapshot.instances.len(), reply::enveloped(Aggregated { value, missing })).await
}

/// Returns the service clusters that have instances or stored settings.
fn clusters(call: &Call<'_>, snapshot: &ServiceSnapshot, may_write: bool) -> Vec<ClusterView> {
    let stored = snapshot.metadata.clone().unwrap_or_default();
    let mut sizes: BTreeMap<&str, usize> = stored.clusters.keys().map(|name| (name.as_str(), 0)).collect();
    sizes.extend(snapshot.clusters());
    let view = |(name, instances): (&str, usize)| {
        let check = call.app.published().check_rules().select(&snapshot.key, name, Some(&stored));
        ClusterView {
            name: name.to_owned(),
            instances,
            checked: summary::is_probed(snapshot, &check),
            health_checker: checker::selected_view(&call.app.plugins, &check, may_write),
            source: check.source,
            check_port: check.settings.check_port,
            use_instance_port: check.settings.use_instance_port,
            metadata: check.settings.metadata,
        }
    };
    sizes.into_iter().map(view).collect()
}

#[derive(Serialize)]
struct SubscribersView {
    subscribers: Vec<SubscriberView>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct SubscriberView {
    client_id: String,
    ip: ArcStr,
    port: u16,
    transport: &'static str,
    app: ArcStr,
    agent: ArcStr,
    clusters: ArcStr,
    member: String,
    push: Option<PushState>,
}

async fn subscribers(call: &Call<'_>) -> HttpResult {
    let mut addresses = BTreeMap::new();
    let view = |Subscriber { member, subscription, push }| SubscriberView {
        client_id: subscription.client.to_string(),
        ip: subscription.ip.clone(),
        port: subscription.port,
        transport: if matches!(subscription.client, ClientId::Connection(_)) { "grpc" } else { "udp" },
        app: subscription.app.clone(),
        agent: subscription.agent.clone(),
        clusters: subscription.clusters.clone(),
        member: addresses.entry(member).or_insert_with(|| call.app.peers.address_of(member)).clone(),
        push,
    };
    let found = subscribers::list(call).await?;
    let view = found.map(|found| SubscribersView { subscribers: found.into_iter().map(view).collect() });
    long_reply::json(call, view.value.subscribers.len(), reply::enveloped(view)).await
}
