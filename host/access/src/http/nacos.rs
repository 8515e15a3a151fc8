//! `/v1/auth` and `/v3/auth`.
//! Source: Nacos `UserController`, `RoleController`, `PermissionController` and those of v3.

use super::{ALL_USERS, AccessControl, Call, audited_if, user_resource};
use crate::DEFAULT_ADMIN;
use crate::monitor::truncate_name;
use crate::subject::Subject;
use http::StatusCode;
use http::header::{AUTHORIZATION, HeaderValue};
use muster_api::Route;
use muster_api::access::{
    AssignRole, BootstrapAdministrator, CreateUser, DeleteUser, ExistingAccounts, FirstAdministrator,
    GrantPermission, HasPermission, ListPermissions, ListRoles, ListUsers, LogIn, LoginToken,
    RevokePermission, RoleAssignment, RolePermission, SearchRoles, SearchUsers, SetPassword, UnassignRole,
    UserName,
};
use muster_api::common::{ErrorBody, Page};
use muster_api::reasons::ErrorReason;
use muster_core::access::audit::AuditActor;
use muster_core::access::{ADMINISTRATOR, Action, Permission, Role};
use muster_core::config::WildcardPattern;
use muster_protocols::access::{ANONYMOUS_TOKEN_PREFIX, AccessDenied};
use muster_protocols::async_handler;
use muster_protocols::http::RouteHandler::Immediate;
use muster_protocols::http::error::{ApiError, ErrorFormat};
use muster_protocols::http::router::{
    ApiVersion, DELETE, GET, HttpResult, HttpRoutes, POST, PUT, RouteFamily,
};
use muster_protocols::http::{V3, codes, page, reply, respond};
use serde_json::json;
use std::collections::BTreeMap;

const V1: RouteFamily = RouteFamily::new(ApiVersion::V1, ErrorFormat::Text);
/// Lifetime in seconds of the token for a failed login. SDKs log in again only when it expires, so it bounds
/// how long they take to get a real token once their user exists.
const ANONYMOUS_TOKEN_SECONDS: u64 = 20;

pub(super) fn routes(table: &mut HttpRoutes<'_, AccessControl>) {
    table.route::<LogIn>(V3, async_handler!(login));
    table.route::<BootstrapAdministrator>(V3, async_handler!(bootstrap_admin));
    table.route::<CreateUser>(V3.without_login_params(), async_handler!(create_user));
    table.route::<DeleteUser>(V3, async_handler!(delete_user));
    table.route::<SetPassword>(V3, async_handler!(set_password));
    table.route::<ListUsers>(V3, Immediate(users));
    table.route::<SearchUsers>(V3, Immediate(search_users));
    table.route::<AssignRole>(V3, async_handler!(assign_role));
    table.route::<UnassignRole>(V3, async_handler!(unassign_role));
    table.route::<ListRoles>(V3, Immediate(roles));
    table.route::<SearchRoles>(V3, Immediate(search_roles));
    table.route::<GrantPermission>(V3, async_handler!(set_permission, true));
    table.route::<RevokePermission>(V3, async_handler!(set_permission, false));
    table.route::<ListPermissions>(V3, Immediate(permissions));
    table.route::<HasPermission>(V3, Immediate(has_permission));

    table.public(V1, POST, "/v1/auth/login", async_handler!(login));
    table.public(V1, POST, "/v1/auth/users/login", async_handler!(login));
    table.public(V1, POST, "/v1/auth/users/admin", async_handler!(bootstrap_admin));
    table.write(V1.without_login_params(), POST, "/v1/auth/users", async_handler!(create_user));
    table.write(V1, DELETE, "/v1/auth/users", async_handler!(delete_user));
    table.authenticated(V1, PUT, "/v1/auth/users", async_handler!(set_password));
    table.authenticated(V1, PUT, "/v1/auth/users/password", async_handler!(change_password));
    table.read(V1, GET, "/v1/auth/users", Immediate(users));
    table.read(V1, GET, "/v1/auth/users/search", Immediate(search_users));
    table.write(V1, POST, "/v1/auth/roles", async_handler!(assign_role));
    table.write(V1, DELETE, "/v1/auth/roles", async_handler!(unassign_role));
    table.read(V1, GET, "/v1/auth/roles", Immediate(roles));
    table.read(V1, GET, "/v1/auth/roles/search", Immediate(search_roles));
    table.write(V1, POST, "/v1/auth/permissions", async_handler!(set_permission, true));
    table.write(V1, DELETE, "/v1/auth/permissions", async_handler!(set_permission, false));
    table.read(V1, GET, "/v1/auth/permissions", Immediate(permissions));
}

