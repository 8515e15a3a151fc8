//! `/v3/admin/muster/services`: services with their health, instances and subscribers.

use super::service_state::unbound_checks;
use crate::http::call::Call;
use crate::http::ops::{checker, condition, service, subscribers};
use crate::http::router::{HttpResult, Table};
use crate::http::survey::causes::Causes;
use crate::http::survey::concerns::InstanceConcerns;
use crate::http::survey::situation::Survey;
use crate::http::survey::{self, StateView, states, summary};
use crate::http::{forms, long_reply, reply};
use muster_api::naming::CheckProgress;
use muster_api::views::{
    GetServiceDetail, ListClusterSubscribers, ListServiceSummaries, PushTransport, ServiceCheck,
    ServiceCluster, ServiceDetail, ServiceInstance, ServiceSummaries, ServiceSummary, Subscriber,
    Subscribers,
};
use muster_cluster::{Aggregated, MissingMember, missing_members};
use muster_core::ClientId;
use muster_core::access::Action;
use muster_core::model::service::ServiceMetadata;
use muster_core::naming::{DecidedInstance, ServiceSnapshot};
use muster_protocols::async_handler;
use muster_protocols::http::V3;
use std::collections::BTreeMap;

pub(super) fn routes(table: &mut Table<'_>) {
    table.route::<ListServiceSummaries>(V3, async_handler!(list));
    table.route::<GetServiceDetail>(V3, async_handler!(detail));
    table.route::<ListClusterSubscribers>(V3, async_handler!(subscribers));
}

async fn list(call: &Call<'_>) -> HttpResult {
    let request: ListServiceSummaries = call.parse()?;
    let Aggregated { value, missing } = survey::services(call, survey::AsOf::Now).await?;
    let checks = if request.checks { Some(checks(call, &value.summaries).await) } else { None };
    let mut services = value.summaries;
    services.retain(|one| !request.omit_services && (!request.falling_back || one.destination.is_some()));
    let items = services.len() + checks.as_ref().map_or(0, Vec::len);
    let list = ServiceSummaries { services, checks, missing_members: missing_members(missing) };
    long_reply::json(call, items, reply::enveloped(list)).await
}

async fn checks(call: &Call<'_>, services: &[ServiceSummary]) -> Vec<ServiceCheck> {
    let mut all = Vec::new();
    for ServiceSummary { name, .. } in services {
        let Some(published) = call.app.published().get(&name.0) else { continue };
        let checks = unbound_checks(call, &published.snapshot);
        all.extend(checks.into_iter().map(|check| ServiceCheck { service: name.clone(), check }));
        tokio::task::coop::consume_budget().await;
    }
    all
}

async fn detail(call: &Call<'_>) -> HttpResult {
    let snapshot = states::find(call.app, &forms::service(call)?).await?;
    let key = snapshot.key.clone();
    let origins = call.app.naming.step(move |naming, now| naming.origins(now, &key)).await?;
    let (causes, view, survey) =
        tokio::join!(Causes::fetch(call.app, &snapshot), StateView::fetch(call.app), Survey::fetch(call.app));
    let view = view?;
    let survey = survey?;
    let concerns = InstanceConcerns::fetch(call.app, &survey, &snapshot.key).await;
    let missing =
        MissingMember::merge([causes.missing, view.subscribers.missing(), concerns.missing].concat());
    let rules = call.app.published().check_rules();
    let mut summary = summary::of(&snapshot, call.app.lists.protection(), &rules, &view, &survey);
    summary.removed |= call.app.published().get(&snapshot.key).is_none();
    let falls_back = !summary.fallback_sites.is_empty();
    let decision = snapshot.decide(&call.app.lists.query("", false));
    let instances =
        decision.instances.iter().map(|decided @ &DecidedInstance { instance, .. }| ServiceInstance {
            ip: instance.ip.to_string(),
            port: instance.port,
            cluster_name: instance.cluster.to_string(),
            weight: instance.weight,
            enabled: instance.enabled,
            ephemeral: instance.ephemeral,
            healthy: instance.healthy,
            effective_healthy: decided.is_effectively_healthy() && !falls_back,
            check: CheckProgress::of(&snapshot, instance, concerns.value.of(instance)),
            metadata: instance.metadata.clone(),
            cause: causes.value.of(instance),
            origin: Some(origins.of(instance)),
        });
    let instances: Vec<_> = instances.collect();
    let stored = snapshot.metadata.clone().unwrap_or_default();
    let writable = call.principal.allows(Action::Write, &(&snapshot.key).into());
    let detail = ServiceDetail {
        service: summary,
        protect_threshold: service::decimal(stored.protect_threshold),
        metadata: stored.metadata.clone(),
        selector: (&stored.selector).into(),
        writable,
        version: writable.then(|| condition::version(&call.app.plugins, &stored)),
        clusters: clusters(call, &snapshot, &stored, writable),
        instances,
        missing_members: missing_members(missing),
    };
    long_reply::json(call, snapshot.instances.len(), reply::enveloped(detail)).await
}

/// Returns the service clusters that have instances or stored settings.
fn clusters(
    call: &Call<'_>,
    snapshot: &ServiceSnapshot,
    stored: &ServiceMetadata,
    may_write: bool,
) -> Vec<ServiceCluster> {
    let mut sizes: BTreeMap<&str, usize> = stored.clusters.keys().map(|name| (name.as_str(), 0)).collect();
    sizes.extend(snapshot.clusters());
    let view = |(name, instances): (&str, usize)| {
        let check = snapshot.check_of(&call.app.published().check_rules(), name);
        ServiceCluster {
            name: name.to_owned(),
            instances,
            checked: summary::is_probed(snapshot, &check),
            health_checker: checker::selected_view(&call.app.plugins, &check, may_write),
            source: check.source.into(),
            probes_batches: check.probes_batches,
            undoable: stored.previous.contains_key(name),
            check_port: check.settings.check_port,
            use_instance_port: check.settings.use_instance_port,
            metadata: check.settings.metadata,
        }
    };
    sizes.into_iter().map(view).collect()
}

async fn subscribers(call: &Call<'_>) -> HttpResult {
    let mut addresses = BTreeMap::new();
    let view = |subscribers::Subscriber { member, subscription, push }| Subscriber {
        client_id: subscription.client.to_string(),
        ip: subscription.ip.to_string(),
        port: subscription.port,
        transport: match subscription.client {
            ClientId::Connection(_) => PushTransport::Grpc,
            ClientId::Address { .. } => PushTransport::Udp,
        },
        app: subscription.app.to_string(),
        agent: subscription.agent.to_string(),
        clusters: subscription.clusters.to_string(),
        member: addresses.entry(member).or_insert_with(|| call.app.peers.address_of(member)).clone(),
        push,
    };
    let Aggregated { value: found, missing } = subscribers::list(call).await?;
    let list = Subscribers {
        subscribers: found.into_iter().map(view).collect(),
        missing_members: missing_members(missing),
    };
    long_reply::json(call, list.subscribers.len(), reply::enveloped(list)).await
}
