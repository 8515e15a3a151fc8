//! `/v2/ns`: bare service names with a separate group, and results in an envelope. Three routes have no
//! envelope, as in Nacos.

use super::call::Call;
use super::error::{ApiError, ErrorFormat};
use super::ops::instance::{self, BatchEdit, ListParams};
use super::ops::{catalog, client, health, operator, service};
use super::reply;
use super::router::{
    ANY, ApiVersion, CompatSwitch, DELETE, GET, HttpResult, PATCH, POST, PUT, RouteFamily, RouteHandler,
    Table,
};
use super::v1::beat_reply;
use super::views::InstanceDetail;
use super::{forms, long_reply};
use crate::wire::Hosts;
use muster_cluster::Aggregated;
use muster_core::access::ResourceKind;
use muster_core::base::ids::ClientId;
use muster_core::naming::{PublisherView, Subscription};
use muster_protocols::{async_handler, fast_path_handler};
use serde_json::{Value, json};

/// Routes for SDKs.
const CLIENT: RouteFamily = RouteFamily::new(ApiVersion::V2, ErrorFormat::Envelope)
    .with_switch(CompatSwitch::Client, "/v3/client/ns/instance");
/// Routes for operators.
const ADMIN: RouteFamily = CLIENT.with_switch(CompatSwitch::Admin, "/v3/admin/ns");

const LIST: ListParams = ListParams { clusters: "clusterName", port: "port", ip: "ip" };

/// Path of `instance/statuses/{key}` up to the key.
pub(crate) const STATUSES: &str = "/v2/ns/instance/statuses/";

/// Adds all routes of `/v2/ns`.
pub(crate) fn routes(table: &mut Table<'_>) {
    instance_routes(table);
    let path = "/v2/ns/service";
    table.write(ADMIN, POST, path, async_handler!(create_service));
    table.write(ADMIN, PUT, path, async_handler!(update_service));
    table.write(ADMIN, DELETE, path, async_handler!(delete_service));
    table.read(ADMIN, GET, path, RouteHandler::Immediate(service_detail));
    table.read(ADMIN, GET, "/v2/ns/service/list", async_handler!(service_list));
    table.write(ADMIN, PUT, "/v2/ns/health", async_handler!(health::set));
    table.write(ADMIN, PUT, "/v2/ns/health/instance", async_handler!(health::set));
    let mut node = table.for_resource(ResourceKind::Node);
    for base in ["/v2/ns/ops", "/v2/ns/operator"] {
        let path = |end: &str| format!("{base}/{end}");
        node.read(
            ADMIN,
            GET,
            path("switches"),
            RouteHandler::Immediate(|call| reply::data(&*operator::switches(call))),
        );
        node.write(ADMIN, PUT, path("switches"), async_handler!(operator::set_switch));
        node.public(CLIENT, GET, path("metrics"), async_handler!(metrics));
    }
    table.read(ADMIN, ANY, "/v2/ns/catalog/instances", RouteHandler::Immediate(catalog_instances));
    client_routes(table);
}

fn instance_routes(table: &mut Table<'_>) {
    let path = "/v2/ns/instance";
    table.write(CLIENT, POST, path, fast_path_handler!(instance::try_register, instance::register));
    table.write(CLIENT, DELETE, path, async_handler!(instance::deregister));
    table.write(CLIENT, PUT, path, async_handler!(instance::update));
    table.write(CLIENT, PATCH, path, async_handler!(patch));
    table.read(CLIENT, GET, path, RouteHandler::Immediate(detail));
    table.read(CLIENT, GET, "/v2/ns/instance/list", fast_path_handler!(try_list, list));
    table.write(CLIENT, PUT, "/v2/ns/instance/beat", fast_path_handler!(try_beat, beat));
    let batch = "/v2/ns/instance/metadata/batch";
    table.write(ADMIN, PUT, batch, async_handler!(batch_metadata, BatchEdit::Put));
    table.write(ADMIN, DELETE, batch, async_handler!(batch_metadata, BatchEdit::Remove));
    // The router matches this route by prefix.
    table.read(ADMIN, ANY, format!("{STATUSES}*"), RouteHandler::Immediate(statuses));
}

