//! `/v3/admin/muster/plugins`: lists plugins and controls their rollouts.

use super::V3;
use crate::http::PluginApi;
use crate::http::error::ApiError;
use crate::http::reply;
use crate::http::router::{GET, HttpResult, HttpRoutes, POST, RouteHandler};
use crate::rollout::{
    PLUGIN_VERSIONS, PluginPackage, RolloutError, RolloutRequest, VersionsRequest, retry_in, setting_json,
};
use bytes::Bytes;
use muster_core::access::{ResourceKind, ResourceRef};
use muster_core::plugin::PluginKind;
use muster_protocols::async_handler;
use muster_protocols::http::HttpCall;
use muster_trust as trust;
use muster_wasm::{PluginInfo, PluginState};
use serde_json::{Value, json};
use std::time::Duration;

/// Timeout of a request to another member.
const MEMBER_TIMEOUT: Duration = Duration::from_secs(3);

pub(super) fn routes(table: &mut HttpRoutes<'_, PluginApi>) {
    let path = |end: &str| format!("/v3/admin/muster/plugins{end}");
    table.read(V3, GET, path(""), RouteHandler::Immediate(plugins));
    table.read(V3, GET, path("/versions"), async_handler!(versions));
    table.write(V3, POST, path("/install"), async_handler!(install));
    table.write(V3, POST, path("/rollout"), async_handler!(promote));
    table.write(V3, POST, path("/accept"), async_handler!(submit, RolloutRequest::Accept));
    table.write(V3, POST, path("/rollback"), async_handler!(submit, RolloutRequest::RollBack));
    table.write(V3, POST, path("/quarantine"), async_handler!(quarantine));
}

/// Lists every plugin with its descriptor, call statistics and versions.
fn plugins(call: &HttpCall<'_, PluginApi>) -> HttpResult {
    let mut infos = call.app.plugins.list();
    infos.retain(|info| call.may_read(ResourceRef::global(ResourceKind::Plugins, &info.name)));
    let view = infos.iter().map(|info| {
        let mut view = plugin(info);
        if let Value::Object(fields) = &mut view {
            fields.extend(call.app.plugin_status.plugin_status(info));
        }
        view
    });
    reply::data(&view.collect::<Vec<_>>())
}

/// Lists versions, including rejected ones: of one plugin with `name`, and of every member with
/// `scope=cluster`.
async fn versions(call: &HttpCall<'_, PluginApi>) -> HttpResult {
    let name = call.params.get("name");
    call.authorize(ResourceRef::global(ResourceKind::Plugins, name.unwrap_or("*")))?;
    let local = call.app.plugin_status.versions(name);
    match call.params.or("scope", "node") {
        "node" => reply::data(&local),
        "cluster" => reply::data(&cluster_versions(call, name, local).await),
        other => Err(ApiError::illegal(format!("scope: must be node or cluster, is {other:?}"))),
    }
}

/// Collects every member's versions, this node first.
async fn cluster_versions(
    call: &HttpCall<'_, PluginApi>,
    name: Option<&str>,
    local: Vec<Value>,
) -> Vec<Value> {
    let members = call.app.members.members(|_| true);
    let requests = members.iter().skip(1).map(async |member| {
        let response: Option<Vec<Value>> = match call.app.links.as_ref().zip(member.id) {
            Some((links, id)) => links
                .request(
                    id,
                    PLUGIN_VERSIONS,
                    &VersionsRequest { name: name.map(str::to_owned) },
                    MEMBER_TIMEOUT,
                )
                .await
                .ok(),
            None => None,
        };
        json!({
            "member": member.address,
            "state": member.state,
            "plugins": response,
            "error": response.is_none().then_some("unreachable or not responding"),
        })
    });
    let others = futures_util::future::join_all(requests).await;
    let local_entry = json!({
        "member": call.app.members.address(),
        "state": members.first().map(|member| member.state),
        "plugins": local,
        "error": null,
    });
    std::iter::once(local_entry).chain(others).collect()
}

