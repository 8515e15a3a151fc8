//! Replicated changes to users, roles and API keys, and initialization of the group's access control state.

use super::directory_logins::DirectoryLogins;
use super::identities::IdentityCache;
use super::monitor::LoginMonitor;
use super::nacos_tokens::changed_password_epoch;
use super::passwords::{MAX_PASSWORD_BYTES, PasswordError};
use super::renewals::{Renewal, Renewals, identity_epoch};
use super::subject::Subject;
use super::unwritten_logins::UnwrittenLogins;
use super::{
    AccessControl, AccessControlInner, AccessOptions, AccountIndex, DEFAULT_ADMIN, LoginThrottle,
    PasswordVerifier, files, tokens,
};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use muster_api::reasons::{ErrorReason, HasReason};
use muster_base::clock::Clock;
use muster_base::tasks::{TaskResult, Tasks};
use muster_core::access::audit::AuditActor;
use muster_core::access::{
    ADMINISTRATOR, AccessCommand, ApiKey, AuthPolicy, InvalidPermission, MAX_GROUP_CHARS, Permission,
    Provider, RedactedString, User,
};
use muster_core::persist::Command;
use muster_core::persist::outcome::{
    AssignRoleOutcome, CommandOutcome, CreateAdminOutcome, CreateOutcome, UpdateOutcome,
};
use muster_raft::{AuditContext, JoinState, ProposeError, Store};
use std::collections::BTreeSet;
use std::io;
use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// Maximum length of a user, role or key name. Source: Nacos, columns of `users` and `roles`.
const MAX_NAME_CHARS: usize = 50;
/// Interval between initialization attempts.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);
/// Maximum time that startup waits for a group that this node bootstraps.
const BOOTSTRAP_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum time by which a token outlives its reported lifetime.
const MAX_RENEWAL_MARGIN_SECONDS: u64 = 30;

