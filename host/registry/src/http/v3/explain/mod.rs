//! `/v3/admin/muster/explain`: why an instance has the health it has, and why a subscriber sees the list it sees.

mod views;

use super::V3;
use crate::filters::Who;
use crate::http::call::Call;
use crate::http::codes;
use crate::http::error::ApiError;
use crate::http::forms;
use crate::http::params::is_true;
use crate::http::reply;
use crate::http::router::{GET, Outcome, Table};
use muster_protocols::later;
use serde_json::json;
use views::{as_seen, explained, on_lists};

/// Adds the routes.
pub(super) fn routes(table: &mut Table<'_>) {
    table.read(V3, GET, "/v3/admin/muster/explain", later!(instance));
    table.read(V3, GET, "/v3/admin/muster/explain/subscriber", later!(subscriber));
}

/// Why an instance has the health it has: every number of its check with where it comes from, the counts so far, the
/// last verdicts, damping, the protection of its service, and what a list says of it in the end.
pub(super) async fn instance(call: &Call<'_>) -> Outcome {
    let service = forms::service(call)?;
    let (ip, port) = forms::address(call)?;
    let (key, address) = (service.clone(), ip.to_owned());
    let found = call.app.naming.step(move |naming, now| naming.explain(now, &key, &address, port)).await?;
    let missing = || ApiError::not_found(codes::INSTANCE_NOT_FOUND, "no matched ip found!");
    let found = found.ok_or_else(missing)?;
    let mut shown = explained(&found, &call.app.clock)?;
    if let Some(judge) = found.judged_by {
        let judges = call.app.members.members(|one| one.id == Some(judge));
        shown["judgedBy"] = judges.into_iter().next().map(|one| one.address).into();
    }
    if let Some(published) = call.app.published().get(&service) {
        let query = call.app.lists.query("", false);
        on_lists(&mut shown, &published.snapshot, &query, &found.instance);
    }
    reply::data(&shown)
}

/// Why a subscriber sees what it sees, step by step.
pub(super) async fn subscriber(call: &Call<'_>) -> Outcome {
    let service = forms::service(call)?;
    let ip = call.params.required("ip")?;
    let missing =
        || ApiError::not_found(codes::SERVICE_NOT_EXIST, format!("service {} not found!", service.grouped()));
    let published = call.app.published().get(&service).ok_or_else(missing)?;
    let key = service.clone();
    let mut known = call.app.naming.step(move |naming, _| naming.subscribers(&key)).await?;
    known.retain(|subscription| &*subscription.ip == ip);
    let first = known.first();
    let or = |name: &str, known: Option<&str>| call.params.or(name, known.unwrap_or_default()).to_owned();
    let (app, agent) = (or("app", first.map(|s| &*s.app)), or("agent", first.map(|s| &*s.agent)));
    let clusters = or("clusters", first.map(|s| &*s.clusters));
    let healthy_only = call.params.get("healthyOnly").is_some_and(is_true);
    let query = call.app.lists.query(&clusters, healthy_only);
    let who = Who { ip, app: &app, agent: &agent };
    let explained = call.app.lists.explain(&published.snapshot, &query, &who).await;
    let mut shown = as_seen(&published.snapshot, &query, &explained);
    shown["namespaceId"] = service.namespace().into();
    shown["groupName"] = service.group().into();
    shown["serviceName"] = service.name().into();
    shown["subscriber"] = json!({ "ip": ip, "app": app, "agent": agent, "subscriptions": known.len() });
    shown["query"] = json!({ "clusters": clusters, "healthyOnly": healthy_only });
    reply::data(&shown)
}
