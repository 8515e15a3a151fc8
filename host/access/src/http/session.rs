//! `/v3/auth/session`: logs a browser in and out, and describes what the caller may do.

use super::{AccessControl, Call};
use http::header::{CACHE_CONTROL, HeaderValue, SET_COOKIE};
use muster_api::access::{
    AccessScope, EndSession, EndedSession, GetSession, KindAccess, Session, SessionAccess, StartOidcLogin,
    StartSession,
};
use muster_core::access::{AccessRequirement, Action, Principal, ResourceKind, ResourceRef};
use muster_protocols::access::AccessDenied;
use muster_protocols::async_handler;
use muster_protocols::http::{HttpResult, HttpRoutes, V3, is_foreign, respond};

pub(super) fn routes(table: &mut HttpRoutes<'_, AccessControl>) {
    table.route::<GetSession>(V3, async_handler!(current));
    table.route::<StartSession>(V3, async_handler!(log_in));
    table.route::<EndSession>(V3, async_handler!(log_out));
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
    let user = call.app.authenticate_password(name, password, call.client_ip()).await?;
    let (token, seconds) = call.app.start_session(&user).await?;
    let owner = call.app.authenticate_token(&token)?;
    let mut reply = describe(call, &call.limit(call.app.principal(owner.account, Some(owner.login))))?;
    reply.headers_mut().extend(call.session_cookie(&token, seconds).map(|cookie| (SET_COOKIE, cookie)));
    Ok(reply)
}

async fn log_out(call: &Call<'_>) -> HttpResult {
    let ended = match call.session_token()? {
        Some(token) => call.app.end_session(token).await,
        None => Ok(()),
    };
    if let Err(error) = &ended {
        tracing::warn!(%error, "failed to replicate a logout; other members accept the token until it \
            expires");
    }
    let mut reply = respond::<EndSession>(&EndedSession { revoked: ended.is_ok() })?;
    reply.headers_mut().extend(call.session_cookie("", 0).map(|cookie| (SET_COOKIE, cookie)));
    Ok(reply)
}

fn describe(call: &Call<'_>, principal: &Principal) -> HttpResult {
    let access = |kind| KindAccess {
        read: scope(principal, Action::Read, kind),
        write: scope(principal, Action::Write, kind),
    };
    let permissions = principal.account.as_ref().map(|account| call.app.0.accounts.permissions_of(account));
    let providers = &call.app.0.options.providers;
    let mut reply = respond::<GetSession>(&Session {
        auth_enabled: !principal.anonymous.clients,
        setup_required: !call.app.has_administrator(),
        user: principal.name().map(Into::into),
        administrator: principal.is_administrator(),
        expires_at: principal.login.as_ref().and_then(|login| login.expires).map(|at| at.0),
        permissions: permissions.iter().flatten().map(Into::into).collect(),
        cluster: call.app.0.options.cluster.clone(),
        groups: call.app.groups_of(principal),
        roles: principal.roles().cloned().collect(),
        oidc_login_url: providers.oidc.as_ref().map(|oidc| oidc.url_of::<StartOidcLogin>()),
        ldap: providers.ldap.is_some(),
        access: SessionAccess {
            services: access(ResourceKind::Services),
            configs: access(ResourceKind::Configs),
            namespaces: access(ResourceKind::Namespaces),
            plugins: access(ResourceKind::Plugins),
            members: access(ResourceKind::Members),
            users: access(ResourceKind::Users),
            node: access(ResourceKind::Node),
            backups: access(ResourceKind::Backups),
            audit: access(ResourceKind::Audit),
        },
    })?;
    reply.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    Ok(reply)
}

/// Returns on how many resources of a kind the action is allowed.
fn scope(principal: &Principal, action: Action, kind: ResourceKind) -> AccessScope {
    let everything =
        if kind.is_namespaced() { ResourceRef::all_in(kind, "*") } else { ResourceRef::global(kind, "*") };
    if principal.allows(action, &everything) {
        AccessScope::All
    } else if principal.satisfies(AccessRequirement::Permission(action, kind)) {
        AccessScope::Some
    } else {
        AccessScope::None
    }
}
