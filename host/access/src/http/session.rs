//! `/v3/auth/session`: logs a browser in and out, and describes what the caller may do.

use super::nacos::client_ip;
use super::{AccessControl, Call};
use http::header::{CACHE_CONTROL, HeaderValue, SET_COOKIE};
use muster_core::access::{AccessRequirement, Action, Principal, ResourceKind, ResourceRef};
use muster_protocols::access::AccessDenied;
use muster_protocols::async_handler;
use muster_protocols::http::error::ErrorFormat;
use muster_protocols::http::router::{ApiVersion, DELETE, GET, HttpResult, HttpRoutes, POST, RouteFamily};
use muster_protocols::http::{is_foreign, reply};
use serde_json::{Map, Value, json};

const V3: RouteFamily = RouteFamily::new(ApiVersion::V3, ErrorFormat::Envelope);
const PATH: &str = "/v3/auth/session";

pub(super) fn routes(table: &mut HttpRoutes<'_, AccessControl>) {
    table.public(V3, GET, PATH, async_handler!(current));
    table.public(V3, POST, PATH, async_handler!(log_in));
    table.public(V3, DELETE, PATH, async_handler!(log_out));
}

async fn current(call: &Call<'_>) -> HttpResult {
    describe(call, &call.identify().await?)
}

async fn log_in(call: &Call<'_>) -> HttpResult {
    // A foreign page could otherwise log the browser in to an account of its choice.
    if is_foreign(call.head) {
        return Err(AccessDenied::ForeignOrigin.into());
    }
    let name = call.params.credential("username").map(str::trim).unwrap_or_default();
    let password = call.params.credential("password").unwrap_or_default();
    let user = call.app.authenticate_password(name, password, client_ip(call)).await?;
    let (token, seconds) = call.app.start_session(&user).await?;
    let owner = call.app.authenticate_token(&token)?;
    let mut reply = describe(call, &call.app.principal(owner.account, Some(owner.login)))?;
    reply.headers_mut().extend(call.session_cookie(&token, seconds).map(|cookie| (SET_COOKIE, cookie)));
    Ok(reply)
}

async fn log_out(call: &Call<'_>) -> HttpResult {
    let ended = match call.session_token()? {
        Some(token) => call.app.end_session(token).await,
        None => Ok(()),
    };
    if let Err(error) = &ended {
        tracing::warn!(%error, "failed to replicate a logout; other members accept the token until it expires");
    }
    let mut reply = reply::data(&json!({"revoked": ended.is_ok()}))?;
    reply.headers_mut().extend(call.session_cookie("", 0).map(|cookie| (SET_COOKIE, cookie)));
    Ok(reply)
}

fn describe(call: &Call<'_>, principal: &Principal) -> HttpResult {
    let access = ResourceKind::ALL.map(|kind| {
        let [read, write] = [Action::Read, Action::Write].map(|action| scope(principal, action, kind));
        (kind.as_str().to_owned(), json!({"read": read, "write": write}))
    });
    let permissions = principal.name().map(|name| call.app.0.accounts.permissions_of(name));
    let mut reply = reply::data(&json!({
        "authEnabled": call.app.requires_client_login(),
        "setupRequired": !call.app.has_administrator(),
        "user": principal.name(),
        "administrator": principal.is_administrator(),
        "expiresAt": principal.login.as_ref().and_then(|login| login.expires),
        "permissions": permissions.unwrap_or_default(),
        "access": Map::<String, Value>::from_iter(access),
    }))?;
    reply.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    Ok(reply)
}

/// Returns on how many resources of a kind the action is allowed.
fn scope(principal: &Principal, action: Action, kind: ResourceKind) -> &'static str {
    let everything =
        if kind.is_namespaced() { ResourceRef::all_in(kind, "*") } else { ResourceRef::global(kind, "*") };
    if principal.allows(action, &everything) {
        "all"
    } else if principal.satisfies(AccessRequirement::Permission(action, kind)) {
        "some"
    } else {
        "none"
    }
}
