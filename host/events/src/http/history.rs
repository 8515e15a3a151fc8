//! `/v3/admin/muster/history`: 24 hours of health, as this node saw it.

use super::api::{Call, bounded};
use muster_api::events::{
    GetInstanceHistory, GetMemberHistory, GetServiceHistory, HealthTransition, HistoryInstance,
    HistoryWindow, InstanceHistory, InstanceStrip, MemberHistories, MemberHistory, MemberTransition,
    ServiceHistories, ServiceHistory,
};
use muster_api::views::ServiceName;
use muster_core::events::{BUCKET, Counts, HealthHistory, InstanceAddress, Reason, Transition, window_start};
use muster_core::{Millis, ServiceKey};
use muster_protocols::http::ApiError;
use std::cmp::Reverse;

const MAX_INSTANCES: usize = 10_000;
const MAX_SERVICES: usize = 200;
const MAX_TRANSITIONS_IN_LIST: usize = 50;

fn window(history: &HealthHistory, now: Millis) -> HistoryWindow {
    let recorded_since = history.recorded_since().map(|since| since.0);
    HistoryWindow { start: window_start(now).0, bucket_ms: BUCKET.0, now: now.0, recorded_since }
}

fn instance_view(address: &InstanceAddress) -> HistoryInstance {
    HistoryInstance {
        ip: address.ip.to_string(),
        port: address.port,
        cluster_name: address.cluster.to_string(),
    }
}

fn transition_view(transition: &Transition) -> HealthTransition {
    HealthTransition {
        at: transition.at.0,
        instance: transition.instance.as_ref().map(instance_view),
        state: transition.state,
        cause: transition.cause,
        code: transition.reason.as_ref().map_or("", Reason::code).into(),
        message: transition.reason.as_ref().map_or("", Reason::message).into(),
        healthy: transition.counts.healthy,
        total: transition.counts.total,
        healthy_before: transition.before.0,
        before_since: transition.at.since(transition.before.1).0,
    }
}

fn transitions<'a>(
    history: &'a HealthHistory,
    service: &ServiceKey,
    now: Millis,
) -> impl Iterator<Item = &'a Transition> + use<'a> {
    history.transitions(service).take_while(move |transition| transition.at >= window_start(now))
}

pub(super) fn instances(call: &Call<'_>, request: GetInstanceHistory) -> Result<InstanceHistory, ApiError> {
    let service = ServiceKey::new(
        request.service.namespace_id.as_deref().unwrap_or_default(),
        request.service.group_name.as_deref().unwrap_or_default(),
        &request.service.service_name,
    );
    call.authorize(&service)?;
    let offset = request.offset.unwrap_or(0);
    let limit = bounded("limit", request.limit.unwrap_or(1_000), 0..=MAX_INSTANCES)?;
    let wanted_ip = request.ip.as_deref();
    let wanted_port = request.port;
    let is_wanted = |ip: &str, port: u16| {
        wanted_ip.is_none_or(|wanted| wanted == ip) && wanted_port.is_none_or(|wanted| wanted == port)
    };
    let snapshot = call.app.services.get(&service);
    let all = snapshot.iter().flat_map(|snapshot| &snapshot.instances);
    let matching: Vec<_> = all.filter(|instance| is_wanted(&instance.ip, instance.port)).collect();
    let now = call.app.clock.date();
    let history = call.app.events.history();
    let instances = matching.iter().skip(offset).take(limit).map(|instance| InstanceStrip {
        instance: instance_view(&InstanceAddress::from(&***instance)),
        strip: history.instance(&service, instance).strip(now),
    });
    let transitions = transitions(&history, &service, now).filter(|transition| match &transition.instance {
        Some(instance) => is_wanted(&instance.ip, instance.port),
        None => wanted_ip.is_none() && wanted_port.is_none(),
    });
    Ok(InstanceHistory {
        window: window(&history, now),
        service: history.service(&service).strip(now),
        total: matching.len(),
        instances: instances.collect(),
        transitions: transitions.map(transition_view).collect(),
    })
}

pub(super) fn services(call: &Call<'_>, request: GetServiceHistory) -> Result<ServiceHistories, ApiError> {
    let now = call.app.clock.date();
    let mut services = named_services(call)?;
    let max_transitions =
        bounded("transitions", request.transitions.unwrap_or(10), 0..=MAX_TRANSITIONS_IN_LIST)?;
    let mut limit = MAX_SERVICES;
    if services.is_empty() {
        limit = bounded("limit", request.limit.unwrap_or(20), 1..=MAX_SERVICES)?;
        services = changed_services(call, request.namespace_id.as_deref(), now);
    }
    services.retain(|service| call.may_read(service));
    let item = |service: &ServiceKey| {
        let snapshot = call.app.services.get(service);
        let counts = Counts::of(snapshot.iter().flat_map(|snapshot| &snapshot.instances));
        let history = call.app.events.history();
        ServiceHistory {
            service: ServiceName(service.clone()),
            healthy: counts.healthy,
            total: counts.total,
            strip: history.service(service).strip(now),
            transitions: transitions(&history, service, now)
                .take(max_transitions)
                .map(transition_view)
                .collect(),
            transition_count: Some(transitions(&history, service, now).count()),
        }
    };
    let items = services.iter().take(limit).map(item).collect();
    Ok(ServiceHistories {
        window: window(&call.app.events.history(), now),
        items,
        total: Some(services.len()),
    })
}

/// Reads `service` from the parameters, because the typed request drops a blank one, which is an error.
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

/// Returns the services that were not healthy throughout, the latest change first.
fn changed_services(call: &Call<'_>, namespace: Option<&str>, now: Millis) -> Vec<ServiceKey> {
    let all = call.app.services.all();
    let history = call.app.events.history();
    let mut changed: Vec<_> = all
        .iter()
        .map(|snapshot| &snapshot.key)
        .filter(|service| namespace.is_none_or(|wanted| wanted == service.namespace()))
        .map(|service| (history.service(service), service))
        .filter(|(track, _)| track.was_unhealthy(now))
        .collect();
    drop(history);
    changed.sort_unstable_by_key(|(track, service)| (Reverse(track.since()), *service));
    changed.into_iter().map(|(_, service)| service.clone()).collect()
}

pub(super) fn members(call: &Call<'_>, _: GetMemberHistory) -> Result<MemberHistories, ApiError> {
    let now = call.app.clock.date();
    let members = call.app.members.members(|_| true);
    let history = call.app.events.history();
    let items = members.iter().map(|member| {
        let transitions =
            history.member_transitions(&member.address).take_while(|(at, _)| *at >= window_start(now));
        MemberHistory {
            address: member.address.to_string(),
            strip: history.member(&member.address).strip(now),
            transitions: transitions.map(|(at, state)| MemberTransition { at: at.0, state }).collect(),
        }
    });
    Ok(MemberHistories { window: window(&history, now), items: items.collect() })
}
