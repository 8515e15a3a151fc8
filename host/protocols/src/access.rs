//! Credentials, denials and the [`Guard`] interface shared by HTTP and gRPC.

use futures_util::future::{BoxFuture, ready};
use muster_core::access::{Action, Anybody, Lockout, Login, LoginEnded, Place, Right, Thing, Who};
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
    pub signature: Option<(&'a str, Signed<'a>)>,
    /// The source address.
    pub from: IpAddr,
}

impl Credentials<'_> {
    /// Returns whether the request carries no credentials.
    pub const fn is_empty(&self) -> bool {
        self.token.is_none() && self.login.is_none() && self.signature.is_none()
    }
}

/// The `Authorization` scheme of requests signed with the node's CLI key.
pub const SIGNED: &str = "Muster ";

/// Prefix of the token that a failed login receives while clients need not log in. Such a token grants nothing.
pub const ANONYMOUS_TOKEN_PREFIX: &str = "anonymous-";

/// The parts of a request that a signature covers.
#[derive(Clone, Copy)]
pub struct Signed<'a> {
    /// The HTTP method.
    pub method: &'a str,
    /// Path and query.
    pub target: &'a str,
    /// The request body.
    pub body: &'a [u8],
}

/// Why a request is denied. Source of the messages: Nacos `AuthConfigs`, `NacosSignatureAlgorithm`, 2.5.1 and
/// 3.1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Denied {
    /// The credentials are missing or wrong.
    #[error("user not found!")]
    Unknown,
    /// The token is malformed or unknown.
    #[error("token invalid!")]
    NoToken,
    /// The token or signature is from another cluster or was tampered with.
    #[error("Invalid signature")]
    Signature,
    /// The token has expired.
    #[error("token expired!")]
    Expired,
    /// The caller lacks the permission.
    #[error("authorization failed!")]
    Forbidden,
    /// Too many failed logins from this address or for this user.
    #[error("too many wrong passwords: try again in {} s", .0.as_secs().max(1))]
    Slowed(Duration),
    /// The address exceeded its rate limit, in requests per second.
    #[error("Tps Flow restricted: more than {0} requests a second from one address")]
    TooOften(NonZeroU32),
    /// The request is remote, and the cluster has no administrator yet.
    #[error(
        "this cluster has no administrator yet: run `muster access bootstrap` on a member's machine, \
         then log in with `muster login`"
    )]
    NobodyYet,
}

impl Denied {
    /// Returns the time after which a retry may succeed, or `None` if waiting does not help.
    pub(crate) fn passes_in(self) -> Option<Duration> {
        match self {
            Self::Slowed(wait) => Some(wait),
            Self::TooOften(_) => Some(Duration::from_secs(1)),
            _ => None,
        }
    }

    /// Returns the message as Nacos 3.x words it.
    pub fn worded_by_3(self) -> String {
        match self {
            Self::Unknown => {
                "Code: 401, Message: User not found! Please check user exist or password is right!.".into()
            }
            Self::NoToken | Self::Signature | Self::Expired => format!("Code: 401, Message: {self}."),
            Self::Forbidden => format!("Code: 403, Message: {self}."),
            Self::Slowed(_) | Self::TooOften(_) | Self::NobodyYet => self.to_string(),
        }
    }
}

/// Authenticates requests.
pub trait Guard: Send + Sync {
    /// Returns what anonymous local or remote callers may do.
    fn anybody(&self, is_local: bool) -> Anybody;

