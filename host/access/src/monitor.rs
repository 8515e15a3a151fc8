//! Reports failed logins, and the clients that would be refused if logins were required.

use super::AccessControl;
use super::failures::LoginFailures;
use super::passwords::MAX_PASSWORD_BYTES;
use muster_api::access::{AccessStatus, ClientAccess, LockedOutClient, LockoutReason};
use muster_base::tasks::TaskResult;
use muster_core::Millis;
use muster_core::access::audit::AuditActor;
use muster_core::access::{
    AccessRequirement, ConnectionReview, LOCKOUT_RETENTION, Lockout, LockoutEntry, LockoutTable,
    MissingPermission, Principal, ResourceKind,
};
use muster_core::base::text::truncate_chars;
use muster_raft::AuditContext;
use parking_lot::Mutex;
use std::hash::{BuildHasher, RandomState};
use std::net::IpAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

/// Maximum stored length of the user name of a failed login. No valid name is longer.
const MAX_NAME_CHARS: usize = 50;
/// Maximum number of clients that the status of one node lists.
const MAX_LISTED_CLIENTS: usize = 100;
/// Maximum number of passwords waiting for verification in the background.
/// Further ones are skipped; clients send them again.
const MAX_UNVERIFIED: usize = 64;
/// Number of slots in the filter that keeps repeated reports away from the table's lock.
const RECENT_SLOTS: u64 = 4_096;
/// Minimum interval between refreshes of a client's entry.
const REFRESH_INTERVAL: Millis = Millis::from_secs(10);
/// Interval at which failed logins are summarized and old entries expire.
const TICK_INTERVAL: Duration = Duration::from_secs(2);

/// A user name, a password and the address that sent them.
type UnverifiedLogin = (String, String, IpAddr);

pub(crate) struct LoginMonitor {
    started: Millis,
    lockouts: Mutex<LockoutTable>,
    recent: Box<[AtomicU64]>,
    hasher: RandomState,
    failures: Mutex<LoginFailures>,
    unverified: mpsc::Sender<UnverifiedLogin>,
    receiver: tokio::sync::Mutex<mpsc::Receiver<UnverifiedLogin>>,
}

/// Truncates a user name to [`MAX_NAME_CHARS`].
pub(crate) fn truncate_name(name: &str) -> &str {
    truncate_chars(name, MAX_NAME_CHARS)
}

impl LoginMonitor {
    pub(crate) fn new(now: Millis) -> Self {
        let (unverified, receiver) = mpsc::channel(MAX_UNVERIFIED);
        Self {
            started: now,
            lockouts: Mutex::default(),
            recent: (0..RECENT_SLOTS).map(|_| AtomicU64::new(0)).collect(),
            hasher: RandomState::new(),
            failures: Mutex::default(),
            unverified,
            receiver: receiver.into(),
        }
    }

    /// Records a client that would be locked out. Called for every request without credentials, so a repeated
    /// report costs one hash and no lock.
    pub(crate) fn report(&self, now: Millis, address: IpAddr, agent: &str, reason: &Lockout) {
        let client = self.hasher.hash_one((address, agent, reason));
        let stamp = client.wrapping_add(now.0 / REFRESH_INTERVAL.0);
        let slot = &self.recent[usize::try_from(client % RECENT_SLOTS).unwrap_or_default()];
        if slot.load(Ordering::Relaxed) != stamp {
            slot.store(stamp, Ordering::Relaxed);
            self.lockouts.lock().insert(now, address, agent, reason);
        }
    }

    pub(crate) fn login_failed(&self, now: Millis, name: &str, address: IpAddr) {
        let name = truncate_name(name);
        let address = address.to_canonical();
        self.failures.lock().add(name, address);
        self.lockouts.lock().insert(now, address, "", &Lockout::FailedLogin(name.into()));
    }

    pub(crate) fn login_succeeded(&self, name: &str, address: IpAddr) {
        self.lockouts.lock().login_succeeded(address.to_canonical(), name);
    }

    pub(crate) fn verify_later(&self, now: Millis, name: &str, password: &str, address: IpAddr) {
        if truncate_name(name) != name || password.len() > MAX_PASSWORD_BYTES {
            self.login_failed(now, name, address);
        } else if let Ok(slot) = self.unverified.try_reserve() {
            slot.send((name.to_owned(), password.to_owned(), address));
        }
    }
}

