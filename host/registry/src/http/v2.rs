//! `/v2/ns`: bare service names with a separate group, and results in an envelope. Three routes have no
//! envelope, as in Nacos.

use super::call::Call;
use super::error::{ApiError, Dialect};
use super::ops::instance::{self, BatchEdit, ListParams};
use super::ops::{catalog, client, health, operator, service};
use super::reply;
use super::router::{ANY, DELETE, Family, GET, Gate, Outcome, PATCH, POST, PUT, Run, Table, Version};
use super::v1::beat_reply;
use super::views::InstanceDetail;
use super::{forms, long_reply};
use crate::wire::Hosts;
use muster_cluster::Aggregated;
use muster_core::access::Thing;
use muster_core::ids::ClientId;
use muster_core::naming::{PublisherView, Subscription};
use muster_protocols::{later, soon};
use serde_json::{Map, Value, json};

/// Routes for SDKs.
const CLIENT: Family =
    Family::new(Version::V2, Dialect::Envelope).behind(Gate::Client, "/v3/client/ns/instance");
/// Routes for operators.
const ADMIN: Family = CLIENT.behind(Gate::Admin, "/v3/admin/ns");

const LIST: ListParams = ListParams { clusters: "clusterName", port: "port", ip: "ip" };

/// Path of `instance/statuses/{key}` up to the key.
pub(crate) const STATUSES: &str = "/v2/ns/instance/statuses/";

/// Adds all routes of `/v2/ns`.
pub(crate) fn routes(table: &mut Table<'_>) {
    instance_routes(table);
    let path = "/v2/ns/service";
    table.write(ADMIN, POST, path, later!(create_service));
    table.write(ADMIN, PUT, path, later!(update_service));
    table.write(ADMIN, DELETE, path, later!(delete_service));
    table.read(ADMIN, GET, path, Run::Now(service_detail));
    table.read(ADMIN, GET, "/v2/ns/service/list", later!(service_list));
    table.write(ADMIN, PUT, "/v2/ns/health", later!(set_health));
    table.write(ADMIN, PUT, "/v2/ns/health/instance", later!(set_health));
    let mut node = table.on(Thing::Node);
    for base in ["/v2/ns/ops", "/v2/ns/operator"] {
        let path = |end: &str| format!("{base}/{end}");
        node.read(ADMIN, GET, path("switches"), Run::Now(|call| reply::data(&*operator::switches(call))));
        node.write(ADMIN, PUT, path("switches"), later!(set_switch));
        node.open(CLIENT, GET, path("metrics"), later!(metrics));
    }
    table.read(ADMIN, ANY, "/v2/ns/catalog/instances", Run::Now(catalog_instances));
    client_routes(table);
}

fn instance_routes(table: &mut Table<'_>) {
    let path = "/v2/ns/instance";
    table.write(CLIENT, POST, path, soon!(register_at_once, register));
    table.write(CLIENT, DELETE, path, later!(deregister));
    table.write(CLIENT, PUT, path, later!(update));
    table.write(CLIENT, PATCH, path, later!(patch));
    table.read(CLIENT, GET, path, Run::Now(detail));
    table.read(CLIENT, GET, "/v2/ns/instance/list", soon!(list_at_once, list));
    table.write(CLIENT, PUT, "/v2/ns/instance/beat", soon!(beat_at_once, beat));
    let batch = "/v2/ns/instance/metadata/batch";
    table.write(ADMIN, PUT, batch, later!(batch_metadata, BatchEdit::Put));
    table.write(ADMIN, DELETE, batch, later!(batch_metadata, BatchEdit::Remove));
    // The router matches this route by prefix.
    table.read(ADMIN, ANY, format!("{STATUSES}*"), Run::Now(statuses));
}

fn client_routes(table: &mut Table<'_>) {
    let path = |end: &str| format!("/v2/ns/client{end}");
    table.read(ADMIN, GET, path("/list"), later!(client_list));
    table.read(ADMIN, GET, path(""), later!(client_detail));
    table.read(ADMIN, GET, path("/publish/list"), later!(client_published));
    table.read(ADMIN, GET, path("/subscribe/list"), later!(client_subscribed));
    let publishers = path("/service/publisher/list");
    table.read(ADMIN, GET, publishers, later!(publishers_of));
    let subscribers = path("/service/subscriber/list");
    table.read(ADMIN, GET, subscribers, later!(subscribers_of));
}

