//! Operations on instances: register, deregister, update, look up, list and heartbeat.

use super::done;
use super::{catalog, catch_up, client};
use crate::filters::SubscriberInfo;
use crate::http::agent::supports_udp_push;
use crate::http::call::Call;
use crate::http::codes;
use crate::http::error::ApiError;
use crate::http::errors::{invalid_instance, over_quota, refuse_site_copy, service_not_found};
use crate::http::forms;
use crate::http::params::is_true;
use crate::http::reply::ResponseBody;
use crate::wire;
use arcstr::ArcStr;
use bytes::Bytes;
use http::StatusCode;
use muster_api::naming::UpdatedInstances;
use muster_base::log_limit::LogLimit;
use muster_core::Listed;
use muster_core::Millis;
use muster_core::base::ids::{ClientId, ServiceKey};
use muster_core::model::instance::{Instance, Overlay};
use muster_core::model::validate;
use muster_core::naming::{Heartbeat, HeartbeatReply, ServiceSnapshot, Subscription};
use muster_core::persist::MetadataEdit;
use muster_protocols::http::HttpResult;
use serde::Serialize;
use std::collections::HashSet;

/// Registers the instance that the parameters describe.
pub(crate) async fn register(call: &Call<'_>) -> HttpResult {
    let (service, instance) = forms::instance(call)?;
    validate::instance(&instance.cluster, &instance.metadata).map_err(invalid_instance)?;
    call.app.naming.register(call.client(), service, instance).await?;
    Ok(done(call))
}

/// Fast path of [`register`]. Returns `None` if the registration would have to wait.
pub(crate) fn try_register(call: &Call<'_>) -> Option<HttpResult> {
    // Check this first, so that a persistent instance is not parsed twice.
    if forms::ephemeral(call) == Ok(false) {
        return None;
    }
    let (service, instance) = match forms::instance(call) {
        Ok((service, instance)) if instance.ephemeral => (service, instance),
        Ok(_) => return None,
        Err(rejected) => return Some(Err(rejected)),
    };
    if let Err(problem) = validate::instance(&instance.cluster, &instance.metadata) {
        return Some(Err(invalid_instance(problem)));
    }
    Some(
        call.app
            .naming
            .try_register(&call.client(), &service, instance)?
            .map(|()| done(call))
            .map_err(ApiError::from),
    )
}

/// Removes an instance; succeeds if there is none (N063).
///
/// # Errors
/// Fails with 409 if there is nothing to remove but the registration of a connected gRPC client.
pub(crate) async fn deregister(call: &Call<'_>) -> HttpResult {
    let (service, instance) = forms::instance(call)?;
    call.app.naming.report_wrong_kind(&call.client(), &service, &instance, instance.ephemeral);
    let Instance { ip, port, ephemeral, .. } = instance;
    refuse_site_copy(call.app.published(), &service, &ip, port)?;
    if !ephemeral {
        call.app.naming.deregister_persistent(service, &ip, port).await?;
        return Ok(done(call));
    }
    let publishers = call.app.naming.step(move |naming, now| {
        let id = ClientId::address(&ip, port, true);
        let is_registered = naming.view().is_client_of(&id, |key| *key == service);
        naming.deregister(now, &id, &service);
        if is_registered { Vec::new() } else { naming.connections_at(&service, &ip, port) }
    });
    // What an ended connection left behind is being removed.
    for id in publishers.await? {
        if client::connection(call.app, &id).await.value.is_some() {
            let text = "the instance was not deregistered, because a running client registers it over gRPC; \
                        stop the client, or hide the instance with enabled=false or \
                        `muster instance disable`";
            return Err(ApiError::coded(StatusCode::CONFLICT, codes::RESOURCE_CONFLICT, text));
        }
    }
    Ok(done(call))
}

/// Replaces an instance's overlay.
///
/// # Errors
/// Fails for an unknown service (N067), and for a new persistent instance at a denied address.
pub(crate) async fn update(call: &Call<'_>) -> HttpResult {
    let (service, instance) = forms::instance(call)?;
    refuse_site_copy(call.app.published(), &service, &instance.ip, instance.port)?;
    catch_up::with_service(call, &service).await?;
    let Some(published) = call.app.lists.current(&service)? else {
        let text =
            format!("service not found, namespace: {}, service: {}", service.namespace(), service.grouped());
        return Err(
            ApiError::bad_request(codes::INSTANCE_ERROR, text).with_reason(&service_not_found(&service))
        );
    };
    let Instance { ip, port, cluster, .. } = &instance;
    let is_absent = published.snapshot.find(ip, *port, cluster).is_none();
    if is_absent {
        let key = service.clone();
        let id = instance.metadata_id();
        let checked = call.app.naming.step(move |naming, _| naming.check_absent_instance_quota(&key, &id));
        checked.await?.map_err(over_quota)?;
    }
    if is_absent && !instance.ephemeral {
        call.app.naming.admit_target(service.clone(), cluster.to_string(), ip.clone()).await?;
    }
    let overlay = Overlay {
        enabled: Some(instance.enabled),
        weight: Some(instance.weight),
        metadata: instance.metadata.clone(),
        ..Overlay::default()
    };
    call.app.naming.set_overlay(service.clone(), instance.metadata_id(), overlay).await?;
    // The flag defaults to true, but an update of only the weight is no request for calls.
    if forms::enabled(call)? == Some(true) {
        call.app.naming.end_drain(service, instance.metadata_id()).await?;
    }
    Ok(done(call))
}

