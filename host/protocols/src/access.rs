//! Credentials, denials and the [`Authenticator`] interface shared by HTTP and gRPC.

use futures_util::future::{BoxFuture, ready};
use muster_api::reasons::{ErrorReason, HasReason};
use muster_api::signature::SignedRequest;
use muster_base::request_trace;
use muster_core::access::{
    AccessRequirement, Action, AnonymousAccess, Lockout, Login, LoginEnded, Principal, ResourceKind,
    ResourceRef,
};
use std::net::IpAddr;
use std::num::NonZeroU32;
use std::time::Duration;

/// The credentials of a request. Deliberately not `Debug`, to keep them out of logs.
#[derive(Clone, Copy)]
pub struct Credentials<'a> {
    /// A login token or an API key.
    pub token: Option<&'a str>,
    /// User name and password.
    pub login: Option<(&'a str, &'a str)>,
    /// A signature made with the node's CLI key, and the signed data.
    pub signature: Option<(&'a str, SignedRequest<'a>)>,
    /// The source address.
    pub from: IpAddr,
    /// Whether a proxy has forwarded the request from another machine.
    pub is_forwarded: bool,
}

impl Credentials<'_> {
    /// Returns whether the request carries no credentials.
    pub const fn is_empty(&self) -> bool {
        self.token.is_none() && self.login.is_none() && self.signature.is_none()
    }
}

/// Prefix of the token that a failed login receives while clients need not log in.
/// Such a token grants nothing.
pub const ANONYMOUS_TOKEN_PREFIX: &str = "anonymous-";

/// Why a request is denied. Source of the messages: Nacos `AuthConfigs`, `NacosSignatureAlgorithm`, 2.5.1 and
/// 3.1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AccessDenied {
    /// The credentials are missing or wrong.
    #[error("user not found!")]
    Unauthenticated,
    /// The token is malformed or unknown.
    #[error("token invalid!")]
    InvalidToken,
    /// The token or signature is from another cluster or was tampered with.
    #[error("Invalid signature")]
    InvalidSignature,
    /// The token has expired.
    #[error("token expired!")]
    Expired,
    /// The caller lacks the permission.
    #[error("authorization failed!")]
    Forbidden,
    /// Too many failed logins from this address or for this user.
    #[error("too many wrong passwords: try again in {} s", .0.as_secs().max(1))]
    LoginThrottled(Duration),
    /// The address exceeded its rate limit, in requests per second.
    #[error("Tps Flow restricted: more than {0} requests a second from one address")]
    RateLimited(NonZeroU32),
    /// The request needs an administrator, and the cluster has none yet.
    #[error(
        "this cluster has no administrator yet: run `muster access bootstrap` on a member's machine, \
         then log in with `muster login`"
    )]
    NoAdministrator,
    /// A proxy has forwarded an anonymous request to a node whose operator has not chosen to allow that.
    #[error(
        "this request comes from another machine through a proxy, and the node does not set access.clients: \
         log in, or add `clients = \"login\"` or `clients = \"open\"` to the section [access] of its settings"
    )]
    AccessNotChosen,
    /// A web page of another origin sent a change.
    #[error(
        "a web page of another origin may not send this request; if a proxy serves the console, it must \
         pass on the Host header with its port, or set X-Forwarded-Host"
    )]
    ForeignOrigin,
    /// A change has the session cookie, but not the header that proves its origin.
    #[error("a change that uses the session cookie needs the header X-Muster-Console: 1")]
    MissingConsoleHeader,
    /// The node has withdrawn, so its users and keys may be out of date.
    #[error("this node cannot verify credentials while its durable data is out of date. Ask another member")]
    Unverifiable,
    /// The identity provider cannot be asked.
    #[error(
        "the identity provider is unavailable: try again later. `muster status` or the log has the cause"
    )]
    ProviderUnavailable,
}

