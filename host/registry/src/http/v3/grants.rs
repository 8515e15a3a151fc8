//! `/v3/admin/muster/plugins/grants`: lists and changes the hosts and secrets granted to health checks.

use super::V3;
use crate::grants::{GrantError, PluginGrants};
use crate::http::PluginApi;
use crate::http::error::ApiError;
use crate::http::reply;
use crate::http::router::{GET, HttpResult, HttpRoutes, POST, RouteHandler};
use crate::rollout::RolloutError;
use muster_core::access::{ResourceKind, ResourceRef};
use muster_core::persist::Command;
use muster_core::plugin::{PluginKind, SettingKind};
use muster_core::rollout::{ClusterGrants, PluginOp};
use muster_protocols::async_handler;
use muster_protocols::http::HttpCall;
use muster_wasm::{ManifestLimits, PluginLimitCaps, effective_hosts};
use serde_json::{Value, json};
use std::collections::BTreeSet;

const CHECK: PluginKind = PluginKind::HealthCheck;

pub(super) fn routes(table: &mut HttpRoutes<'_, PluginApi>) {
    let path = |end: &str| format!("/v3/admin/muster/plugins/{end}");
    table.read(V3, GET, path("grants"), RouteHandler::Immediate(grants));
    table.write(V3, POST, path("grant"), async_handler!(grant));
    table.write(V3, POST, path("revoke"), async_handler!(revoke));
}

/// Lists every health check and every name with a grant, or only `name`.
fn grants(call: &HttpCall<'_, PluginApi>) -> HttpResult {
    let mut names = call.app.grants.names();
    names.extend(call.app.plugins.names(CHECK));
    if let Some(requested_name) = call.params.get("name") {
        require_known(call, requested_name)?;
        names.retain(|name| name == requested_name);
        names.insert(requested_name.to_owned());
    }
    names.retain(|name| call.may_read(ResourceRef::global(ResourceKind::Plugins, name)));
    reply::data(&names.iter().map(|name| grant_view(call, name)).collect::<Vec<_>>())
}

/// Renders a plugin's grants. It has access only to the names of secrets.
fn grant_view(call: &HttpCall<'_, PluginApi>, name: &str) -> Value {
    let grants = &call.app.grants;
    let active = call.app.plugins.active(CHECK, name);
    let manifest = active.as_ref().map(muster_wasm::PluginVersion::manifest);
    let requested = manifest.as_ref().map(|manifest| manifest.grants.hosts.clone()).unwrap_or_default();
    let descriptor = active.as_ref().map(muster_wasm::PluginVersion::descriptor);
    let settings = descriptor.iter().flat_map(|descriptor| &descriptor.settings);
    let secret_settings: Vec<&str> =
        settings.filter(|spec| spec.kind == SettingKind::Secret).map(|spec| spec.key.as_str()).collect();
    let (local, cluster_wide, effective) =
        (grants.local(name), grants.cluster_wide(name), grants.effective(name));
    let secrets = if secret_settings.is_empty() { BTreeSet::new() } else { effective.secrets };
    json!({
        "name": name,
        "loaded": active.is_some(),
        "requested": {
            "hosts": requested,
            "secretSettings": secret_settings,
            "sealedSecrets": manifest.as_ref().map(|manifest| &manifest.grants.sealed_secrets),
            "limits": manifest.as_ref().map(|manifest| limits(requested_limits(&manifest.limits))),
        },
        "byFile": { "hosts": local.hosts, "secrets": local.secrets, "limits": limits(local.bounds) },
        "byCluster": {
            "hosts": cluster_wide.hosts, "secrets": cluster_wide.secrets, "taken": grants.cluster_grants_enabled(),
        },
        "inForce": { "hosts": effective_hosts(&requested, &effective.hosts), "secrets": secrets },
    })
}

