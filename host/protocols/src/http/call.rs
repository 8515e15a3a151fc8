//! The request type that HTTP handlers receive.

use super::auditor::Auditor;
use super::browser;
use super::catalog::{ApiVersion, RouteCatalog};
use super::client_address::client_address;
use super::credentials::{AuthorizationHeader, is_local};
use super::denial::unmet;
use super::error::ApiError;
use super::header::header_text;
use super::params::{BoolSyntax, Params};
use crate::access::{self, AccessDenied};
use bytes::Bytes;
use http::header::{HeaderMap, HeaderName, HeaderValue, USER_AGENT};
use http::request::Parts;
use muster_base::request_trace;
use muster_core::access::{AccessRequirement, Action, Principal, ResourceRef};
use muster_core::base::targets::TargetAllowList;
use std::net::{IpAddr, SocketAddr};
use std::ops::Deref;
use std::sync::Arc;
use tokio::time::Instant;

// Headers read on every request, pre-parsed for speed.
const CLIENT_VERSION: HeaderName = HeaderName::from_static("client-version");

/// A fully read request.
pub struct HttpRequest<'a> {
    /// Authenticates and authorizes callers.
    pub(super) authenticator: &'a Arc<dyn Auditor>,
    /// Proxies trusted to report the client's address.
    pub proxies: &'a TargetAllowList,
    pub(super) allows_foreign_origins: bool,
    /// The routes and their statistics.
    pub router: &'a dyn RouteCatalog,
    /// Method, URI and headers.
    pub head: &'a Parts,
    /// The path without the context path.
    pub path: &'a str,
    /// Query and form parameters.
    pub params: Params<'a>,
    /// The raw body, regardless of content type: curl labels JSON as a form by default.
    pub body: &'a [u8],
    /// The uploaded file, on routes that accept one.
    pub file: Option<Bytes>,
    /// The peer's socket address.
    pub peer: SocketAddr,
    /// The caller, who may be anonymous.
    pub principal: Principal,
    /// The permission that the route requires.
    pub requirement: AccessRequirement,
    /// The route's API version.
    pub version: ApiVersion,
    /// When the request head was read.
    pub started: Instant,
}

/// A request together with its route's state.
pub struct HttpCall<'a, S> {
    /// The route's state.
    pub app: &'a S,
    request: &'a HttpRequest<'a>,
}

impl<'a, S> HttpCall<'a, S> {
    pub(super) fn new(app: &'a S, request: &'a HttpRequest<'a>) -> Self {
        Self { app, request }
    }

    /// Returns the same request with another state.
    pub fn with_state<T>(&self, app: &'a T) -> HttpCall<'a, T> {
        HttpCall { app, request: self.request }
    }
}

impl<'a, S> Deref for HttpCall<'a, S> {
    type Target = HttpRequest<'a>;

    fn deref(&self) -> &HttpRequest<'a> {
        self.request
    }
}

