//! `/v3/admin/muster/plugins/grants`: lists and changes the hosts and secrets granted to health checks.

use super::V3;
use crate::grants::{GrantError, Grants};
use crate::http::Plugins;
use crate::http::error::ApiError;
use crate::http::reply;
use crate::http::router::{GET, Outcome, POST, Routes, Run};
use crate::rollout::RolloutError;
use muster_core::access::{Place, Thing};
use muster_core::persist::Command;
use muster_core::plugin::{PluginKind, SettingKind};
use muster_core::rollout::{Act, Granted};
use muster_protocols::http::Call;
use muster_protocols::later;
use muster_wasm::{Bounds, Limits, in_force};
use serde_json::{Value, json};
use std::collections::BTreeSet;

const CHECK: PluginKind = PluginKind::HealthCheck;

pub(super) fn routes(table: &mut Routes<'_, Plugins>) {
    let path = |end: &str| format!("/v3/admin/muster/plugins/{end}");
    table.read(V3, GET, path("grants"), Run::Now(grants));
    table.write(V3, POST, path("grant"), later!(grant));
    table.write(V3, POST, path("revoke"), later!(revoke));
}

/// Lists every health check and every name with a grant, or only `name`.
fn grants(call: &Call<'_, Plugins>) -> Outcome {
    let mut names = call.app.grants.names();
    names.extend(call.app.plugins.names(CHECK));
    if let Some(wanted) = call.params.get("name") {
        is_known(call, wanted)?;
        names.retain(|name| name == wanted);
        names.insert(wanted.to_owned());
    }
    names.retain(|name| call.sees(Place::own(Thing::Plugins, name)));
    reply::data(&names.iter().map(|name| shown(call, name)).collect::<Vec<_>>())
}

/// Renders a plugin's grants. It has access only to the names of secrets.
fn shown(call: &Call<'_, Plugins>, name: &str) -> Value {
    let grants = &call.app.grants;
    let active = call.app.plugins.active(CHECK, name);
    let manifest = active.as_ref().map(muster_wasm::PluginVersion::manifest);
    let requested = manifest.as_ref().map(|manifest| manifest.grants.hosts.clone()).unwrap_or_default();
    let descriptor = active.as_ref().map(muster_wasm::PluginVersion::descriptor);
    let settings = descriptor.iter().flat_map(|descriptor| &descriptor.settings);
    let of_secrets: Vec<&str> =
        settings.filter(|spec| spec.kind == SettingKind::Secret).map(|spec| spec.key.as_str()).collect();
    let (by_file, by_cluster, here) = (grants.by_file(name), grants.by_cluster(name), grants.here(name));
    let secrets = if of_secrets.is_empty() { BTreeSet::new() } else { here.secrets };
    json!({
        "name": name,
        "loaded": active.is_some(),
        "requested": {
            "hosts": requested,
            "secretSettings": of_secrets,
            "sealedSecrets": manifest.as_ref().map(|manifest| &manifest.grants.sealed_secrets),
            "limits": manifest.as_ref().map(|manifest| limits(asked(&manifest.limits))),
        },
        "byFile": { "hosts": by_file.hosts, "secrets": by_file.secrets, "limits": limits(by_file.bounds) },
        "byCluster": {
            "hosts": by_cluster.hosts, "secrets": by_cluster.secrets, "taken": grants.follows(),
        },
        "inForce": { "hosts": in_force(&requested, &here.hosts), "secrets": secrets },
    })
}

/// Null means unset; for CPU time, the default of the plugin kind.
fn limits(bounds: Bounds) -> Value {
    json!({
        "memoryBytes": bounds.memory,
        "cpuMillis": bounds.cpu.map(|time| time.as_secs_f64() * 1000.0),
        "connections": bounds.connections,
        "trafficBytes": bounds.traffic,
    })
}

fn asked(limits: &Limits) -> Bounds {
    Bounds {
        memory: Some(limits.memory),
        cpu: limits.cpu,
        connections: Some(limits.connections),
        traffic: Some(limits.traffic),
    }
}

async fn grant(call: &Call<'_, Plugins>) -> Outcome {
    let name = call.params.required("name")?;
    is_known(call, name)?;
    let wanted = listed(call);
    if wanted.is_empty() {
        return Err(nothing());
    }
    let granted = call.app.grants.admit(name, &wanted)?;
    say(call, name, Act::Grant(granted)).await
}

async fn revoke(call: &Call<'_, Plugins>) -> Outcome {
    let name = call.params.required("name")?;
    is_known(call, name)?;
    let wanted = listed(call);
    let all = call.params.flag("all", call.spelling())?.unwrap_or(false);
    let act = match (all, wanted.is_empty()) {
        (true, true) => Act::RevokeAll,
        (false, false) => Act::Revoke(Grants::spelled(&wanted)),
        (true, false) => {
            return Err(ApiError::illegal("all=true revokes everything; omit hosts and secrets"));
        }
        (false, true) => return Err(nothing()),
    };
    say(call, name, act).await
}

/// Commits a change, and responds once it is effective on this node.
async fn say(call: &Call<'_, Plugins>, name: &str, act: Act) -> Outcome {
    tracing::info!(plugin = name, ?act, "changing a plugin's grants");
    let command = Command::Plugin { kind: CHECK, name: name.to_owned(), act };
    call.app.naming.carry_out::<()>(command).await.map_err(RolloutError::from)?;
    // An empty step waits until the executor has applied the change. Failure means that the node is shutting
    // down.
    let _ = call.app.naming.step(|_, _| ()).await;
    reply::data(&shown(call, name))
}

/// Requires a loaded or candidate health check, or a name with a grant. A grant for a mistyped name would
/// otherwise go to a future plugin of that name.
fn is_known(call: &Call<'_, Plugins>, name: &str) -> Result<(), ApiError> {
    call.allow(Place::own(Thing::Plugins, name))?;
    let is_loaded = || call.app.plugins.active(CHECK, name).is_some();
    let is_coming = || call.app.rollouts.views().iter().any(|view| view.kind == CHECK && view.name == name);
    if is_loaded() || is_coming() || call.app.grants.names().contains(name) {
        return Ok(());
    }
    Err(RolloutError::Unknown { name: name.to_owned(), kind: Some(CHECK) }.into())
}

/// Parses the comma-separated `hosts` and `secrets`.
fn listed(call: &Call<'_, Plugins>) -> Granted {
    let list = |key: &str| -> BTreeSet<String> {
        let parts = call.params.get(key).unwrap_or_default().split(',').map(str::trim);
        parts.filter(|part| !part.is_empty()).map(str::to_owned).collect()
    };
    Granted { hosts: list("hosts"), secrets: list("secrets") }
}

fn nothing() -> ApiError {
    ApiError::illegal("hosts or secrets: at least one of them is needed, such as hosts=auth.example:443")
}

impl From<GrantError> for ApiError {
    fn from(error: GrantError) -> Self {
        match error {
            GrantError::Host(_)
            | GrantError::UnknownSecret { .. }
            | GrantError::OwnSecret { .. }
            | GrantError::OfTheFile { .. }
            | GrantError::TooMany { .. } => Self::illegal(error.to_string()),
        }
    }
}