/// Error from changing a user, role or API key.
#[derive(Debug, thiserror::Error)]
pub enum AccessError {
    /// The named field is blank.
    #[error("{0} is blank")]
    Blank(&'static str),
    /// The name is too long or has a forbidden character.
    #[error("a name must have at most {MAX_NAME_CHARS} characters and no spaces, commas or colons")]
    InvalidName,
    /// The name of a provider's group is invalid.
    #[error(
        "a group's name must have 1 to {MAX_GROUP_CHARS} characters, no control characters, and no spaces at \
         its ends"
    )]
    InvalidGroup,
    /// The password is invalid.
    #[error(transparent)]
    Password(#[from] PasswordError),
    /// The permission is invalid.
    #[error(transparent)]
    Permission(#[from] InvalidPermission),
    /// The user to create exists.
    #[error("user '{0}' already exist!")]
    UserExists(String),
    /// The user to change does not exist.
    #[error("user {0} not exist!")]
    UserNotFound(String),
    /// The user who is to get a role does not exist.
    #[error("user '{0}' not found!")]
    AssigneeNotFound(String),
    /// The role does not exist.
    #[error("role {0} not found!")]
    RoleNotFound(String),
    /// The user or group has the role to assign.
    #[error("user '{user}' already bound to the role '{role}'!")]
    RoleAssigned {
        /// The user or group.
        user: String,
        /// The role.
        role: String,
    },
    /// The API key to create exists.
    #[error("API key {0} already exists")]
    KeyExists(String),
    /// The API key to delete does not exist.
    #[error("API key {0} not found")]
    KeyNotFound(String),
    /// The change conflicts with the stored state in another way.
    #[error("{0}")]
    Rejected(String),
    /// The change could not be committed.
    #[error(transparent)]
    Propose(#[from] ProposeError),
}

impl HasReason for AccessError {
    fn reason(&self) -> Option<ErrorReason> {
        Some(match self {
            Self::Blank(field) => ErrorReason::ParameterMissing { parameter: (*field).into() },
            Self::InvalidName => ErrorReason::InvalidAccountName { max: MAX_NAME_CHARS },
            Self::Password(PasswordError::Blank) => ErrorReason::PasswordBlank,
            Self::Password(PasswordError::TooLong) => {
                ErrorReason::PasswordTooLong { max: MAX_PASSWORD_BYTES }
            }
            Self::Password(PasswordError::WellKnown) => ErrorReason::PasswordWellKnown,
            Self::UserExists(user) => ErrorReason::UserExists { user: user.clone() },
            Self::UserNotFound(user) | Self::AssigneeNotFound(user) => {
                ErrorReason::UserNotFound { user: user.clone() }
            }
            Self::RoleNotFound(role) => ErrorReason::RoleNotFound { role: role.clone() },
            Self::RoleAssigned { user, role } => {
                ErrorReason::RoleAssigned { user: user.clone(), role: role.clone() }
            }
            Self::KeyExists(name) => ErrorReason::ApiKeyExists { name: name.clone() },
            Self::KeyNotFound(name) => ErrorReason::ApiKeyNotFound { name: name.clone() },
            Self::Propose(error) => error.kind().reason()?,
            Self::InvalidGroup
            | Self::Password(PasswordError::Hash)
            | Self::Permission(_)
            | Self::Rejected(_) => return None,
        })
    }
}

/// Parameters of a new API key.
#[derive(Clone, Debug)]
pub struct NewApiKey {
    /// Name of the key.
    pub name: String,
    /// Permissions granted to the key.
    pub permissions: BTreeSet<Permission>,
    /// Expiry time since the Unix epoch; `None` for no expiry.
    pub expires_at: Option<muster_core::Millis>,
    /// The account that creates it.
    pub creator: Option<Box<str>>,
}

pub(crate) fn validate_name(name: &str, field: &'static str) -> Result<String, AccessError> {
    let name = name.trim();
    if name.is_empty() {
        return Err(AccessError::Blank(field));
    }
    let is_forbidden = |c: char| c.is_whitespace() || c.is_control() || matches!(c, ':' | ',');
    if name.chars().count() > MAX_NAME_CHARS || name.chars().any(is_forbidden) {
        return Err(AccessError::InvalidName);
    }
    Ok(name.to_owned())
}

impl AccessControl {
    /// Creates the handle and writes the CLI key file. `accounts` must observe `store`.
    ///
    /// # Errors
    /// Fails if the file cannot be written.
    pub fn new(
        accounts: Arc<AccountIndex>,
        store: Store,
        clock: Clock,
        options: AccessOptions,
    ) -> io::Result<Self> {
        let cli_key = files::create_cli_key(&options.directory)?;
        let passwords = PasswordVerifier::new();
        let throttle = LoginThrottle::new();
        let tokens = tokens::TokenCache::new();
        let grpc_requests = OnceLock::new();
        Ok(Self(Arc::new(AccessControlInner {
            monitor: LoginMonitor::new(clock.now()),
            renewals: Renewals::new(),
            identities: IdentityCache::new(),
            directory_logins: DirectoryLogins::new(),
            unwritten_logins: UnwrittenLogins::new(),
            accounts,
            store,
            clock,
            options,
            passwords,
            throttle,
            tokens,
            started_with_data: AtomicBool::new(false),
            cli_key,
            grpc_requests,
        })))
    }

    /// Spawns the task that initializes the group's access control and maintains the bootstrap token file.
    /// `is_new` means that the node started without data.
    pub fn start(&self, tasks: &Tasks, is_new: bool) {
        self.0.started_with_data.store(!is_new, Ordering::Release);
        let access = self.clone();
        tasks.spawn("access", move |stop| access.maintain(is_new, stop));
        let access = self.clone();
        tasks.spawn("login-failures", |stop| access.summarize_failures(stop));
        let access = self.clone();
        tasks.spawn("password-checks", |stop| access.verify_in_background(stop));
        let access = self.clone();
        tasks.spawn("known-logins", |stop| access.write_logins(stop));
        let access = self.clone();
        tasks.spawn("open-logins", |stop| access.check_open_logins(stop));
        let access = self.clone();
        tasks.spawn("oidc-logins", |stop| access.check_oidc_logins(stop));
        let access = self.clone();
        let providers = self.0.options.providers.clone();
        tasks.spawn("identity-providers", |stop| providers.watch(move || access.short_group_names(), stop));
    }

    /// Returns the identity providers.
    pub fn providers(&self) -> &crate::providers::Providers {
        &self.0.options.providers
    }

    /// If this node bootstraps the group, waits until the policy is stored and the configured administrator
    /// can log in.
    pub async fn wait_initialized(&self) {
        let inner = &*self.0;
        if inner.store.bootstrapped_group() {
            let is_initialized = || {
                inner.accounts.policy().is_some()
                    && (inner.options.bootstrap_password.is_none() || inner.accounts.has_administrator())
            };
            let initialized = async {
                while !is_initialized() {
                    tokio::time::sleep(Duration::from_millis(5)).await;
                }
            };
            // A missing quorum is reported elsewhere.
            let _ = tokio::time::timeout(BOOTSTRAP_TIMEOUT, initialized).await;
        }
    }

    async fn maintain(self, is_new: bool, stop: CancellationToken) -> TaskResult {
        let mut is_announced = false;
        let mut is_upgrade = false;
        loop {
            let inner = &*self.0;
            let is_caught_up = matches!(*inner.store.join_state().borrow(), JoinState::CaughtUp);
            let is_uninitialized = inner.accounts.policy().is_none() || inner.accounts.token_key().is_none();
            if is_caught_up && is_uninitialized && (inner.store.bootstrapped_group() || is_upgrade) {
                self.initialize().await;
            }
            if !is_uninitialized {
                self.maintain_bootstrap(&mut is_announced).await;
            }
            let delay = if is_caught_up { RETRY_INTERVAL } else { Duration::from_millis(50) };
            tokio::select! {
                () = inner.accounts.updated.notified() => {}
                () = tokio::time::sleep(delay) => is_upgrade = is_caught_up && !is_new,
                () = stop.cancelled() => return Ok(()),
            }
        }
    }

    /// Stores the token secret and the policy. Idempotent, so several members may call it.
    async fn initialize(&self) {
        let token_secret = RedactedString(STANDARD.encode(rand::random::<[u8; 32]>()));
        let policy = AuthPolicy { login_required: self.0.store.bootstrapped_group() };
        if let Err(error) = self.propose::<()>(AccessCommand::Initialize { token_secret, policy }).await {
            tracing::debug!(%error, "failed to initialize access control; logins are not possible yet");
        }
    }

    /// Creates the configured first administrator, or keeps the bootstrap token file until an administrator
    /// exists.
    async fn maintain_bootstrap(&self, is_announced: &mut bool) {
        let inner = &*self.0;
        let path = inner.options.directory.join(files::BOOTSTRAP_TOKEN_FILE);
        if inner.accounts.has_administrator() {
            if let Err(error) = std::fs::remove_file(&path)
                && error.kind() != io::ErrorKind::NotFound
            {
                tracing::warn!(
                    %error,
                    path = %path.display(),
                    "failed to remove the obsolete bootstrap token file"
                );
            }
            return;
        }
        if let Some(password) = &inner.options.bootstrap_password {
            let actor = AuditActor { name: Some("settings".into()), from: "".into() };
            match self.bootstrap_admin(DEFAULT_ADMIN, password.reveal(), actor).await {
                Ok(()) => {
                    tracing::info!(
                        user = DEFAULT_ADMIN,
                        "created the first administrator with the configured password"
                    )
                }
                // Every member tries, and all but one lose.
                // The winner's write is applied before the refusal returns.
                Err(_) if inner.accounts.has_administrator() => {}
                Err(error) => tracing::warn!(%error, "failed to create the first administrator"),
            }
            return;
        }
        if std::mem::replace(is_announced, true) {
            return;
        }
        let Some(token_key) = inner.accounts.token_key() else { return };
        match files::write(
            &inner.options.directory,
            files::BOOTSTRAP_TOKEN_FILE,
            &files::bootstrap_token(&token_key),
        ) {
            Ok(path) => tracing::info!(
                token = %std::path::absolute(&path).unwrap_or(path).display(),
                "no administrator exists yet: run `muster access bootstrap` on this machine, or use \
                 the token in this file from another"
            ),
            Err(error) => {
                tracing::warn!(%error, path = %path.display(), "failed to write the bootstrap token file")
            }
        }
        if self.is_admin_open() {
            tracing::warn!(
                "anyone who can reach this node can administer the cluster: create an administrator \
                 with `muster access bootstrap`"
            );
        }
    }

    /// Returns whether `text` is the cluster's bootstrap token.
    pub fn is_bootstrap_token(&self, text: &str) -> bool {
        let expected = self.0.accounts.token_key().map(|token_key| files::bootstrap_token(&token_key));
        expected.is_some_and(|expected| {
            ring::digest::digest(&ring::digest::SHA256, expected.as_bytes()).as_ref()
                == ring::digest::digest(&ring::digest::SHA256, text.trim().as_bytes()).as_ref()
        })
    }

    /// Issues a token for an authenticated user, and returns it with the seconds after which to renew it.
    /// That is slightly less than its lifetime, because the C++ SDK renews only once the reported time has
    /// passed.
    ///
    /// # Errors
    /// Fails while the group cannot commit the token secret.
    pub(crate) async fn issue_token(
        &self,
        user: &Subject,
        address: IpAddr,
    ) -> Result<(String, u64), AccessError> {
        let (token_key, claims) = self.new_claims(user).await?;
        if self.requires_client_login() {
            let expires = muster_core::Millis(claims.exp.saturating_mul(1_000));
            let renewal = Renewal { user: claims.sub.clone(), epoch: claims.epoch, address, expires };
            self.0.renewals.record_issued(renewal);
        }
        let lifetime = claims.exp - claims.iat;
        Ok((tokens::issue(&token_key, &claims), lifetime - (lifetime / 4).min(MAX_RENEWAL_MARGIN_SECONDS)))
    }

    /// Returns the signing key, and the claims of a new token.
    pub(crate) async fn new_claims(
        &self,
        user: &Subject,
    ) -> Result<(Arc<ring::hmac::Key>, tokens::Claims), AccessError> {
        let inner = &*self.0;
        let token_key = self.signing_key().await?;
        let iat = inner.clock.date().0 / 1_000;
        let sub = user.account().name.to_string();
        let exp = iat + inner.options.token_ttl.as_secs();
        let (epoch, identity) = match user {
            Subject::Local(entry) => (entry.user.epoch, None),
            Subject::External(identity, _) => (identity_epoch(identity), Some(identity.clone())),
        };
        Ok((token_key, tokens::Claims { sub, exp, iat, epoch, sid: None, identity }))
    }

    /// Returns the key that signs tokens, which is created if the group has none yet.
    pub(crate) async fn signing_key(&self) -> Result<Arc<ring::hmac::Key>, AccessError> {
        if self.0.accounts.token_key().is_none() {
            self.initialize().await;
        }
        Ok(self.0.accounts.token_key().ok_or(ProposeError::NoLeader)?)
    }

    pub(crate) async fn propose<O: CommandOutcome>(&self, command: AccessCommand) -> Result<O, AccessError> {
        Ok(self.0.store.execute(Command::Access(Box::new(command))).await?)
    }

    async fn new_user(
        &self,
        name: &str,
        password: &str,
        roles: BTreeSet<String>,
    ) -> Result<User, AccessError> {
        let password = RedactedString(self.0.passwords.hash(name, password).await?);
        Ok(User { password, epoch: rand::random(), roles, created: self.0.clock.date() })
    }

    /// Creates the first administrator on behalf of `actor`.
    ///
    /// # Errors
    /// Fails if an administrator already exists; see also [`AccessError`].
    pub async fn bootstrap_admin(
        &self,
        name: &str,
        password: &str,
        actor: AuditActor,
    ) -> Result<(), AccessError> {
        let name = validate_name(name, "username")?;
        let user = self.new_user(&name, password, [ADMINISTRATOR.to_owned()].into()).await?;
        let create = self.propose(AccessCommand::CreateUser { name: name.clone(), user });
        match AuditContext::new(actor, self.0.clock.date()).scope(create).await? {
            CreateAdminOutcome::Exists => Err(AccessError::UserExists(name)),
            CreateAdminOutcome::Forbidden => {
                Err(AccessError::Rejected("have admin user cannot use it".into()))
            }
            CreateAdminOutcome::Done => Ok(()),
        }
    }

    /// Creates a user without roles.
    ///
    /// # Errors
    /// [`AccessError`]
    pub async fn create_user(&self, name: &str, password: &str) -> Result<(), AccessError> {
        let name = validate_name(name, "username")?;
        let user = self.new_user(&name, password, BTreeSet::new()).await?;
        match self.propose(AccessCommand::CreateUser { name: name.clone(), user }).await? {
            CreateOutcome::Exists => Err(AccessError::UserExists(name)),
            CreateOutcome::Done => Ok(()),
        }
    }

    /// Sets a user's password, which revokes the user's tokens. Returns `false`, and changes nothing, if the
    /// user has this password already: provisioning scripts set it on every run.
    ///
    /// # Errors
    /// See [`AccessError`].
    pub async fn set_password(&self, name: &str, password: &str) -> Result<bool, AccessError> {
        if Provider::of_account(name).or(Provider::of_group(name)).is_some() {
            return Err(AccessError::Rejected(format!(
                "{name} belongs to an identity provider, and has no password in Muster"
            )));
        }
        // Another member may just have changed it. A write waits for an election by itself.
        let caught_up = self.0.store.read_barrier().await;
        if let Some(entry) = self.0.accounts.user(name)
            && self.0.passwords.matches(password, &entry.user.password.0).await
        {
            caught_up?;
            return Ok(false);
        }
        let password = RedactedString(self.0.passwords.hash(name, password).await?);
        let command =
            AccessCommand::SetPassword { name: name.to_owned(), password, epoch: changed_password_epoch() };
        match self.propose(command).await? {
            UpdateOutcome::Missing => Err(AccessError::UserNotFound(name.into())),
            UpdateOutcome::Done => Ok(true),
        }
    }

    /// Assigns a role to a user, or to a provider's group.
    ///
    /// # Errors
    /// See [`AccessError`].
    pub async fn assign_role(&self, role: &str, user: &str) -> Result<(), AccessError> {
        let role = validate_name(role, "role")?;
        if let Some((provider, _)) = Provider::of_account(user) {
            let provider = provider.as_str();
            return Err(AccessError::Rejected(format!(
                "{user} cannot have a role: assign it to a group, as {provider}-group:NAME"
            )));
        }
        let command = match Provider::of_group(user) {
            None => AccessCommand::AssignRole { role: role.clone(), user: user.to_owned() },
            Some((provider, name)) => {
                let group = provider.group(name).ok_or(AccessError::InvalidGroup)?;
                AccessCommand::AssignGroupRole { role: role.clone(), group, at: self.0.clock.date() }
            }
        };
        match self.propose(command).await? {
            AssignRoleOutcome::Missing => Err(AccessError::AssigneeNotFound(user.into())),
            AssignRoleOutcome::Exists => Err(AccessError::RoleAssigned { user: user.into(), role }),
            AssignRoleOutcome::Done => Ok(()),
        }
    }

    /// Creates an API key and returns it. Only its digest is stored.
    ///
    /// # Errors
    /// See [`AccessError`].
    pub async fn create_key(&self, new: NewApiKey) -> Result<String, AccessError> {
        let NewApiKey { name, permissions, expires_at, creator } = new;
        let name = validate_name(&name, "name")?;
        permissions.iter().try_for_each(Permission::check_grantable)?;
        let (text, digest) = files::generate_api_key();
        let key = ApiKey { digest, permissions, expires_at, creator, created: self.0.clock.date() };
        match self.propose(AccessCommand::CreateKey { name: name.clone(), key }).await? {
            CreateOutcome::Exists => Err(AccessError::KeyExists(name)),
            CreateOutcome::Done => Ok(text),
        }
    }

    /// Deletes an API key.
    ///
    /// # Errors
    /// See [`AccessError`].
    pub async fn delete_key(&self, name: &str) -> Result<(), AccessError> {
        if name.starts_with(muster_core::access::REVOCATION_PREFIX) {
            return Err(AccessError::InvalidName);
        }
        match self.propose(AccessCommand::DeleteKey { name: name.to_owned() }).await? {
            UpdateOutcome::Missing => Err(AccessError::KeyNotFound(name.to_owned())),
            UpdateOutcome::Done => Ok(()),
        }
    }
}