/// v2 and v3 register, deregister and update alike.
pub(super) async fn register(call: &Call<'_>) -> Outcome {
    instance::register(call).await?;
    Ok(reply::data_ok())
}

fn register_at_once(call: &Call<'_>) -> Option<Outcome> {
    Some(instance::register_at_once(call)?.map(|()| reply::data_ok()))
}

pub(super) async fn deregister(call: &Call<'_>) -> Outcome {
    instance::deregister(call).await?;
    Ok(reply::data_ok())
}

pub(super) async fn update(call: &Call<'_>) -> Outcome {
    instance::update(call).await?;
    Ok(reply::data_ok())
}

/// Has no envelope, and requires all fields.
async fn patch(call: &Call<'_>) -> Outcome {
    let service = forms::service_grouped(call)?;
    for name in ["weight", "enabled", "metadata"] {
        call.params.required(name)?;
    }
    instance::patch(call, service).await?;
    Ok(reply::ok())
}

fn detail(call: &Call<'_>) -> Outcome {
    let service = forms::service(call)?;
    let found = instance::find(call, &service)?;
    let detail = InstanceDetail::new(&found, &service);
    reply::data(&InstanceDetail { service_name: Some(service.grouped()), ..detail })
}

fn list_at_once(call: &Call<'_>) -> Option<Outcome> {
    let list = instance::list_at_once(call, &LIST).transpose()?;
    Some(list.map(|list| reply::json_body(list.body(reply::DATA, b"}"))))
}

async fn list(call: &Call<'_>) -> Outcome {
    let list = instance::list(call, &LIST).await?;
    Ok(reply::json_body(list.body(reply::DATA, b"}")))
}

/// Not enveloped (N157).
async fn beat(call: &Call<'_>) -> Outcome {
    let answer = instance::beat(call, forms::service_grouped(call)?).await?;
    Ok(beat_reply(call, answer))
}

fn beat_at_once(call: &Call<'_>) -> Option<Outcome> {
    let answer = instance::beat_at_once(call, forms::service_grouped(call))?;
    Some(answer.map(|answer| beat_reply(call, answer)))
}

pub(super) async fn batch_metadata(call: &Call<'_>, edit: BatchEdit) -> Outcome {
    reply::data(&instance::batch_metadata(call, edit).await?)
}

/// Not enveloped; the key is the rest of the path.
fn statuses(call: &Call<'_>) -> Outcome {
    let key = call.path.strip_prefix(STATUSES).unwrap_or_default();
    let key = percent_encoding::percent_decode_str(key).decode_utf8();
    let key = key.map_err(|_| ApiError::not_utf8("key"))?;
    reply::json(&instance::statuses(call, &key)?)
}

pub(super) async fn create_service(call: &Call<'_>) -> Outcome {
    service::create(call, forms::service_form(call, forms::service(call)?)?).await?;
    Ok(reply::data_ok())
}

pub(super) async fn update_service(call: &Call<'_>) -> Outcome {
    service::update(call, forms::service_form(call, forms::service(call)?)?).await?;
    Ok(reply::data_ok())
}

pub(super) async fn delete_service(call: &Call<'_>) -> Outcome {
    service::delete(call, forms::service(call)?).await?;
    Ok(reply::data_ok())
}

/// Returns the namespace under its 2.x and 3.x field names, and no hosts.
pub(super) fn service_detail(call: &Call<'_>) -> Outcome {
    let key = forms::service(call)?;
    let detail = service::detail(call, service::known(call, &key)?);
    let clusters = detail.clusters.into_iter().map(|cluster| {
        let view = json!({
            "clusterName": cluster.name,
            "healthChecker": cluster.checker,
            "healthyCheckPort": cluster.settings.check_port,
            "useInstancePortForCheck": cluster.settings.use_instance_port,
            "metadata": cluster.settings.metadata,
            "hosts": null,
        });
        (cluster.name, view)
    });
    reply::data(&json!({
        "namespace": key.namespace(),
        "namespaceId": key.namespace(),
        "serviceName": key.name(),
        "groupName": key.group(),
        "clusterMap": clusters.collect::<Map<_, _>>(),
        "metadata": detail.metadata,
        "protectThreshold": detail.protect_threshold,
        "selector": detail.selector,
        "ephemeral": detail.snapshot.ephemeral,
    }))
}

/// Largest page. Source: Nacos `ServiceControllerV2.MAX_PAGE_SIZE` (N139).
const MAX_PAGE: usize = 500;

