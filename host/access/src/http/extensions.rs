//! `/v3/admin/muster/access` and `/v3/admin/muster/audit`: routes without a Nacos equivalent.

use super::{ALL_USERS, AccessControl, Call, user_resource};
use crate::accounts::KEY_ACCOUNT_PREFIX;
use crate::users::{AccessError, NewApiKey};
use http::StatusCode;
use muster_core::Millis;
use muster_core::access::{
    ADMINISTRATOR, AccessRequirement, Action, Grant, Permission, ResourceKind, ResourceRef,
};
use muster_protocols::access::AccessDenied;
use muster_protocols::async_handler;
use muster_protocols::http::error::{ApiError, ErrorFormat};
use muster_protocols::http::reply;
use muster_protocols::http::router::{ApiVersion, DELETE, GET, HttpResult, HttpRoutes, POST, RouteFamily};
use muster_protocols::http::{RouteHandler, codes};
use serde_json::{Value, json};
use std::collections::BTreeSet;

const V3: RouteFamily = RouteFamily::new(ApiVersion::V3, ErrorFormat::Envelope);

const DAY_MS: u64 = 24 * 3_600 * 1_000;

pub(super) fn routes(table: &mut HttpRoutes<'_, AccessControl>) {
    let path = |suffix: &str| format!("/v3/admin/muster/access/{suffix}");
    table.public(V3, GET, path("file"), RouteHandler::Immediate(key_files));
    table.authenticated(V3, GET, path("me"), RouteHandler::Immediate(me));
    table.public(V3, GET, path("rights"), RouteHandler::Immediate(required_permissions));
    table.read(V3, GET, path("check"), RouteHandler::Immediate(check));
    table.write(V3, POST, path("administrator"), async_handler!(set_administrator, true));
    table.write(V3, DELETE, path("administrator"), async_handler!(set_administrator, false));
    table.read(V3, GET, path("keys"), RouteHandler::Immediate(keys));
    table.write(V3, POST, path("key"), async_handler!(create_key));
    table.write(V3, DELETE, path("key"), async_handler!(delete_key));
    table.for_resource(ResourceKind::Audit).read(
        V3,
        GET,
        "/v3/admin/muster/audit",
        async_handler!(super::audit::entries),
    );
}

/// Returns the paths of the credential files for the local CLI. The paths are not secret, as only the node's
/// OS user can read the files.
fn key_files(call: &Call<'_>) -> HttpResult {
    if !call.is_local() {
        let text = "this route is only available on the node's own machine";
        return Err(ApiError::coded(StatusCode::FORBIDDEN, codes::ACCESS_DENIED, text));
    }
    let path = |name: &str| {
        let path = call.app.0.options.directory.join(name);
        std::path::absolute(&path).unwrap_or(path)
    };
    let (key, bootstrap_token) = (path(crate::files::CLI_KEY_FILE), path(crate::files::BOOTSTRAP_TOKEN_FILE));
    reply::data(
        &json!({ "key": key, "first": if call.app.has_administrator() { None } else { Some(bootstrap_token) } }),
    )
}

/// Lists the permission that each route and gRPC request requires.
fn required_permissions(call: &Call<'_>) -> HttpResult {
    let row = |method: &str, path: &str, requirement: AccessRequirement| json!({"method": method, "path": path, "right": requirement.to_string()});
    let routes = call.router.requirements().map(|(method, path, requirement)| row(method, path, requirement));
    let requests = call
        .app
        .0
        .grpc_requests
        .get()
        .into_iter()
        .flatten()
        .map(|(name, requirement)| row("gRPC", name, *requirement));
    reply::data(&routes.chain(requests).collect::<Vec<Value>>())
}

/// Returns the caller's identity.
fn me(call: &Call<'_>) -> HttpResult {
    reply::data(&json!({ "name": call.principal.name(), "administrator": call.principal.is_administrator() }))
}