/// Updates the given fields of an existing instance's overlay (N070–N073).
pub(crate) async fn patch(call: &Call<'_>, service: ServiceKey) -> Result<(), ApiError> {
    let (ip, port) = forms::address(call)?;
    refuse_site_copy(call.app.published(), &service, ip, port)?;
    catch_up::with_instance(call, &service).await?;
    let instance = find(call, &service)?;
    let metadata = call.params.get("metadata").map(|text| forms::metadata(Some(text))).transpose()?;
    let enabled = forms::enabled(call)?;
    let weight = forms::weight(call)?;
    call.app.naming.patch_overlay(service.clone(), instance.metadata_id(), enabled, weight, metadata).await?;
    if enabled == Some(true) {
        call.app.naming.end_drain(service, instance.metadata_id()).await?;
    }
    Ok(())
}

/// Returns the instance at `ip` and `port` in the requested service cluster, or 404 (N075, N076).
pub(crate) fn find(call: &Call<'_>, service: &ServiceKey) -> Result<Listed, ApiError> {
    let (ip, port) = forms::address(call)?;
    let cluster = forms::cluster(call);
    let published = call.app.lists.current(service)?;
    let Some(published) = published.filter(|published| !published.snapshot.instances.is_empty()) else {
        let text = format!("no ips found for cluster {cluster} in service {}", service.grouped());
        return Err(ApiError::not_found(codes::RESOURCE_NOT_FOUND, text));
    };
    let missing = || ApiError::not_found(codes::RESOURCE_NOT_FOUND, "no matched ip found!");
    let found = published.snapshot.find(ip, port, cluster).ok_or_else(missing)?;
    Ok(catalog::reported(&published.snapshot, found))
}

/// The names of the list parameters in one API version.
pub(crate) struct ListParams {
    /// The service clusters.
    pub(crate) clusters: &'static str,
    /// The subscriber's UDP port.
    pub(crate) port: &'static str,
    /// The subscriber's IP address.
    pub(crate) ip: &'static str,
}

/// The result of a list query.
pub(crate) struct ListResponse<'a> {
    service: ServiceKey,
    clusters: &'a str,
    cache_millis: u64,
    hosts: Bytes,
    protected: bool,
    date: Millis,
}

/// Waits for a read barrier if the request has `consistency=strong`. Otherwise the read is local, as in
/// Nacos.
///
/// # Errors
/// Fails without a quorum, or for a local read that depends on durable data which is not up to date.
pub(crate) async fn ensure_consistency(call: &Call<'_>, service: &ServiceKey) -> Result<(), ApiError> {
    match call.params.or("consistency", "local") {
        "local" => Ok(call.app.lists.ensure_current(service)?),
        "strong" => Ok(call.app.naming.read_barrier().await?),
        other => Err(ApiError::illegal(format!(
            "Param 'consistency' is illegal, the value should be local or strong, not {other}"
        ))),
    }
}

/// The parameters of a list query other than the service.
struct ListQueryParams<'a> {
    clusters: &'a str,
    healthy_only: bool,
    ip: Option<&'a str>,
    /// The UDP port, if the client supports pushes.
    port: Option<u16>,
    cache_millis: u64,
}

#[inline(always)] // see `Params::raw`
fn parse_list_params<'a>(call: &'a Call<'_>, names: &ListParams) -> Result<ListQueryParams<'a>, ApiError> {
    let port = call.params.number(names.port)?.filter(|port| *port > 0);
    let switches = call.app.naming.switches();
    Ok(ListQueryParams {
        clusters: call.params.or(names.clusters, ""),
        healthy_only: call.params.get("healthyOnly").is_some_and(is_true),
        ip: call.params.get(names.ip),
        port: port.filter(|_| supports_udp_push(call.agent(), &switches)),
        cache_millis: switches.default_push_cache_millis,
    })
}