/// Wraps the confirmation of a change in the envelope of the request's API version.
fn confirm(call: &Call<'_>, text: &str) -> HttpResult {
    if call.version == ApiVersion::V1 { reply::rest(text) } else { reply::data(text) }
}

/// Encodes the response of `R`, which has no envelope on v1.
fn encode<R: Route>(call: &Call<'_>, response: &R::Response) -> HttpResult {
    if call.version == ApiVersion::V1 { reply::json(response) } else { respond::<R>(response) }
}

fn token_reply(token: &LoginToken) -> HttpResult {
    let mut reply = respond::<LogIn>(token)?;
    let bearer = HeaderValue::try_from(format!("Bearer {}", token.access_token));
    reply.headers_mut().extend(bearer.ok().map(|value| (AUTHORIZATION, value)));
    Ok(reply)
}

/// Handles a login. If clients need none, a failed login gets a dummy token, because some SDKs would
/// otherwise refuse to start with unused credentials.
async fn login(call: &Call<'_>) -> HttpResult {
    let name = call.params.credential("username").map(str::trim).unwrap_or_default();
    let password = call.params.credential("password").unwrap_or_default();
    let error = match call.app.authenticate_password(name, password, call.client_ip()).await {
        Ok(subject) => return token_reply_for(call, &subject).await,
        Err(error) => error,
    };
    let denial = error.denial();
    if !call.principal.anonymous.clients || matches!(denial, AccessDenied::LoginThrottled(_)) {
        return Ok(reply::text(ApiError::from(denial).status(), error.to_string()));
    }
    token_reply(&LoginToken {
        // Random and unsigned.
        access_token: format!("{ANONYMOUS_TOKEN_PREFIX}{}", crate::files::random_token()),
        token_ttl: ANONYMOUS_TOKEN_SECONDS,
        global_admin: false,
        username: truncate_name(name).into(),
        anonymous: true,
        refusal: (denial != AccessDenied::Unauthenticated).then(|| error.to_string()),
    })
}

/// Responds with a new token.
pub(super) async fn token_reply_for(call: &Call<'_>, subject: &Subject) -> HttpResult {
    let (access_token, token_ttl) = call.app.issue_token(subject, call.client_ip()).await?;
    token_reply(&LoginToken {
        access_token,
        token_ttl,
        global_admin: subject.account().is_admin,
        username: subject.account().name.to_string(),
        anonymous: false,
        refusal: None,
    })
}

/// Creates the first administrator, once per cluster. Requires the bootstrap token rather than trusting the
/// first caller (A037).
async fn bootstrap_admin(call: &Call<'_>) -> HttpResult {
    let already_exists = || {
        let text = "have admin user cannot use it";
        if call.version == ApiVersion::V1 {
            return reply::json(&json!({"code": 409, "message": null, "data": text}));
        }
        reply::json(&ErrorBody { code: 409, message: text.into(), data: None })
    };
    if call.app.has_administrator() {
        return already_exists();
    }
    let token = call.params.credential("bootstrapToken").or_else(|| call.header("bootstrap-token"));
    if !token.is_some_and(|token| call.app.is_bootstrap_token(token)) {
        let text = format!(
            "creating the first administrator requires the bootstrap token: run `muster access \
             bootstrap` on the node's machine, or send the content of its {} as bootstrapToken",
            crate::files::BOOTSTRAP_TOKEN_FILE
        );
        let refusal = ApiError::coded(StatusCode::FORBIDDEN, codes::ACCESS_DENIED, text);
        return Err(refusal.with_reason(&ErrorReason::BootstrapTokenRequired));
    }
    let name = call.params.get("username").unwrap_or(DEFAULT_ADMIN);
    let generated = crate::files::random_token()[..16].to_owned();
    let password = call.params.credential("password").unwrap_or(&generated);
    let actor = AuditActor { name: Some("first administrator".into()), from: call.client().into() };
    if let Err(error) = call.app.bootstrap_admin(name, password, actor).await {
        return if call.app.has_administrator() { already_exists() } else { Err(error.into()) };
    }
    // Until now any local user could create these.
    let users: Vec<_> =
        call.app.0.accounts.users().into_values().filter(|entry| !entry.account.is_admin).collect();
    let users: Vec<_> = users.iter().map(|entry| entry.account.name.to_string()).collect();
    let keys: Vec<_> = call.app.0.accounts.keys().into_keys().map(String::from).collect();
    let existing = (!users.is_empty() || !keys.is_empty()).then(|| {
        tracing::warn!(
            ?users,
            ?keys,
            "users and keys created before the first administrator stay valid; review them"
        );
        ExistingAccounts { users, keys }
    });
    let created = FirstAdministrator { username: name.into(), password: password.into(), existing };
    encode::<BootstrapAdministrator>(call, &Some(created))
}

