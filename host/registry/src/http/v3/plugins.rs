//! `/v3/admin/muster/plugins`: lists plugins and controls their rollouts.

use super::V3;
use crate::http::PluginApi;
use crate::http::error::ApiError;
use crate::http::reply;
use crate::http::router::{GET, HttpResult, HttpRoutes, POST, RouteHandler};
use crate::rollout::{
    PLUGIN_VERSIONS, PluginPackage, RolloutError, RolloutRequest, VersionsRequest, retry_in,
};
use bytes::Bytes;
use muster_core::access::{ResourceKind, ResourceRef};
use muster_core::plugin::{PluginKind, SettingKind, SettingSpec};
use muster_protocols::http::HttpCall;
use muster_protocols::later;
use muster_trust as trust;
use muster_wasm::{PluginInfo, PluginState};
use serde_json::{Value, json};
use std::time::Duration;

/// Timeout of a request to another member.
const MEMBER_TIMEOUT: Duration = Duration::from_secs(3);

pub(super) fn routes(table: &mut HttpRoutes<'_, PluginApi>) {
    let path = |end: &str| format!("/v3/admin/muster/plugins{end}");
    table.read(V3, GET, path(""), RouteHandler::Immediate(plugins));
    table.read(V3, GET, path("/versions"), later!(versions));
    table.write(V3, POST, path("/install"), later!(install));
    table.write(V3, POST, path("/rollout"), later!(promote));
    table.write(V3, POST, path("/rollback"), later!(submit, RolloutRequest::RollBack));
    table.write(V3, POST, path("/quarantine"), later!(quarantine));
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
    let this = json!({
        "member": call.app.members.address(),
        "state": members.first().map(|member| member.state),
        "plugins": local,
        "error": null,
    });
    std::iter::once(this).chain(others).collect()
}

fn plugin(info: &PluginInfo) -> Value {
    json!({
        "name": info.name,
        "kind": info.kind.world(),
        "version": info.version,
        "summary": info.descriptor.summary,
        "settings": info.descriptor.settings.iter().map(setting).collect::<Vec<_>>(),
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

fn setting(spec: &SettingSpec) -> Value {
    let kind = match &spec.kind {
        SettingKind::Text => json!("text"),
        SettingKind::Integer(low, high) => json!({ "integer": { "from": low, "to": high } }),
        SettingKind::Boolean => json!("boolean"),
        SettingKind::Choice(words) => json!({ "choice": words }),
        SettingKind::Secret => json!("secret"),
    };
    json!({
        "key": spec.key,
        "kind": kind,
        "required": spec.required,
        "default": spec.default,
        "summary": spec.summary,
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
    let plugin_id = package.component.identity();
    call.authorize(ResourceRef::global(ResourceKind::Plugins, &plugin_id.1))?;
    let digests = package.digests();
    call.app
        .rollouts
        .submit(plugin_id, RolloutRequest::Install { package: Box::new(package), approved })
        .await?;
    reply::data(&json!({ "sha256": digests.component, "manifestSha256": digests.manifest }))
}

async fn promote(call: &HttpCall<'_, PluginApi>) -> HttpResult {
    let to_the_end = match call.params.or("to", "next") {
        "next" => false,
        "active" => true,
        other => return Err(ApiError::illegal(format!("to: must be next or active, is {other:?}"))),
    };
    submit(call, RolloutRequest::Promote { to_the_end }).await
}

async fn quarantine(call: &HttpCall<'_, PluginApi>) -> HttpResult {
    let on = call.params.flag("on", call.bool_syntax())?.unwrap_or(true);
    submit(call, RolloutRequest::SetDisabled(on)).await
}

async fn submit(call: &HttpCall<'_, PluginApi>, request: RolloutRequest) -> HttpResult {
    let whom = plugin_id(call)?;
    call.authorize(ResourceRef::global(ResourceKind::Plugins, &whom.1))?;
    call.app.rollouts.submit(whom, request).await?;
    Ok(reply::data_ok())
}

/// Resolves the `name` and optional `kind` parameters to one plugin.
fn plugin_id(call: &HttpCall<'_, PluginApi>) -> Result<(PluginKind, String), ApiError> {
    let name = call.params.required("name")?.to_owned();
    let kind = call.params.get("kind").map(|name_of_kind| {
        let unknown = || ApiError::illegal("kind: must be health-check, member-lookup or push-filter");
        PluginKind::from_world(name_of_kind).ok_or_else(unknown)
    });
    let kind = kind.transpose()?;
    let loaded = call.app.plugins.list().into_iter().map(|info| (info.kind, info.name));
    let views = call.app.rollouts.views();
    let candidates = views.iter().map(|view| (view.kind, view.name.clone()));
    let matches = |one: &(PluginKind, String)| one.1 == name && kind.is_none_or(|kind| kind == one.0);
    let mut found: Vec<_> = loaded.chain(candidates).filter(matches).collect();
    found.sort_unstable();
    found.dedup();
    match found.len() {
        0 => Err(RolloutError::Unknown { name, kind }.into()),
        1 => Ok(found.swap_remove(0)),
        _ => Err(RolloutError::Ambiguous { name }.into()),
    }
}
