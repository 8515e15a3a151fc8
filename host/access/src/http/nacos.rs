//! `/v1/auth` and `/v3/auth`. Source: Nacos `UserController`, `RoleController`, `PermissionController` and those of v3.

use super::{ALL_USERS, Access, Call, user_place};
use crate::FIRST;
use crate::monitor::shortened;
use http::header::{AUTHORIZATION, HeaderValue};
use http::{HeaderMap, StatusCode};
use muster_core::access::{ADMINISTRATOR, Action, Permission, Role};
use muster_core::audit::By;
use muster_core::config::Pattern;
use muster_protocols::access::{ANONYMOUS_TOKEN_PREFIX, Denied};
use muster_protocols::http::error::{ApiError, Dialect};
use muster_protocols::http::reply::{self, Reply};
use muster_protocols::http::router::{DELETE, Family, GET, Outcome, POST, PUT, Routes, Version};
use muster_protocols::http::{Run, codes, page};
use muster_protocols::later;
use serde::Serialize;
use serde_json::json;
use std::collections::BTreeMap;
use std::net::IpAddr;

const V1: Family = Family::new(Version::V1, Dialect::Text);
const V3: Family = Family::new(Version::V3, Dialect::Envelope);
/// Lifetime in seconds of the token for a failed login. SDKs log in again only when it runs out, so it bounds how long they take
/// to get a real token once their user exists.
const ANONYMOUS_TOKEN_SECONDS: u64 = 20;

pub(super) fn routes(table: &mut Routes<'_, Access>) {
    for (family, path) in [(V1, "/v1/auth/login"), (V1, "/v1/auth/users/login"), (V3, "/v3/auth/user/login")]
    {
        table.open(family, POST, path, later!(login));
    }
    for (family, users, first) in
        [(V1, "/v1/auth/users", "/v1/auth/users/admin"), (V3, "/v3/auth/user", "/v3/auth/user/admin")]
    {
        table.open(family, POST, first, later!(create_first));
        table.write(family, POST, users, later!(create_user));
        table.write(family, DELETE, users, later!(delete_user));
        table.signed_in(family, PUT, users, later!(set_password));
        table.read(family, GET, format!("{users}/search"), Run::Now(search_users));
    }
    table.signed_in(V1, PUT, "/v1/auth/users/password", later!(change_password));
    table.read(V1, GET, "/v1/auth/users", Run::Now(users));
    table.read(V3, GET, "/v3/auth/user/list", Run::Now(users));
    for (family, roles) in [(V1, "/v1/auth/roles"), (V3, "/v3/auth/role")] {
        table.write(family, POST, roles, later!(bind));
        table.write(family, DELETE, roles, later!(unbind));
        table.read(family, GET, format!("{roles}/search"), Run::Now(search_roles));
    }
    table.read(V1, GET, "/v1/auth/roles", Run::Now(roles));
    table.read(V3, GET, "/v3/auth/role/list", Run::Now(roles));
    for (family, permissions) in [(V1, "/v1/auth/permissions"), (V3, "/v3/auth/permission")] {
        table.write(family, POST, permissions, later!(permit, true));
        table.write(family, DELETE, permissions, later!(permit, false));
    }
    table.read(V1, GET, "/v1/auth/permissions", Run::Now(permissions));
    table.read(V3, GET, "/v3/auth/permission", Run::Now(is_permitted));
    table.read(V3, GET, "/v3/auth/permission/list", Run::Now(permissions));
}

/// Wraps `data` in the envelope of the request's API version.
fn data<T: Serialize + ?Sized>(call: &Call<'_>, data: &T) -> Outcome {
    if call.version == Version::V1 { reply::rest(data) } else { reply::data(data) }
}

fn from(call: &Call<'_>) -> IpAddr {
    call.client().parse().unwrap_or(call.peer.ip())
}

