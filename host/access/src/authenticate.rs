//! Password authentication. Consults the caches, the login throttle and bcrypt in an order that charges every
//! new guess.

use super::AccessControl;
use super::accounts::UserEntry;
use super::subject::{LoginError, Subject};
use super::throttle::LoginAttempt;
use muster_protocols::access::AccessDenied;
use std::net::IpAddr;
use std::sync::Arc;

/// Charges an attempt when dropped, so that a client cannot avoid the charge by closing its connection.
pub(crate) struct PendingCharge<'a> {
    pub(crate) access: &'a AccessControl,
    pub(crate) attempt: Option<LoginAttempt>,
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
    ) -> Option<Result<Subject, AccessDenied>> {
        let result = match self.directory_name(name) {
            Some(name) => self.cached_directory_result(&name, password, from),
            None => self.cached_local_result(name, password, from),
        };
        if let Some(Err(_)) = result {
            self.0.monitor.login_failed(self.0.clock.now(), name, from);
        }
        result
    }

    fn cached_local_result(
        &self,
        name: &str,
        password: &str,
        from: IpAddr,
    ) -> Option<Result<Subject, AccessDenied>> {
        let inner = &*self.0;
        let (entry, attempt) = self.attempt(name, password, from);
        if inner.throttle.was_rejected(&attempt) {
            return Some(Err(AccessDenied::Unauthenticated));
        }
        entry.filter(|_| inner.throttle.is_trusted(&attempt, inner.clock.now())).map(Subject::Local).map(Ok)
    }

    /// Returns the local user, or else the person in the LDAP directory, with this name and password.
    ///
    /// # Errors
    /// [`AccessDenied::Unauthenticated`] if either is wrong, and [`AccessDenied::LoginThrottled`] after too
    /// many wrong ones.
    pub(crate) async fn authenticate_password(
        &self,
        name: &str,
        password: &str,
        from: IpAddr,
    ) -> Result<Subject, LoginError> {
        if let Some(cached) = self.cached_result(name, password, from) {
            return Ok(cached?);
        }
        let verified = match self.directory_name(name) {
            Some(name) => Box::pin(self.verify_in_directory(&name, password, from)).await,
            None => self.verify_password(name, password, from).await.map(Subject::Local).map_err(Into::into),
        };
        match &verified {
            Ok(_) => self.0.monitor.login_succeeded(name, from),
            Err(LoginError::Denied(AccessDenied::ProviderUnavailable)) => {}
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
