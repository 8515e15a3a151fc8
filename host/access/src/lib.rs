//! Who may do what on this cluster: users with roles, keys of machines, and what they log in with.
//!
//! Everything that lasts is in rows of the Raft group, so that a login counts on every member, and ends on all of them at once. A
//! password is verified once and then remembered by a keyed digest, for as long as this process runs.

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

/// The user that the first administrator is unless it is said otherwise. Source: Nacos `AuthConstants.DEFAULT_USER`.
pub const FIRST: &str = "nacos";

/// What the settings say of it.
#[derive(Clone, Debug)]
pub struct Options {
    /// whether clients have to log in
    pub clients_log_in: bool,
    /// whether everybody may administer until there is an administrator, from wherever he calls
    pub open_administration: bool,
    /// how long a login lasts. Source: Nacos `nacos.core.auth.plugin.nacos.token.expire.seconds`
    pub token_life: Duration,
    /// the password of a first administrator who is to be there from the start
    pub first_password: Option<Secret>,
    /// where the files are that only the user of the node can read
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

/// See the module. Clones are handles to the same.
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
    /// what the command line signs with, on this machine
    command_line: ring::hmac::Key,
    /// the requests of gRPC, with the rights that they need
    requests: OnceLock<Vec<(&'static str, Right)>>,
}

impl Access {
    /// Returns the recent logins, which members share with each other.
    pub fn renewals(&self) -> &Renewals {
        &self.0.renewals
    }

    /// Says which right each request of gRPC needs, for people to read.
    pub fn tell_of(&self, requests: impl Iterator<Item = (&'static str, Right)>) {
        self.0.requests.get_or_init(|| requests.collect());
    }
}

impl std::fmt::Debug for Access {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Access").finish_non_exhaustive()
    }
}
