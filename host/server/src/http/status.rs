//! `/v3/admin/muster/status`: the status of this node or of all members, and the problems of the cluster.

use super::lockouts::reply_redacted;
use super::overview::{self, OverviewApi};
use crate::survey::activity::View;
use crate::survey::health::{
    add_evacuations, add_host_drains, add_migration, verdict, warn_of_unknown_services,
};
use muster_api::members::{ClusterHealth, GetStatus, StatusResponse};
use muster_api::migration::MigrationSummary;
use muster_api::overview::ProblemCode;
use muster_protocols::async_handler;
use muster_protocols::http::error::ApiError;
use muster_protocols::http::router::{HttpResult, HttpRoutes};
use muster_protocols::http::{HttpCall, V3};
use serde_json::json;
use std::time::Duration;
use tokio::time::timeout;

/// The status is needed most when the node is overloaded, so it does not wait long for the services.
const SERVICES_TIMEOUT: Duration = Duration::from_secs(4);
use muster_core::ServiceKey;
use muster_core::access::Action;
use muster_core::model::host_drain::HostDrain;
use muster_core::naming::ServiceSnapshot;
use std::sync::Arc;

type Call<'a> = HttpCall<'a, OverviewApi>;

pub(super) fn routes(table: &mut HttpRoutes<'_, OverviewApi>) {
    table.route::<GetStatus>(V3, async_handler!(status));
}

async fn status(call: &Call<'_>) -> HttpResult {
    let GetStatus { scope, problems, brief } = call.parse()?;
    let response = match (scope.as_deref().unwrap_or("node"), problems) {
        ("node", false) => StatusResponse::Node(call.app.surveyor.collector.report().await.into()),
        ("node", true) => return Err(ApiError::illegal("problems: needs scope=cluster")),
        ("cluster", false) => StatusResponse::Members(call.app.surveyor.reports().await),
        ("cluster", true) => StatusResponse::Health(health(call, brief).await),
        (other, _) => return Err(ApiError::illegal(format!("scope: must be node or cluster, is {other:?}"))),
    };
    reply_redacted(call, json!(response)).await
}

/// Returns the caller's services in which the drain of a host disables the last instances, sorted.
async fn emptied_services(call: &Call<'_>) -> Vec<(ServiceKey, HostDrain)> {
    let published = call.app.services.naming.published().clone();
    let caller = call.identify().await.unwrap_or_default();
    let search = move || {
        let drains = published.host_drains();
        let disabled = published.snapshots(|service| {
            !service.instances.iter().any(|one| one.enabled)
                && caller.allows(Action::Read, &(&service.key).into())
        });
        let with_drain = |service: &Arc<ServiceSnapshot>| {
            let namespace = service.key.namespace();
            let drain = service.instances.iter().find_map(|one| drains.covering(namespace, &one.ip))?;
            Some((service.key.clone(), drain.clone()))
        };
        let mut emptied: Vec<_> = disabled.iter().filter_map(with_drain).collect();
        emptied.sort_unstable_by(|a, b| a.0.cmp(&b.0));
        emptied
    };
    // It fails only during shutdown.
    tokio::task::spawn_blocking(search).await.unwrap_or_default()
}

async fn health(call: &Call<'_>, is_brief: bool) -> ClusterHealth {
    let (survey, services) = tokio::join!(
        call.app.surveyor.survey(View::Overview),
        timeout(SERVICES_TIMEOUT, overview::examine_services(call, None))
    );
    let services = match services {
        _ if call.app.status.data_loaded.failure().is_some() => Err("this node has not loaded its data"),
        _ if call.app.status.data_current.failure().is_some() => Err("this node's data is not up to date"),
        Ok(Ok(services)) => Ok(services),
        Ok(Err(_)) | Err(_) => Err("this node is overloaded or shutting down"),
    };
    let failure = services.as_ref().err().copied();
    let mut services = services.unwrap_or_default();
    // The members' reports have these already.
    services.problems.retain(|problem| problem.code != ProblemCode::ServiceWarning);
    if is_brief {
        // A service that is down is no mere warning: `muster status` names it first.
        services.problems.retain(|problem| problem.code == ProblemCode::ServiceDown || !problem.is_covered());
    }
    let (problems, _) = overview::problems(call, call.params.get("namespaceId"), &survey, services.problems);
    let mut health = ClusterHealth { incidents: services.incidents, ..verdict(problems, survey.reports) };
    if let Some(reason) = failure {
        warn_of_unknown_services(&mut health, reason);
    }
    if call.app.status.data_loaded.failure().is_none() {
        let rules = call.app.rules.clone();
        let sites = call.app.surveyor.collector.sites();
        // It fails only during shutdown.
        let mut warnings =
            tokio::task::spawn_blocking(move || rules.warnings(&sites)).await.unwrap_or_default();
        let caller = call.identify().await.unwrap_or_default();
        // It comes first, because a long list is cut off.
        warnings.splice(..0, call.app.rules.access.key_expiry_warnings(&caller));
        health.warning_count += warnings.len();
        health.warnings.extend(warnings);
    }
    let drains = call.app.services.published().host_drains();
    if !drains.is_empty() {
        add_host_drains(&mut health, &drains, &emptied_services(call).await);
    }
    add_evacuations(&mut health, &call.app.services.published().evacuations());
    if let Some(migration) = call.app.configs.migration().current() {
        add_migration(&mut health, MigrationSummary::new(&migration, call.app.surveyor.clock.date()));
    }
    health
}