/// Login response. SDKs require `tokenTtl` to be a number.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct LoggedIn<'a> {
    access_token: &'a str,
    token_ttl: u64,
    global_admin: bool,
    username: &'a str,
    /// Set if the login failed but clients need none. The token then grants nothing.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    anonymous: bool,
}

impl LoggedIn<'_> {
    fn reply(&self) -> Outcome {
        let mut reply = reply::json(self)?;
        let bearer = HeaderValue::try_from(format!("Bearer {}", self.access_token));
        let headers: HeaderMap = bearer.into_iter().map(|value| (AUTHORIZATION, value)).collect();
        reply.headers_mut().extend(headers);
        Ok(reply)
    }
}

/// Handles a login. If clients need none, a failed login gets a dummy token, because some SDKs would
/// otherwise refuse to start with unused credentials.
async fn login(call: &Call<'_>) -> Outcome {
    let name = call.params.credential("username").map(str::trim).unwrap_or_default();
    let password = call.params.credential("password").unwrap_or_default();
    match call.app.user_of(name, password, from(call)).await {
        Ok(known) => {
            let (token, life) = call.app.issue(&known, from(call)).await?;
            let logged_in = LoggedIn {
                access_token: &token,
                token_ttl: life,
                global_admin: known.account.all,
                username: &known.account.name,
                anonymous: false,
            };
            logged_in.reply()
        }
        Err(Denied::Slowed(wait)) => {
            let text = Denied::Slowed(wait).to_string();
            Ok(reply::text(StatusCode::TOO_MANY_REQUESTS, text))
        }
        Err(_) if !call.app.asks_clients() => {
            // Random and unsigned.
            let logged_in = LoggedIn {
                access_token: &format!("{ANONYMOUS_TOKEN_PREFIX}{}", crate::files::drawn()),
                token_ttl: ANONYMOUS_TOKEN_SECONDS,
                global_admin: false,
                username: shortened(name),
                anonymous: true,
            };
            logged_in.reply()
        }
        Err(denied) => Ok(reply::text(StatusCode::FORBIDDEN, denied.to_string())),
    }
}

/// Creates the first administrator, once per cluster. Requires the bootstrap token rather than trusting the
/// first caller.
async fn create_first(call: &Call<'_>) -> Outcome {
    let taken = || {
        let text = "have admin user cannot use it";
        if call.version == Version::V1 {
            return reply::json(&json!({"code": 409, "message": null, "data": text}));
        }
        reply::json(&json!({"code": 409, "message": text, "data": null}))
    };
    if call.app.is_administrated() {
        return taken();
    }
    let token = call.params.credential("bootstrapToken").or_else(|| call.header("bootstrap-token"));
    if !token.is_some_and(|token| call.app.is_first_token(token)) {
        let text = format!(
            "creating the first administrator requires the bootstrap token: run `muster access \
             bootstrap` on the node's machine, or send the content of its {} as bootstrapToken",
            crate::files::FIRST
        );
        return Err(ApiError::coded(StatusCode::FORBIDDEN, codes::ACCESS_DENIED, text));
    }
    let name = call.params.get("username").unwrap_or(FIRST);
    let drawn = crate::files::drawn()[..16].to_owned();
    let password = call.params.credential("password").unwrap_or(&drawn);
    let by = By { name: Some("first administrator".into()), from: call.client().into() };
    if let Err(error) = call.app.create_first(name, password, by).await {
        return if call.app.is_administrated() { taken() } else { Err(error.into()) };
    }
    let mut shown = json!({"username": name, "password": password});
    // Until now any local user could create these.
    let users: Vec<_> = call.app.0.known.users().into_values().filter(|known| !known.account.all).collect();
    let users: Vec<&str> = users.iter().map(|known| &*known.account.name).collect();
    let keys: Vec<_> = call.app.0.known.keys().into_keys().collect();
    if !users.is_empty() || !keys.is_empty() {
        tracing::warn!(
            ?users,
            ?keys,
            "users and keys created before the first administrator stay valid; review them"
        );
        shown["existing"] = json!({"users": users, "keys": keys});
    }
    if call.version == Version::V1 { reply::json(&shown) } else { reply::data(&shown) }
}

