//! Handlers of naming requests. Source: Nacos `…naming.remote.rpc.handler`.

use super::messages::{InstanceBody, InstanceRequest, ListRequest, QueryRequest, SubscribeRequest};
use super::refusal::{not_registered, over_quota, unfit};
use super::{Services, client};
use crate::catalog::{Caller, Search};
use crate::json;
use muster_core::naming::Subscription;
use muster_core::{Instance, ServiceKey, validate};
use muster_protocols::grpc::{Ask, Connection, Failure, Outcome, Refusal, codes};
use muster_protocols::http::Page;
use serde::Serialize;
use std::sync::Arc;

const NO_INSTANCE: &str = "Param 'instance' is required.";

/// Operation types. Source: Nacos `NamingRemoteConstants`.
const REGISTER: &str = "registerInstance";
const DEREGISTER: &str = "deregisterInstance";
const BATCH_REGISTER: &str = "batchRegisterInstance";

/// Maximum page size, as in the v2 HTTP list. Nacos's `ServiceListRequestHandler` has no limit.
const LONGEST_PAGE: usize = 500;

#[derive(Serialize)]
struct Echo<'a> {
    r#type: &'a str,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Names {
    count: usize,
    service_names: Vec<String>,
}

/// `InstanceRequest`.
pub(super) async fn ephemeral(ask: &Ask<'_, Services>, request: InstanceRequest) -> Outcome {
    let done = instance(ask, &request, false).await?;
    Ok(ask.reply(Echo { r#type: done }))
}

/// `PersistentInstanceRequest`.
pub(super) async fn persistent(ask: &Ask<'_, Services>, request: InstanceRequest) -> Outcome {
    let done = instance(ask, &request, true).await?;
    Ok(ask.reply(Echo { r#type: done }))
}

fn checked(services: &Services, key: ServiceKey) -> Result<ServiceKey, Refusal> {
    if services.options.limits.check {
        validate::namespace(key.namespace())?;
        validate::group(key.group())?;
        validate::service(key.name())?;
    }
    Ok(key)
}

fn checked_instance(services: &Services, body: &InstanceBody) -> Result<Instance, Refusal> {
    let instance = body.instance().ok_or(validate::ParamProblem::Port)?;
    if services.options.limits.check {
        validate::ip(&instance.ip)?;
        validate::instance_id(&body.instance_id)?;
        validate::clusters(&instance.cluster)?;
        validate::metadata(&instance.metadata, services.options.limits.metadata_length)?;
    }
    Ok(instance)
}

async fn instance(
    ask: &Ask<'_, Services>,
    request: &InstanceRequest,
    persistent: bool,
) -> Result<&'static str, Refusal> {
    let (services, connection, key) = (ask.app, ask.connection, request.key());
    ask.allow(&key)?;
    let key = checked(services, key)?;
    let instance = request.instance.as_ref().map(|body| checked_instance(services, body)).transpose()?;
    let needed =
        |instance: Option<Instance>| instance.ok_or_else(|| Failure::coded(codes::INVALID, NO_INSTANCE));
    match request.kind.as_str() {
        REGISTER => {
            let instance = needed(instance)?;
            validate::instance(&instance.cluster, &instance.metadata).map_err(unfit)?;
            if persistent {
                services
                    .naming
                    .register(connection.ip.to_string(), key, Instance { ephemeral: false, ..instance })
                    .await?;
            } else {
                publish(services, connection, key, vec![instance]).await?;
            }
            Ok(REGISTER)
        }
        DEREGISTER => {
            if persistent {
                let instance = needed(instance)?;
                services.naming.deregister(key, &instance.ip, instance.port, false).await?;
            } else {
                withdraw(services, connection, key, instance).await?;
            }
            Ok(DEREGISTER)
        }
        other => Err(unsupported(other)),
    }
}

fn unsupported(kind: &str) -> Refusal {
    Failure::coded(codes::INVALID, format!("Unsupported request type {kind}")).into()
}

/// `BatchInstanceRequest`.
pub(super) async fn batch(ask: &Ask<'_, Services>, request: InstanceRequest) -> Outcome {
    let services = ask.app;
    let key = checked(services, request.key())?;
    ask.allow(&key)?;
    if request.kind != BATCH_REGISTER {
        return Err(unsupported(&request.kind));
    }
    let quotas = &services.options.limits.quotas;
    let array = request.instances.as_deref().map_or("[]", |array| array.get());
    let (elements, count) = json::elements(array, quotas.batch_instances)?;
    quotas.check_batch(count).map_err(over_quota)?;
    let instances = elements.iter().map(|element| serde_json::from_str(element.get()));
    let instances = instances.collect::<Result<Vec<InstanceBody>, _>>()?;
    if instances.iter().any(|body| !body.ephemeral) {
        return Err(Failure::coded(codes::INVALID, "a batch may contain only ephemeral instances").into());
    }
    let instances = instances.iter().map(|body| checked_instance(services, body));
    publish(services, ask.connection, key, instances.collect::<Result<_, _>>()?).await?;
    Ok(ask.reply(Echo { r#type: BATCH_REGISTER }))
}

/// Registers instances for a connection, unless it has closed or is not a naming client.
async fn publish(
    services: &Services,
    connection: &Arc<Connection>,
    key: ServiceKey,
    instances: Vec<Instance>,
) -> Result<(), Refusal> {
    let (client, address) = (client(connection), connection.ip.clone());
    let result = services.naming.step(move |naming, now| {
        naming.last_seen(&client).map(|_| naming.register_from(now, Some(&address), &client, &key, instances))
    });
    match result.await? {
        Some(result) => result.map_err(|error| not_registered(&error)),
        None => Err(disconnected(connection, "register ephemeral instance").into()),
    }
}

/// Removes a connection's instances from a service, whatever address the request names (N238). Also removes
/// stale copies at that address, which the client may have registered over an earlier connection.
async fn withdraw(
    services: &Services,
    connection: &Connection,
    key: ServiceKey,
    named: Option<Instance>,
) -> Result<(), Refusal> {
    let client = client(connection);
    let step = services.naming.step(move |naming, now| {
        naming.deregister_at(now, &client, &key, named.as_ref().map(|named| (&*named.ip, named.port)));
    });
    Ok(step.await?)
}

fn disconnected(connection: &Connection, what: &str) -> Failure {
    let text = format!("Client [{}] connection already disconnect, can't {what}.", connection.id);
    Failure::unchecked(codes::DISCONNECTED, &text)
}

/// `SubscribeServiceRequest`.
pub(super) async fn subscribe(ask: &Ask<'_, Services>, request: SubscribeRequest) -> Outcome {
    let (services, connection) = (ask.app, ask.connection);
    let app = ask.request.header("app").filter(|app| !app.is_empty()).map(validate::truncate_label);
    let app = app.map_or_else(|| connection.setup().map(|s| s.app.clone()).unwrap_or_default(), Into::into);
    let key = checked(services, request.key())?;
    ask.allow(&key)?;
    if services.options.limits.check {
        validate::clusters(&request.clusters)?;
    }
    let client = client(connection);
    let agent = connection.setup().map(|setup| setup.agent.clone()).unwrap_or_default();
    let subscription = Subscription {
        client: client.clone(),
        login: None,
        service: key.clone(),
        ip: connection.ip.clone(),
        port: 0,
        clusters: request.clusters.as_str().into(),
        agent,
        app,
    };
    let service = key.clone();
    let (wanted, address) = (request.subscribe, connection.ip.clone());
    let known = services.naming.step(move |naming, now| {
        let known = naming.last_seen(&client).is_some();
        match (known, wanted) {
            (true, true) => naming.subscribe_from(now, Some(&address), subscription)?,
            (_, false) => naming.unsubscribe(&client, &service),
            (false, true) => {}
        }
        Ok(known)
    });
    if !known.await?.map_err(over_quota)? && wanted {
        return Err(disconnected(connection, "subscribe service").into());
    }
    service_info(ask, &key, &request.clusters, false).await
}

/// `ServiceQueryRequest`.
pub(super) async fn query(ask: &Ask<'_, Services>, request: QueryRequest) -> Outcome {
    let key = checked(ask.app, request.key())?;
    ask.allow(&key)?;
    if ask.app.options.limits.check {
        validate::clusters(&request.cluster)?;
    }
    let healthy_only = request.healthy_only || request.health_only;
    service_info(ask, &key, &request.cluster, healthy_only).await
}

/// Builds a successful response from a service's pre-encoded hosts.
async fn service_info(
    ask: &Ask<'_, Services>,
    key: &ServiceKey,
    clusters: &str,
    healthy_only: bool,
) -> Outcome {
    let (services, connection) = (ask.app, ask.connection);
    services.lists.is_known(key)?;
    let (hosts, protected) =
        services.lists.hosts(key, clusters, healthy_only, &services.who(connection)).await;
    let mut json = Vec::with_capacity(512);
    json.extend_from_slice(br#"{"resultCode":200,"errorCode":0,"message":"success","serviceInfo":"#);
    services.head(key, clusters, protected, &mut json);
    Ok(ask.encoded(&json, hosts, r#","success":true}"#.into()))
}

/// `ServiceListRequest`.
pub(super) async fn list(ask: &Ask<'_, Services>, request: ListRequest) -> Outcome {
    let scope = ServiceKey::new(&request.namespace, &request.group_name, "");
    if ask.app.options.limits.check {
        validate::namespace(scope.namespace())?;
        validate::group(scope.group())?;
    }
    let number = usize::try_from(request.page_no).unwrap_or(1);
    let size = usize::try_from(request.page_size).unwrap_or(0).min(LONGEST_PAGE);
    let (namespace, group) = (Some(scope.namespace().to_owned()), Some(scope.group().to_owned()));
    let search = Search { namespace, group, ..Search::default() };
    let caller = Caller { who: ask.who.clone(), address: ask.connection.ip.to_string() };
    let found = ask.app.lists.catalog().find(&caller, search, Page { number, size }).await?;
    let service_names = found.keys.iter().map(|key| key.name().to_owned()).collect();
    Ok(ask.reply(Names { count: found.total, service_names }))
}
