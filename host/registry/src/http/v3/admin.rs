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
use muster_protocols::later;
use serde_json::{Value, json};
use std::sync::Arc;

pub(super) fn routes(table: &mut Table<'_>) {
    instance_routes(table);
    service_routes(table);
    client_routes(table);
    let path = |end: &str| format!("/v3/admin/ns/{end}");
    table.write(V3, PUT, path("health/instance"), later!(v2::set_health));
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
    node.write(V3, PUT, path("ops/switches"), later!(v2::set_switch));
    node.public(V3, GET, path("ops/metrics"), later!(v2::metrics));
}

fn instance_routes(table: &mut Table<'_>) {
    let path = |end: &str| format!("/v3/admin/ns/instance{end}");
    table.write(V3, POST, path(""), later!(v2::register));
    table.write(V3, DELETE, path(""), later!(v2::deregister));
    table.write(V3, PUT, path(""), later!(v2::update));
    table.read(V3, GET, path(""), RouteHandler::Immediate(detail));
    table.write(V3, PUT, path("/partial"), later!(patch));
    table.read(V3, GET, path("/list"), RouteHandler::Immediate(list));
    let batch = path("/metadata/batch");
    table.write(V3, PUT, batch.as_str(), later!(v2::batch_metadata, BatchEdit::Put));
    table.write(V3, DELETE, batch, later!(v2::batch_metadata, BatchEdit::Remove));
}

fn service_routes(table: &mut Table<'_>) {
    let path = |end: &str| format!("/v3/admin/ns/service{end}");
    table.write(V3, POST, path(""), later!(v2::create_service));
    table.write(V3, PUT, path(""), later!(v2::update_service));
    table.write(V3, DELETE, path(""), later!(v2::delete_service));
    table.read(V3, GET, path(""), RouteHandler::Immediate(v2::service_detail));
    table.read(V3, GET, path("/list"), later!(service_list));
    table.read(V3, GET, path("/subscribers"), later!(subscribers));
    table.read(
        V3,
        GET,
        path("/selector/types"),
        RouteHandler::Immediate(|_| reply::data(&["none", "label"])),
    );
    table.write(V3, PUT, "/v3/admin/ns/cluster", later!(update_cluster));
}

fn client_routes(table: &mut Table<'_>) {
    let path = |end: &str| format!("/v3/admin/ns/client{end}");
    table.read(V3, GET, path("/list"), later!(v2::client_list));
    table.read(V3, GET, path(""), later!(client_detail));
    table.read(V3, GET, path("/publish/list"), later!(client_published));
    table.read(V3, GET, path("/subscribe/list"), later!(client_subscribed));
    let publishers = path("/service/publisher/list");
    table.read(V3, GET, publishers, later!(service_publishers));
    let subscribers = path("/service/subscriber/list");
    table.read(V3, GET, subscribers, later!(service_subscribers));
    table.read(V3, GET, path("/distro"), later!(responsible));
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
    let flag = |name| call.params.flag(name, call.bool_syntax()).map(|given| given.unwrap_or(false));
    let page = forms::page(call, 1, 100)?;
    let (total_count, page_items) =
        catalog::services(call, page, flag("ignoreEmptyService")?, flag("withInstances")?).await?;
    let items = page_items.items();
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
            .map(|one| SubscriberViewV3::from(&*one.subscription))
            .collect::<Vec<_>>(),
    };
    reply::data(&Aggregated { value, missing })
}

async fn update_cluster(call: &Call<'_>) -> HttpResult {
    service::update_cluster(call).await?;
    Ok(reply::data_ok())
}

async fn client_detail(call: &Call<'_>) -> HttpResult {
    let (id, seen) = client::last_seen(call).await?;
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
            "lastUpdatedTime": seen,
            "clientType": kind,
            "connectType": transport,
            "appName": connection.as_ref().map(|details| &details.app),
            "version": connection.as_ref().map(|details| &details.version),
            "clientIp": ip,
            "clientPort": port.parse::<u16>().unwrap_or(0),
        })
    }))
}

fn publisher(one: &PublisherView) -> Value {
    json!({
        "clientId": one.client.to_string(),
        "ip": one.instance.ip,
        "port": one.instance.port,
        "clusterName": one.instance.cluster,
    })
}

fn subscriber(one: &Subscription) -> Value {
    json!({
        "clientId": one.client.to_string(),
        "appName": one.app,
        "agent": one.agent,
        "address": address_of(one),
    })
}

async fn client_published(call: &Call<'_>) -> HttpResult {
    let view = |one: &PublisherView| {
        json!({
            "namespaceId": one.service.namespace(),
            "groupName": one.service.group(),
            "serviceName": one.service.name(),
            "publisherInfo": publisher(one),
        })
    };
    list_response(client::published(call).await?, view)
}

async fn client_subscribed(call: &Call<'_>) -> HttpResult {
    let view = |one: &Arc<Subscription>| {
        json!({
            "namespaceId": one.service.namespace(),
            "groupName": one.service.group(),
            "serviceName": one.service.name(),
            "subscriberInfo": subscriber(one),
        })
    };
    list_response(client::subscribed(call).await?, view)
}

async fn service_publishers(call: &Call<'_>) -> HttpResult {
    list_response(client::publishers(call).await?, publisher)
}

async fn service_subscribers(call: &Call<'_>) -> HttpResult {
    list_response(client::subscribers(call).await?, |one| subscriber(one))
}

async fn responsible(call: &Call<'_>) -> HttpResult {
    reply::data(&operator::responsible_for_client(call).await?)
}
