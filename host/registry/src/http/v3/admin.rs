//! `/v3/admin/ns`.

use super::overrides;
use crate::http::call::Call;
use crate::http::error::ApiError;
use crate::http::ops::instance::BatchEdit;
use crate::http::ops::{catalog, checker, client, health, instance, operator, service, subscribers};
use crate::http::router::{HttpResult, RouteHandler, Table};
use crate::http::views::{PageView, address_of};
use crate::http::{forms, long_reply, reply, v2};
use crate::wire::{Host, Hosts};
use muster_api::common::Page;
use muster_api::naming::{
    self as api, NacosClient, NacosPublication, NacosSubscriber, NacosSubscriberPage, NacosSubscription,
    NamingSwitches, PublishingClient, SubscribingClient,
};
use muster_cluster::Aggregated;
use muster_cluster::missing_members;
use muster_core::base::ids::ClientId;
use muster_core::naming::{PublisherView, Subscription};
use muster_protocols::http::V3;
use muster_protocols::{async_handler, route};
use std::sync::Arc;

pub(super) fn routes(table: &mut Table<'_>) {
    table.route::<api::RegisterInstance>(V3, async_handler!(instance::register));
    table.route::<api::DeregisterInstance>(V3, async_handler!(overrides::deregister));
    table.route::<api::UpdateInstance>(V3, async_handler!(instance::update));
    table.route::<api::GetInstance>(V3, RouteHandler::Immediate(detail));
    table.route::<api::PatchInstance>(V3, async_handler!(patch));
    table.route::<api::ListInstances>(V3, RouteHandler::Immediate(list));
    table.route::<api::SetInstanceMetadata>(V3, async_handler!(v2::batch_metadata, BatchEdit::Put));
    table.route::<api::RemoveInstanceMetadata>(V3, async_handler!(v2::batch_metadata, BatchEdit::Remove));

    table.route::<api::CreateService>(V3, async_handler!(v2::create_service));
    table.route::<api::UpdateService>(V3, async_handler!(v2::update_service));
    table.route::<api::DeleteService>(V3, async_handler!(v2::delete_service));
    route!(table, V3, untyped api::GetNacosService => service::nacos_service);
    table.route::<api::ListNacosServices>(V3, async_handler!(service_list));
    route!(table, V3, untyped api::ListNacosSubscribers => async subscribers);
    table.route::<api::ListSelectorTypes>(V3, RouteHandler::Immediate(|_| reply::data(&["none", "label"])));
    table.route::<api::UpdateServiceCluster>(V3, async_handler!(service::update_cluster));

    table.route::<api::ListClientIds>(V3, async_handler!(v2::client_list));
    route!(table, V3, untyped api::GetNacosClient => async client_detail);
    route!(table, V3, untyped api::ListPublishedServices => async client_published);
    route!(table, V3, untyped api::ListSubscribedServices => async client_subscribed);
    route!(table, V3, untyped api::ListPublishingClients => async service_publishers);
    route!(table, V3, untyped api::ListSubscribingClients => async service_subscribers);
    route!(table, V3, untyped api::GetResponsibleMember => async operator::responsible_for_client);

    table.route::<api::SetInstanceHealth>(V3, async_handler!(health::set));
    table
        .route::<api::ListCheckers>(V3, RouteHandler::Immediate(|call| reply::data(&checker::all(call.app))));
    route!(table, V3, untyped api::GetSwitches => switches);
    table.route::<api::SetSwitch>(V3, async_handler!(operator::set_switch));
    route!(table, V3, untyped api::GetNamingMetrics => async operator::metrics_v3);
}

fn detail(call: &Call<'_>) -> HttpResult {
    let key = forms::service(call)?;
    let found = instance::find(call, &key)?;
    reply::data(&Host::new(&found, &key, false))
}

async fn patch(call: &Call<'_>) -> HttpResult {
    instance::patch(call, forms::service(call)?).await?;
    Ok(reply::data_ok())
}

/// Returns actual health, and includes disabled instances (N117, N166).
fn list(call: &Call<'_>) -> HttpResult {
    let key = forms::service(call)?;
    let mut found = catalog::instances_of_cluster(call, &key, forms::cluster(call))?;
    if call.params.flag("healthyOnly", call.bool_syntax())?.unwrap_or(false) {
        let snapshot = service::existing(call, &key)?;
        found.retain(|instance| instance.healthy || snapshot.is_spared(instance));
    }
    reply::data(&Hosts { service: &key, instances: &found, all_healthy: false })
}

