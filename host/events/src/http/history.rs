//! `/v3/admin/muster/history`: 24 hours of health, as this node saw it.

use super::api::{Call, bounded};
use muster_core::events::{BUCKET, Counts, HealthHistory, InstanceAddress, Strip, Transition, window_start};
use muster_core::{Millis, ServiceKey};
use muster_protocols::http::{ApiError, HttpResult, reply};
use serde::Serialize;
use serde_json::{Value, json};
use std::cmp::Reverse;

const MAX_INSTANCES: usize = 10_000;
const MAX_SERVICES: usize = 200;
const MAX_TRANSITIONS_IN_LIST: usize = 50;

#[derive(Serialize)]
struct InstanceItem {
    #[serde(flatten)]
    address: InstanceAddress,
    strip: Strip,
}

#[derive(Serialize)]
struct InstancesReply {
    window: Value,
    service: Strip,
    total: usize,
    instances: Vec<InstanceItem>,
    transitions: Vec<Transition>,
}

fn window(history: &HealthHistory, now: Millis) -> Value {
    json!({"start": window_start(now), "bucketMs": BUCKET, "now": now, "recordedSince": history.recorded_since()})
}

fn transitions<'a>(
    history: &'a HealthHistory,
    service: &ServiceKey,
    now: Millis,
) -> impl Iterator<Item = &'a Transition> + use<'a> {
    history.transitions(service).take_while(move |transition| transition.at >= window_start(now))
}

pub(super) fn instances(call: &Call<'_>) -> HttpResult {
    let params = &call.params;
    let service = ServiceKey::new(
        params.or("namespaceId", ""),
        params.or("groupName", ""),
        params.required("serviceName")?,
    );
    call.authorize(&service)?;
    let (offset, limit) =
        (params.number("offset")?.unwrap_or(0), bounded(call, "limit", 1_000, 0..=MAX_INSTANCES)?);
    let (wanted_ip, wanted_port) = (params.get("ip"), params.number::<u16>("port")?);
    let is_wanted = |ip: &str, port: u16| {
        wanted_ip.is_none_or(|wanted| wanted == ip) && wanted_port.is_none_or(|wanted| wanted == port)
    };
    let published = call.app.services.get(&service);
    let all = published.iter().flat_map(|published| &published.snapshot.instances);
    let matching: Vec<_> = all.filter(|instance| is_wanted(&instance.ip, instance.port)).collect();
    let (now, history) = (call.app.clock.date(), call.app.events.history());
    let instances = matching.iter().skip(offset).take(limit).map(|instance| InstanceItem {
        address: InstanceAddress::from(&***instance),
        strip: history.instance(&service, instance).strip(now),
    });
    let transitions = transitions(&history, &service, now).filter(|transition| match &transition.instance {
        Some(instance) => is_wanted(&instance.ip, instance.port),
        None => wanted_ip.is_none() && wanted_port.is_none(),
    });
    let data = InstancesReply {
        window: window(&history, now),
        service: history.service(&service).strip(now),
        total: matching.len(),
        instances: instances.collect(),
        transitions: transitions.cloned().collect(),
    };
    drop(history);
    reply::data(&data)
}

pub(super) fn services(call: &Call<'_>) -> HttpResult {
    let (now, mut services) = (call.app.clock.date(), named_services(call)?);
    let max_transitions = bounded(call, "transitions", 10, 0..=MAX_TRANSITIONS_IN_LIST)?;
    if services.is_empty() {
        services = changed_services(call, now, bounded(call, "limit", 20, 1..=MAX_SERVICES)?);
    }
    let item = |service: &ServiceKey| {
        let published = call.app.services.get(service);
        let counts = Counts::of(published.iter().flat_map(|published| &published.snapshot.instances));
        let history = call.app.events.history();
        json!({
            "namespaceId": service.namespace(), "groupName": service.group(), "serviceName": service.name(),
            "healthy": counts.healthy, "total": counts.total,
            "strip": history.service(service).strip(now),
            "transitions": transitions(&history, service, now).take(max_transitions).collect::<Vec<_>>(),
        })
    };
    let items: Vec<_> = services.iter().filter(|service| call.may_read(*service)).map(item).collect();
    reply::data(&json!({"window": window(&call.app.events.history(), now), "items": items}))
}

fn named_services(call: &Call<'_>) -> Result<Vec<ServiceKey>, ApiError> {
    let names: Vec<_> =
        call.params.pairs().filter(|(name, _)| *name == "service").map(|(_, text)| text).collect();
    if names.len() > MAX_SERVICES {
        return Err(ApiError::illegal(format!("service: at most {MAX_SERVICES} per request")));
    }
    let parse = |text: &str| match text.splitn(3, "@@").collect::<Vec<_>>()[..] {
        [namespace, group, name] => Ok(ServiceKey::new(namespace, group, name)),
        _ => Err(ApiError::illegal("service: must be NAMESPACE@@GROUP@@NAME")),
    };
    names.into_iter().map(parse).collect()
}

/// Returns the readable services that were not healthy throughout, the latest change first.
fn changed_services(call: &Call<'_>, now: Millis, limit: usize) -> Vec<ServiceKey> {
    let (namespace, all) = (call.params.get("namespaceId"), call.app.services.all());
    let history = call.app.events.history();
    let mut changed: Vec<_> = all
        .iter()
        .map(|published| &published.snapshot.key)
        .filter(|service| namespace.is_none_or(|wanted| wanted == service.namespace()))
        .map(|service| (history.service(service), service))
        .filter(|(track, service)| track.was_unhealthy(now) && call.may_read(*service))
        .collect();
    drop(history);
    changed.sort_unstable_by_key(|(track, service)| (Reverse(track.since()), *service));
    changed.into_iter().take(limit).map(|(_, service)| service.clone()).collect()
}

pub(super) fn members(call: &Call<'_>) -> HttpResult {
    let (now, members) = (call.app.clock.date(), call.app.members.members(|_| true));
    let history = call.app.events.history();
    let items = members.iter().map(|member| {
        let transitions = history.member_transitions(&member.address).take_while(|(at, _)| *at >= window_start(now));
        let transitions: Vec<_> = transitions.map(|(at, state)| json!({"at": at, "state": state})).collect();
        json!({"address": member.address, "strip": history.member(&member.address).strip(now), "transitions": transitions})
    });
    reply::data(&json!({"window": window(&history, now), "items": items.collect::<Vec<_>>()}))
}
