//! `/v3/admin/muster/plugins/grants`: lists and changes the hosts and secrets granted to health checks.

use super::PluginApi;
use crate::RolloutError;
use crate::grants::{GrantError, PluginGrants};
use muster_api::plugins::{
    self as api, GrantPluginAccess, ListPluginGrants, PluginAccess, PluginGrantParams, PluginLimits,
    RevokePluginAccess,
};
use muster_core::access::{ResourceKind, ResourceRef};
use muster_core::persist::Command;
use muster_core::rollout::{ClusterGrants, PluginOp};
use muster_core::verdicts::plugin::{PluginKind, SettingKind};
use muster_protocols::http::{ApiError, HttpCall, HttpRoutes, V3};
use muster_protocols::route;
use muster_wasm::{ManifestLimits, PluginLimitCaps, effective_hosts};
use std::collections::BTreeSet;

const CHECK: PluginKind = PluginKind::HealthCheck;

pub(super) fn routes(table: &mut HttpRoutes<'_, PluginApi>) {
    route!(table, V3, ListPluginGrants => grants);
    route!(table, V3, GrantPluginAccess => async grant);
    route!(table, V3, RevokePluginAccess => async revoke);
}

/// Lists every health check and every name with a grant, or only `name`.
fn grants(
    call: &HttpCall<'_, PluginApi>,
    request: ListPluginGrants,
) -> Result<Vec<api::PluginGrants>, ApiError> {
    let mut names = call.app.grants.names();
    names.extend(call.app.context.plugins.names(CHECK));
    if let Some(requested_name) = request.name.as_deref() {
        require_known(call, requested_name)?;
        names.retain(|name| name == requested_name);
        names.insert(requested_name.to_owned());
    }
    names.retain(|name| call.may_read(ResourceRef::global(ResourceKind::Plugins, name)));
    Ok(names.iter().map(|name| grant_view(call, name)).collect())
}

/// Renders a plugin's grants. It has access only to the names of secrets.
fn grant_view(call: &HttpCall<'_, PluginApi>, name: &str) -> api::PluginGrants {
    let grants = &call.app.grants;
    let active = call.app.context.plugins.active(CHECK, name);
    let manifest = active.as_ref().map(muster_wasm::PluginVersion::manifest);
    let requested = manifest.as_ref().map(|manifest| manifest.grants.hosts.clone()).unwrap_or_default();
    let descriptor = active.as_ref().map(muster_wasm::PluginVersion::descriptor);
    let settings = descriptor.iter().flat_map(|descriptor| &descriptor.settings);
    let secret_settings: Vec<String> =
        settings.filter(|spec| spec.kind == SettingKind::Secret).map(|spec| spec.key.clone()).collect();
    let local = grants.local(name);
    let cluster_wide = grants.cluster_wide(name);
    let effective = grants.effective(name);
    let secrets = if secret_settings.is_empty() { BTreeSet::new() } else { effective.secrets };
    api::PluginGrants {
        name: name.to_owned(),
        loaded: active.is_some(),
        requested: api::RequestedPluginAccess {
            hosts: texts(&requested),
            secret_settings,
            sealed_secrets: manifest.as_ref().map(|manifest| texts(&manifest.grants.sealed_secrets)),
            limits: manifest.as_ref().map(|manifest| limits(requested_limits(&manifest.limits))),
        },
        by_file: api::PluginFileGrants {
            access: PluginAccess { hosts: texts(local.hosts), secrets: texts(local.secrets) },
            limits: limits(local.bounds),
        },
        by_cluster: api::PluginClusterGrants {
            access: PluginAccess { hosts: texts(cluster_wide.hosts), secrets: texts(cluster_wide.secrets) },
            taken: grants.cluster_grants_enabled(),
        },
        in_force: PluginAccess {
            hosts: effective_hosts(&requested, &effective.hosts),
            secrets: texts(secrets),
        },
    }
}

fn texts(items: impl IntoIterator<Item: ToString>) -> Vec<String> {
    items.into_iter().map(|item| item.to_string()).collect()
}

fn limits(caps: PluginLimitCaps) -> PluginLimits {
    PluginLimits {
        memory_bytes: caps.memory,
        cpu_millis: caps.cpu.map(|time| time.as_secs_f64() * 1000.0),
        connections: caps.connections,
        traffic_bytes: caps.traffic,
    }
}

fn requested_limits(limits: &ManifestLimits) -> PluginLimitCaps {
    PluginLimitCaps {
        memory: Some(limits.memory),
        cpu: limits.cpu,
        connections: Some(limits.connections),
        traffic: Some(limits.traffic),
    }
}

async fn grant(
    call: &HttpCall<'_, PluginApi>,
    request: GrantPluginAccess,
) -> Result<api::PluginGrants, ApiError> {
    let name = &request.grant.name;
    require_known(call, name)?;
    let requested_grant = parse_grant(&request.grant);
    if requested_grant.is_empty() {
        return Err(empty_grant_error());
    }
    let granted = call.app.grants.validate(name, &requested_grant)?;
    commit(call, name, PluginOp::Grant(granted)).await
}

async fn revoke(
    call: &HttpCall<'_, PluginApi>,
    request: RevokePluginAccess,
) -> Result<api::PluginGrants, ApiError> {
    let name = &request.grant.name;
    require_known(call, name)?;
    let requested_grant = parse_grant(&request.grant);
    let action = match (request.all, requested_grant.is_empty()) {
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
async fn commit(
    call: &HttpCall<'_, PluginApi>,
    name: &str,
    action: PluginOp,
) -> Result<api::PluginGrants, ApiError> {
    tracing::info!(plugin = name, ?action, "changing a plugin's grants");
    let command = Command::Plugin { kind: CHECK, name: name.to_owned(), op: action };
    call.app.context.store.execute::<()>(command).await.map_err(RolloutError::from)?;
    call.app.context.registry.sync().await;
    Ok(grant_view(call, name))
}

/// Requires a loaded or candidate health check, or a name with a grant. A grant for a mistyped name would
/// otherwise go to a future plugin of that name.
fn require_known(call: &HttpCall<'_, PluginApi>, name: &str) -> Result<(), ApiError> {
    call.authorize(ResourceRef::global(ResourceKind::Plugins, name))?;
    let is_loaded = || call.app.context.plugins.active(CHECK, name).is_some();
    let is_candidate =
        || call.app.rollouts.views().iter().any(|view| view.kind == CHECK && view.name == name);
    if is_loaded() || is_candidate() || call.app.grants.names().contains(name) {
        return Ok(());
    }
    Err(RolloutError::Unknown { name: name.to_owned(), kind: Some(CHECK) }.into())
}

/// Parses the comma-separated `hosts` and `secrets`.
fn parse_grant(grant: &PluginGrantParams) -> ClusterGrants {
    let list = |text: &Option<String>| -> BTreeSet<String> {
        let parts = text.as_deref().unwrap_or_default().split(',').map(str::trim);
        parts.filter(|part| !part.is_empty()).map(str::to_owned).collect()
    };
    ClusterGrants { hosts: list(&grant.hosts), secrets: list(&grant.secrets) }
}

fn empty_grant_error() -> ApiError {
    ApiError::illegal("hosts or secrets: at least one of them is needed, such as hosts=auth.example:443")
}

impl From<GrantError> for ApiError {
    fn from(error: GrantError) -> Self {
        Self::illegal(error.to_string())
    }
}