fn client_routes(table: &mut Table<'_>) {
    let path = |end: &str| format!("/v2/ns/client{end}");
    table.read(ADMIN, GET, path("/list"), async_handler!(client_list));
    table.read(ADMIN, GET, path(""), async_handler!(client_detail));
    table.read(ADMIN, GET, path("/publish/list"), async_handler!(client_published));
    table.read(ADMIN, GET, path("/subscribe/list"), async_handler!(client_subscribed));
    let publishers = path("/service/publisher/list");
    table.read(ADMIN, GET, publishers, async_handler!(service_publishers));
    let subscribers = path("/service/subscriber/list");
    table.read(ADMIN, GET, subscribers, async_handler!(service_subscribers));
}

/// Has no envelope, and requires all fields.
async fn patch(call: &Call<'_>) -> HttpResult {
    let service = forms::service_grouped(call)?;
    for name in ["weight", "enabled", "metadata"] {
        call.params.required(name)?;
    }
    instance::patch(call, service).await?;
    Ok(reply::ok())
}

fn detail(call: &Call<'_>) -> HttpResult {
    let service = forms::service(call)?;
    let found = instance::find(call, &service)?;
    let detail = InstanceDetail::new(&found, &service);
    reply::data(&InstanceDetail { service_name: Some(service.grouped()), ..detail })
}

fn try_list(call: &Call<'_>) -> Option<HttpResult> {
    let list = instance::try_list(call, &LIST).transpose()?;
    Some(list.map(|list| reply::json_body(list.body(reply::DATA_PREFIX, b"}"))))
}

async fn list(call: &Call<'_>) -> HttpResult {
    let list = instance::list(call, &LIST).await?;
    Ok(reply::json_body(list.body(reply::DATA_PREFIX, b"}")))
}

/// Not enveloped (N157).
async fn beat(call: &Call<'_>) -> HttpResult {
    let response = instance::beat(call, forms::service_grouped(call)?).await?;
    Ok(beat_reply(call, response))
}

fn try_beat(call: &Call<'_>) -> Option<HttpResult> {
    let response = instance::try_beat(call, forms::service_grouped(call))?;
    Some(response.map(|response| beat_reply(call, response)))
}

pub(super) async fn batch_metadata(call: &Call<'_>, edit: BatchEdit) -> HttpResult {
    reply::data(&instance::batch_metadata(call, edit).await?)
}

/// Not enveloped; the key is the rest of the path.
fn statuses(call: &Call<'_>) -> HttpResult {
    let key = call.path.strip_prefix(STATUSES).unwrap_or_default();
    let key = percent_encoding::percent_decode_str(key).decode_utf8();
    let key = key.map_err(|_| ApiError::not_utf8("key"))?;
    reply::json(&instance::statuses(call, &key)?)
}

pub(super) async fn create_service(call: &Call<'_>) -> HttpResult {
    service::create(call, forms::service_form(call, forms::service(call)?)?).await
}

pub(super) async fn update_service(call: &Call<'_>) -> HttpResult {
    service::update(call, forms::service_form(call, forms::service(call)?)?).await
}

pub(super) async fn delete_service(call: &Call<'_>) -> HttpResult {
    super::service_deletion::delete(call, forms::service(call)?).await
}

fn service_detail(call: &Call<'_>) -> HttpResult {
    reply::data(&service::nacos_service(call)?)
}

/// Maximum page size. Source: Nacos `ServiceControllerV2.MAX_PAGE_SIZE` (N139).
const MAX_PAGE_SIZE: usize = 500;

async fn service_list(call: &Call<'_>) -> HttpResult {
    let mut page = forms::page(call, 1, 20)?;
    page.size = page.size.min(MAX_PAGE_SIZE);
    let (count, names) = catalog::names_in_group(call, page).await?;
    reply::data(&json!({ "count": count, "services": names }))
}

async fn metrics(call: &Call<'_>) -> HttpResult {
    reply::data(&operator::metrics(call).await?)
}

