//! Authentication and authorization: users, roles, API keys and login tokens.
//!
//! All durable state is replicated through Raft, so a login is valid on every member and is revoked on all of
//! them at once. A password is verified once and then cached as a keyed digest for the lifetime of the
//! process.

mod authenticate;
mod failures;
pub mod files;
mod guard;
mod guesses;
pub mod http;
mod known;
mod monitor;
mod passwords;
mod renewals;
mod tokens;
mod users;

pub use known::Known;
pub use passwords::{LONGEST, PasswordError, check as check_password};
pub use renewals::{Renewal, Renewals};
pub use users::{AccessError, NewKey};

use guesses::Guesses;
use muster_base::clock::Clock;
use muster_base::secret::Secret;
use muster_core::access::Right;
use muster_raft::Store;
use passwords::Passwords;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// Default name of the first administrator. Source: Nacos `AuthConstants.DEFAULT_USER`.
pub const FIRST: &str = "nacos";

/// Access control settings.
#[derive(Clone, Debug)]
pub struct Options {
    /// Whether clients must authenticate.
    pub clients_log_in: bool,
    /// Whether anonymous remote callers may administer the cluster until an administrator exists.
    pub open_administration: bool,
    /// Lifetime of a login token. Source: Nacos `nacos.core.auth.plugin.nacos.token.expire.seconds`.
    pub token_life: Duration,
    /// If set, the first administrator is created at startup with this password.
    pub first_password: Option<Secret>,
    /// Directory of the credential files.
    pub folder: PathBuf,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            clients_log_in: false,
            open_administration: false,
            token_life: Duration::from_secs(18_000),
            first_password: None,
            folder: PathBuf::new(),
        }
    }
}

/// Shared handle to the node's access control.
#[derive(Clone)]
pub struct Access(Arc<Inner>);

struct Inner {
    known: Arc<Known>,
    store: Store,
    clock: Clock,
    options: Options,
    passwords: Passwords,
    guesses: Guesses,
    monitor: monitor::Monitor,
    renewals: Renewals,
    tokens: tokens::TokenCache,
    /// Key with which the local CLI signs requests.
    command_line: ring::hmac::Key,
    /// The gRPC request types and the permissions they require.
    requests: OnceLock<Vec<(&'static str, Right)>>,
}

impl Access {
    /// Returns the recent logins, which members share with each other.
    pub fn renewals(&self) -> &Renewals {
        &self.0.renewals
    }

    /// Records the permission that each gRPC request requires, for display.
    pub fn tell_of(&self, requests: impl Iterator<Item = (&'static str, Right)>) {
        self.0.requests.get_or_init(|| requests.collect());
    }
}

impl std::fmt::Debug for Access {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("AccessControl").finish_non_exhaustive()
    }
}