/// Fast path of [`list`]. Returns `None` if the query would have to wait.
#[inline(always)] // see `Params::raw`
pub(crate) fn try_list<'a>(
    call: &'a Call<'_>,
    names: &ListParams,
) -> Result<Option<ListResponse<'a>>, ApiError> {
    if call.params.get("consistency").is_some() {
        return Ok(None);
    }
    let service = forms::service(call)?;
    call.app.lists.ensure_callable(&service)?;
    let ListQueryParams { clusters, healthy_only, ip, port, cache_millis } = parse_list_params(call, names)?;
    if let Some(port) = port
        && !call.app.naming.try_subscribe(&call.client(), subscription(call, &service, ip, port, clusters))
    {
        return Ok(None);
    }
    let hosts = call.app.lists.unfiltered(&service, clusters, healthy_only);
    let date = call.app.clock.list_time_at(call.started);
    Ok(hosts.map(|(hosts, protected)| ListResponse {
        service,
        clusters,
        cache_millis,
        hosts,
        protected,
        date,
    }))
}

/// Returns the list for this caller, and subscribes it if it supports UDP pushes.
pub(crate) async fn list<'a>(call: &'a Call<'_>, names: &ListParams) -> Result<ListResponse<'a>, ApiError> {
    let service = forms::service(call)?;
    ensure_consistency(call, &service).await?;
    call.app.lists.ensure_verified(&service)?;
    let ListQueryParams { clusters, healthy_only, ip, port, cache_millis } = parse_list_params(call, names)?;
    if let Some(port) = port
        && let Err(error) =
            call.app.naming.subscribe(call.client(), subscription(call, &service, ip, port, clusters)).await
    {
        // The client still gets its list, and will poll again soon.
        static LOG_LIMIT: LogLimit = LogLimit::new();
        if let Some(skipped) = LOG_LIMIT.admit() {
            tracing::warn!(%service, %error, skipped, "failed to record a subscription");
        }
    }
    let caller = call.client();
    let (hosts, protected) =
        call.app.lists.hosts(&service, clusters, healthy_only, &subscriber_info(call, ip, &caller)).await;
    Ok(ListResponse { service, clusters, cache_millis, hosts, protected, date: call.app.clock.list_time() })
}

fn subscriber_info<'a>(call: &'a Call<'_>, ip: Option<&'a str>, caller: &'a str) -> SubscriberInfo<'a> {
    SubscriberInfo {
        ip: ip.unwrap_or(caller),
        app: app(call),
        agent: validate::truncate_label(call.agent()),
        labels: None,
    }
}

fn app<'a>(call: &'a Call<'_>) -> &'a str {
    validate::truncate_label(call.params.or("app", "unknown"))
}

/// Returns the encoded instances of some service clusters for this caller, including unhealthy ones.
pub(crate) async fn hosts(call: &Call<'_>, service: &ServiceKey, clusters: &str) -> Bytes {
    let caller = call.client();
    call.app.lists.hosts(service, clusters, false, &subscriber_info(call, None, &caller)).await.0
}

/// Fast path of [`hosts`]. Returns `None` if the query would have to wait.
pub(crate) fn try_hosts(call: &Call<'_>, clusters: &str) -> Result<Option<Bytes>, ApiError> {
    if call.params.get("consistency").is_some() {
        return Ok(None);
    }
    let service = forms::service(call)?;
    call.app.lists.ensure_callable(&service)?;
    Ok(call.app.lists.unfiltered(&service, clusters, false).map(|(hosts, _)| hosts))
}

/// Builds a subscription. The address defaults to the caller's.
fn subscription(
    call: &Call<'_>,
    service: &ServiceKey,
    ip: Option<&str>,
    port: u16,
    clusters: &str,
) -> Subscription {
    let ip: ArcStr = ip.map_or_else(|| call.client().into(), Into::into);
    Subscription {
        client: ClientId::address(&ip, port, true),
        login: call.principal.login.clone(),
        service: service.clone(),
        ip,
        port,
        clusters: clusters.into(),
        agent: validate::truncate_label(call.agent()).into(),
        app: app(call).into(),
    }
}

impl ListResponse<'_> {
    /// Encodes the list as a ServiceInfo between `before` and `after`.
    pub(crate) fn body(self, before: &[u8], after: &'static [u8]) -> ResponseBody {
        let mut text = Vec::with_capacity(512);
        text.extend_from_slice(before);
        let head = wire::ServiceInfoHead {
            service: &self.service,
            clusters: self.clusters,
            cache_millis: self.cache_millis,
            last_ref_time: self.date,
            protected: self.protected,
        };
        head.write(true, &mut text);
        ResponseBody::parts(text, self.hosts, after)
    }
}

/// Handles a heartbeat.
pub(crate) async fn beat(call: &Call<'_>, service: ServiceKey) -> Result<HeartbeatReply, ApiError> {
    let beat = forms::beat(call)?;
    let address = beat.instance.is_some().then(|| call.client());
    Ok(call.app.naming.beat(address, service, beat).await?)
}