async fn service_list(call: &Call<'_>) -> HttpResult {
    let flag = |name| call.params.flag(name, call.bool_syntax()).map(|value| value.unwrap_or(false));
    let page = forms::page(call, 1, 100)?;
    let (total_count, page_items) =
        catalog::services(call, page, flag("ignoreEmptyService")?, flag("withInstances")?).await?;
    let items = page_items.encoding_cost();
    let view = PageView {
        total_count,
        page_number: page.number,
        pages_available: page.page_count(total_count),
        page_items,
    };
    long_reply::json(call, items, reply::enveloped(view)).await
}

async fn subscribers(call: &Call<'_>) -> Result<NacosSubscriberPage, ApiError> {
    let page = forms::page(call, 1, 100)?;
    let Aggregated { value: found, missing } = subscribers::list(call).await?;
    let view = |subscription: &Subscription| NacosSubscriber {
        namespace_id: subscription.service.namespace().into(),
        group_name: subscription.service.group().into(),
        service_name: subscription.service.name().into(),
        ip: subscription.ip.to_string(),
        port: subscription.port,
        agent: subscription.agent.to_string(),
        app_name: subscription.app.to_string(),
        address: address_of(subscription),
    };
    let page = Page {
        total_count: found.len(),
        page_number: page.number,
        pages_available: page.page_count(found.len()),
        page_items: page.slice(&found).iter().map(|entry| view(&entry.subscription)).collect(),
    };
    Ok(NacosSubscriberPage { page, missing_members: missing_members(missing) })
}

async fn client_detail(call: &Call<'_>) -> Result<NacosClient, ApiError> {
    let (id, last_seen) = client::last_seen(call).await?;
    let (ip, port) = id.ip_and_port();
    let (kind, transport) = match &id {
        ClientId::Address { .. } => ("ipPort", None),
        ClientId::Connection(_) => ("connection", Some("GRPC")),
    };
    let Aggregated { value: connection, missing } = client::connection(call.app, &id).await;
    Ok(NacosClient {
        client_id: id.to_string(),
        ephemeral: id.is_ephemeral(),
        last_updated_time: last_seen.0,
        client_type: kind.into(),
        connect_type: transport.map(Into::into),
        app_name: connection.as_ref().map(|details| details.app.to_string()),
        version: connection.as_ref().map(|details| details.version.to_string()),
        client_ip: connection.as_ref().and_then(|details| details.ip.as_deref()).unwrap_or(ip).into(),
        client_port: port.parse().unwrap_or(0),
        missing_members: missing_members(missing),
    })
}

fn publisher(entry: &PublisherView) -> PublishingClient {
    PublishingClient {
        client_id: entry.client.to_string(),
        ip: entry.instance.ip.to_string(),
        port: entry.instance.port,
        cluster_name: entry.instance.cluster.to_string(),
    }
}

fn subscriber(subscription: &Subscription) -> SubscribingClient {
    SubscribingClient {
        client_id: subscription.client.to_string(),
        app_name: subscription.app.to_string(),
        agent: subscription.agent.to_string(),
        address: address_of(subscription),
    }
}

async fn client_published(call: &Call<'_>) -> Result<Vec<NacosPublication>, ApiError> {
    let view = |entry: &PublisherView| NacosPublication {
        namespace_id: entry.service.namespace().into(),
        group_name: entry.service.group().into(),
        service_name: entry.service.name().into(),
        publisher_info: publisher(entry),
    };
    Ok(client::published(call).await?.iter().map(view).collect())
}

async fn client_subscribed(call: &Call<'_>) -> Result<Vec<NacosSubscription>, ApiError> {
    let view = |subscription: &Arc<Subscription>| NacosSubscription {
        namespace_id: subscription.service.namespace().into(),
        group_name: subscription.service.group().into(),
        service_name: subscription.service.name().into(),
        subscriber_info: subscriber(subscription),
    };
    Ok(client::subscribed(call).await?.iter().map(view).collect())
}

async fn service_publishers(call: &Call<'_>) -> Result<Vec<PublishingClient>, ApiError> {
    Ok(client::publishers(call).await?.iter().map(publisher).collect())
}

async fn service_subscribers(call: &Call<'_>) -> Result<Vec<SubscribingClient>, ApiError> {
    Ok(client::subscribers(call).await?.iter().map(|subscription| subscriber(subscription)).collect())
}

fn switches(call: &Call<'_>) -> Result<NamingSwitches, ApiError> {
    NamingSwitches::try_from(&*operator::switches(call)).map_err(|error| ApiError::server_error(&error))
}
