//! One request as a handler sees it.

use super::catalog::{RouteCatalog, Version};
use super::client_address::client_address;
use super::credentials::{Presented, is_local};
use super::error::ApiError;
use super::header::header_text;
use super::params::{Params, Spelling};
use super::recorder::Recorder;
use crate::access::{self, Denied};
use bytes::Bytes;
use http::header::{HeaderMap, HeaderName, USER_AGENT};
use http::request::Parts;
use muster_core::access::{Action, Place, Right, Who};
use muster_core::targets::Targets;
use std::net::{IpAddr, SocketAddr};
use std::ops::Deref;
use std::sync::Arc;
use tokio::time::Instant;

// Names that are asked for with every request: as text each would be parsed every time.
const CLIENT_VERSION: HeaderName = HeaderName::from_static("client-version");

/// One request, read whole.
pub struct Asked<'a> {
    /// Authenticates and authorizes callers.
    pub(super) guard: &'a Arc<dyn Recorder>,
    /// whose word on the address of a client is taken
    pub proxies: &'a Targets,
    /// the routes, with how requests to them went
    pub router: &'a dyn RouteCatalog,
    /// method, address and headers
    pub head: &'a Parts,
    /// the path behind the context path
    pub path: &'a str,
    /// query and form
    pub params: Params<'a>,
    /// the body, whatever it is said to be: curl calls JSON a form unless it is told otherwise
    pub body: &'a [u8],
    /// the file of a form, on routes that take one
    pub file: Option<Bytes>,
    /// where it comes from
    pub peer: SocketAddr,
    /// who asks
    pub who: Who,
    /// what the route needs a right for
    pub right: Right,
    /// generation of the API that was called
    pub version: Version,
    /// when its head was read
    pub began: Instant,
}

/// A request, and the state of the routes that it was made to.
pub struct Call<'a, S> {
    /// what these routes work on
    pub app: &'a S,
    asked: &'a Asked<'a>,
}

impl<'a, S> Call<'a, S> {
    pub(super) fn new(app: &'a S, asked: &'a Asked<'a>) -> Self {
        Self { app, asked }
    }

    /// The same request to other state.
    pub fn to<T>(&self, app: &'a T) -> Call<'a, T> {
        Call { app, asked: self.asked }
    }
}

impl<'a, S> Deref for Call<'a, S> {
    type Target = Asked<'a>;

    fn deref(&self) -> &Asked<'a> {
        self.asked
    }
}

impl Asked<'_> {
    /// Makes sure that whoever asks may do there what the route does.
    ///
    /// # Errors
    /// 403 where he may not.
    pub fn allow<'p>(&self, place: impl Into<Place<'p>>) -> Result<(), ApiError> {
        let action = match self.right {
            Right::To(action, _) => action,
            Right::Open | Right::SignedIn => Action::Read,
        };
        self.allow_to(action, place)
    }

    /// The same for something else than what the route does.
    ///
    /// # Errors
    /// As [`Asked::allow`].
    pub fn allow_to<'p>(&self, action: Action, place: impl Into<Place<'p>>) -> Result<(), ApiError> {
        let place = place.into();
        if let Some(lockout) = self.who.lockout(action, &place) {
            self.guard.report_lockout(self.client_ip(), self.agent(), &lockout);
        }
        if self.who.may(action, &place) { Ok(()) } else { Err(Denied::Forbidden.into()) }
    }

    /// Authenticates the caller of an open route, for a variant of the request that needs `right`.
    ///
    /// # Errors
    /// 403 if the caller lacks the right.
    pub async fn require(&self, right: Right) -> Result<(), ApiError> {
        let presented = Presented::of(&self.head.headers);
        let credentials = presented.credentials((self.head, &self.params, self.body), || self.client_ip());
        let preview = |lockout: Option<_>| {
            lockout.inspect(|lockout| self.guard.report_lockout(self.client_ip(), self.agent(), lockout));
        };
        access::admit(&**self.guard, right, credentials, || is_local(self.head, self.peer), preview).await?;
        Ok(())
    }

    /// Returns a check of whether the caller may still be notified about a place, for a request that is held.
    pub fn notification_check(&self) -> impl Fn(&Place<'_>) -> bool + Send + use<> {
        let (guard, login, address) = (self.guard.clone(), self.who.login.clone(), self.client_ip());
        move |place| guard.may_receive(login.as_deref(), address, place)
    }

    fn client_ip(&self) -> IpAddr {
        self.client().parse().unwrap_or(self.peer.ip())
    }

    /// Whether whoever asks may see it in a list.
    pub fn sees<'p>(&self, place: impl Into<Place<'p>>) -> bool {
        self.who.may(Action::Read, &place.into())
    }

    /// What the caller says it is: `User-Agent`, or `Client-Version` without one.
    pub fn agent(&self) -> &str {
        agent(&self.head.headers)
    }

    /// Returns a header whose value is UTF-8.
    pub fn header(&self, name: &str) -> Option<&str> {
        header_text(&self.head.headers, name)
    }

    /// The address of the client: see [`client_address`].
    pub fn client(&self) -> String {
        client_address(&self.head.headers, self.peer.ip(), self.proxies)
    }

    /// Returns whether a program on this machine sent the request itself: not a proxy, a web page or a plugin.
    pub fn is_local(&self) -> bool {
        is_local(self.head, self.peer)
    }

    /// How this generation writes truth values.
    pub fn spelling(&self) -> Spelling {
        match self.version {
            Version::V1 => Spelling::Loose,
            Version::V2 | Version::V3 => Spelling::Strict,
        }
    }
}

/// See [`Asked::agent`].
pub fn agent(headers: &HeaderMap) -> &str {
    let text = |name: HeaderName| header_text(headers, name);
    text(USER_AGENT).filter(|agent| !agent.is_empty()).or_else(|| text(CLIENT_VERSION)).unwrap_or_default()
}
