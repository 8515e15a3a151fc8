//! `/v3/admin/muster/plugins/filters`: lists and changes the bindings of push filters.

use super::V3;
use crate::filters::BindError;
use crate::http::PluginApi;
use crate::http::error::ApiError;
use crate::http::reply;
use crate::http::router::{GET, HttpResult, HttpRoutes, POST, RouteHandler};
use crate::rollout::RolloutError;
use muster_core::Millis;
use muster_core::access::{ResourceKind, ResourceRef};
use muster_core::health::ServiceScope;
use muster_core::persist::Command;
use muster_core::plugin::{PluginKind, Settings};
use muster_core::rollout::{FilterBinding, PluginOp};
use muster_protocols::async_handler;
use muster_protocols::http::HttpCall;
use muster_settings::{self as settings, FILTER_TIMEOUT};
use serde_json::{Map, Value, json};

pub(super) fn routes(table: &mut HttpRoutes<'_, PluginApi>) {
    let path = |end: &str| format!("/v3/admin/muster/plugins/{end}");
    table.read(V3, GET, path("filters"), RouteHandler::Immediate(filters));
    table.write(V3, POST, path("bind"), async_handler!(bind));
    table.write(V3, POST, path("unbind"), async_handler!(unbind));
}

/// Lists the effective bindings, most specific first. The first that matches a service applies.
fn filters(call: &HttpCall<'_, PluginApi>) -> HttpResult {
    let is_visible = |(filter, _): &(settings::FilterSettings, bool)| {
        call.may_read(ResourceRef::global(ResourceKind::Plugins, &filter.plugin))
    };
    let view = |(filter, is_cluster_wide): (settings::FilterSettings, bool)| {
        json!({
            "plugin": filter.plugin,
            "namespace": filter.scope.namespace,
            "group": filter.scope.group,
            "service": filter.scope.service,
            "settings": filter.settings,
            "onFault": filter.on_fault.map(settings::FilterPolicy::as_str),
            "timeoutMillis": u64::try_from(filter.timeout.as_millis()).unwrap_or(u64::MAX),
            "by": if is_cluster_wide { "cluster" } else { "file" },
        })
    };
    reply::data(
        &call
            .app
            .binder
            .filters
            .active_bindings()
            .into_iter()
            .filter(is_visible)
            .map(view)
            .collect::<Vec<_>>(),
    )
}

async fn bind(call: &HttpCall<'_, PluginApi>) -> HttpResult {
    let name = call.params.required("name")?;
    call.authorize(ResourceRef::global(ResourceKind::Plugins, name))?;
    let timeout = match call.params.get("timeout") {
        None => FILTER_TIMEOUT,
        Some(text) => settings::parse_duration(text)
            .ok_or_else(|| ApiError::illegal("timeout: must be a duration such as 200ms or 1s"))?,
    };
    let bound = FilterBinding {
        scope: scope(call),
        settings: parse_settings(call.params.or("settings", "{}"))?,
        on_fault: call.params.get("onFault").map(str::to_owned),
        timeout: Millis(u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX)),
    };
    call.app.binder.validate_binding(name, &bound).await?;
    commit(call, name, PluginOp::Bind(bound)).await
}

async fn unbind(call: &HttpCall<'_, PluginApi>) -> HttpResult {
    let (name, scope) = (call.params.required("name")?, scope(call));
    call.authorize(ResourceRef::global(ResourceKind::Plugins, name))?;
    let bindings = call.app.binder.desired.filter_bindings();
    if !bindings.iter().any(|(plugin, bound)| plugin == name && bound.scope == scope) {
        return Err(ApiError::illegal(format!(
            "{name} has no cluster-wide binding with exactly that scope; see `muster plugin filters`"
        )));
    }
    commit(call, name, PluginOp::Unbind(scope)).await
}

/// Commits a change, and responds once it is effective on this node.
async fn commit(call: &HttpCall<'_, PluginApi>, name: &str, action: PluginOp) -> HttpResult {
    tracing::info!(plugin = name, ?action, "changing a push filter binding");
    let command = Command::Plugin { kind: PluginKind::PushFilter, name: name.to_owned(), op: action };
    call.app.naming.propose_raw::<()>(command).await.map_err(RolloutError::from)?;
    // An empty step waits until the executor has applied the change. Failure means that the node is shutting
    // down.
    let _ = call.app.naming.step(|_, _| ()).await;
    call.app.binder.sync_bindings().await;
    filters(call)
}

fn scope(call: &HttpCall<'_, PluginApi>) -> ServiceScope {
    let param = |key: &str| call.params.get(key).filter(|name| !name.is_empty()).map(str::to_owned);
    ServiceScope {
        namespace: param("namespace"),
        group: param("group"),
        service: param("service"),
        cluster: None,
    }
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
