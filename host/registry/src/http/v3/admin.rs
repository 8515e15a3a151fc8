//! `/v3/admin/ns`.

use super::V3;
use crate::http::call::Call;
use crate::http::ops::instance::BatchEdit;
use crate::http::ops::{catalog, checker, client, instance, operator, service, subscribers};
use crate::http::reply;
use crate::http::router::{DELETE, GET, HttpResult, POST, PUT, RouteHandler, Table};
use crate::http::v2::{self, list_response};
use crate::http::views::{PageView, SubscriberViewV3, address_of};
use crate::http::{forms, long_reply};
use crate::wire::Hosts;
use muster_cluster::Aggregated;
use muster_core::access::ResourceKind;
use muster_core::ids::ClientId;
use muster_core::naming::{PublisherView, Subscription};
use muster_protocols::async_handler;
use serde_json::{Value, json};
use std::sync::Arc;

pub(super) fn routes(table: &mut Table<'_>) {
    instance_routes(table);
    service_routes(table);
    client_routes(table);
    let path = |end: &str| format!("/v3/admin/ns/{end}");
    table.write(V3, PUT, path("health/instance"), async_handler!(v2::set_health));
    table.read(
        V3,
        GET,
        path("health/checkers"),
        RouteHandler::Immediate(|call| reply::data(&checker::all(call.app))),
    );
    let mut node = table.for_resource(ResourceKind::Node);
    node.read(
        V3,
        GET,
        path("ops/switches"),
        RouteHandler::Immediate(|call| reply::data(&operator::switches_v3(call)?)),
    );
    node.write(V3, PUT, path("ops/switches"), async_handler!(v2::set_switch));
    node.public(V3, GET, path("ops/metrics"), async_handler!(v2::metrics));
}

fn instance_routes(table: &mut Table<'_>) {
    let path = |end: &str| format!("/v3/admin/ns/instance{end}");
    table.write(V3, POST, path(""), async_handler!(v2::register));
    table.write(V3, DELETE, path(""), async_handler!(v2::deregister));
    table.write(V3, PUT, path(""), async_handler!(v2::update));
    table.read(V3, GET, path(""), RouteHandler::Immediate(detail));
    table.write(V3, PUT, path("/partial"), async_handler!(patch));
    table.read(V3, GET, path("/list"), RouteHandler::Immediate(list));
    let batch = path("/metadata/batch");
    table.write(V3, PUT, batch.as_str(), async_handler!(v2::batch_metadata, BatchEdit::Put));
    table.write(V3, DELETE, batch, async_handler!(v2::batch_metadata, BatchEdit::Remove));
}

fn service_routes(table: &mut Table<'_>) {
    let path = |end: &str| format!("/v3/admin/ns/service{end}");
    table.write(V3, POST, path(""), async_handler!(v2::create_service));
    table.write(V3, PUT, path(""), async_handler!(v2::update_service));
    table.write(V3, DELETE, path(""), async_handler!(v2::delete_service));
    table.read(V3, GET, path(""), RouteHandler::Immediate(v2::service_detail));
    table.read(V3, GET, path("/list"), async_handler!(service_list));
    table.read(V3, GET, path("/subscribers"), async_handler!(subscribers));
    table.read(
        V3,
        GET,
        path("/selector/types"),
        RouteHandler::Immediate(|_| reply::data(&["none", "label"])),
    );
    table.write(V3, PUT, "/v3/admin/ns/cluster", async_handler!(update_cluster));
}

fn client_routes(table: &mut Table<'_>) {
    let path = |end: &str| format!("/v3/admin/ns/client{end}");
    table.read(V3, GET, path("/list"), async_handler!(v2::client_list));
    table.read(V3, GET, path(""), async_handler!(client_detail));
    table.read(V3, GET, path("/publish/list"), async_handler!(client_published));
    table.read(V3, GET, path("/subscribe/list"), async_handler!(client_subscribed));
    let publishers = path("/service/publisher/list");
    table.read(V3, GET, publishers, async_handler!(service_publishers));
    let subscribers = path("/service/subscriber/list");
    table.read(V3, GET, subscribers, async_handler!(service_subscribers));
    table.read(V3, GET, path("/distro"), async_handler!(responsible));
}

