//! `/v3/admin/muster/check/bindings`: lists and changes the checks that are bound to scopes.

use super::comparison;
use crate::http::call::Call;
use crate::http::codes;
use crate::http::error::ApiError;
use crate::http::errors::invalid_timing;
use crate::http::ops::{check_options, checker};
use crate::http::router::Table;
use http::StatusCode;
use muster_api::naming::{
    BindCheck, BindingComparison, CheckBinding, CheckDefinition, CompareCheckBinding, ListCheckBindings,
    PlannedChecks, UnbindCheck, UndoCheckBinding,
};
use muster_core::ServiceKey;
use muster_core::access::{Action, ResourceKind, ResourceRef};
use muster_core::base::scope::Scope;
use muster_core::checks::check_binding::{
    BindingScope, BoundCheck, MAX_CHECK_BINDINGS, MAX_NAME_BYTES, StoredBinding,
};
use muster_core::checks::check_timing;
use muster_core::checks::health::CheckRules;
use muster_core::model::service::{CheckerSettings, ClusterSettings};
use muster_core::persist::Command;
use muster_core::verdicts::readiness::Readiness;
use muster_protocols::http::V3;
use muster_protocols::route;
use serde_json::json;
use std::cell::LazyCell;

pub(super) fn routes(table: &mut Table<'_>) {
    route!(table, V3, ListCheckBindings => list);
    route!(table, V3, CompareCheckBinding => async compare);
    route!(table, V3, BindCheck => async bind);
    route!(table, V3, UnbindCheck => async unbind);
    route!(table, V3, UndoCheckBinding => async undo);
}

/// Only a wildcard of a permission matches a `*` in these names, so a permission that matches covers
/// the whole scope.
fn resource(scope: &BindingScope) -> ResourceRef<'_> {
    ResourceRef {
        kind: ResourceKind::Services,
        namespace: &scope.namespace,
        group: &scope.group,
        name: &scope.service,
    }
}

fn view(call: &Call<'_>, stored: &StoredBinding) -> CheckBinding {
    let writable = call.principal.allows(Action::Write, &resource(&stored.scope));
    let redacted = |check: &BoundCheck| CheckDefinition {
        health_checker: checker::view_for(&call.app.plugins, &check.settings.checker, writable),
        ..check.into()
    };
    CheckBinding {
        scope: stored.scope.clone(),
        check: stored.check.as_ref().map(redacted),
        previous: stored.previous.as_ref().map(redacted),
        holds_back: stored.check.as_ref().is_some_and(|check| check.effective_readiness() != Readiness::Off),
        hide_failing: stored.check.as_ref().and_then(|check| check.settings.hide_failing()),
        writable,
    }
}

fn list(call: &Call<'_>, _: ListCheckBindings) -> Result<Vec<CheckBinding>, ApiError> {
    call.app.lists.ensure_all_current()?;
    let rules = call.app.published().check_rules();
    let readable = LazyCell::new(|| readable_services(call));
    let has_readable_service = |scope: &Scope| {
        let namespaces = readable.iter().filter(|(id, _)| scope.namespace.matches(id));
        namespaces.flat_map(|(_, services)| services).any(|key| scope.covers_service(key))
    };
    let visible = rules.bindings().iter().filter(|binding| {
        call.may_read(resource(&binding.stored.scope))
            || (binding.stored.check.is_some() && has_readable_service(&binding.clusters))
    });
    Ok(visible.map(|binding| view(call, &binding.stored)).collect())
}

/// Returns the services with instances that the caller may read, by namespace.
fn readable_services(call: &Call<'_>) -> Vec<(String, Vec<ServiceKey>)> {
    let published = call.app.published();
    let with_services = |id: String| {
        let all = published.index(&id).with_instances;
        let services = all.iter().filter(|key| call.may_read(*key)).cloned().collect();
        (id, services)
    };
    published
        .namespaces()
        .into_iter()
        .filter(|id| call.principal.can_see_namespace(id))
        .map(with_services)
        .collect()
}

/// Authorizes a change of the binding of `scope`, and returns its latest row.
async fn begin(call: &Call<'_>, scope: &BindingScope) -> Result<Option<StoredBinding>, ApiError> {
    scope.validate().map_err(|error| ApiError::illegal(error.to_string()))?;
    call.authorize_action(Action::Write, resource(scope))?;
    call.app.naming.read_barrier().await?;
    Ok(call.app.published().check_rules().binding(scope).cloned())
}

fn checker_of(stored: Option<&StoredBinding>) -> Option<&CheckerSettings> {
    Some(&stored?.check.as_ref()?.settings.checker)
}

