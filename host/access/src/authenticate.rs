//! Password authentication. Consults the caches, the login throttle and bcrypt in an order that charges every
//! new guess.

use super::AccessControl;
use super::accounts::UserEntry;
use super::throttle::LoginAttempt;
use muster_protocols::access::AccessDenied;
use std::net::IpAddr;
use std::sync::Arc;

/// Charges an attempt when dropped, so that a client cannot avoid the charge by closing its connection.
struct PendingCharge<'a> {
    access: &'a AccessControl,
    attempt: Option<LoginAttempt>,
}

impl Drop for PendingCharge<'_> {
    fn drop(&mut self) {
        if let Some(attempt) = &self.attempt {
            self.access.0.throttle.charge(attempt, self.access.0.clock.now());
        }
    }
}

impl AccessControl {
    fn attempt(&self, name: &str, password: &str, from: IpAddr) -> (Option<Arc<UserEntry>>, LoginAttempt) {
        let entry = self.0.accounts.user(name);
        let digest =
            self.0.passwords.digest(name, password, entry.as_ref().map_or(0, |entry| entry.user.epoch));
        (entry, self.0.throttle.attempt(name, digest, from))
    }

    /// Returns the earlier result if this address has sent this name and password before.
    pub(crate) fn cached_result(
        &self,
        name: &str,
        password: &str,
        from: IpAddr,
    ) -> Option<Result<Arc<UserEntry>, AccessDenied>> {
        let inner = &*self.0;
        let (entry, attempt) = self.attempt(name, password, from);
        if inner.throttle.was_rejected(&attempt) {
            inner.monitor.login_failed(inner.clock.now(), name, from);
            return Some(Err(AccessDenied::Unauthenticated));
        }
        entry.filter(|_| inner.throttle.is_trusted(&attempt, inner.clock.now())).map(Ok)
    }

    /// Returns the user with this name and password.
    ///
    /// # Errors
    /// [`AccessDenied::Unauthenticated`] if either is wrong, and [`AccessDenied::LoginThrottled`] after too many wrong ones.
    pub(crate) async fn authenticate_password(
        &self,
        name: &str,
        password: &str,
        from: IpAddr,
    ) -> Result<Arc<UserEntry>, AccessDenied> {
        if let Some(cached) = self.cached_result(name, password, from) {
            return cached;
        }
        let verified = self.verify_password(name, password, from).await;
        match &verified {
            Ok(_) => self.0.monitor.login_succeeded(name, from),
            Err(_) => self.0.monitor.login_failed(self.0.clock.now(), name, from),
        }
        verified
    }

    async fn verify_password(
        &self,
        name: &str,
        password: &str,
        from: IpAddr,
    ) -> Result<Arc<UserEntry>, AccessDenied> {
        let inner = &*self.0;
        let (entry, attempt) = self.attempt(name, password, from);
        let check = || {
            if inner.throttle.was_rejected(&attempt) {
                return Err(AccessDenied::Unauthenticated);
            }
            inner
                .throttle
                .retry_after(&attempt, inner.clock.now())
                .map_or(Ok(()), |wait| Err(AccessDenied::LoginThrottled(wait)))
        };
        check()?;
        // Check again after queueing: guesses sent in parallel all pass the first check.
        let admit = || check().map(|()| PendingCharge { access: self, attempt: Some(attempt) });
        let hash = entry.as_ref().map(|entry| entry.user.password.0.as_str());
        let (is_correct, mut charge) = inner.passwords.verify(attempt.digest, password, hash, admit).await?;
        // Clients that sent the same wrong password at the same time count once.
        if is_correct || inner.throttle.was_rejected(&attempt) {
            charge.attempt = None;
        }
        inner.throttle.record_result(attempt, is_correct);
        entry.filter(|_| is_correct).ok_or(AccessDenied::Unauthenticated)
    }
}