/// Checks whether a user may perform an action, and reports the deciding permission.
fn check(call: &Call<'_>) -> HttpResult {
    let (name, resource) = (call.params.required("user")?, call.params.required("resource")?);
    let action = match call.params.required("action")? {
        "r" | "read" => Action::Read,
        "w" | "write" => Action::Write,
        other => return Err(ApiError::illegal(format!("action must be read or write, not '{other}'"))),
    };
    let target = ResourceRef::parse(resource).ok_or_else(|| {
        ApiError::illegal(format!(
            "invalid resource '{resource}': expected NAMESPACE:GROUP:config/NAME, \
             NAMESPACE:GROUP:naming/NAME, or a path such as plugins/NAME"
        ))
    })?;
    call.authorize(if name.starts_with(KEY_ACCOUNT_PREFIX) { ALL_USERS } else { user_resource(name) })?;
    let accounts = &call.app.0.accounts;
    let Some(account) = accounts.account(name, call.app.0.clock.date()) else {
        if name.strip_prefix(KEY_ACCOUNT_PREFIX).is_some_and(|key| accounts.keys().contains_key(key)) {
            return reply::data(
                &json!({"allowed": false, "why": format!("{name} has expired"), "reason": "expired", "by": null}),
            );
        }
        let text = format!("user {name} not found; for an API key, use key:NAME");
        return Err(ApiError::not_found(codes::RESOURCE_NOT_FOUND, text));
    };
    let principal = call.app.principal(account, None);
    let grant = principal.decide(action, &target);
    let (reason, why, by) = match grant {
        Some(Grant::Administrator) => ("administrator", format!("{name} is an administrator"), None),
        Some(Grant::Permission(role, permission)) => (
            "permission",
            format!("{role}: {permission}"),
            Some(json!({"role": role, "permission": permission})),
        ),
        Some(Grant::Anonymous) if principal.anonymous.with_logins_required().allows(action, target.kind) => {
            ("no-administrator", "anyone is allowed: there is no administrator yet".into(), None)
        }
        Some(Grant::Anonymous) => (
            "open",
            format!("access.clients is \"open\"; {name} will be denied once logins are required"),
            None,
        ),
        None => ("no-permission", format!("{name} has no matching permission"), None),
    };
    reply::data(&json!({"allowed": grant.is_some(), "why": why, "reason": reason, "by": by}))
}

/// Promotes a user to administrator, or demotes one.
async fn set_administrator(call: &Call<'_>, promote: bool) -> HttpResult {
    // Write permission on users would otherwise allow privilege escalation.
    if !call.principal.is_administrator() {
        return Err(AccessDenied::Forbidden.into());
    }
    let name = call.params.required("username")?;
    if promote {
        if !call.app.has_administrator() {
            let text = "create the first administrator with `muster access bootstrap`";
            return Err(ApiError::illegal(text));
        }
        call.app.assign_role(ADMINISTRATOR, name).await?;
    } else {
        call.app.unassign_role(ADMINISTRATOR, Some(name)).await?;
    }
    Ok(reply::data_ok())
}

fn keys(call: &Call<'_>) -> HttpResult {
    call.authorize(ALL_USERS)?;
    let keys = call.app.0.accounts.keys();
    let views = keys.into_values().map(|entry| {
        json!({
            "name": entry.name,
            "permissions": entry.key.permissions,
            "created": entry.key.created,
            "until": entry.key.expires_at,
        })
    });
    reply::data(&views.collect::<Vec<Value>>())
}

/// Creates an API key and returns it, this once only. `permissions` is comma-separated: `dev:*:*=r,node/*=r`.
async fn create_key(call: &Call<'_>) -> HttpResult {
    call.authorize(ALL_USERS)?;
    let list = call.params.required("permissions")?;
    let permissions = list.split(',').map(str::trim).filter(|item| !item.is_empty()).map(|item| {
        let (resource, action) = item.rsplit_once('=').unwrap_or((item, ""));
        Permission::new(resource, action).map_err(AccessError::from)
    });
    let permissions: BTreeSet<Permission> = permissions.collect::<Result<_, _>>()?;
    for permission in &permissions {
        check_may_grant(call, permission)?;
    }
    let days: Option<u64> = call.params.number("days")?;
    let expires_at = days.map(|days| call.app.0.clock.date() + Millis(days.saturating_mul(DAY_MS)));
    let name = call.params.required("name")?.to_owned();
    let key = call.app.create_key(NewApiKey { name, permissions, expires_at }).await?;
    reply::data(&json!({ "key": key, "until": expires_at }))
}

/// Prevents privilege escalation through API keys.
fn check_may_grant(call: &Call<'_>, permission: &Permission) -> Result<(), ApiError> {
    if call.principal.is_administrator() {
        return Ok(());
    }
    let text = format!("only an administrator can create an API key for {permission}");
    Err(ApiError::coded(StatusCode::FORBIDDEN, codes::ACCESS_DENIED, text))
}

async fn delete_key(call: &Call<'_>) -> HttpResult {
    call.authorize(ALL_USERS)?;
    call.app.delete_key(call.params.required("name")?).await?;
    Ok(reply::data_ok())
}
