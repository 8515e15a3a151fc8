//! Handlers of naming requests. Source: Nacos `…naming.remote.rpc.handler`.

use super::errors::{invalid_instance, over_quota, registration_error};
use super::messages::{InstanceBody, InstanceRequest, QueryRequest, SubscribeRequest};
use super::{GrpcNaming, client};
use crate::filters::SubscriberInfo;
use crate::json;
use muster_core::model::name_rules::NameRules;
use muster_core::naming::{ParamLimits, Subscription};
use muster_core::{Instance, ServiceKey, model::validate};
use muster_protocols::grpc::{Connection, GrpcContext, GrpcFailure, GrpcResult, HandlerError, codes};
use serde::Serialize;
use std::sync::Arc;

const NO_INSTANCE: &str = "Param 'instance' is required.";

/// Operation types. Source: Nacos `NamingRemoteConstants`.
const REGISTER: &str = "registerInstance";
const DEREGISTER: &str = "deregisterInstance";
const BATCH_REGISTER: &str = "batchRegisterInstance";

#[derive(Serialize)]
struct OperationResponse<'a> {
    r#type: &'a str,
}

/// `InstanceRequest`.
pub(super) async fn ephemeral(call: &GrpcContext<'_, GrpcNaming>, request: InstanceRequest) -> GrpcResult {
    let operation =
        instance(call, &request, false).await.inspect_err(|error| record_refusal(call, &request, error))?;
    Ok(call.reply(OperationResponse { r#type: operation }))
}

/// `PersistentInstanceRequest`.
pub(super) async fn persistent(call: &GrpcContext<'_, GrpcNaming>, request: InstanceRequest) -> GrpcResult {
    let operation =
        instance(call, &request, true).await.inspect_err(|error| record_refusal(call, &request, error))?;
    Ok(call.reply(OperationResponse { r#type: operation }))
}

fn record_refusal(call: &GrpcContext<'_, GrpcNaming>, request: &InstanceRequest, error: &HandlerError) {
    let (HandlerError::Typed(failure) | HandlerError::Generic(failure)) = error;
    if request.kind != DEREGISTER && failure.error_code == codes::INVALID {
        call.app.naming.refusals().record(&request.key(), &call.connection.ip, &failure.message);
    }
}

fn validate_service(limits: &ParamLimits, key: ServiceKey) -> Result<ServiceKey, HandlerError> {
    limits.check_service(&key)?;
    Ok(key)
}

fn validate_instance(limits: &ParamLimits, body: &InstanceBody) -> Result<Instance, HandlerError> {
    let instance = body.instance().ok_or(validate::InvalidParam::Port)?;
    limits.check_instance(&instance)?;
    if limits.check {
        validate::instance_id(&body.instance_id)?;
    }
    Ok(instance)
}

async fn instance(
    call: &GrpcContext<'_, GrpcNaming>,
    request: &InstanceRequest,
    persistent: bool,
) -> Result<&'static str, HandlerError> {
    let grpc_naming = call.app;
    let connection = call.connection;
    let key = request.key();
    call.authorize(&key)?;
    let limits = grpc_naming.options.limits;
    let limits = if request.kind == DEREGISTER { limits.relaxed() } else { limits };
    let key = validate_service(&limits, key)?;
    let instance = request.instance.as_ref().map(|body| validate_instance(&limits, body)).transpose()?;
    let require =
        |instance: Option<Instance>| instance.ok_or_else(|| GrpcFailure::coded(codes::INVALID, NO_INSTANCE));
    match request.kind.as_str() {
        REGISTER => {
            let instance = require(instance)?;
            validate::instance(&instance.cluster, &instance.metadata).map_err(invalid_instance)?;
            if persistent {
                grpc_naming
                    .naming
                    .register(connection.ip.to_string(), key, Instance { ephemeral: false, ..instance })
                    .await?;
            } else {
                publish(grpc_naming, connection, key, vec![instance]).await?;
            }
            Ok(REGISTER)
        }
        DEREGISTER => {
            if let Some(instance) = &instance {
                grpc_naming.naming.report_wrong_kind(&connection.ip, &key, instance, !persistent);
            }
            if persistent {
                let instance = require(instance)?;
                grpc_naming.naming.deregister_persistent(key, &instance.ip, instance.port).await?;
            } else {
                withdraw(grpc_naming, connection, key, instance).await?;
            }
            Ok(DEREGISTER)
        }
        other => Err(unsupported(other)),
    }
}

fn unsupported(kind: &str) -> HandlerError {
    GrpcFailure::coded(codes::INVALID, format!("Unsupported request type {kind}")).into()
}

/// `BatchInstanceRequest`.
pub(super) async fn batch(call: &GrpcContext<'_, GrpcNaming>, request: InstanceRequest) -> GrpcResult {
    register_batch(call, &request).await.inspect_err(|error| record_refusal(call, &request, error))
}

async fn register_batch(call: &GrpcContext<'_, GrpcNaming>, request: &InstanceRequest) -> GrpcResult {
    let grpc_naming = call.app;
    let key = validate_service(&grpc_naming.options.limits, request.key())?;
    call.authorize(&key)?;
    if request.kind != BATCH_REGISTER {
        return Err(unsupported(&request.kind));
    }
    let quotas = &grpc_naming.options.limits.quotas;
    let array = request.instances.as_deref().map_or("[]", |array| array.get());
    let (elements, count) = json::elements(array, quotas.batch_instances)?;
    quotas.check_batch(count).map_err(over_quota)?;
    let instances = elements.iter().map(|element| serde_json::from_str(element.get()));
    let instances = instances.collect::<Result<Vec<InstanceBody>, _>>()?;
    if instances.iter().any(|body| !body.ephemeral) {
        return Err(GrpcFailure::coded(codes::INVALID, "a batch may contain only ephemeral instances").into());
    }
    let instances = instances.iter().map(|body| validate_instance(&grpc_naming.options.limits, body));
    publish(grpc_naming, call.connection, key, instances.collect::<Result<_, _>>()?).await?;
    Ok(call.reply(OperationResponse { r#type: BATCH_REGISTER }))
}

/// Registers instances for a connection, unless it has closed or is not a naming client.
async fn publish(
    grpc_naming: &GrpcNaming,
    connection: &Arc<Connection>,
    key: ServiceKey,
    instances: Vec<Instance>,
) -> Result<(), HandlerError> {
    let client = client(connection);
    let address = connection.ip.clone();
    let result = grpc_naming.naming.step(move |naming, now| {
        naming
            .view()
            .last_seen(&client)
            .map(|_| naming.register_from(now, Some(&address), &client, &key, instances))
    });
    match result.await? {
        Some(result) => result.map_err(|error| registration_error(&error)),
        None => Err(disconnected(connection, "register ephemeral instance").into()),
    }
}

/// Removes a connection's instances from a service, whatever address the request names (N238). Also removes
/// retained instances at that address, which the client may have registered over an earlier connection.
async fn withdraw(
    grpc_naming: &GrpcNaming,
    connection: &Connection,
    key: ServiceKey,
    instance: Option<Instance>,
) -> Result<(), HandlerError> {
    let client = client(connection);
    let step = grpc_naming.naming.step(move |naming, now| {
        naming.deregister_at(
            now,
            &client,
            &key,
            instance.as_ref().map(|instance| (&*instance.ip, instance.port)),
        );
    });
    Ok(step.await?)
}

fn disconnected(connection: &Connection, operation: &str) -> GrpcFailure {
    let text = format!("Client [{}] connection already disconnect, can't {operation}.", connection.id);
    GrpcFailure::unchecked(codes::DISCONNECTED, &text)
}

/// `SubscribeServiceRequest`.
pub(super) async fn subscribe(call: &GrpcContext<'_, GrpcNaming>, request: SubscribeRequest) -> GrpcResult {
    let grpc_naming = call.app;
    let connection = call.connection;
    let app = call.request.header("app").filter(|app| !app.is_empty()).map(validate::truncate_label);
    let app = app.map_or_else(|| connection.setup().map(|s| s.app.clone()).unwrap_or_default(), Into::into);
    let key = validate_service(&grpc_naming.options.limits.relaxed(), request.key())?;
    call.authorize(&key)?;
    if grpc_naming.options.limits.check {
        NameRules::Relaxed.check(validate::clusters, &request.clusters)?;
    }
    let client = client(connection);
    let agent = connection.setup().map(|setup| setup.agent.clone()).unwrap_or_default();
    let subscription = Subscription {
        client: client.clone(),
        login: None,
        service: key.clone(),
        ip: connection.client_ip().clone(),
        port: 0,
        clusters: request.clusters.as_str().into(),
        agent,
        app,
    };
    let service = key.clone();
    let is_subscribe = request.subscribe;
    let address = connection.ip.clone();
    let is_connected = grpc_naming.naming.step(move |naming, now| {
        let is_connected = naming.view().last_seen(&client).is_some();
        match (is_connected, is_subscribe) {
            (true, true) => naming.subscribe_from(now, Some(&address), subscription)?,
            (_, false) => naming.unsubscribe(&client, &service),
            (false, true) => {}
        }
        Ok(is_connected)
    });
    if !is_connected.await?.map_err(over_quota)? && is_subscribe {
        return Err(disconnected(connection, "subscribe service").into());
    }
    service_info(call, &key, &request.clusters, false).await
}

/// `ServiceQueryRequest`.
pub(super) async fn query(call: &GrpcContext<'_, GrpcNaming>, request: QueryRequest) -> GrpcResult {
    let key = validate_service(&call.app.options.limits.relaxed(), request.key())?;
    call.authorize(&key)?;
    if call.app.options.limits.check {
        NameRules::Relaxed.check(validate::clusters, &request.cluster)?;
    }
    let healthy_only = request.healthy_only || request.health_only;
    service_info(call, &key, &request.cluster, healthy_only).await
}

/// Builds a successful response from a service's pre-encoded hosts.
async fn service_info(
    call: &GrpcContext<'_, GrpcNaming>,
    key: &ServiceKey,
    clusters: &str,
    healthy_only: bool,
) -> GrpcResult {
    let grpc_naming = call.app;
    let connection = call.connection;
    grpc_naming.lists.ensure_callable(key)?;
    let keys = grpc_naming.keys_for(connection);
    let time = connection.list_times().for_response(grpc_naming.clock.list_time(), key);
    let (hosts, protected) = grpc_naming
        .lists_with(keys)
        .hosts(key, clusters, healthy_only, &SubscriberInfo::from_connection(connection))
        .await;
    let mut json = Vec::with_capacity(512);
    json.extend_from_slice(br#"{"resultCode":200,"errorCode":0,"message":"success","serviceInfo":"#);
    grpc_naming.write_head(key, clusters, protected, keys, time, &mut json);
    Ok(call.reply_encoded(&json, hosts, r#","success":true}"#.into()))
}