impl AccessControl {
    /// Verifies the passwords of requests that were served without verification, to detect wrong ones.
    pub(crate) async fn verify_in_background(self, stop: CancellationToken) -> TaskResult {
        let verify = async {
            let mut receiver = self.0.monitor.receiver.lock().await;
            while let Some((name, password, address)) = receiver.recv().await {
                // The result is recorded in the monitor.
                let _ = self.authenticate_password(&name, &password, address).await;
            }
        };
        stop.run_until_cancelled(verify).await;
        Ok(())
    }

    /// Periodically writes summaries of failed logins, and expires clients that were not seen recently.
    pub(crate) async fn summarize_failures(self, stop: CancellationToken) -> TaskResult {
        let inner = &*self.0;
        loop {
            let is_stopping = stop.run_until_cancelled(tokio::time::sleep(TICK_INTERVAL)).await.is_none();
            let now = inner.clock.now();
            inner.monitor.lockouts.lock().expire(now);
            let summary = {
                let mut failures = inner.monitor.failures.lock();
                (is_stopping || failures.is_due(now)).then(|| failures.take_summary(now)).flatten()
            };
            if let Some(summary) = summary {
                tracing::warn!(target: "muster::audit", summary, "logins failed");
                let audit_context = AuditContext::new(
                    AuditActor { name: Some("authentication".into()), from: "".into() },
                    inner.clock.date(),
                );
                if let Some(Err(error)) =
                    stop.run_until_cancelled(inner.store.audit_note(audit_context, &summary)).await
                {
                    tracing::warn!(%error, "failed to write failed logins to the audit log");
                }
            }
            if is_stopping {
                return Ok(());
            }
        }
    }

    /// Returns the `access` part of the node's status: the clients that are refused, or would be if logins
    /// were required. `review` is `None` if the connections could not be reviewed.
    pub fn status(&self, review: Option<&ConnectionReview>) -> AccessStatus {
        let monitor = &self.0.monitor;
        let now = self.0.clock.now();
        let mut table = monitor.lockouts.lock().clone();
        table.retain(|reason, _| !self.is_now_granted(reason));
        if let Some(review) = review {
            table.merge(&review.lockouts);
        }
        let entries = table.entries();
        AccessStatus {
            clients: if self.requires_client_login() { ClientAccess::Login } else { ClientAccess::Open },
            observed_seconds: now.since(monitor.started).min(LOCKOUT_RETENTION).0 / 1_000,
            locked_out: entries.iter().take(MAX_LISTED_CLIENTS).map(|entry| describe(entry, now)).collect(),
            locked_out_count: entries.len(),
            incomplete: table.is_incomplete(),
            unchecked_connections: review.map(|review| review.unchecked),
            has_administrator: Some(self.0.accounts.has_administrator()),
            providers: self.0.options.providers.status(self.failed_checks()),
        }
    }

    fn is_now_granted(&self, reason: &Lockout) -> bool {
        let Lockout::Forbidden(missing) = reason else { return false };
        let account = self.0.accounts.account(&missing.user, self.0.clock.date());
        let principal = Principal { account, ..Principal::default() };
        if missing.is_whole_kind {
            principal.satisfies(AccessRequirement::Permission(missing.action, missing.kind))
        } else {
            principal.allows(missing.action, &missing.resource())
        }
    }
}

fn describe_resource(missing: &MissingPermission) -> String {
    match (missing.is_whole_kind, missing.kind) {
        (false, _) => missing.resource().to_string(),
        (true, ResourceKind::Services) => "any service".into(),
        (true, _) => "any configuration".into(),
    }
}

fn describe(entry: &LockoutEntry, now: Millis) -> LockedOutClient {
    let (reason, user, missing) = match &entry.reason {
        Lockout::NoCredentials => (LockoutReason::NoCredentials, None, None),
        Lockout::InvalidToken => (LockoutReason::InvalidToken, None, None),
        Lockout::FailedLogin(user) => (LockoutReason::FailedLogin, Some(&**user), None),
        Lockout::LoginEnded(user) => (LockoutReason::LoginEnded, Some(&**user), None),
        Lockout::Forbidden(missing) => (LockoutReason::NoPermission, Some(&*missing.user), Some(missing)),
    };
    LockedOutClient {
        address: entry.address,
        agent: entry.agent.to_string(),
        seconds_ago: now.since(entry.seen).0 / 1_000,
        reason,
        user: user.map(Into::into),
        action: missing.map(|missing| missing.action.as_str().into()),
        resource: missing.map(|missing| describe_resource(missing)),
    }
}
