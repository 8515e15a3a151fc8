//! `/v3/admin/muster/plugins/filters`: lists and changes the bindings of push filters.

use crate::filters::{BindError, FilterBinder};
use crate::http::error::ApiError;
use crate::http::router::HttpRoutes;
use muster_api::plugins::{
    BindFilter, FilterBindingParams, FilterSource, ListFilterBindings, PushFilterBinding, UnbindFilter,
};
use muster_core::Millis;
use muster_core::access::{Action, ResourceKind, ResourceRef};
use muster_core::checks::check_binding::ANY;
use muster_core::persist::Command;
use muster_core::rollout::{BoundNames, FilterBinding, PluginOp};
use muster_core::verdicts::plugin::{PluginKind, Settings};
use muster_protocols::http::{HttpCall, V3};
use muster_protocols::route;
use muster_rollout::RolloutError;
use muster_settings::{self as settings, FILTER_TIMEOUT};
use serde_json::{Map, Value};

pub(super) fn routes(table: &mut HttpRoutes<'_, FilterBinder>) {
    route!(table, V3, ListFilterBindings => filters);
    route!(table, V3, BindFilter => async bind);
    route!(table, V3, UnbindFilter => async unbind);
}

fn filters(
    call: &HttpCall<'_, FilterBinder>,
    _: ListFilterBindings,
) -> Result<Vec<PushFilterBinding>, ApiError> {
    let mut bindings = call.app.filters.active_bindings();
    bindings.retain(|(filter, _)| call.may_read(ResourceRef::global(ResourceKind::Plugins, &filter.plugin)));
    let view = bindings.into_iter().map(|(filter, is_cluster_wide)| PushFilterBinding {
        plugin: filter.plugin,
        namespace: filter.scope.namespace.text(),
        group: filter.scope.group.text(),
        service: filter.scope.service.text(),
        settings: filter.settings,
        on_fault: filter.on_fault.map(settings::FilterPolicy::as_str).unwrap_or_default().into(),
        timeout_millis: u64::try_from(filter.timeout.as_millis()).unwrap_or(u64::MAX),
        by: if is_cluster_wide { FilterSource::Cluster } else { FilterSource::File },
    });
    Ok(view.collect())
}

async fn bind(
    call: &HttpCall<'_, FilterBinder>,
    request: BindFilter,
) -> Result<Vec<PushFilterBinding>, ApiError> {
    let name = &request.binding.name;
    authorize(call, &request.binding)?;
    let timeout = match &request.timeout {
        None => FILTER_TIMEOUT,
        Some(text) => settings::parse_duration(text)
            .ok_or_else(|| ApiError::illegal("timeout: must be a duration such as 200ms or 1s"))?,
    };
    let scope = scope(&request.binding);
    let bound = FilterBinding {
        has_patterns: scope.has_star(),
        scope,
        settings: parse_settings(request.settings.as_deref().unwrap_or("{}"))?,
        on_fault: request.on_fault,
        timeout: Millis(u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX)),
    };
    call.app.validate_binding(name, &bound).await?;
    commit(call, name, PluginOp::Bind(bound)).await
}

async fn unbind(
    call: &HttpCall<'_, FilterBinder>,
    request: UnbindFilter,
) -> Result<Vec<PushFilterBinding>, ApiError> {
    let name = &request.binding.name;
    let scope = scope(&request.binding);
    authorize(call, &request.binding)?;
    let bindings = call.app.desired.filter_bindings();
    if !bindings.iter().any(|(plugin, bound)| plugin == name && bound.scope == scope) {
        return Err(ApiError::illegal(format!(
            "{name} has no cluster-wide binding with exactly that scope; see `muster plugin filters`"
        )));
    }
    commit(call, name, PluginOp::Unbind(scope)).await
}

/// Requires write access to the plugin and to every service in the scope, whose lists it changes.
fn authorize(call: &HttpCall<'_, FilterBinder>, binding: &FilterBindingParams) -> Result<(), ApiError> {
    call.authorize(ResourceRef::global(ResourceKind::Plugins, &binding.name))?;
    let [namespace, group, name] =
        [&binding.namespace, &binding.group, &binding.service].map(|part| part.as_deref().unwrap_or(ANY));
    call.authorize_action(Action::Write, ResourceRef { kind: ResourceKind::Services, namespace, group, name })
}

/// Commits a change, and responds once it is effective on this node.
async fn commit(
    call: &HttpCall<'_, FilterBinder>,
    name: &str,
    action: PluginOp,
) -> Result<Vec<PushFilterBinding>, ApiError> {
    tracing::info!(plugin = name, ?action, "changing a push filter binding");
    let command = Command::Plugin { kind: PluginKind::PushFilter, name: name.to_owned(), op: action };
    call.app.naming.propose_raw::<()>(command).await.map_err(RolloutError::from)?;
    // An empty step waits until the executor has applied the change. Failure means that the node is shutting
    // down.
    let _ = call.app.naming.step(|_, _| ()).await;
    call.app.sync_bindings().await;
    filters(call, ListFilterBindings {})
}

fn scope(binding: &FilterBindingParams) -> BoundNames {
    let FilterBindingParams { namespace, group, service, .. } = binding.clone();
    BoundNames { namespace, group, service, cluster: None }
}

/// Flattens a JSON object to strings, as for checker settings.
fn parse_settings(text: &str) -> Result<Settings, ApiError> {
    let fields: Map<String, Value> = serde_json::from_str(text)
        .map_err(|error| ApiError::illegal(format!("settings: must be a JSON object: {error}")))?;
    let flatten = |(key, value)| match value {
        Value::Null => None,
        Value::String(text) => Some((key, text)),
        other => Some((key, other.to_string())),
    };
    Ok(fields.into_iter().filter_map(flatten).collect())
}

impl From<BindError> for ApiError {
    fn from(error: BindError) -> Self {
        match error {
            BindError::Filter(_)
            | BindError::Policy(_)
            | BindError::Timeout
            | BindError::Secret { .. }
            | BindError::ScopeTaken { .. }
            | BindError::TooMany { .. } => Self::illegal(error.to_string()),
        }
    }
}
