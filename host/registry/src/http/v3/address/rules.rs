//! The rules that drain a whole host until an operator ends them.

use crate::http::call::Call;
use crate::http::codes;
use crate::http::error::ApiError;
use futures_util::future::try_join_all;
use http::StatusCode;
use muster_api::naming::{AddressInstance, EndHostDrain, ListHostDrains};
use muster_core::access::{Action, ResourceKind, ResourceRef};
use muster_core::model::host_drain::{HostDrain, MAX_HOST_DRAINS, canonical_host};
use muster_core::persist::Command;

/// Maximum length of a host name, which is above that of a namespace id.
const MAX_NAME_BYTES: usize = 253;

fn may_change(call: &Call<'_>, namespace: &str) -> bool {
    call.principal.allows(Action::Write, &ResourceRef::all_in(ResourceKind::Services, namespace))
}

/// Returns the rules for `host` that the caller would store, or why there can be none.
pub(super) fn plan(call: &Call<'_>, host: &str, namespace: Option<&str>) -> Result<Vec<HostDrain>, ApiError> {
    let conflict = |text: String| ApiError::coded(StatusCode::CONFLICT, codes::RESOURCE_CONFLICT, text);
    let is_name = |text: &str| {
        text.len() <= MAX_NAME_BYTES
            && !text.contains(|c: char| c.is_whitespace() || c.is_control() || c == '*')
    };
    if !is_name(host) || !namespace.is_none_or(is_name) {
        return Err(ApiError::illegal("ip and namespaceId must name one host and one namespace"));
    }
    let namespaces = match namespace {
        Some(id) => vec![id.to_owned()],
        None => call.principal.whole_namespaces(Action::Write, ResourceKind::Services),
    };
    for namespace in &namespaces {
        call.authorize_action(Action::Write, ResourceRef::all_in(ResourceKind::Services, namespace))?;
    }
    if namespaces.is_empty() {
        return Err(conflict("a drain until undo needs write access to all services of a namespace".into()));
    }
    if !call.app.naming.is_cluster_upgraded() {
        return Err(conflict("a drain until undo needs 0.11.0 on every member; see `muster status`".into()));
    }
    let stored = call.app.published().host_drains();
    let new =
        namespaces.iter().filter(|id| !stored.of_host(host).any(|drain| drain.namespace == **id)).count();
    if new > 0 && stored.iter().count() + new > MAX_HOST_DRAINS {
        return Err(conflict(format!("there are already {MAX_HOST_DRAINS} drains of hosts; end some")));
    }
    let rule = |namespace| HostDrain {
        host: canonical_host(host).into_owned(),
        namespace,
        since: call.app.clock.date(),
        user: call.principal.name().map(Into::into),
    };
    Ok(namespaces.into_iter().map(rule).collect())
}

/// Returns why a drain until undo would not disable all `instances` that a plain one would.
pub(super) fn obstacle(
    call: &Call<'_>,
    host: &str,
    namespace: Option<&str>,
    instances: &[AddressInstance],
) -> Option<String> {
    let denial =
        |id: &str| format!("a drain until undo needs write access to all services of namespace {id}");
    let writable = instances.iter().filter(|found| found.writable).map(|found| found.namespace_id.as_str());
    let denied = writable.chain(namespace).find(|id| !may_change(call, id));
    denied.map(denial).or_else(|| Some(plan(call, host, namespace).err()?.text().into_owned()))
}

/// Returns those of `all` that the caller can see, sorted.
fn visible<'a>(call: &Call<'_>, all: impl Iterator<Item = &'a HostDrain>) -> Vec<HostDrain> {
    let mut namespaces = call.app.published().namespaces();
    namespaces.retain(|id| call.principal.can_see_namespace(id));
    let is_visible = |drain: &&HostDrain| {
        call.principal.can_see_namespace(&drain.namespace)
            || namespaces.iter().any(|id| drain.covers_namespace(id))
    };
    let mut drains: Vec<_> = all.filter(is_visible).cloned().collect();
    drains.sort_unstable_by(|a, b| (&a.host, &a.namespace).cmp(&(&b.host, &b.namespace)));
    drains
}

/// Returns the rules of a host that the caller can see, in one namespace or in all.
pub(super) fn of_host(call: &Call<'_>, host: &str, namespace: Option<&str>) -> Vec<HostDrain> {
    let all = call.app.published().host_drains();
    visible(call, all.of_host(host).filter(|drain| namespace.is_none_or(|id| drain.covers_namespace(id))))
}

pub(super) fn list(call: &Call<'_>, _: ListHostDrains) -> Result<Vec<HostDrain>, ApiError> {
    call.app.lists.ensure_all_current()?;
    Ok(visible(call, call.app.published().host_drains().iter()))
}

pub(super) async fn end(call: &Call<'_>, request: EndHostDrain) -> Result<String, ApiError> {
    let namespace = request.namespace_id.as_deref();
    call.app.naming.read_barrier().await?;
    let is_requested = |drain: &HostDrain| namespace.is_none_or(|id| id == drain.namespace);
    let (ending, staying): (Vec<_>, Vec<_>) = of_host(call, &request.ip, namespace)
        .into_iter()
        .partition(|drain| is_requested(drain) && may_change(call, &drain.namespace));
    let end = |drain: &HostDrain| call.app.naming.propose::<()>(Command::EndHostDrain { id: drain.id() });
    try_join_all(ending.iter().map(end).collect::<Vec<_>>()).await?;
    let Some(drain) = staying.first() else { return Ok("ok".into()) };
    let cause = if may_change(call, &drain.namespace) {
        "it covers more than the namespace that you have named; name none"
    } else {
        "you may not change all services that it covers"
    };
    let text = format!("the drain of {drain} lasts, because {cause}");
    Err(ApiError::coded(StatusCode::UNPROCESSABLE_ENTITY, codes::INSTANCE_ERROR, text))
}
