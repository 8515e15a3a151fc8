//! The request type that HTTP handlers receive.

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

// Headers read on every request, pre-parsed for speed.
const CLIENT_VERSION: HeaderName = HeaderName::from_static("client-version");

/// A fully read request.
pub struct Asked<'a> {
    /// Authenticates and authorizes callers.
    pub(super) guard: &'a Arc<dyn Recorder>,
    /// Proxies trusted to report the client's address.
    pub proxies: &'a Targets,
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
    pub who: Who,
    /// The permission that the route requires.
    pub right: Right,
    /// The route's API version.
    pub version: Version,
    /// When the request head was read.
    pub began: Instant,
}

/// A request together with its route's state.
pub struct Call<'a, S> {
    /// The route's state.
    pub app: &'a S,
    asked: &'a Asked<'a>,
}

impl<'a, S> Call<'a, S> {
    pub(super) fn new(app: &'a S, asked: &'a Asked<'a>) -> Self {
        Self { app, asked }
    }

    /// Returns the same request with another state.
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
    /// Checks that the caller may perform the route's action on `resource`.
    ///
    /// # Errors
    /// Returns 403 otherwise.
    pub fn allow<'p>(&self, place: impl Into<Place<'p>>) -> Result<(), ApiError> {
        let action = match self.right {
            Right::To(action, _) => action,
            Right::Open | Right::SignedIn => Action::Read,
        };
        self.allow_to(action, place)
    }

    /// Checks that the caller may perform `action` on `resource`.
    ///
    /// # Errors
    /// Returns 403 otherwise.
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

    /// Returns whether the caller may read `resource`, for filtering lists.
    pub fn sees<'p>(&self, place: impl Into<Place<'p>>) -> bool {
        self.who.may(Action::Read, &place.into())
    }

    /// Returns `User-Agent`, or else `Client-Version`.
    pub fn agent(&self) -> &str {
        agent(&self.head.headers)
    }

    /// Returns a header whose value is UTF-8.
    pub fn header(&self, name: &str) -> Option<&str> {
        header_text(&self.head.headers, name)
    }

    /// Returns the client's address; see [`client_address`].
    pub fn client(&self) -> String {
        client_address(&self.head.headers, self.peer.ip(), self.proxies)
    }

    /// Returns whether a program on this machine sent the request itself: not a proxy, a web page or a plugin.
    pub fn is_local(&self) -> bool {
        is_local(self.head, self.peer)
    }

    /// Returns the boolean syntax of this API version.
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
