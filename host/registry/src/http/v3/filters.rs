//! `/v3/admin/muster/plugins/filters`: lists and changes the bindings of push filters.

use super::V3;
use crate::filters::BindError;
use crate::http::Plugins;
use crate::http::error::ApiError;
use crate::http::reply;
use crate::http::router::{GET, Outcome, POST, Routes, Run};
use crate::rollout::RolloutError;
use muster_core::Millis;
use muster_core::access::{Place, Thing};
use muster_core::health::Scope;
use muster_core::persist::Command;
use muster_core::plugin::{PluginKind, Settings};
use muster_core::rollout::{Act, Bound};
use muster_protocols::http::Call;
use muster_protocols::later;
use muster_settings::{self as settings, FILTER_TIMEOUT};
use serde_json::{Map, Value, json};

pub(super) fn routes(table: &mut Routes<'_, Plugins>) {
    let path = |end: &str| format!("/v3/admin/muster/plugins/{end}");
    table.read(V3, GET, path("filters"), Run::Now(filters));
    table.write(V3, POST, path("bind"), later!(bind));
    table.write(V3, POST, path("unbind"), later!(unbind));
}

/// Lists the effective bindings, most specific first. The first that matches a service applies.
fn filters(call: &Call<'_, Plugins>) -> Outcome {
    let seen = |(filter, _): &(settings::Filter, bool)| call.sees(Place::own(Thing::Plugins, &filter.plugin));
    let shown = |(filter, is_agreed): (settings::Filter, bool)| {
        json!({
            "plugin": filter.plugin,
            "namespace": filter.scope.namespace,
            "group": filter.scope.group,
            "service": filter.scope.service,
            "settings": filter.settings,
            "onFault": filter.on_fault.map(settings::FilterPolicy::word),
            "timeoutMillis": u64::try_from(filter.timeout.as_millis()).unwrap_or(u64::MAX),
            "by": if is_agreed { "cluster" } else { "file" },
        })
    };
    reply::data(&call.app.binder.filters.in_force().into_iter().filter(seen).map(shown).collect::<Vec<_>>())
}

async fn bind(call: &Call<'_, Plugins>) -> Outcome {
    let name = call.params.required("name")?;
    call.allow(Place::own(Thing::Plugins, name))?;
    let timeout = match call.params.get("timeout") {
        None => FILTER_TIMEOUT,
        Some(text) => settings::duration(text)
            .ok_or_else(|| ApiError::illegal("timeout: must be a duration such as 200ms or 1s"))?,
    };
    let bound = Bound {
        scope: scope(call),
        settings: told(call.params.or("settings", "{}"))?,
        on_fault: call.params.get("onFault").map(str::to_owned),
        timeout: Millis(u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX)),
    };
    call.app.binder.admit(name, &bound).await?;
    say(call, name, Act::Bind(bound)).await
}

async fn unbind(call: &Call<'_, Plugins>) -> Outcome {
    let (name, scope) = (call.params.required("name")?, scope(call));
    call.allow(Place::own(Thing::Plugins, name))?;
    let agreed = call.app.binder.agreed.bound();
    if !agreed.iter().any(|(plugin, bound)| plugin == name && bound.scope == scope) {
        return Err(ApiError::illegal(format!(
            "{name} has no cluster-wide binding with exactly that scope; see `muster plugin filters`"
        )));
    }
    say(call, name, Act::Unbind(scope)).await
}

/// Commits a change, and responds once it is effective on this node.
async fn say(call: &Call<'_, Plugins>, name: &str, act: Act) -> Outcome {
    tracing::info!(plugin = name, ?act, "changing a push filter binding");
    let command = Command::Plugin { kind: PluginKind::PushFilter, name: name.to_owned(), act };
    call.app.naming.carry_out::<()>(command).await.map_err(RolloutError::from)?;
    // An empty step waits until the executor has applied the change. Failure means that the node is shutting
    // down.
    let _ = call.app.naming.step(|_, _| ()).await;
    call.app.binder.follow().await;
    filters(call)
}

fn scope(call: &Call<'_, Plugins>) -> Scope {
    let named = |key: &str| call.params.get(key).filter(|name| !name.is_empty()).map(str::to_owned);
    Scope { namespace: named("namespace"), group: named("group"), service: named("service"), cluster: None }
}

/// Flattens a JSON object to strings, as for checker settings.
fn told(text: &str) -> Result<Settings, ApiError> {
    let fields: Map<String, Value> = serde_json::from_str(text)
        .map_err(|error| ApiError::illegal(format!("settings: must be a JSON object: {error}")))?;
    let flat = |(key, value)| match value {
        Value::Null => None,
        Value::String(text) => Some((key, text)),
        other => Some((key, other.to_string())),
    };
    Ok(fields.into_iter().filter_map(flat).collect())
}

impl From<BindError> for ApiError {
    fn from(error: BindError) -> Self {
        match error {
            BindError::Filter(_)
            | BindError::Policy(_)
            | BindError::Timeout
            | BindError::Secret { .. }
            | BindError::Taken { .. }
            | BindError::TooMany { .. } => Self::illegal(error.to_string()),
        }
    }
}
