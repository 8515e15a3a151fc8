//! The login of a connection, which decides what may be pushed to it.
//!
//! SDKs send their token with requests only, so an idle subscriber never presents its renewed token. Usually
//! the authenticator knows of the renewal ([`Authenticator::resume`]). If it does not, pushes are withheld
//! and the client is asked to reconnect, which makes it subscribe again with its current token. A client
//! whose credential was revoked is not asked: it could not register its instances again.
//!
//! A client is also asked to reconnect after its token was refused. The Go SDK repeats its registrations and
//! subscriptions only once per connection, and after an outage it may do so before it has renewed its token.

use crate::access::Authenticator;
use arc_swap::ArcSwapOption;
use muster_core::Millis;
use muster_core::access::{Account, Lockout, Login, LoginEnded, Principal, ResourceRef};
use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

/// Time for a client to renew a refused token before it is asked to reconnect. The Go SDK tries every 5 s.
const RENEWAL_WAIT: Millis = Millis::from_secs(10);

/// Authentication state of one connection.
pub(in crate::grpc) struct ConnectionSession {
    address: IpAddr,
    /// The address that a client behind a trusted proxy states.
    stated_address: OnceLock<IpAddr>,
    authenticator: OnceLock<Arc<dyn Authenticator>>,
    login: ArcSwapOption<Login>,
    /// The account of `login` when it was presented, which keeps the name of a removed key.
    account: ArcSwapOption<Account>,
    /// Why the client is refused, or would be if logins were required.
    lockout: ArcSwapOption<Lockout>,
    missed_push: AtomicBool,
    /// When a request was first refused for its token.
    refused_at: OnceLock<Millis>,
    reconnecting: AtomicBool,
}

impl std::fmt::Debug for ConnectionSession {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ConnectionSession").finish_non_exhaustive()
    }
}

impl ConnectionSession {
    pub(super) fn new(address: IpAddr) -> Self {
        Self {
            address,
            stated_address: OnceLock::new(),
            authenticator: OnceLock::new(),
            login: ArcSwapOption::empty(),
            account: ArcSwapOption::empty(),
            lockout: ArcSwapOption::empty(),
            missed_push: AtomicBool::new(false),
            refused_at: OnceLock::new(),
            reconnecting: AtomicBool::new(false),
        }
    }

    pub(super) fn set_stated_address(&self, address: IpAddr) {
        self.stated_address.get_or_init(|| address);
    }

    /// Returns the address at which to look for a renewal of `login`.
    /// A proxy passes on the client's address with its HTTP login, but not with this connection.
    fn renewal_address(&self, authenticator: &dyn Authenticator, login: Option<&Login>) -> IpAddr {
        let has_expired =
            |login| authenticator.resume(login, self.address).err() == Some(LoginEnded::Expired);
        self.stated_address.get().copied().filter(|_| login.is_some_and(has_expired)).unwrap_or(self.address)
    }

    /// Sets the authenticator of the connection's requests.
    pub(in crate::grpc) fn attach(&self, authenticator: &Arc<dyn Authenticator>) {
        self.authenticator.get_or_init(|| authenticator.clone());
    }

    /// Records the login of the latest request, if it has one.
    pub(in crate::grpc) fn log_in(&self, principal: &Principal) {
        let Some(login) = &principal.login else { return };
        if self.login.load().as_ref().is_none_or(|current| !Arc::ptr_eq(current, login)) {
            self.login.store(Some(login.clone()));
            self.account.store(principal.account.clone());
        }
    }

    pub(super) fn user(&self) -> Option<Arc<str>> {
        self.account.load().as_ref().map(|account| account.name.clone())
    }

    pub(super) fn login_ended(&self) -> Option<LoginEnded> {
        let authenticator = self
            .authenticator
            .get()
            .filter(|authenticator| !authenticator.anonymous_access(false).clients)?;
        let login = self.login.load();
        let address = self.renewal_address(&**authenticator, login.as_deref());
        authenticator.resume(login.as_ref()?, address).err()
    }

    /// Returns whether a push must be withheld because the login has ended, and remembers that it was.
    pub(super) fn should_withhold(&self) -> bool {
        let has_ended = self.login_ended().is_some();
        if has_ended {
            self.missed_push.store(true, Ordering::Relaxed);
        }
        has_ended
    }

    pub(super) fn may_receive(&self, resource: &ResourceRef<'_>) -> bool {
        let Some(authenticator) = self.authenticator.get() else { return true };
        let login = self.login.load();
        let address = self.renewal_address(&**authenticator, login.as_deref());
        let is_allowed = authenticator.may_receive(login.as_deref(), address, resource);
        if !is_allowed {
            self.should_withhold();
        }
        is_allowed
    }

    pub(in crate::grpc) fn record_refused_token(&self, now: Millis) {
        self.refused_at.get_or_init(|| now);
    }

    /// Returns true, once, when reconnecting can make up for a missed push or a refused request.
    pub(in crate::grpc) fn start_reconnect(&self, now: Millis) -> bool {
        let missed_push = self.missed_push.load(Ordering::Relaxed);
        let was_refused = self.refused_at.get().is_some_and(|at| now.since(*at) >= RENEWAL_WAIT);
        if !missed_push && !was_refused {
            return false;
        }
        let is_worthwhile = match self.login_ended() {
            None => true,
            // A refusal shows that the client has no valid token yet, so it would lose the instances
            // that it has.
            Some(LoginEnded::Expired) => missed_push,
            Some(LoginEnded::Revoked) => false,
        };
        is_worthwhile && !self.reconnecting.swap(true, Ordering::Relaxed)
    }

    /// Replaces the lockout reason, and returns whether it changed.
    pub(super) fn set_lockout(&self, lockout: Option<Lockout>) -> bool {
        let current = self.lockout.load();
        // Valid credentials do not make up for a missing permission. The authenticator drops that entry once
        // it is granted.
        let is_retained = lockout.is_none() && matches!(current.as_deref(), Some(Lockout::Forbidden(_)));
        let is_changed = !is_retained && current.as_deref() != lockout.as_ref();
        if is_changed {
            self.lockout.store(lockout.map(Arc::new));
        }
        is_changed
    }

    pub(super) fn report_lockout(&self, agent: &str) {
        if let (Some(authenticator), Some(lockout)) = (self.authenticator.get(), &*self.lockout.load()) {
            let address = self.stated_address.get().copied().unwrap_or(self.address);
            authenticator.report_lockout(address, agent, lockout);
        }
    }
}