/// Null means unset; for CPU time, the default of the plugin kind.
fn limits(caps: PluginLimitCaps) -> Value {
    json!({
        "memoryBytes": caps.memory,
        "cpuMillis": caps.cpu.map(|time| time.as_secs_f64() * 1000.0),
        "connections": caps.connections,
        "trafficBytes": caps.traffic,
    })
}

fn requested_limits(limits: &ManifestLimits) -> PluginLimitCaps {
    PluginLimitCaps {
        memory: Some(limits.memory),
        cpu: limits.cpu,
        connections: Some(limits.connections),
        traffic: Some(limits.traffic),
    }
}

async fn grant(call: &HttpCall<'_, PluginApi>) -> HttpResult {
    let name = call.params.required("name")?;
    require_known(call, name)?;
    let requested_grant = parse_grant(call);
    if requested_grant.is_empty() {
        return Err(empty_grant_error());
    }
    let granted = call.app.grants.validate(name, &requested_grant)?;
    commit(call, name, PluginOp::Grant(granted)).await
}

async fn revoke(call: &HttpCall<'_, PluginApi>) -> HttpResult {
    let name = call.params.required("name")?;
    require_known(call, name)?;
    let requested_grant = parse_grant(call);
    let all = call.params.flag("all", call.bool_syntax())?.unwrap_or(false);
    let action = match (all, requested_grant.is_empty()) {
        (true, true) => PluginOp::RevokeAll,
        (false, false) => PluginOp::Revoke(PluginGrants::normalize(&requested_grant)),
        (true, false) => {
            return Err(ApiError::illegal("all=true revokes everything; omit hosts and secrets"));
        }
        (false, true) => return Err(empty_grant_error()),
    };
    commit(call, name, action).await
}

/// Commits a change, and responds once it is effective on this node.
async fn commit(call: &HttpCall<'_, PluginApi>, name: &str, action: PluginOp) -> HttpResult {
    tracing::info!(plugin = name, ?action, "changing a plugin's grants");
    let command = Command::Plugin { kind: CHECK, name: name.to_owned(), op: action };
    call.app.naming.propose_raw::<()>(command).await.map_err(RolloutError::from)?;
    // An empty step waits until the executor has applied the change. Failure means that the node is shutting
    // down.
    let _ = call.app.naming.step(|_, _| ()).await;
    reply::data(&grant_view(call, name))
}

/// Requires a loaded or candidate health check, or a name with a grant. A grant for a mistyped name would
/// otherwise go to a future plugin of that name.
fn require_known(call: &HttpCall<'_, PluginApi>, name: &str) -> Result<(), ApiError> {
    call.authorize(ResourceRef::global(ResourceKind::Plugins, name))?;
    let is_loaded = || call.app.plugins.active(CHECK, name).is_some();
    let is_candidate =
        || call.app.rollouts.views().iter().any(|view| view.kind == CHECK && view.name == name);
    if is_loaded() || is_candidate() || call.app.grants.names().contains(name) {
        return Ok(());
    }
    Err(RolloutError::Unknown { name: name.to_owned(), kind: Some(CHECK) }.into())
}

/// Parses the comma-separated `hosts` and `secrets`.
fn parse_grant(call: &HttpCall<'_, PluginApi>) -> ClusterGrants {
    let list = |key: &str| -> BTreeSet<String> {
        let parts = call.params.get(key).unwrap_or_default().split(',').map(str::trim);
        parts.filter(|part| !part.is_empty()).map(str::to_owned).collect()
    };
    ClusterGrants { hosts: list("hosts"), secrets: list("secrets") }
}

fn empty_grant_error() -> ApiError {
    ApiError::illegal("hosts or secrets: at least one of them is needed, such as hosts=auth.example:443")
}

impl From<GrantError> for ApiError {
    fn from(error: GrantError) -> Self {
        match error {
            GrantError::Host(_)
            | GrantError::UnknownSecret { .. }
            | GrantError::ReservedSecret { .. }
            | GrantError::ClusterGrantsDisabled { .. }
            | GrantError::TooMany { .. } => Self::illegal(error.to_string()),
        }
    }
}
