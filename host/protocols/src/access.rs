//! Who asks: what a request says of that, and what a client is told who may not. Who somebody is, is known to a [`Guard`].

use futures_util::future::{BoxFuture, ready};
use muster_core::access::{Action, Anybody, Lockout, Login, LoginEnded, Place, Right, Thing, Who};
use std::net::IpAddr;
use std::num::NonZeroU32;
use std::time::Duration;

/// What a request brings to show who sends it. Without `Debug`: none of it belongs into a log.
#[derive(Clone, Copy)]
pub struct Credentials<'a> {
    /// a token of a login, or the key of a machine
    pub token: Option<&'a str>,
    /// name and password
    pub login: Option<(&'a str, &'a str)>,
    /// the signature of somebody who can read a file of this node's, and what it is of
    pub signature: Option<(&'a str, Signed<'a>)>,
    /// the address that it comes from
    pub from: IpAddr,
}

impl Credentials<'_> {
    /// Whether it says nothing of who sends it.
    pub const fn is_empty(&self) -> bool {
        self.token.is_none() && self.login.is_none() && self.signature.is_none()
    }
}

/// The scheme of `Authorization` for a request that is signed with a file of the node, as the command line does.
pub const SIGNED: &str = "Muster ";

/// Prefix of the token that a failed login receives while clients need not log in. Such a token grants nothing.
pub const ANONYMOUS_TOKEN_PREFIX: &str = "anonymous-";

/// A request as it is signed.
#[derive(Clone, Copy)]
pub struct Signed<'a> {
    /// its method
    pub method: &'a str,
    /// path and query
    pub target: &'a str,
    /// its body
    pub body: &'a [u8],
}

/// Why somebody may not. Source of the texts: Nacos `AuthConfigs`, `NacosSignatureAlgorithm`, 2.5.1 and 3.1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Denied {
    /// he does not say who he is, or not the truth
    #[error("user not found!")]
    Unknown,
    /// that is no token
    #[error("token invalid!")]
    NoToken,
    /// it is of another cluster, or was changed
    #[error("Invalid signature")]
    Signature,
    /// it has ended
    #[error("token expired!")]
    Expired,
    /// he has no right to it
    #[error("authorization failed!")]
    Forbidden,
    /// too many wrong passwords came from there, or for that user
    #[error("too many wrong passwords: try again in {} s", .0.as_secs().max(1))]
    Slowed(Duration),
    /// more requests a second than one address may send
    #[error("Tps Flow restricted: more than {0} requests a second from one address")]
    TooOften(NonZeroU32),
    /// nobody administers the cluster yet, and this comes from elsewhere
    #[error(
        "nobody administers this cluster yet: create the first administrator with `muster access first` on the machine of a \
         member, then log in with `muster login`"
    )]
    NobodyYet,
}

impl Denied {
    /// How long to wait before the same may be asked again; none where waiting helps nobody.
    pub(crate) fn passes_in(self) -> Option<Duration> {
        match self {
            Self::Slowed(wait) => Some(wait),
            Self::TooOften(_) => Some(Duration::from_secs(1)),
            _ => None,
        }
    }

    /// As servers of 3.x word it.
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

/// Knows who may do what.
pub trait Guard: Send + Sync {
    /// What everybody may, who comes from there.
    fn anybody(&self, is_local: bool) -> Anybody;

    /// Who that is, where it can be told at once; none where a password has to be verified.
    fn know(&self, credentials: &Credentials<'_>) -> Option<Result<Who, Denied>>;

    /// The same, however long it takes.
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

    /// Why somebody may not who does not say who he is.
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
    // Where somebody calls from is looked at where it matters.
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

/// Lets everybody do everything, for tests and for what serves no strangers.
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