/// Fast path of [`beat`]. Returns `None` if the heartbeat would have to wait.
pub(crate) fn try_beat(
    call: &Call<'_>,
    service: Result<ServiceKey, ApiError>,
) -> Option<Result<HeartbeatReply, ApiError>> {
    let (service, beat) = match service.and_then(|service| Ok((service, forms::beat(call)?))) {
        Ok(parsed) => parsed,
        Err(rejected) => return Some(Err(rejected)),
    };
    let address = beat.instance.is_some().then(|| call.client());
    Some(call.app.naming.try_beat(address.as_deref(), &service, beat)?.map_err(ApiError::from))
}

/// Handles a heartbeat that has only an address (v3 `heartBeat=true`).
pub(crate) async fn light_beat(call: &Call<'_>, service: ServiceKey) -> Result<HeartbeatReply, ApiError> {
    let (ip, port) = forms::address(call)?;
    let beat = Heartbeat { ip: ip.to_owned(), port, instance: None };
    Ok(call.app.naming.beat(None, service, beat).await?)
}

/// Whether a batch adds or removes metadata keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BatchEdit {
    Put,
    Remove,
}

/// Adds or removes overlay keys of many instances (N082–N084).
pub(crate) async fn batch_metadata(call: &Call<'_>, edit: BatchEdit) -> Result<UpdatedInstances, ApiError> {
    let service = forms::service(call)?;
    let metadata = forms::metadata(Some(call.params.required("metadata")?))?;
    let entries = forms::batch_entries(call)?;
    let has_all = |found: &ServiceSnapshot| {
        !entries.is_empty() && select_instances(call, found, &entries).len() >= entries.len()
    };
    catch_up::unless(call, &service, |found| found.is_some_and(has_all)).await?;
    let published = call.app.lists.current(&service)?;
    let instances =
        published.map(|published| select_instances(call, &published.snapshot, &entries)).unwrap_or_default();
    let edit = match edit {
        BatchEdit::Put => MetadataEdit::Put(metadata),
        BatchEdit::Remove => MetadataEdit::Remove(metadata.iter().map(|(key, _)| key.to_owned()).collect()),
    };
    if !instances.is_empty() {
        let ids = instances.iter().map(|instance| instance.metadata_id()).collect();
        let limits = &call.app.limits;
        let limit =
            if limits.check { limits.names.metadata_limit(limits.metadata_length) } else { usize::MAX };
        call.app.naming.batch_metadata(service, ids, edit, limit).await?;
    }
    Ok(UpdatedInstances { updated: instances.iter().map(|instance| describe(instance)).collect() })
}

/// Returns the existing instances that a batch names, or all if it names none.
fn select_instances(
    call: &Call<'_>,
    snapshot: &ServiceSnapshot,
    entries: &HashSet<(String, u16, String)>,
) -> Vec<Listed> {
    let kind = match call.params.or("consistencyType", "") {
        "ephemeral" => Some(true),
        "persist" => Some(false),
        _ => None,
    };
    let is_named = |instance: &Instance| {
        entries.is_empty()
            || entries.contains(&(instance.ip.to_string(), instance.port, instance.cluster.to_string()))
    };
    let matches_kind = |instance: &Instance| kind.is_none_or(|ephemeral| instance.ephemeral == ephemeral);
    snapshot.instances.iter().filter(|i| matches_kind(i) && is_named(i)).cloned().collect()
}

fn describe(instance: &Instance) -> String {
    let kind = if instance.ephemeral { "ephemeral" } else { "persist" };
    format!("{}:{}:unknown:{}:{kind}", instance.ip, instance.port, instance.cluster)
}

/// The health of every instance of a service, in the format that 1.x servers exchange.
#[derive(Debug, Serialize)]
pub(crate) struct InstanceStatuses {
    ips: Vec<String>,
}

/// Returns the statuses of the service `[namespace##]group@@name` (N085).
pub(crate) fn statuses(call: &Call<'_>, key: &str) -> Result<InstanceStatuses, ApiError> {
    let (namespace, grouped) = key.split_once("##").unwrap_or((muster_core::base::ids::PUBLIC, key));
    let service = ServiceKey::from_grouped(namespace, grouped);
    call.authorize(&service)?;
    let published = call.app.lists.current(&service)?;
    let line = |i: Listed| format!("{}:{}_{}", i.ip, i.port, i.healthy);
    let ips = published.map(|published| {
        let snapshot = &published.snapshot;
        snapshot.instances.iter().map(|one| line(catalog::reported(snapshot, one))).collect()
    });
    Ok(InstanceStatuses { ips: ips.unwrap_or_default() })
}