fn password<'c>(call: &'c Call<'_>, name: &'static str) -> Result<&'c str, ApiError> {
    call.params.credential(name).ok_or_else(|| ApiError::missing(name))
}

async fn create_user(call: &Call<'_>) -> Outcome {
    let name = call.params.required("username")?;
    call.allow(user_place(name.trim()))?;
    if name == FIRST && !call.app.is_administrated() {
        let text = "'nacos' is reserved for the first administrator: create it with `muster access bootstrap`";
        return Err(ApiError::refused(codes::PARAMETER_VALIDATE_ERROR, text));
    }
    call.app.create_user(name, password(call, "password")?).await?;
    data(call, "create user ok!")
}

async fn delete_user(call: &Call<'_>) -> Outcome {
    let name = call.params.required("username")?;
    call.allow(user_place(name))?;
    call.app.delete_user(name).await?;
    data(call, "delete user ok!")
}

/// Sets the caller's own password, or any password given write permission on users.
async fn set_password(call: &Call<'_>) -> Outcome {
    let name = call.params.required("username")?;
    let is_own = call.who.account.as_ref().is_some_and(|account| *account.name == *name);
    if !is_own {
        call.allow_to(Action::Write, user_place(name))?;
        // Setting an administrator's password would be a privilege escalation.
        let is_administrator = call.app.0.known.user(name).is_some_and(|known| known.account.all);
        if is_administrator && !call.who.is_administrator() {
            return Err(Denied::Forbidden.into());
        }
    }
    call.app.set_password(name, password(call, "newPassword")?).await?;
    data(call, "update user ok!")
}

async fn change_password(call: &Call<'_>) -> Outcome {
    let name = call.who.name().ok_or(Denied::Unknown)?;
    let (old, new) = (password(call, "oldPassword")?, password(call, "newPassword")?);
    if call.app.user_of(name, old, from(call)).await.is_err() {
        return reply::rest_failed(401, "Old password is invalid");
    }
    call.app.set_password(name, new).await?;
    data(call, "Update password success")
}

/// A page in Nacos's format.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Page<'a, T> {
    total_count: usize,
    page_number: usize,
    pages_available: usize,
    page_items: &'a [T],
}

fn paged<T: Serialize>(call: &Call<'_>, all: &[T]) -> Outcome {
    let page = page(call, 1, 100)?;
    let shown = Page {
        total_count: all.len(),
        page_number: page.number,
        pages_available: page.pages(all.len()),
        page_items: page.of(all),
    };
    if call.version == Version::V1 { reply::json(&shown) } else { reply::data(&shown) }
}

/// Returns the filter in parameter `name`: exact, or with `*` wildcards if `search=blur`.
fn pattern(call: &Call<'_>, name: &str) -> Pattern {
    let text = call.params.or(name, "");
    if call.params.get("search") == Some("blur") { Pattern::wild(text) } else { Pattern::exact(text) }
}

#[derive(Serialize)]
struct ShownUser {
    username: Box<str>,
    /// Always empty: hashes are never exposed.
    password: &'static str,
}

fn visible_users(call: &Call<'_>) -> impl Iterator<Item = Box<str>> {
    call.app.0.known.users().into_keys().filter(|name| call.sees(user_place(name)))
}

/// Returns the roles of the users that the caller may read, each with only those users.
fn visible_roles(call: &Call<'_>) -> BTreeMap<String, Role> {
    let mut roles = call.app.0.known.roles();
    roles.retain(|_, role| {
        role.users.retain(|name| call.sees(user_place(name)));
        !role.users.is_empty()
    });
    roles
}

fn users(call: &Call<'_>) -> Outcome {
    let wanted = pattern(call, "username");
    let all = visible_users(call).filter(|name| wanted.matches(name));
    paged(call, &all.map(|username| ShownUser { username, password: "" }).collect::<Vec<_>>())
}

