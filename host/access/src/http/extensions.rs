//! `/v3/admin/muster/access` and `/v3/admin/muster/audit`: routes without a Nacos equivalent.

use super::{ALL_USERS, AccessControl, Call, audited_if, user_resource};
use crate::accounts::KEY_ACCOUNT_PREFIX;
use crate::users::{AccessError, NewApiKey};
use http::StatusCode;
use muster_api::access::{
    AccessDecision, ApiKey, Caller, CheckAccess, CreateKey, CreatedKey, CredentialFiles, DecidingPermission,
    DecisionReason, DeleteKey, DemoteUser, GetCaller, GetCredentialFiles, ListAuditEntries, ListKeys,
    ListRequirements, PromoteUser, RouteRequirement,
};
use muster_core::Millis;
use muster_core::access::{ADMINISTRATOR, Action, Grant, Permission, ResourceRef};
use muster_protocols::access::AccessDenied;
use muster_protocols::http::router::HttpResult;
use muster_protocols::http::{ApiError, HttpRoutes, V3, codes, respond};
use muster_protocols::{async_handler, route};
use std::collections::BTreeSet;

const DAY_MS: u64 = 24 * 3_600 * 1_000;

pub(super) fn routes(table: &mut HttpRoutes<'_, AccessControl>) {
    route!(table, V3, GetCredentialFiles => key_files);
    route!(table, V3, GetCaller => me);
    route!(table, V3, ListRequirements => required_permissions);
    route!(table, V3, CheckAccess => check);
    route!(table, V3, ListKeys => keys);
    route!(table, V3, ListAuditEntries => async super::audit::entries);
    // These authorize the caller before they parse the request.
    route!(table, V3, untyped PromoteUser => async promote);
    table.route::<DemoteUser>(V3, async_handler!(demote));
    route!(table, V3, untyped CreateKey => async create_key);
    route!(table, V3, untyped DeleteKey => async delete_key);
}

/// Returns the paths of the credential files for the local CLI. The paths are not secret, as only the node's
/// OS user can read the files.
fn key_files(call: &Call<'_>, _: GetCredentialFiles) -> Result<CredentialFiles, ApiError> {
    if !call.is_local() {
        let text = "this route is only available on the node's own machine";
        return Err(ApiError::coded(StatusCode::FORBIDDEN, codes::ACCESS_DENIED, text));
    }
    let path = |name: &str| {
        let path = call.app.0.options.directory.join(name);
        std::path::absolute(&path).unwrap_or(path)
    };
    let first = (!call.app.has_administrator()).then(|| path(crate::files::BOOTSTRAP_TOKEN_FILE));
    Ok(CredentialFiles { key: path(muster_api::signature::CLI_KEY_FILE), first })
}

fn required_permissions(call: &Call<'_>, _: ListRequirements) -> Result<Vec<RouteRequirement>, ApiError> {
    let requests = call.app.0.grpc_requests.get().into_iter().flatten();
    let requests = requests.map(|(name, requirement)| ("gRPC", *name, *requirement));
    let rows = call.router.requirements().chain(requests).map(|(method, path, requirement)| {
        RouteRequirement { method: method.into(), path: path.into(), right: requirement.to_string() }
    });
    Ok(rows.collect())
}

fn me(call: &Call<'_>, _: GetCaller) -> Result<Caller, ApiError> {
    Ok(Caller {
        name: call.principal.name().map(Into::into),
        administrator: call.principal.is_administrator(),
        groups: call.app.groups_of(&call.principal),
        roles: call.principal.roles().cloned().collect(),
    })
}