impl HasReason for AccessDenied {
    fn reason(&self) -> Option<ErrorReason> {
        Some(match self {
            Self::Unauthenticated | Self::AccessNotChosen => ErrorReason::Unauthenticated,
            Self::InvalidToken | Self::InvalidSignature => ErrorReason::InvalidToken,
            Self::Expired => ErrorReason::Expired,
            Self::Forbidden => ErrorReason::Forbidden,
            Self::LoginThrottled(wait) => ErrorReason::Throttled { seconds: wait.as_secs().max(1) },
            Self::RateLimited(_) => ErrorReason::RateLimited,
            Self::NoAdministrator => ErrorReason::NoAdministrator,
            Self::ForeignOrigin => ErrorReason::ForeignOrigin,
            Self::MissingConsoleHeader => ErrorReason::MissingHeader,
            Self::Unverifiable => ErrorReason::Unverifiable,
            Self::ProviderUnavailable => ErrorReason::ProviderUnavailable,
        })
    }
}

impl AccessDenied {
    /// Returns the time after which a retry may succeed, or `None` if waiting does not help.
    pub(crate) fn retry_after(self) -> Option<Duration> {
        match self {
            Self::LoginThrottled(wait) => Some(wait),
            Self::RateLimited(_) => Some(Duration::from_secs(1)),
            _ => None,
        }
    }

    /// Returns whether a new token may remove the reason.
    pub(crate) const fn is_about_token(self) -> bool {
        matches!(self, Self::InvalidToken | Self::InvalidSignature | Self::Expired)
    }

    /// Returns the message as Nacos 3.x words it.
    pub fn v3_message(self) -> String {
        match self {
            Self::Unauthenticated => {
                "Code: 401, Message: User not found! Please check user exist or password is right!.".into()
            }
            Self::InvalidToken | Self::InvalidSignature | Self::Expired => {
                format!("Code: 401, Message: {self}.")
            }
            Self::Forbidden => format!("Code: 403, Message: {self}."),
            Self::LoginThrottled(_)
            | Self::RateLimited(_)
            | Self::NoAdministrator
            | Self::AccessNotChosen
            | Self::ForeignOrigin
            | Self::MissingConsoleHeader
            | Self::Unverifiable
            | Self::ProviderUnavailable => self.to_string(),
        }
    }

    /// Returns the reason as a code for programs.
    pub(crate) const fn code(self) -> &'static str {
        match self {
            Self::Unauthenticated | Self::AccessNotChosen => "unauthenticated",
            Self::InvalidToken | Self::InvalidSignature => "invalid-token",
            Self::Expired => "expired",
            Self::Forbidden => "forbidden",
            Self::LoginThrottled(_) => "throttled",
            Self::RateLimited(_) => "rate-limited",
            Self::NoAdministrator => "no-administrator",
            Self::ForeignOrigin => "foreign-origin",
            Self::MissingConsoleHeader => "missing-header",
            Self::Unverifiable => "unverifiable",
            Self::ProviderUnavailable => "provider-unavailable",
        }
    }
}

/// Authenticates requests.
pub trait Authenticator: Send + Sync {
    /// Returns what anonymous local or remote callers may do.
    fn anonymous_access(&self, is_local: bool) -> AnonymousAccess;

    /// Returns whether clients need no login only because the node listens on loopback.
    fn is_open_by_default(&self) -> bool {
        false
    }

    /// Authenticates without waiting. Returns `None` if a password must be verified.
    fn try_authenticate(&self, credentials: &Credentials<'_>) -> Option<Result<Principal, AccessDenied>>;

    /// Authenticates, verifying a password if necessary.
    fn authenticate<'a>(
        &'a self,
        credentials: Credentials<'a>,
    ) -> BoxFuture<'a, Result<Principal, AccessDenied>>;

    /// Authenticates a token or API key by this node's data, even if those are out of date.
    ///
    /// # Errors
    /// See [`AccessDenied`].
    fn authenticate_with_stale_data(&self, _token: &str) -> Result<Principal, AccessDenied> {
        Err(AccessDenied::Unverifiable)
    }