fn catalog_instances(call: &Call<'_>) -> HttpResult {
    let key = forms::service(call)?;
    let page = forms::required_page(call)?;
    let healthy = call.params.flag("healthyOnly", call.bool_syntax())?;
    let enabled = call.params.flag("enabledOnly", call.bool_syntax())?;
    call.app.lists.ensure_current(&key)?;
    let snapshot = service::existing(call, &key)?;
    let matches = |expected: Option<bool>, actual: bool| expected.is_none_or(|expected| expected == actual);
    let mut found: Vec<_> = snapshot.served().cloned().collect();
    found.retain(|instance| matches(healthy, instance.healthy) && matches(enabled, instance.enabled));
    let page_items = page.slice(&found);
    if page_items.is_empty() {
        return reply::data(&json!({ "count": found.len() }));
    }
    let hosts = Hosts { service: &key, instances: page_items, all_healthy: false };
    reply::data(&json!({ "instances": hosts, "count": found.len() }))
}

pub(super) async fn client_list(call: &Call<'_>) -> HttpResult {
    let ids = client::ids(call).await?;
    long_reply::json(call, ids.len(), reply::enveloped(ids)).await
}

async fn client_detail(call: &Call<'_>) -> HttpResult {
    let (id, last_seen) = client::last_seen(call).await?;
    let (ip, port) = id.ip_and_port();
    let kind = match &id {
        ClientId::Address { .. } => "ipPort",
        ClientId::Connection(_) => "connection",
    };
    let Aggregated { value: connection, missing } = client::connection(call.app, &id).await;
    let mut value = json!({
        "clientId": id.to_string(),
        "ephemeral": id.is_ephemeral(),
        "lastUpdatedTime": last_seen,
        "clientType": kind,
        "clientIp": connection.as_ref().and_then(|details| details.ip.as_deref()).unwrap_or(ip),
        "clientPort": port,
    });
    if matches!(id, ClientId::Connection(_)) {
        value["connectType"] = "GRPC".into();
        value["appName"] = json!(connection.as_ref().map(|details| &details.app));
        value["version"] = json!(connection.as_ref().map(|details| &details.version));
    }
    reply::data(&Aggregated { value, missing })
}

async fn client_published(call: &Call<'_>) -> HttpResult {
    let view = |publisher: &PublisherView| {
        json!({
            "namespace": publisher.service.namespace(),
            "group": publisher.service.group(),
            "serviceName": publisher.service.name(),
            "registeredInstance": {
                "ip": publisher.instance.ip,
                "port": publisher.instance.port,
                "cluster": publisher.instance.cluster,
            },
        })
    };
    list_response(client::published(call).await?, view)
}

async fn client_subscribed(call: &Call<'_>) -> HttpResult {
    let view = |subscription: &std::sync::Arc<Subscription>| {
        json!({
            "namespace": subscription.service.namespace(),
            "group": subscription.service.group(),
            "serviceName": subscription.service.name(),
            "subscriberInfo": {
                "app": subscription.app,
                "agent": subscription.agent,
                "addr": super::views::address_of(subscription),
            },
        })
    };
    list_response(client::subscribed(call).await?, view)
}

async fn service_publishers(call: &Call<'_>) -> HttpResult {
    let view = |publisher: &PublisherView| {
        json!({
            "ip": publisher.instance.ip,
            "port": publisher.instance.port,
            "cluster": publisher.instance.cluster,
            "clientId": publisher.client.to_string(),
        })
    };
    list_response(client::publishers(call).await?, view)
}

async fn service_subscribers(call: &Call<'_>) -> HttpResult {
    let view = |subscription: &std::sync::Arc<Subscription>| {
        json!({
            "clientId": subscription.client.to_string(),
            "ip": subscription.ip,
            "port": subscription.port,
        })
    };
    list_response(client::subscribers(call).await?, view)
}

fn list_response<T>(items: Vec<T>, view: impl Fn(&T) -> Value) -> Result<reply::HttpResponse, ApiError> {
    reply::data(&items.iter().map(view).collect::<Vec<_>>())
}