fn check(call: &Call<'_>, request: CheckAccess) -> Result<AccessDecision, ApiError> {
    let CheckAccess { user, resource, action } = request;
    let name = user.as_str();
    let action = match action.as_str() {
        "r" | "read" => Action::Read,
        "w" | "write" => Action::Write,
        other => return Err(ApiError::illegal(format!("action must be read or write, not '{other}'"))),
    };
    let target = ResourceRef::parse(&resource).ok_or_else(|| {
        ApiError::illegal(format!(
            "invalid resource '{resource}': expected NAMESPACE:GROUP:config/NAME, \
             NAMESPACE:GROUP:naming/NAME, or a path such as plugins/NAME"
        ))
    })?;
    call.authorize(if name.starts_with(KEY_ACCOUNT_PREFIX) { ALL_USERS } else { user_resource(name) })?;
    let accounts = &call.app.0.accounts;
    let Some(account) = accounts.account(name, call.app.0.clock.date()) else {
        if name.strip_prefix(KEY_ACCOUNT_PREFIX).is_some_and(|key| accounts.keys().contains_key(key)) {
            let why = format!("{name} has expired");
            return Ok(AccessDecision { allowed: false, reason: DecisionReason::Expired, why, by: None });
        }
        let text = format!(
            "user {name} not found; for an API key, use key:NAME, and for a person at a provider, \
             oidc-group:NAME or ldap-group:NAME"
        );
        return Err(ApiError::not_found(codes::RESOURCE_NOT_FOUND, text));
    };
    let principal = call.app.principal(account, None);
    let grant = principal.decide(action, &target);
    let (reason, why, by) = match grant {
        Some(Grant::Administrator) => {
            (DecisionReason::Administrator, format!("{name} is an administrator"), None)
        }
        Some(Grant::Permission(role, permission)) => (
            DecisionReason::Permission,
            format!("{role}: {permission}"),
            Some(DecidingPermission { role: role.into(), permission: permission.into() }),
        ),
        Some(Grant::Anonymous) if principal.anonymous.with_logins_required().allows(action, target.kind) => {
            (DecisionReason::NoAdministrator, "anyone is allowed: there is no administrator yet".into(), None)
        }
        Some(Grant::Anonymous) => (
            DecisionReason::Open,
            format!("access.clients is \"open\"; {name} will be denied once logins are required"),
            None,
        ),
        None => (DecisionReason::NoPermission, format!("{name} has no matching permission"), None),
    };
    Ok(AccessDecision { allowed: grant.is_some(), reason, why, by })
}

/// Write permission on users would otherwise allow privilege escalation.
pub(super) fn require_administrator(call: &Call<'_>) -> Result<(), AccessDenied> {
    if call.principal.is_administrator() { Ok(()) } else { Err(AccessDenied::Forbidden) }
}

async fn promote(call: &Call<'_>) -> Result<String, ApiError> {
    require_administrator(call)?;
    let PromoteUser { username } = call.parse()?;
    if !call.app.has_administrator() {
        return Err(ApiError::illegal("create the first administrator with `muster access bootstrap`"));
    }
    call.app.assign_role(ADMINISTRATOR, &username).await?;
    Ok("ok".into())
}

async fn demote(call: &Call<'_>) -> HttpResult {
    require_administrator(call)?;
    let DemoteUser { username } = call.parse()?;
    let is_changed = call.app.unassign_role(ADMINISTRATOR, Some(&username)).await?;
    audited_if(is_changed, respond::<DemoteUser>(&"ok".to_owned()))
}

fn keys(call: &Call<'_>, _: ListKeys) -> Result<Vec<ApiKey>, ApiError> {
    call.authorize(ALL_USERS)?;
    let keys = call.app.0.accounts.keys().into_values().map(|entry| ApiKey {
        name: entry.name.to_string(),
        permissions: entry.key.permissions.iter().map(Into::into).collect(),
        created: entry.key.created.0,
        created_by: entry.key.creator.as_deref().map(Into::into),
        until: entry.key.expires_at.map(|at| at.0),
    });
    Ok(keys.collect())
}

async fn create_key(call: &Call<'_>) -> Result<CreatedKey, ApiError> {
    call.authorize(ALL_USERS)?;
    let CreateKey { permissions: list, name, days } = call.parse()?;
    let permissions = list.split(',').map(str::trim).filter(|item| !item.is_empty()).map(|item| {
        let (resource, action) = item.rsplit_once('=').unwrap_or((item, ""));
        Permission::new(resource, action).map_err(AccessError::from)
    });
    let permissions: BTreeSet<Permission> = permissions.collect::<Result<_, _>>()?;
    for permission in &permissions {
        check_may_grant(call, permission)?;
    }
    let expires_at = days.map(|days| call.app.0.clock.date() + Millis(days.saturating_mul(DAY_MS)));
    let creator = call.principal.name().map(Into::into);
    let key = call.app.create_key(NewApiKey { name, permissions, expires_at, creator }).await?;
    Ok(CreatedKey { key, until: expires_at.map(|at| at.0) })
}

/// Prevents privilege escalation through API keys.
fn check_may_grant(call: &Call<'_>, permission: &Permission) -> Result<(), ApiError> {
    if call.principal.is_administrator() {
        return Ok(());
    }
    let text = format!("only an administrator can create an API key for {permission}");
    Err(ApiError::coded(StatusCode::FORBIDDEN, codes::ACCESS_DENIED, text))
}

async fn delete_key(call: &Call<'_>) -> Result<String, ApiError> {
    call.authorize(ALL_USERS)?;
    call.app.delete_key(&call.parse::<DeleteKey>()?.name).await?;
    Ok("ok".into())
}
