//! `/v3/admin/muster/status`: the status of this node or of all members, and the problems of the cluster.

use super::V3;
use super::lockouts::reply_redacted;
use super::overview::{self, OverviewApi};
use crate::survey::activity::View;
use crate::survey::health::ClusterHealth;
use muster_protocols::async_handler;
use muster_protocols::http::HttpCall;
use muster_protocols::http::error::ApiError;
use muster_protocols::http::router::{GET, HttpResult, HttpRoutes};
use muster_registry::http::survey as services;
use serde_json::json;
use std::time::Duration;
use tokio::time::timeout;

/// The status is needed most when the node is overloaded, so it does not wait long for the services.
const SERVICES_TIMEOUT: Duration = Duration::from_secs(4);

type Call<'a> = HttpCall<'a, OverviewApi>;

pub(super) fn routes(table: &mut HttpRoutes<'_, OverviewApi>) {
    table.read(V3, GET, "/v3/admin/muster/status", async_handler!(status));
}

/// Returns this node's status, or with `scope=cluster` that of every member, this node first. `problems=true` wraps
/// the latter in a [`ClusterHealth`].
async fn status(call: &Call<'_>) -> HttpResult {
    let with_problems = call.params.flag("problems", call.bool_syntax())?.unwrap_or(false);
    let data = match (call.params.or("scope", "node"), with_problems) {
        ("node", false) => call.app.surveyor.collector.to_json().await,
        ("node", true) => return Err(ApiError::illegal("problems: needs scope=cluster")),
        ("cluster", false) => json!(call.app.surveyor.reports().await),
        ("cluster", true) => json!(health(call).await),
        (other, _) => return Err(ApiError::illegal(format!("scope: must be node or cluster, is {other:?}"))),
    };
    reply_redacted(call, data).await
}

async fn health(call: &Call<'_>) -> ClusterHealth {
    let naming = call.with_state(&*call.app.services);
    let (survey, summaries) = tokio::join!(
        call.app.surveyor.survey(View::Overview),
        timeout(SERVICES_TIMEOUT, services::services(&naming))
    );
    let summaries = match summaries {
        _ if call.app.status.data_loaded.failure().is_some() => Err("this node has not loaded its data"),
        Ok(Ok(summaries)) => Ok(summaries.value),
        Ok(Err(_)) | Err(_) => Err("this node is overloaded or shutting down"),
    };
    let (problems, _) = overview::problems(call, &survey, summaries.as_deref().unwrap_or_default());
    let mut health = ClusterHealth::new(problems, survey.reports);
    if let Err(reason) = summaries {
        health.warn_of_unknown_services(reason);
    }
    health
}