fn plugin(info: &PluginInfo) -> Value {
    json!({
        "name": info.name,
        "kind": info.kind.world(),
        "version": info.version,
        "summary": info.descriptor.summary,
        "settings": info.descriptor.settings.iter().map(setting_json).collect::<Vec<_>>(),
        "inspection": info.inspection,
        "state": if info.state == PluginState::Ready { "ready" } else { "quarantined" },
        "calledOff": info.state == PluginState::Disabled,
        "retryInSeconds": retry_in(info),
        "calls": info.counters.calls,
        "faults": info.counters.faults,
        "p50Micros": info.counters.p50_us,
        "p99Micros": info.counters.p99_us,
    })
}

/// Installs the component in the body, with the parameters `manifest` and `signature`. Responds once it is
/// stored; `versions` shows the progress.
async fn install(call: &HttpCall<'_, PluginApi>) -> HttpResult {
    // Use the raw values, because the signatures cover the exact bytes.
    let text = |name: &str| call.params.raw(name).map(|text| Bytes::copy_from_slice(text.as_bytes()));
    let manifest = text("manifest").ok_or_else(|| ApiError::missing("manifest"))?;
    if call.body.is_empty() {
        return Err(ApiError::illegal(
            "the body must be the component: POST it with Content-Type: application/wasm",
        ));
    }
    let files =
        trust::Package { wasm: Bytes::copy_from_slice(call.body), manifest, signature: text("signature") };
    let package =
        PluginPackage::new("API".into(), files).map_err(|error| ApiError::illegal(error.to_string()))?;
    let approved = call.params.get("approve").map(str::to_owned);
    let identity = package.component.identity();
    call.authorize(ResourceRef::global(ResourceKind::Plugins, &identity.1))?;
    let digests = package.digests();
    call.app
        .rollouts
        .submit(identity, RolloutRequest::Install { package: Box::new(package), approved })
        .await?;
    reply::data(&json!({ "sha256": digests.component, "manifestSha256": digests.manifest }))
}

async fn promote(call: &HttpCall<'_, PluginApi>) -> HttpResult {
    let to_active = match call.params.or("to", "next") {
        "next" => false,
        "active" => true,
        other => return Err(ApiError::illegal(format!("to: must be next or active, is {other:?}"))),
    };
    submit(call, RolloutRequest::Promote { to_active }).await
}

async fn quarantine(call: &HttpCall<'_, PluginApi>) -> HttpResult {
    let on = call.params.flag("on", call.bool_syntax())?.unwrap_or(true);
    submit(call, RolloutRequest::SetDisabled(on)).await
}

async fn submit(call: &HttpCall<'_, PluginApi>, request: RolloutRequest) -> HttpResult {
    let identity = plugin_id(call)?;
    call.authorize(ResourceRef::global(ResourceKind::Plugins, &identity.1))?;
    call.app.rollouts.submit(identity, request).await?;
    Ok(reply::data_ok())
}

/// Resolves the `name` and optional `kind` parameters to one plugin.
fn plugin_id(call: &HttpCall<'_, PluginApi>) -> Result<(PluginKind, String), ApiError> {
    let name = call.params.required("name")?.to_owned();
    let kind = call.params.get("kind").map(|kind_name| {
        let unknown =
            || ApiError::illegal("kind: must be health-check, member-lookup, push-filter or event-hook");
        PluginKind::from_world(kind_name).ok_or_else(unknown)
    });
    let kind = kind.transpose()?;
    let loaded = call.app.plugins.list().into_iter().map(|info| (info.kind, info.name));
    let views = call.app.rollouts.views();
    let candidates = views.iter().map(|view| (view.kind, view.name.clone()));
    let matches =
        |identity: &(PluginKind, String)| identity.1 == name && kind.is_none_or(|kind| kind == identity.0);
    let mut found: Vec<_> = loaded.chain(candidates).filter(matches).collect();
    found.sort_unstable();
    found.dedup();
    match found.len() {
        0 => Err(RolloutError::Unknown { name, kind }.into()),
        1 => Ok(found.swap_remove(0)),
        _ => Err(RolloutError::Ambiguous { name }.into()),
    }
}
