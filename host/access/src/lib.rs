//! Authentication and authorization: users, roles, API keys and login tokens.
//!
//! All durable state is replicated through Raft, so a login is valid on every member and is revoked on all of
//! them at once. A password is verified once and then cached as a keyed digest for the lifetime of the
//! process.
//! People from an identity provider have no stored account: their tokens name their groups, which have roles.

mod accounts;
pub mod audit_object;
mod authenticate;
mod authenticator;
mod directory_checks;
mod directory_logins;
mod failures;
pub mod files;
pub mod http;
mod identities;
pub mod key_backup;
mod key_expiry;
mod known_logins;
mod migration;
mod monitor;
mod nacos_tokens;
mod oidc_checks;
mod passwords;
pub mod providers;
mod renewals;
mod role_changes;
mod sessions;
mod subject;
mod throttle;
mod tokens;
mod unwritten_logins;
mod users;

pub use accounts::AccountIndex;
pub use nacos_tokens::{NacosTokenError, NacosTokens};
pub use passwords::{MAX_PASSWORD_BYTES, PasswordError, check as check_password};
pub use renewals::{Renewal, Renewals};
pub use users::{AccessError, NewApiKey};

use muster_base::clock::Clock;
use muster_base::secret::Secret;
use muster_core::access::AccessRequirement;
use muster_raft::Store;
use passwords::PasswordVerifier;
use std::path::PathBuf;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use throttle::LoginThrottle;

/// Default name of the first administrator. Source: Nacos `AuthConstants.DEFAULT_USER`.
pub const DEFAULT_ADMIN: &str = "nacos";

/// Access control settings.
#[derive(Clone, Debug)]
pub struct AccessOptions {
    /// Whether clients must authenticate.
    pub require_client_login: bool,
    /// Whether they need not only because the node listens on loopback.
    pub is_open_by_default: bool,
    /// Whether anonymous remote callers may administer the cluster until an administrator exists.
    pub open_administration: bool,
    /// Lifetime of a login token. Source: Nacos `nacos.core.auth.plugin.nacos.token.expire.seconds`.
    pub token_ttl: Duration,
    /// If set, the first administrator is created at startup with this password.
    pub bootstrap_password: Option<Secret>,
    /// If set, tokens that Nacos issued are accepted too.
    pub nacos_tokens: Option<NacosTokens>,
    /// Directory of the credential files.
    pub directory: PathBuf,
    /// Tells browsers which cluster they log in to.
    pub cluster: Option<muster_api::access::ClusterLabel>,
    /// The OIDC provider and the LDAP directory, if any.
    pub providers: providers::Providers,
}

impl Default for AccessOptions {
    fn default() -> Self {
        Self {
            require_client_login: false,
            is_open_by_default: false,
            open_administration: false,
            token_ttl: Duration::from_secs(18_000),
            bootstrap_password: None,
            nacos_tokens: None,
            directory: PathBuf::new(),
            cluster: None,
            providers: providers::Providers::default(),
        }
    }
}

/// Shared handle to the node's access control.
#[derive(Clone)]
pub struct AccessControl(Arc<AccessControlInner>);

struct AccessControlInner {
    accounts: Arc<AccountIndex>,
    store: Store,
    clock: Clock,
    options: AccessOptions,
    passwords: PasswordVerifier,
    throttle: LoginThrottle,
    monitor: monitor::LoginMonitor,
    renewals: Renewals,
    tokens: tokens::TokenCache,
    identities: identities::IdentityCache,
    directory_logins: directory_logins::DirectoryLogins,
    unwritten_logins: unwritten_logins::UnwrittenLogins,
    /// Whether the node started with data, which an earlier release may have written.
    started_with_data: AtomicBool,
    /// Key with which the local CLI signs requests.
    cli_key: ring::hmac::Key,
    /// The gRPC request types and the permissions they require.
    grpc_requests: OnceLock<Vec<(&'static str, AccessRequirement)>>,
}

impl AccessControl {
    /// Returns the recent logins, which members share with each other.
    pub fn renewals(&self) -> &Renewals {
        &self.0.renewals
    }

    /// Returns whether a user or a provider's group has the role `name`.
    pub fn is_role_assigned(&self, name: &str) -> bool {
        self.0.accounts.is_role_assigned(name)
    }

    /// Returns whether the user or API key `name` no longer exists. That is not known of a provider's users.
    pub fn is_removed(&self, name: &str) -> bool {
        name != authenticator::CLI_ACCOUNT
            && muster_core::access::Provider::of_account(name).is_none()
            && self.0.accounts.account(name, self.0.clock.date()).is_none()
    }

    /// Records the permission that each gRPC request requires, for display.
    pub fn set_grpc_requests(&self, grpc_requests: impl Iterator<Item = (&'static str, AccessRequirement)>) {
        self.0.grpc_requests.get_or_init(|| grpc_requests.collect());
    }
}

impl std::fmt::Debug for AccessControl {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("AccessControl").finish_non_exhaustive()
    }
}