    /// Verifies a password in the background, for a request that does not wait for the result.
    fn verify_later(&self, _credentials: &Credentials<'_>) {}

    /// Returns the current permissions of an earlier login by a client at `address`.
    ///
    /// # Errors
    /// [`LoginEnded`]
    fn resume(&self, login: &Login, address: IpAddr) -> Result<Principal, LoginEnded>;

    /// Returns whether a client that subscribed with `login` may still be notified about `resource`.
    fn may_receive(&self, login: Option<&Login>, address: IpAddr, resource: &ResourceRef<'_>) -> bool {
        let Some(login) = login.filter(|_| !self.anonymous_access(false).clients) else { return true };
        self.resume(login, address).is_ok_and(|principal| principal.allows(Action::Read, resource))
    }

    /// Returns the id of the cluster whose logins are accepted, once there is one.
    fn cluster_id(&self) -> Option<String> {
        None
    }

    /// Records a client that is refused, or would be if clients had to log in.
    fn report_lockout(&self, _address: IpAddr, _agent: &str, _reason: &Lockout) {}

    /// Returns the reason for denying an anonymous caller.
    fn anonymous_denial(&self, requirement: AccessRequirement) -> AccessDenied;
}

/// Returns the anonymous access that remains for a request. A proxy must not open a node to the network, so
/// a forwarded request needs a login unless the operator has chosen open access.
pub(crate) fn limit_access(
    authenticator: &dyn Authenticator,
    is_forwarded: bool,
    access: AnonymousAccess,
) -> AnonymousAccess {
    if is_forwarded && authenticator.is_open_by_default() { access.with_logins_required() } else { access }
}

/// Applies [`limit_access`] to a principal.
pub(crate) fn limit_principal(
    authenticator: &dyn Authenticator,
    is_forwarded: bool,
    principal: Principal,
) -> Principal {
    Principal { anonymous: limit_access(authenticator, is_forwarded, principal.anonymous), ..principal }
}

/// Authenticates a request and checks it against `requirement`, without waiting. Returns `None` if a password
/// must be verified first.
///
/// If the request is admitted only because clients need not log in, `preview` receives why it would be
/// refused otherwise, or `None` if its credentials would suffice. If clients must log in, it receives why a
/// client was refused.
pub(crate) fn try_authorize(
    authenticator: &dyn Authenticator,
    requirement: AccessRequirement,
    credentials: &Credentials<'_>,
    is_local: impl Fn() -> bool,
    preview: impl FnOnce(Option<Lockout>),
) -> Option<Result<Principal, AccessDenied>> {
    let limit = |principal| limit_principal(authenticator, credentials.is_forwarded, principal);
    let direct = authenticator.anonymous_access(false);
    let remote = limit_access(authenticator, credentials.is_forwarded, direct);
    let is_client_request = AnonymousAccess::CLIENTS.satisfies(requirement);
    let local = authenticator.anonymous_access(true);
    // Evaluate `is_local` only if it affects the result.
    let use_local = !remote.satisfies(requirement) && local.satisfies(requirement) && is_local();
    let anonymous = if use_local { local } else { remote };
    if anonymous.satisfies(requirement) {
        // Anonymous access suffices, so ignore an invalid token and do not wait for password verification.
        let result = if credentials.is_empty() { None } else { authenticator.try_authenticate(credentials) };
        let needs_login = match requirement {
            // Only operators query members, and `muster status` must not list itself.
            AccessRequirement::Permission(_, ResourceKind::Members) => false,
            _ => is_client_request && !remote.with_logins_required().satisfies(requirement),
        };
        if needs_login {
            preview(lockout(authenticator, requirement, credentials, result.as_ref()));
        }
        let principal = result.and_then(Result::ok).map_or(Principal::anonymous(anonymous), limit);
        request_trace::record_user(principal.name());
        return Some(Ok(principal));
    }
    if credentials.is_empty() {
        if matches!(requirement, AccessRequirement::Permission(_, kind) if kind.is_namespaced()) {
            preview(Some(Lockout::NoCredentials));
        }
        if direct.satisfies(requirement) {
            return Some(Err(AccessDenied::AccessNotChosen));
        }
        return Some(Err(authenticator.anonymous_denial(requirement)));
    }
    let mut result = authenticator.try_authenticate(credentials)?;
    if let Some(token) = credentials.token {
        // The metrics of a stale member tell why it is stale, and reveal little to a revoked key.
        let is_monitoring = requirement == AccessRequirement::Permission(Action::Read, ResourceKind::Node);
        if is_monitoring && matches!(result, Err(AccessDenied::Unverifiable)) {
            result = authenticator.authenticate_with_stale_data(token);
        }
    }
    let result = result.map(limit);
    if is_client_request && credentials.signature.is_none() {
        preview(match &result {
            Ok(principal) => principal.unmet(requirement),
            Err(denied) => denied.is_about_token().then_some(Lockout::InvalidToken),
        });
    }
    Some(check_requirement(result, requirement))
}

/// Returns why a request would be refused if clients had to log in. Failed logins are reported by the
/// authenticator itself.
fn lockout(
    authenticator: &dyn Authenticator,
    requirement: AccessRequirement,
    credentials: &Credentials<'_>,
    result: Option<&Result<Principal, AccessDenied>>,
) -> Option<Lockout> {
    match (result, requirement) {
        (None, _) if credentials.is_empty() => Some(Lockout::NoCredentials),
        (None, _) => {
            authenticator.verify_later(credentials);
            None
        }
        (Some(Err(AccessDenied::Unverifiable)), _) => None,
        (Some(Err(_)), _) => {
            let token = credentials.token.filter(|token| !token.starts_with(ANONYMOUS_TOKEN_PREFIX));
            token.map(|_| Lockout::InvalidToken)
        }
        (Some(Ok(principal)), AccessRequirement::Permission(action, ResourceKind::Node)) => {
            principal.lockout(action, &ResourceRef::global(ResourceKind::Node, "*"))
        }
        // The handler checks the object that the request names.
        (Some(Ok(_)), _) => None,
    }
}

/// Like [`try_authorize`], but waits for password verification if necessary.
///
/// # Errors
/// See [`AccessDenied`].
pub(crate) async fn authorize_request(
    authenticator: &dyn Authenticator,
    requirement: AccessRequirement,
    credentials: Credentials<'_>,
    is_local: impl Fn() -> bool,
    preview: impl FnOnce(Option<Lockout>),
) -> Result<Principal, AccessDenied> {
    match try_authorize(authenticator, requirement, &credentials, is_local, preview) {
        Some(result) => result,
        None => {
            let limit = |principal| limit_principal(authenticator, credentials.is_forwarded, principal);
            check_requirement(authenticator.authenticate(credentials).await.map(limit), requirement)
        }
    }
}

fn check_requirement(
    principal: Result<Principal, AccessDenied>,
    requirement: AccessRequirement,
) -> Result<Principal, AccessDenied> {
    principal.and_then(|principal| {
        request_trace::record_user(principal.name());
        if principal.satisfies(requirement) { Ok(principal) } else { Err(AccessDenied::Forbidden) }
    })
}

/// Allows every request. For tests and trusted endpoints.
#[derive(Clone, Copy, Debug, Default)]
pub struct AllowAll;

impl Authenticator for AllowAll {
    fn anonymous_access(&self, _: bool) -> AnonymousAccess {
        AnonymousAccess { clients: true, ..AnonymousAccess::ADMINISTRATION }
    }

    fn try_authenticate(&self, _: &Credentials<'_>) -> Option<Result<Principal, AccessDenied>> {
        Some(Ok(Principal::anonymous(self.anonymous_access(true))))
    }

    fn authenticate<'a>(
        &'a self,
        credentials: Credentials<'a>,
    ) -> BoxFuture<'a, Result<Principal, AccessDenied>> {
        Box::pin(ready(self.try_authenticate(&credentials).unwrap_or(Err(AccessDenied::Unauthenticated))))
    }

    fn resume(&self, _: &Login, _: IpAddr) -> Result<Principal, LoginEnded> {
        Ok(Principal::anonymous(self.anonymous_access(true)))
    }

    fn anonymous_denial(&self, _: AccessRequirement) -> AccessDenied {
        AccessDenied::Forbidden
    }
}