async fn service_list(call: &Call<'_>) -> Outcome {
    let mut page = forms::page(call, 1, 20)?;
    page.size = page.size.min(MAX_PAGE);
    let (count, names) = catalog::names_of_group(call, page).await?;
    reply::data(&json!({ "count": count, "services": names }))
}

pub(super) async fn set_health(call: &Call<'_>) -> Outcome {
    health::set(call).await?;
    Ok(reply::data_ok())
}

pub(super) async fn set_switch(call: &Call<'_>) -> Outcome {
    operator::set_switch(call).await?;
    Ok(reply::data_ok())
}

pub(super) async fn metrics(call: &Call<'_>) -> Outcome {
    reply::data(&operator::metrics(call).await?)
}

fn catalog_instances(call: &Call<'_>) -> Outcome {
    let key = forms::service(call)?;
    let page = forms::required_page(call)?;
    let healthy = call.params.flag("healthyOnly", call.spelling())?;
    let enabled = call.params.flag("enabledOnly", call.spelling())?;
    let snapshot = service::known(call, &key)?;
    let fits = |wanted: Option<bool>, is: bool| wanted.is_none_or(|wanted| wanted == is);
    let mut found: Vec<_> = snapshot.instances.iter().cloned().collect();
    found.retain(|one| fits(healthy, one.healthy) && fits(enabled, one.enabled));
    let shown = page.of(&found);
    if shown.is_empty() {
        return reply::data(&json!({ "count": found.len() }));
    }
    let hosts = Hosts { service: &key, instances: shown, all_healthy: false };
    reply::data(&json!({ "instances": hosts, "count": found.len() }))
}

pub(super) async fn client_list(call: &Call<'_>) -> Outcome {
    let ids = client::ids(call).await?;
    long_reply::json(call, ids.len(), reply::enveloped(ids)).await
}

async fn client_detail(call: &Call<'_>) -> Outcome {
    let (id, seen) = client::seen(call).await?;
    let (ip, port) = id.ip_and_port();
    let kind = match &id {
        ClientId::Address { .. } => "ipPort",
        ClientId::Connection(_) => "connection",
    };
    let Aggregated { value: connection, missing } = client::connection(call.app, &id).await;
    let mut value = json!({
        "clientId": id.to_string(),
        "ephemeral": id.is_ephemeral(),
        "lastUpdatedTime": seen,
        "clientType": kind,
        "clientIp": ip,
        "clientPort": port,
    });
    if matches!(id, ClientId::Connection(_)) {
        value["connectType"] = "GRPC".into();
        value["appName"] = json!(connection.as_ref().map(|details| &details.app));
        value["version"] = json!(connection.as_ref().map(|details| &details.version));
    }
    reply::data(&Aggregated { value, missing })
}

async fn client_published(call: &Call<'_>) -> Outcome {
    let view = |one: &PublisherView| {
        json!({
            "namespace": one.service.namespace(),
            "group": one.service.group(),
            "serviceName": one.service.name(),
            "registeredInstance": {
                "ip": one.instance.ip,
                "port": one.instance.port,
                "cluster": one.instance.cluster,
            },
        })
    };
    each(client::published(call).await?, view)
}

async fn client_subscribed(call: &Call<'_>) -> Outcome {
    let view = |one: &std::sync::Arc<Subscription>| {
        json!({
            "namespace": one.service.namespace(),
            "group": one.service.group(),
            "serviceName": one.service.name(),
            "subscriberInfo": {
                "app": one.app,
                "agent": one.agent,
                "addr": super::views::address_of(one),
            },
        })
    };
    each(client::subscribed(call).await?, view)
}

async fn publishers_of(call: &Call<'_>) -> Outcome {
    let view = |one: &PublisherView| {
        json!({
            "ip": one.instance.ip,
            "port": one.instance.port,
            "cluster": one.instance.cluster,
            "clientId": one.client.to_string(),
        })
    };
    each(client::publishers(call).await?, view)
}

async fn subscribers_of(call: &Call<'_>) -> Outcome {
    let view = |one: &std::sync::Arc<Subscription>| json!({ "clientId": one.client.to_string(), "ip": one.ip, "port": one.port });
    each(client::subscribers(call).await?, view)
}

pub(super) fn each<T>(items: Vec<T>, view: impl Fn(&T) -> Value) -> Result<reply::Reply, ApiError> {
    reply::data(&items.iter().map(view).collect::<Vec<_>>())
}
