//! Password logins at the LDAP directory, behind the login throttle and caches.
//!
//! Muster does not learn when a password changes in the directory.
//! So these results expire, unlike those for local users.

use crate::AccessControl;
use crate::authenticate::PendingCharge;
use crate::providers::{Person, ProviderError, Steps};
use crate::subject::{LoginError, Subject};
use crate::throttle::LoginAttempt;
use muster_core::Millis;
use muster_core::access::Provider;
use muster_protocols::access::AccessDenied;
use parking_lot::Mutex;
use quick_cache::sync::Cache;
use std::net::IpAddr;
use std::sync::Arc;

/// The time for which a correct password and its groups are used without asking the directory.
const ACCEPTED_FOR: Millis = Millis::from_secs(300);
/// The time for which a wrong password is refused without asking.
/// It may become valid, or a locked account be unlocked.
const REJECTED_FOR: Millis = Millis::from_secs(30);
const MAX_ACCEPTED: usize = 4_096;
const MAX_REJECTED: usize = 65_536;

/// The last successful login with a name.
struct AcceptedLogin {
    /// Keyed digest of the password.
    digest: [u8; 32],
    person: Person,
    /// The short names of groups that had a role, and were checked in the directory.
    short_names: Vec<String>,
    /// The date of the login.
    verified: Millis,
    /// By the monotonic clock.
    until: Millis,
    /// The result of [`AccessControl::admit`], and the number of changes to users and roles that preceded it.
    admitted: Mutex<(u64, Option<Subject>)>,
}

pub(crate) struct DirectoryLogins {
    accepted: Cache<String, Arc<AcceptedLogin>>,
    /// Until when each attempt is refused.
    rejected: Cache<LoginAttempt, Millis>,
}

impl DirectoryLogins {
    pub(crate) fn new() -> Self {
        Self { accepted: Cache::new(MAX_ACCEPTED), rejected: Cache::new(MAX_REJECTED) }
    }
}

impl AccessControl {
    /// Returns the name to look up in the directory, in lower case. Returns `None` if there is no directory,
    /// or if a local user has the name and it is not written `ldap:NAME`.
    pub(crate) fn directory_name(&self, name: &str) -> Option<String> {
        let directory = self.0.options.providers.ldap.as_ref()?;
        let name = match Provider::of_account(name) {
            Some((Provider::Ldap, name)) => name,
            _ if name.contains(':') || self.0.accounts.user(name).is_some() => return None,
            _ => name,
        };
        let name = directory.without_domain(name);
        Provider::Ldap.account(name).map(|_| name.to_lowercase())
    }

    fn directory_attempt(&self, name: &str, password: &str, from: IpAddr) -> LoginAttempt {
        // No local user has this name, so their budgets and digests are separate.
        let name = format!("ldap:{name}");
        self.0.throttle.attempt(&name, self.0.passwords.digest(&name, password, 0), from)
    }

    fn is_rejected(&self, attempt: &LoginAttempt) -> bool {
        self.0.directory_logins.rejected.get(attempt).is_some_and(|until| until > self.0.clock.now())
    }

    /// Returns whether the address has used this password before, and may skip the throttle.
    fn is_trusted(&self, name: &str, attempt: &LoginAttempt) -> bool {
        self.0.directory_logins.accepted.contains_key(name)
            && self.0.throttle.is_trusted(attempt, self.0.clock.now())
    }

    /// Returns a recent login with this password, unless it has been ended or has no role.
    fn recall(&self, name: &str, attempt: &LoginAttempt) -> Option<Subject> {
        let accepted = self.0.directory_logins.accepted.get(name)?;
        if accepted.digest != attempt.digest || accepted.until <= self.0.clock.now() {
            return None;
        }
        let mut admitted = accepted.admitted.lock();
        let changes = self.0.accounts.change_count();
        if admitted.0 != changes {
            // A login that had no role was not recorded, and a further short name was not checked.
            let is_checked =
                || self.short_group_names().iter().all(|name| accepted.short_names.contains(name));
            let is_current = admitted.1.is_some() && is_checked();
            *admitted =
                (changes, is_current.then(|| self.admit(&accepted.person, accepted.verified).ok()).flatten());
        }
        admitted.1.clone()
    }

    /// Returns the earlier result if this address has recently sent this name and password.
    pub(crate) fn cached_directory_result(
        &self,
        name: &str,
        password: &str,
        from: IpAddr,
    ) -> Option<Result<Subject, AccessDenied>> {
        let attempt = self.directory_attempt(name, password, from);
        if self.is_rejected(&attempt) {
            return Some(Err(AccessDenied::Unauthenticated));
        }
        self.is_trusted(name, &attempt).then(|| self.recall(name, &attempt))?.map(Ok)
    }

    pub(crate) async fn verify_in_directory(
        &self,
        name: &str,
        password: &str,
        from: IpAddr,
    ) -> Result<Subject, LoginError> {
        let inner = &*self.0;
        let attempt = self.directory_attempt(name, password, from);
        let directory = inner.options.providers.ldap.as_ref().ok_or(AccessDenied::Unauthenticated)?;
        let check = || match inner.throttle.retry_after(&attempt, inner.clock.now()) {
            _ if self.is_rejected(&attempt) => Err(AccessDenied::Unauthenticated),
            Some(wait) if !self.is_trusted(name, &attempt) => Err(AccessDenied::LoginThrottled(wait)),
            _ => Ok(()),
        };
        check()?;
        let turn = directory.gate.enter().await.map_err(|_| AccessDenied::ProviderUnavailable)?;
        // Check again after queueing: guesses sent in parallel all pass the first check.
        check()?;
        if let Some(subject) = self.recall(name, &attempt) {
            inner.throttle.record_result(attempt, true);
            return Ok(subject);
        }
        let logins = &inner.directory_logins;
        let verified = inner.clock.date();
        let mut charge = PendingCharge { access: self, attempt: Some(attempt) };
        let changes = inner.accounts.change_count();
        let short_names = self.short_group_names();
        let result = turn
            .run(directory.look_up(name, Some(password), &short_names, verified, &mut Steps::default()))
            .await;
        // An outage is no guess, and a wrong password counts once, however often it is repeated.
        if !matches!(result, Err(ProviderError::Refused(_))) || logins.rejected.contains_key(&attempt) {
            charge.attempt = None;
        }
        match result {
            Ok(person) => {
                inner.throttle.record_result(attempt, true);
                let subject = self.log_in(&person, verified, from);
                let admitted = Mutex::new((changes, subject.as_ref().ok().cloned()));
                let until = inner.clock.now() + ACCEPTED_FOR;
                let login =
                    AcceptedLogin { digest: attempt.digest, person, short_names, verified, until, admitted };
                logins.accepted.insert(name.to_owned(), Arc::new(login));
                subject
            }
            Err(ProviderError::Refused(reason)) => {
                tracing::debug!(reason, "the LDAP directory refused a login");
                logins.rejected.insert(attempt, inner.clock.now() + REJECTED_FOR);
                logins.accepted.remove_if(name, |login| login.digest == attempt.digest);
                Err(AccessDenied::Unauthenticated.into())
            }
            Err(ProviderError::Unavailable(_)) => Err(AccessDenied::ProviderUnavailable.into()),
        }
    }
}