fn password<'c>(call: &'c Call<'_>, name: &'static str) -> Result<&'c str, ApiError> {
    call.params.credential(name).ok_or_else(|| ApiError::missing(name))
}

async fn create_user(call: &Call<'_>) -> HttpResult {
    let name = call.params.required("username")?;
    call.authorize(user_resource(name.trim()))?;
    if name == DEFAULT_ADMIN && !call.app.has_administrator() {
        let text =
            "'nacos' is reserved for the first administrator: create it with `muster access bootstrap`";
        return Err(ApiError::bad_request(codes::PARAMETER_VALIDATE_ERROR, text));
    }
    call.app.create_user(name, password(call, "password")?).await?;
    confirm(call, "create user ok!")
}

async fn delete_user(call: &Call<'_>) -> HttpResult {
    let name = call.params.required("username")?;
    call.authorize(user_resource(name))?;
    let is_changed = call.app.delete_user(name).await?;
    audited_if(is_changed, confirm(call, "delete user ok!"))
}

/// Sets the caller's own password, or any password given write permission on users (A029).
async fn set_password(call: &Call<'_>) -> HttpResult {
    let name = call.params.required("username")?;
    let is_self = call.principal.account.as_ref().is_some_and(|account| *account.name == *name);
    if !is_self {
        call.authorize_action(Action::Write, user_resource(name))?;
        // Setting an administrator's password would be a privilege escalation.
        let is_administrator = call.app.0.accounts.user(name).is_some_and(|entry| entry.account.is_admin);
        if is_administrator && !call.principal.is_administrator() {
            return Err(AccessDenied::Forbidden.into());
        }
    }
    let is_changed = call.app.set_password(name, password(call, "newPassword")?).await?;
    audited_if(is_changed, confirm(call, "update user ok!"))
}

async fn change_password(call: &Call<'_>) -> HttpResult {
    let name = call.principal.name().ok_or(AccessDenied::Unauthenticated)?;
    let old = password(call, "oldPassword")?;
    let new = password(call, "newPassword")?;
    match call.app.authenticate_password(name, old, call.client_ip()).await.map_err(|error| error.denial()) {
        Ok(_) => {}
        Err(denied @ (AccessDenied::LoginThrottled(_) | AccessDenied::ProviderUnavailable)) => {
            return Err(denied.into());
        }
        Err(_) => return reply::rest_failed(401, "Old password is invalid"),
    }
    let is_changed = call.app.set_password(name, new).await?;
    audited_if(is_changed, confirm(call, "Update password success"))
}

fn paged<T: Clone>(call: &Call<'_>, all: impl Iterator<Item = T>) -> Result<Page<T>, ApiError> {
    let page = page(call, 1, 100)?;
    let all = all.collect::<Vec<_>>();
    Ok(Page {
        total_count: all.len(),
        page_number: page.number,
        pages_available: page.page_count(all.len()),
        page_items: page.slice(&all).to_vec(),
    })
}

/// Returns the filter in parameter `name`: exact, or with `*` wildcards if `search=blur`.
fn pattern(call: &Call<'_>, name: &str) -> WildcardPattern {
    let text = call.params.or(name, "");
    if call.params.get("search") == Some("blur") {
        WildcardPattern::wildcard(text)
    } else {
        WildcardPattern::exact(text)
    }
}

fn visible_users(call: &Call<'_>) -> impl Iterator<Item = Box<str>> {
    call.app.0.accounts.users().into_keys().filter(|name| call.may_read(user_resource(name)))
}

/// Returns the roles of the users that the caller may read, each with only those users.
/// A role without users is visible to those who may read all users.
fn visible_roles(call: &Call<'_>) -> BTreeMap<String, Role> {
    let mut roles = call.app.0.accounts.roles();
    roles.retain(|_, role| {
        role.users.retain(|name| call.may_read(user_resource(name)));
        !role.users.is_empty() || call.may_read(ALL_USERS)
    });
    roles
}