/// Responds with the names that contain the value of `parameter`.
fn holding(call: &Call<'_>, parameter: &str, names: impl Iterator<Item = String>) -> Result<Reply, ApiError> {
    let wanted = call.params.or(parameter, "");
    let found: Vec<String> = names.filter(|name| name.contains(wanted)).collect();
    if call.version == Version::V1 { reply::json(&found) } else { reply::data(&found) }
}

fn search_users(call: &Call<'_>) -> Outcome {
    holding(call, "username", visible_users(call).map(String::from))
}

fn search_roles(call: &Call<'_>) -> Outcome {
    holding(call, "role", visible_roles(call).into_keys())
}

#[derive(Serialize)]
struct ShownRole {
    role: String,
    username: String,
}

fn roles(call: &Call<'_>) -> Outcome {
    let (role, user) = (pattern(call, "role"), pattern(call, "username"));
    let all = visible_roles(call).into_iter().filter(|(name, _)| role.matches(name));
    let all = all.flat_map(|(name, role)| {
        role.users.into_iter().map(move |username| ShownRole { role: name.clone(), username })
    });
    paged(call, &all.filter(|shown| user.matches(&shown.username)).collect::<Vec<_>>())
}

/// Rejects the administrator role, which has its own API for administrators only.
fn is_ordinary(role: &str, done: &str) -> Result<(), ApiError> {
    if role == ADMINISTRATOR {
        let text = format!("role '{ADMINISTRATOR}' is not permitted to {done}!");
        return Err(ApiError::refused(codes::PARAMETER_VALIDATE_ERROR, text));
    }
    Ok(())
}

async fn bind(call: &Call<'_>) -> Outcome {
    let (role, user) = (call.params.required("role")?, call.params.required("username")?);
    call.allow(ALL_USERS)?;
    is_ordinary(role, "create")?;
    call.app.bind(role, user).await?;
    data(call, "add role ok!")
}

async fn unbind(call: &Call<'_>) -> Outcome {
    let (role, user) = (call.params.required("role")?, call.params.get("username"));
    call.allow(ALL_USERS)?;
    is_ordinary(role, "delete")?;
    call.app.unbind(role, user).await?;
    data(call, &format!("delete role of user {} ok!", user.unwrap_or_default()))
}

fn permission(call: &Call<'_>) -> Result<(String, Permission), ApiError> {
    let role = call.params.required("role")?;
    let (resource, action) = (call.params.required("resource")?, call.params.required("action")?);
    let permission = Permission::new(resource, action).map_err(crate::AccessError::from)?;
    Ok((role.to_owned(), permission))
}

async fn permit(call: &Call<'_>, is_allowed: bool) -> Outcome {
    let (role, permission) = permission(call)?;
    call.allow(ALL_USERS)?;
    call.app.permit(&role, permission, is_allowed).await?;
    data(call, if is_allowed { "add permission ok!" } else { "delete permission ok!" })
}

#[derive(Serialize)]
struct ShownPermission {
    role: String,
    resource: String,
    action: &'static str,
}

/// Lists permissions. On v1 without `search`, checks for one permission instead.
fn permissions(call: &Call<'_>) -> Outcome {
    if call.version == Version::V1
        && call.params.get("search").is_none()
        && call.params.get("resource").is_some()
    {
        return is_permitted(call);
    }
    let role = pattern(call, "role");
    let all = visible_roles(call).into_iter().filter(|(name, _)| role.matches(name));
    let all = all.flat_map(|(name, role)| {
        role.permissions.into_iter().map(move |Permission { resource, action }| ShownPermission {
            role: name.clone(),
            resource,
            action: action.letters(),
        })
    });
    paged(call, &all.collect::<Vec<_>>())
}

/// Reports whether a role already has a permission.
fn is_permitted(call: &Call<'_>) -> Outcome {
    let (role, permission) = permission(call)?;
    let roles = visible_roles(call);
    reply::data(&roles.get(&role).is_some_and(|role| role.permissions.contains(&permission)))
}