async fn parse(
    call: &Call<'_>,
    scope: &BindingScope,
    check: CheckDefinition,
) -> Result<(BoundCheck, Vec<String>), ApiError> {
    let stored = begin(call, scope).await?;
    let metadata =
        check_timing::to_metadata([check.interval_millis, check.timeout_millis, check.rise, check.fall]);
    check_timing::validate(&metadata).map_err(invalid_timing)?;
    if check.port == Some(0) {
        return Err(ApiError::illegal("port: must be from 1 to 65535"));
    }
    if check.port_key.as_ref().is_some_and(|key| !(1..=MAX_NAME_BYTES).contains(&key.len())) {
        return Err(ApiError::illegal(format!("portKey: must have 1 to {MAX_NAME_BYTES} bytes")));
    }
    if check.protect_threshold.is_some_and(|share| !(0.0..=1.0).contains(&share)) {
        return Err(ApiError::illegal("protectThreshold: must be from 0 to 1"));
    }
    let (checker, warnings) =
        checker::parse(call, &json!(check.health_checker).to_string(), checker_of(stored.as_ref())).await?;
    let settings = ClusterSettings { checker, metadata, ..ClusterSettings::default() }.with_port(check.port);
    let bound = BoundCheck {
        settings,
        port_key: check.port_key,
        allow_empty: check.allow_empty,
        readiness: false,
        protect_threshold: check.protect_threshold.map(|share| share as f32),
    };
    let stored = stored.and_then(|row| row.check).filter(|stored| !stored.settings.checker.is_none());
    let is_first = stored.is_none() && !bound.settings.checker.is_none();
    let defaults =
        BoundCheck { settings: bound.settings.clone().with_default_options(), ..BoundCheck::default() };
    let replaced = stored.as_ref().or(is_first.then_some(&defaults));
    let bound = bound.with_options(check.readiness, check.hide_failing, replaced);
    check_options::admit_binding(&bound)?;
    Ok((bound, warnings))
}

async fn compare(call: &Call<'_>, request: CompareCheckBinding) -> Result<BindingComparison, ApiError> {
    let (check, warnings) = parse(call, &request.scope, request.check).await?;
    make_room(&call.app.published().check_rules(), &request.scope)?;
    if request.planned.bindings.len() > MAX_CHECK_BINDINGS {
        return Err(ApiError::illegal(format!("planned.bindings: must have at most {MAX_CHECK_BINDINGS}")));
    }
    for scope in &request.planned.bindings {
        scope.validate().map_err(|error| ApiError::illegal(format!("planned.bindings: {error}")))?;
    }
    let comparison =
        comparison::run(call, &request.scope, &check, &request.planned, request.time_limit_millis).await?;
    Ok(BindingComparison { warnings: [warnings, comparison.warnings].concat(), ..comparison })
}

async fn bind(
    call: &Call<'_>,
    BindCheck { scope, check, force }: BindCheck,
) -> Result<CheckBinding, ApiError> {
    let (check, warnings) = parse(call, &scope, check).await?;
    if !force
        && let Some(objection) =
            comparison::run(call, &scope, &check, &PlannedChecks::default(), None).await?.objection()
    {
        let text = format!("{objection}; nothing was saved. Correct the check, or set force");
        return Err(ApiError::coded(StatusCode::CONFLICT, codes::RESOURCE_CONFLICT, text));
    }
    checker::log_warnings(&scope, &warnings);
    commit(call, scope, Some(check)).await
}

async fn unbind(call: &Call<'_>, UnbindCheck { scope }: UnbindCheck) -> Result<CheckBinding, ApiError> {
    begin(call, &scope).await?.and_then(|stored| stored.check).ok_or_else(|| unknown(&scope))?;
    commit(call, scope, None).await
}

async fn undo(
    call: &Call<'_>,
    UndoCheckBinding { scope }: UndoCheckBinding,
) -> Result<CheckBinding, ApiError> {
    let stored = begin(call, &scope).await?.ok_or_else(|| unknown(&scope))?;
    if let Some(previous) = &stored.previous {
        checker::authorize_undo(call, &previous.settings.checker, checker_of(Some(&stored))).await?;
    }
    commit(call, scope, stored.previous).await
}

fn unknown(scope: &BindingScope) -> ApiError {
    ApiError::illegal(format!("no check is bound to exactly {scope}; see `muster check list`"))
}

/// Returns the removed binding that has to make room for that of `scope`, if any.
fn make_room(rules: &CheckRules, scope: &BindingScope) -> Result<Option<String>, ApiError> {
    if rules.bindings().len() < MAX_CHECK_BINDINGS || rules.binding(scope).is_some() {
        return Ok(None);
    }
    let removed = rules.bindings().iter().find(|binding| binding.stored.check.is_none());
    let full = || {
        ApiError::illegal(format!(
            "there are already {MAX_CHECK_BINDINGS} check bindings; unbind one. `muster status` names those \
             that match nothing"
        ))
    };
    Ok(Some(removed.ok_or_else(full)?.stored.scope.id()))
}

async fn commit(
    call: &Call<'_>,
    scope: BindingScope,
    check: Option<BoundCheck>,
) -> Result<CheckBinding, ApiError> {
    // Otherwise, concurrent requests would all find room.
    let _guard = call.app.naming.lock_bindings().await;
    let evict = make_room(&call.app.published().check_rules(), &scope)?;
    let command = Command::BindCheck { scope: Box::new(scope.clone()), check: check.map(Box::new), evict };
    call.app.naming.propose::<()>(command).await?;
    Ok(view(call, call.app.published().check_rules().binding(&scope).ok_or_else(|| unknown(&scope))?))
}