fn users(call: &Call<'_>) -> HttpResult {
    let filter = pattern(call, "username");
    let all = visible_users(call).filter(|name| filter.matches(name));
    // Hashes are never exposed (A034).
    let all = all.map(|name| UserName { username: name.into(), password: String::new() });
    encode::<ListUsers>(call, &paged(call, all)?)
}

/// Returns the names that contain the value of `parameter`.
fn search_names(call: &Call<'_>, parameter: &str, names: impl Iterator<Item = String>) -> Vec<String> {
    let filter = call.params.or(parameter, "");
    names.filter(|name| name.contains(filter)).collect()
}

fn search_users(call: &Call<'_>) -> HttpResult {
    encode::<SearchUsers>(call, &search_names(call, "username", visible_users(call).map(String::from)))
}

fn search_roles(call: &Call<'_>) -> HttpResult {
    encode::<SearchRoles>(call, &search_names(call, "role", visible_roles(call).into_keys()))
}

fn roles(call: &Call<'_>) -> HttpResult {
    let role = pattern(call, "role");
    let user = pattern(call, "username");
    let all = visible_roles(call).into_iter().filter(|(name, _)| role.matches(name));
    let all = all.flat_map(|(name, role)| {
        role.users.into_iter().map(move |username| RoleAssignment { role: name.clone(), username })
    });
    encode::<ListRoles>(call, &paged(call, all.filter(|item| user.matches(&item.username)))?)
}

/// Rejects the administrator role, which has its own API for administrators only (A030).
fn reject_admin_role(role: &str, verb: &str) -> Result<(), ApiError> {
    if role == ADMINISTRATOR {
        let text = format!("role '{ADMINISTRATOR}' is not permitted to {verb}!");
        return Err(ApiError::bad_request(codes::PARAMETER_VALIDATE_ERROR, text));
    }
    Ok(())
}

async fn assign_role(call: &Call<'_>) -> HttpResult {
    let role = call.params.required("role")?;
    let user = call.params.required("username")?;
    call.authorize(ALL_USERS)?;
    reject_admin_role(role, "create")?;
    call.app.assign_role(role, user).await?;
    confirm(call, "add role ok!")
}

async fn unassign_role(call: &Call<'_>) -> HttpResult {
    let role = call.params.required("role")?;
    let user = call.params.get("username");
    call.authorize(ALL_USERS)?;
    reject_admin_role(role, "delete")?;
    let is_changed = call.app.unassign_role(role, user).await?;
    audited_if(is_changed, confirm(call, &format!("delete role of user {} ok!", user.unwrap_or_default())))
}

fn permission(call: &Call<'_>) -> Result<(String, Permission), ApiError> {
    let role = call.params.required("role")?;
    let resource = call.params.required("resource")?;
    let action = call.params.required("action")?;
    let permission = Permission::new(resource, action).map_err(crate::AccessError::from)?;
    Ok((role.to_owned(), permission))
}

async fn set_permission(call: &Call<'_>, grant: bool) -> HttpResult {
    let (role, permission) = permission(call)?;
    call.authorize(ALL_USERS)?;
    let is_changed = call.app.set_permission(&role, permission, grant).await?;
    audited_if(is_changed, confirm(call, if grant { "add permission ok!" } else { "delete permission ok!" }))
}

/// Lists permissions. On v1 without `search`, checks for one permission instead.
fn permissions(call: &Call<'_>) -> HttpResult {
    if call.version == ApiVersion::V1
        && call.params.get("search").is_none()
        && call.params.get("resource").is_some()
    {
        return has_permission(call);
    }
    let role = pattern(call, "role");
    let all = visible_roles(call).into_iter().filter(|(name, _)| role.matches(name));
    let all = all.flat_map(|(name, role)| {
        let permissions = role.permissions.into_iter();
        permissions
            .map(move |permission| RolePermission { role: name.clone(), permission: (&permission).into() })
    });
    encode::<ListPermissions>(call, &paged(call, all)?)
}

/// Reports whether a role already has a permission (A036).
fn has_permission(call: &Call<'_>) -> HttpResult {
    let (role, permission) = permission(call)?;
    let roles = visible_roles(call);
    respond::<HasPermission>(&roles.get(&role).is_some_and(|role| role.permissions.contains(&permission)))
}
