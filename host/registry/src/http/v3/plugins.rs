//! `/v3/admin/muster/plugins`: lists plugins and controls their rollouts.

use super::V3;
use crate::http::Plugins;
use crate::http::error::ApiError;
use crate::http::reply;
use crate::http::router::{GET, Outcome, POST, Routes, Run};
use crate::rollout::{Package, RolloutError, VERSIONS, Versions, Wish, retry_in};
use bytes::Bytes;
use muster_core::access::{Place, Thing};
use muster_core::plugin::{PluginKind, SettingKind, SettingSpec};
use muster_protocols::http::Call;
use muster_protocols::later;
use muster_trust as trust;
use muster_wasm::{PluginInfo, PluginState};
use serde_json::{Value, json};
use std::time::Duration;

/// Timeout of a request to another member.
const MEMBER_MOST: Duration = Duration::from_secs(3);

pub(super) fn routes(table: &mut Routes<'_, Plugins>) {
    let path = |end: &str| format!("/v3/admin/muster/plugins{end}");
    table.read(V3, GET, path(""), Run::Now(plugins));
    table.read(V3, GET, path("/versions"), later!(versions));
    table.write(V3, POST, path("/install"), later!(install));
    table.write(V3, POST, path("/rollout"), later!(promote));
    table.write(V3, POST, path("/rollback"), later!(ask, Wish::RollBack));
    table.write(V3, POST, path("/quarantine"), later!(quarantine));
}

/// Lists every plugin with its descriptor, call statistics and versions.
fn plugins(call: &Call<'_, Plugins>) -> Outcome {
    let mut infos = call.app.plugins.list();
    infos.retain(|info| call.sees(Place::own(Thing::Plugins, &info.name)));
    let shown = infos.iter().map(|info| {
        let mut shown = plugin(info);
        if let Value::Object(fields) = &mut shown {
            fields.extend(call.app.lives.of(info));
        }
        shown
    });
    reply::data(&shown.collect::<Vec<_>>())
}

/// Lists versions, including rejected ones: of one plugin with `name`, and of every member with
/// `scope=cluster`.
async fn versions(call: &Call<'_, Plugins>) -> Outcome {
    let name = call.params.get("name");
    call.allow(Place::own(Thing::Plugins, name.unwrap_or("*")))?;
    let here = call.app.lives.versions(name);
    match call.params.or("scope", "node") {
        "node" => reply::data(&here),
        "cluster" => reply::data(&on_members(call, name, here).await),
        other => Err(ApiError::illegal(format!("scope: must be node or cluster, is {other:?}"))),
    }
}

/// Collects every member's versions, this node first.
async fn on_members(call: &Call<'_, Plugins>, name: Option<&str>, here: Vec<Value>) -> Vec<Value> {
    let members = call.app.members.members(|_| true);
    let asked = members.iter().skip(1).map(async |member| {
        let answer: Option<Vec<Value>> = match call.app.links.as_ref().zip(member.id) {
            Some((links, id)) => {
                links.ask(id, VERSIONS, &Versions { name: name.map(str::to_owned) }, MEMBER_MOST).await.ok()
            }
            None => None,
        };
        json!({
            "member": member.address,
            "state": member.state,
            "plugins": answer,
            "error": answer.is_none().then_some("unreachable or not responding"),
        })
    });
    let others = futures_util::future::join_all(asked).await;
    let this = json!({
        "member": call.app.members.address(),
        "state": members.first().map(|member| member.state),
        "plugins": here,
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
        "calledOff": info.state == PluginState::CalledOff,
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
async fn install(call: &Call<'_, Plugins>) -> Outcome {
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
    let package = Package::new("API".into(), files).map_err(|error| ApiError::illegal(error.to_string()))?;
    let approved = call.params.get("approve").map(str::to_owned);
    let whom = package.component.identity();
    call.allow(Place::own(Thing::Plugins, &whom.1))?;
    let digests = package.digests();
    call.app.rollouts.ask(whom, Wish::Install { package: Box::new(package), approved }).await?;
    reply::data(&json!({ "sha256": digests.component, "manifestSha256": digests.manifest }))
}

async fn promote(call: &Call<'_, Plugins>) -> Outcome {
    let to_the_end = match call.params.or("to", "next") {
        "next" => false,
        "active" => true,
        other => return Err(ApiError::illegal(format!("to: must be next or active, is {other:?}"))),
    };
    ask(call, Wish::Promote { to_the_end }).await
}

async fn quarantine(call: &Call<'_, Plugins>) -> Outcome {
    let on = call.params.flag("on", call.spelling())?.unwrap_or(true);
    ask(call, Wish::CallOff(on)).await
}

async fn ask(call: &Call<'_, Plugins>, wish: Wish) -> Outcome {
    let whom = whom(call)?;
    call.allow(Place::own(Thing::Plugins, &whom.1))?;
    call.app.rollouts.ask(whom, wish).await?;
    Ok(reply::data_ok())
}

/// Resolves the `name` and optional `kind` parameters to one plugin.
fn whom(call: &Call<'_, Plugins>) -> Result<(PluginKind, String), ApiError> {
    let name = call.params.required("name")?.to_owned();
    let kind = call.params.get("kind").map(|word| {
        let unknown = || ApiError::illegal("kind: must be health-check, member-lookup or push-filter");
        PluginKind::of_world(word).ok_or_else(unknown)
    });
    let kind = kind.transpose()?;
    let loaded = call.app.plugins.list().into_iter().map(|info| (info.kind, info.name));
    let views = call.app.rollouts.views();
    let on_their_way = views.iter().map(|view| (view.kind, view.name.clone()));
    let fits = |one: &(PluginKind, String)| one.1 == name && kind.is_none_or(|kind| kind == one.0);
    let mut found: Vec<_> = loaded.chain(on_their_way).filter(fits).collect();
    found.sort_unstable();
    found.dedup();
    match found.len() {
        0 => Err(RolloutError::Unknown { name, kind }.into()),
        1 => Ok(found.swap_remove(0)),
        _ => Err(RolloutError::Ambiguous { name }.into()),
    }
}