    /// Authenticates without waiting. Returns `None` if a password must be verified.
    fn know(&self, credentials: &Credentials<'_>) -> Option<Result<Who, Denied>>;

    /// Authenticates, verifying a password if necessary.
    fn verify<'a>(&'a self, credentials: Credentials<'a>) -> BoxFuture<'a, Result<Who, Denied>>;

    /// Verifies a password in the background, for a request that does not wait for the result.
    fn verify_later(&self, _credentials: &Credentials<'_>) {}

    /// Returns the current permissions of an earlier login by a client at `address`.
    ///
    /// # Errors
    /// [`LoginEnded`]
    fn resume(&self, login: &Login, address: IpAddr) -> Result<Who, LoginEnded>;

    /// Returns whether a client that subscribed with `login` may still be notified about `place`.
    fn may_receive(&self, login: Option<&Login>, address: IpAddr, place: &Place<'_>) -> bool {
        let Some(login) = login.filter(|_| !self.anybody(false).clients) else { return true };
        self.resume(login, address).is_ok_and(|who| who.may(Action::Read, place))
    }

    /// Records a client that would be refused if clients had to log in.
    fn report_lockout(&self, _address: IpAddr, _agent: &str, _reason: &Lockout) {}

    /// Returns the reason for denying an anonymous caller.
    fn why_not(&self, right: Right) -> Denied;
}

/// Who asks for something that needs `right`, which not everybody may from everywhere, or may be named for. None where a
/// password has to be verified first.
///
/// If the request is admitted only because clients need not log in, `preview` receives why it would be refused otherwise, or
/// `None` if its credentials would do.
pub(crate) fn known(
    guard: &dyn Guard,
    right: Right,
    credentials: &Credentials<'_>,
    is_local: impl Fn() -> bool,
    preview: impl FnOnce(Option<Lockout>),
) -> Option<Result<Who, Denied>> {
    let (everywhere, here) = (guard.anybody(false), guard.anybody(true));
    // Evaluate `is_local` only if it affects the result.
    let is_here = !everywhere.has(right) && here.has(right) && is_local();
    let anybody = if is_here { here } else { everywhere };
    if anybody.has(right) {
        // Where nobody has to say who he is, a wrong token of a client does not matter, and no password is waited for.
        let known = if credentials.is_empty() { None } else { guard.know(credentials) };
        let needs_login = match right {
            // Only operators ask about members, and `muster status` must not list itself.
            Right::To(_, Thing::Members) => false,
            _ => {
                !(anybody.with_logins_required().has(right)
                    || here.with_logins_required().has(right) && is_local())
            }
        };
        if needs_login {
            preview(lockout(guard, right, credentials, known.as_ref()));
        }
        return Some(Ok(known.and_then(Result::ok).unwrap_or(Who::anonymous(anybody))));
    }
    if credentials.is_empty() {
        return Some(Err(guard.why_not(right)));
    }
    guard.know(credentials).map(|known| allowed(known, right))
}

/// Returns why a request would be refused if clients had to log in. Failed logins are reported by the guard itself.
fn lockout(
    guard: &dyn Guard,
    right: Right,
    credentials: &Credentials<'_>,
    known: Option<&Result<Who, Denied>>,
) -> Option<Lockout> {
    match (known, right) {
        (None, _) if credentials.is_empty() => Some(Lockout::NoCredentials),
        (None, _) => {
            guard.verify_later(credentials);
            None
        }
        (Some(Err(_)), _) => {
            let token = credentials.token.filter(|token| !token.starts_with(ANONYMOUS_TOKEN_PREFIX));
            token.map(|_| Lockout::InvalidToken)
        }
        (Some(Ok(who)), Right::To(action, Thing::Node)) => who.lockout(action, &Place::own(Thing::Node, "*")),
        // The handler checks the object that the request names.
        (Some(Ok(_)), _) => None,
    }
}

/// The same as [`known`], however long it takes.
///
/// # Errors
/// [`Denied`]
pub(crate) async fn admit(
    guard: &dyn Guard,
    right: Right,
    credentials: Credentials<'_>,
    is_local: impl Fn() -> bool,
    preview: impl FnOnce(Option<Lockout>),
) -> Result<Who, Denied> {
    match known(guard, right, &credentials, is_local, preview) {
        Some(known) => known,
        None => allowed(guard.verify(credentials).await, right),
    }
}

fn allowed(who: Result<Who, Denied>, right: Right) -> Result<Who, Denied> {
    who.and_then(|who| if who.has(right) { Ok(who) } else { Err(Denied::Forbidden) })
}

/// Allows every request. For tests and trusted endpoints.
#[derive(Clone, Copy, Debug, Default)]
pub struct Everybody;

impl Guard for Everybody {
    fn anybody(&self, _: bool) -> Anybody {
        Anybody { clients: true, administration: true }
    }

    fn know(&self, _: &Credentials<'_>) -> Option<Result<Who, Denied>> {
        Some(Ok(Who::anonymous(self.anybody(true))))
    }

    fn verify<'a>(&'a self, credentials: Credentials<'a>) -> BoxFuture<'a, Result<Who, Denied>> {
        Box::pin(ready(self.know(&credentials).unwrap_or(Err(Denied::Unknown))))
    }

    fn resume(&self, _: &Login, _: IpAddr) -> Result<Who, LoginEnded> {
        Ok(Who::anonymous(self.anybody(true)))
    }

    fn why_not(&self, _: Right) -> Denied {
        Denied::Forbidden
    }
}