impl HttpRequest<'_> {
    /// Checks that the caller may perform the route's action on `resource`.
    ///
    /// # Errors
    /// Returns 403 otherwise.
    pub fn authorize<'p>(&self, resource: impl Into<ResourceRef<'p>>) -> Result<(), ApiError> {
        let action = match self.requirement {
            AccessRequirement::Permission(action, _) => action,
            AccessRequirement::Public | AccessRequirement::Authenticated => Action::Read,
        };
        self.authorize_action(action, resource)
    }

    /// Checks that the caller may perform `action` on `resource`.
    ///
    /// # Errors
    /// Returns 403 otherwise.
    pub fn authorize_action<'p>(
        &self,
        action: Action,
        resource: impl Into<ResourceRef<'p>>,
    ) -> Result<(), ApiError> {
        let resource = resource.into();
        let is_allowed = self.principal.allows(action, &resource);
        if (!is_allowed || self.principal.anonymous.clients)
            && let Some(lockout) = self.principal.lockout(action, &resource)
        {
            self.authenticator.report_lockout(self.client_ip(), self.agent(), &lockout);
        }
        if is_allowed { Ok(()) } else { Err(ApiError::forbidden(action, &resource)) }
    }

    /// Authorizes the caller of a public route, for a variant of the request that must meet `requirement`.
    ///
    /// # Errors
    /// Returns 403 if the caller lacks the permission.
    pub async fn require(&self, requirement: AccessRequirement) -> Result<(), ApiError> {
        let authorization = self.authorization(requirement)?;
        let credentials =
            authorization.credentials((self.head, &self.params, self.body), || self.client_ip());
        let preview = |lockout: Option<_>| {
            lockout.inspect(|lockout| {
                self.authenticator.report_lockout(self.client_ip(), self.agent(), lockout)
            });
        };
        access::authorize_request(
            &**self.authenticator,
            requirement,
            credentials,
            || is_local(self.head, self.peer),
            preview,
        )
        .await
        .map_err(|denied| unmet(denied, requirement, (&self.params, self.body)))?;
        Ok(())
    }

    /// Returns the caller of a public route. A caller without valid credentials is anonymous.
    ///
    /// # Errors
    /// Returns 403 if the request may be forged.
    pub async fn identify(&self) -> Result<Principal, ApiError> {
        let authorization = self.authorization(self.requirement)?;
        let credentials =
            authorization.credentials((self.head, &self.params, self.body), || self.client_ip());
        let anonymous = |_| Principal::anonymous(self.authenticator.anonymous_access(self.is_local()));
        let principal = self.authenticator.authenticate(credentials).await.unwrap_or_else(anonymous);
        request_trace::record_user(principal.name());
        Ok(self.limit(principal))
    }

    /// Removes the anonymous access that this request lacks because a proxy has forwarded it.
    pub fn limit(&self, principal: Principal) -> Principal {
        access::limit_principal(&**self.authenticator, super::is_forwarded(&self.head.headers), principal)
    }

    fn authorization(&self, requirement: AccessRequirement) -> Result<AuthorizationHeader<'_>, AccessDenied> {
        AuthorizationHeader::with_session(
            self.head,
            requirement,
            self.allows_foreign_origins,
            &**self.authenticator,
        )
    }

    /// Returns the token in the session cookie.
    ///
    /// # Errors
    /// Returns 403 if the request may be forged.
    pub fn session_token(&self) -> Result<Option<&str>, AccessDenied> {
        browser::session_token(self.head, self.requirement, &**self.authenticator)
    }

    /// Returns the `Set-Cookie` value that keeps a session's token for `seconds`.
    pub fn session_cookie(&self, token: &str, seconds: u64) -> Option<HeaderValue> {
        let context_path = self.head.uri.path().strip_suffix(self.path)?;
        browser::set_cookie(self.head, &**self.authenticator, context_path, token, seconds)
    }

    /// Like [`HttpRequest::session_cookie`], for a console at `path` that did not send this request.
    pub fn console_cookie(
        &self,
        path: &str,
        is_secure: bool,
        token: &str,
        seconds: u64,
    ) -> Option<HeaderValue> {
        browser::session_cookie(
            &browser::cluster_cookie(&**self.authenticator),
            path,
            is_secure,
            token,
            seconds,
        )
    }

    /// Returns the value of a cookie.
    pub fn cookie(&self, name: &str) -> Option<&str> {
        browser::cookie(self.head, name)
    }

    /// Returns a predicate that checks whether the caller may still be notified about a resource, for long
    /// polls.
    pub fn notification_check(&self) -> impl Fn(&ResourceRef<'_>) -> bool + Send + use<> {
        let authenticator = self.authenticator.clone();
        let login = self.principal.login.clone();
        let address = self.client_ip();
        move |resource| authenticator.may_receive(login.as_deref(), address, resource)
    }

    /// Returns whether the caller may read `resource`, for filtering lists.
    pub fn may_read<'p>(&self, resource: impl Into<ResourceRef<'p>>) -> bool {
        self.principal.allows(Action::Read, &resource.into())
    }

    /// Returns the caller as the audit log names it.
    pub fn actor(&self) -> muster_core::access::audit::AuditActor {
        muster_core::access::audit::AuditActor {
            name: self.principal.name().map(Into::into),
            from: self.client().into(),
        }
    }

    /// Returns `User-Agent`, or else `Client-Version`.
    pub fn agent(&self) -> &str {
        agent(&self.head.headers)
    }

    /// Returns a header whose value is UTF-8.
    pub fn header(&self, name: &str) -> Option<&str> {
        header_text(&self.head.headers, name)
    }

    /// Returns the client's address: the last hop that is not a trusted proxy.
    pub fn client_ip(&self) -> IpAddr {
        client_address(&self.head.headers, self.peer.ip(), self.proxies)
    }

    /// Returns the client's address as text.
    pub fn client(&self) -> String {
        self.client_ip().to_string()
    }

    /// Returns whether a program on this machine sent the request itself: not a proxy, a web page
    /// or a plugin.
    pub fn is_local(&self) -> bool {
        is_local(self.head, self.peer)
    }

    /// Returns the boolean syntax of this API version.
    pub fn bool_syntax(&self) -> BoolSyntax {
        match self.version {
            ApiVersion::V1 => BoolSyntax::Loose,
            ApiVersion::V2 | ApiVersion::V3 => BoolSyntax::Strict,
        }
    }
}

/// See [`HttpRequest::agent`].
pub fn agent(headers: &HeaderMap) -> &str {
    let text = |name: HeaderName| header_text(headers, name);
    text(USER_AGENT).filter(|agent| !agent.is_empty()).or_else(|| text(CLIENT_VERSION)).unwrap_or_default()
}
