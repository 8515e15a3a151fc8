//! The caller of an event route, whose permissions can change while a stream is open.

use super::api::Call;
use muster_core::access::{AccessRequirement, AnonymousAccess, Principal};
use muster_protocols::access::{Authenticator, Credentials};
use std::net::IpAddr;
use std::sync::Arc;

pub(super) struct Viewer {
    pub(super) principal: Principal,
    pub(super) address: IpAddr,
    is_local: bool,
    /// The token of a browser session, which a logout revokes while its login stays valid.
    session: Option<String>,
    requirement: AccessRequirement,
    authenticator: Arc<dyn Authenticator>,
}

/// The result of checking a viewer again.
pub(super) enum Access {
    Same,
    Changed,
    Ended,
}

impl Viewer {
    pub(super) fn new(call: &Call<'_>) -> Self {
        let authenticator = call.app.authenticator.clone();
        let is_local = call.is_local();
        // The route's own permission may have been granted without what a local caller may do in addition.
        let principal = call.limit(Principal {
            anonymous: authenticator.anonymous_access(is_local),
            ..call.principal.clone()
        });
        let address = call.client_ip();
        let mut viewer = Self {
            principal,
            address,
            is_local,
            session: None,
            requirement: call.requirement,
            authenticator,
        };
        viewer.session =
            call.session_token().ok().flatten().filter(|token| viewer.is_valid(token)).map(str::to_owned);
        viewer
    }

    fn is_valid(&self, token: &str) -> bool {
        let credentials = Credentials {
            token: Some(token),
            login: None,
            signature: None,
            from: self.address,
            is_forwarded: false,
        };
        matches!(self.authenticator.try_authenticate(&credentials), Some(Ok(_)))
    }

    /// Applies the current permissions.
    pub(super) fn refresh(&mut self) -> Access {
        if self.session.as_deref().is_some_and(|token| !self.is_valid(token)) {
            return Access::Ended;
        }
        let account = match &self.principal.login {
            Some(login) => match self.authenticator.resume(login, self.address) {
                Ok(principal) => principal.account,
                Err(_) => return Access::Ended,
            },
            None => self.principal.account.clone(),
        };
        // The access of clients follows from the settings and the request, which do not change.
        let clients = self.principal.anonymous.clients;
        let anonymous = AnonymousAccess { clients, ..self.authenticator.anonymous_access(self.is_local) };
        let is_same = anonymous == self.principal.anonymous
            && account.as_ref().map(Arc::as_ptr) == self.principal.account.as_ref().map(Arc::as_ptr);
        self.principal.account = account;
        self.principal.anonymous = anonymous;
        match (self.principal.satisfies(self.requirement), is_same) {
            (false, _) => Access::Ended,
            (true, true) => Access::Same,
            (true, false) => Access::Changed,
        }
    }
}