fn detail(call: &Call<'_>) -> HttpResult {
    let key = forms::service(call)?;
    let found = instance::find(call, &key)?;
    let hosts = Hosts { service: &key, instances: &[found], all_healthy: false };
    let hosts =
        serde_json::to_value(&hosts).map_err(|error| crate::http::error::ApiError::server_error(&error))?;
    reply::data(&hosts[0])
}

/// Omitted fields stay unchanged; Nacos resets them to their defaults.
async fn patch(call: &Call<'_>) -> HttpResult {
    instance::patch(call, forms::service(call)?).await?;
    Ok(reply::data_ok())
}

/// Returns actual health, and includes disabled instances (N117, N166).
fn list(call: &Call<'_>) -> HttpResult {
    let key = forms::service(call)?;
    let mut found = catalog::instances_of_cluster(call, &key, forms::cluster(call))?;
    if call.params.flag("healthyOnly", call.bool_syntax())?.unwrap_or(false) {
        found.retain(|instance| instance.healthy);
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

async fn subscribers(call: &Call<'_>) -> HttpResult {
    let page = forms::page(call, 1, 100)?;
    let Aggregated { value: found, missing } = subscribers::list(call).await?;
    let value = PageView {
        total_count: found.len(),
        page_number: page.number,
        pages_available: page.page_count(found.len()),
        page_items: page
            .slice(&found)
            .iter()
            .map(|entry| SubscriberViewV3::from(&*entry.subscription))
            .collect::<Vec<_>>(),
    };
    reply::data(&Aggregated { value, missing })
}

async fn update_cluster(call: &Call<'_>) -> HttpResult {
    service::update_cluster(call).await?;
    Ok(reply::data_ok())
}

async fn client_detail(call: &Call<'_>) -> HttpResult {
    let (id, last_seen) = client::last_seen(call).await?;
    let (ip, port) = id.ip_and_port();
    let (kind, transport) = match &id {
        ClientId::Address { .. } => ("ipPort", None),
        ClientId::Connection(_) => ("connection", Some("GRPC")),
    };
    let connection = client::connection(call.app, &id).await;
    reply::data(&connection.map(|connection| {
        json!({
            "clientId": id.to_string(),
            "ephemeral": id.is_ephemeral(),
            "lastUpdatedTime": last_seen,
            "clientType": kind,
            "connectType": transport,
            "appName": connection.as_ref().map(|details| &details.app),
            "version": connection.as_ref().map(|details| &details.version),
            "clientIp": ip,
            "clientPort": port.parse::<u16>().unwrap_or(0),
        })
    }))
}

fn publisher(entry: &PublisherView) -> Value {
    json!({
        "clientId": entry.client.to_string(),
        "ip": entry.instance.ip,
        "port": entry.instance.port,
        "clusterName": entry.instance.cluster,
    })
}

fn subscriber(subscription: &Subscription) -> Value {
    json!({
        "clientId": subscription.client.to_string(),
        "appName": subscription.app,
        "agent": subscription.agent,
        "address": address_of(subscription),
    })
}

async fn client_published(call: &Call<'_>) -> HttpResult {
    let view = |entry: &PublisherView| {
        json!({
            "namespaceId": entry.service.namespace(),
            "groupName": entry.service.group(),
            "serviceName": entry.service.name(),
            "publisherInfo": publisher(entry),
        })
    };
    list_response(client::published(call).await?, view)
}

async fn client_subscribed(call: &Call<'_>) -> HttpResult {
    let view = |subscription: &Arc<Subscription>| {
        json!({
            "namespaceId": subscription.service.namespace(),
            "groupName": subscription.service.group(),
            "serviceName": subscription.service.name(),
            "subscriberInfo": subscriber(subscription),
        })
    };
    list_response(client::subscribed(call).await?, view)
}

async fn service_publishers(call: &Call<'_>) -> HttpResult {
    list_response(client::publishers(call).await?, publisher)
}

async fn service_subscribers(call: &Call<'_>) -> HttpResult {
    list_response(client::subscribers(call).await?, |subscription| subscriber(subscription))
}

async fn responsible(call: &Call<'_>) -> HttpResult {
    reply::data(&operator::responsible_for_client(call).await?)
}
