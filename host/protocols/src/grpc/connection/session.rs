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
use parking_lot::Mutex;
use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

/// Time for a client to renew a refused token before it is asked to reconnect. The Go SDK tries every 5 s.
const RENEWAL_WAIT: Millis = Millis::from_secs(10);

/// Maximum number of missing permissions that a connection keeps. The oldest is dropped.
const MAX_MISSING: usize = 8;

/// What the login of a connection allows now.
pub(in crate::grpc) enum LoginState {
    Valid(Principal),
    /// The login of this user has ended, so the client gets no pushes if logins are required.
    Ended(Arc<str>),
    /// The client has presented no login yet, or this member cannot verify it.
    Unknown,
}

/// Authentication state of one connection.
pub(in crate::grpc) struct ConnectionSession {
    address: IpAddr,
    /// The address that a client behind a trusted proxy states.
    stated_address: OnceLock<IpAddr>,
    authenticator: OnceLock<Arc<dyn Authenticator>>,
    login: ArcSwapOption<Login>,
    /// The account of `login` when it was presented, which keeps the name of a removed key.
    account: ArcSwapOption<Account>,
    /// Why its credentials are refused, or would be if logins were required.
    lockout: ArcSwapOption<Lockout>,
    /// The permissions that its requests have lacked.
    missing: Mutex<Vec<Lockout>>,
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
            missing: Mutex::default(),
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

    /// Replaces what is wrong with the credentials, and returns whether it changed.
    pub(super) fn set_lockout(&self, lockout: Option<Lockout>) -> bool {
        let is_changed = self.lockout.load().as_deref() != lockout.as_ref();
        if is_changed {
            self.lockout.store(lockout.map(Arc::new));
        }
        is_changed
    }

    /// Reports a missing permission for as long as the connection lasts. The authenticator hides it once it
    /// is granted.
    pub(in crate::grpc) fn keep_missing(&self, lockout: &Lockout) {
        let mut missing = self.missing.lock();
        if !missing.contains(lockout) {
            if missing.len() >= MAX_MISSING {
                missing.remove(0);
            }
            missing.push(lockout.clone());
        }
    }

    /// Returns the address under which the client is listed.
    pub(in crate::grpc) fn listed_address(&self) -> IpAddr {
        self.stated_address.get().copied().unwrap_or(self.address)
    }

    /// Returns what the login allows now, or `None` if there is nothing to review: the client has made no
    /// request, is an administrator, or is listed for its credentials anyway.
    pub(in crate::grpc) fn login_state(&self) -> Option<LoginState> {
        let authenticator = self.authenticator.get()?;
        let Some((login, user)) = self.login.load_full().zip(self.user()) else {
            return self.lockout.load().is_none().then_some(LoginState::Unknown);
        };
        if self.missed_push.load(Ordering::Relaxed) && self.login_ended().is_some() {
            return Some(LoginState::Ended(user));
        }
        // An idle client does not present the token that it has renewed.
        let expires = login.expires.map(|_| Millis(u64::MAX));
        match authenticator.resume(&Login { credential: login.credential.clone(), expires }, self.address) {
            Ok(principal) if principal.account.as_ref().is_some_and(|account| account.is_admin) => None,
            Ok(principal) => Some(LoginState::Valid(principal)),
            Err(LoginEnded::Revoked) => Some(LoginState::Ended(user)),
            Err(LoginEnded::Expired) => Some(LoginState::Unknown),
        }
    }

    pub(super) fn report(&self, agent: &str, lockout: &Lockout) {
        if let Some(authenticator) = self.authenticator.get() {
            authenticator.report_lockout(self.listed_address(), agent, lockout);
        }
    }

    pub(super) fn report_lockout(&self, agent: &str) {
        if let Some(lockout) = &*self.lockout.load() {
            self.report(agent, lockout);
        }
        self.missing.lock().iter().for_each(|lockout| self.report(agent, lockout));
    }
}
