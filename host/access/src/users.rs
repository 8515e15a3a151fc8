//! Replicated changes to users, roles and API keys, and initialization of the group's access control state.

use super::known::KnownUser;
use super::monitor::Monitor;
use super::passwords::PasswordError;
use super::renewals::{Renewal, Renewals};
use super::{Access, FIRST, Guesses, Inner, Known, Options, Passwords, files, tokens};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use muster_base::clock::Clock;
use muster_base::tasks::{TaskResult, Tasks};
use muster_core::access::{ADMINISTRATOR, Act, Hidden, MachineKey, NoPermission, Permission, Policy, User};
use muster_core::audit::By;
use muster_core::persist::Command;
use muster_core::persist::outcome::{
    AssignRoleOutcome, CommandOutcome, CreateAdminOutcome, CreateOutcome, DeleteUserOutcome,
    UnassignRoleOutcome, UpdateOutcome,
};
use muster_raft::{Behalf, ProposeError, Standing, Store};
use std::collections::BTreeSet;
use std::io;
use std::net::IpAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// Maximum length of a user, role or key name. Source: Nacos, columns of `users` and `roles`.
const LONGEST_NAME: usize = 50;
/// Interval between initialization attempts.
const AGAIN: Duration = Duration::from_secs(5);
/// Maximum time that startup waits for a group that this node bootstraps.
const FOUNDED_MOST: Duration = Duration::from_secs(5);

/// Error from changing a user, role or API key.
#[derive(Debug, thiserror::Error)]
pub enum AccessError {
    /// The named field is blank.
    #[error("{0} is blank")]
    Blank(&'static str),
    /// The name is too long or has a forbidden character.
    #[error("a name must have at most {LONGEST_NAME} characters and no spaces, commas or colons")]
    Name,
    /// The password is invalid.
    #[error(transparent)]
    Password(#[from] PasswordError),
    /// The permission is invalid.
    #[error(transparent)]
    Permission(#[from] NoPermission),
    /// The change conflicts with the stored state.
    #[error("{0}")]
    Refused(String),
    /// The change could not be committed.
    #[error(transparent)]
    Propose(#[from] ProposeError),
}

/// Parameters of a new API key.
#[derive(Clone, Debug)]
pub struct NewKey {
    /// Name of the key.
    pub name: String,
    /// Permissions granted to the key.
    pub permissions: BTreeSet<Permission>,
    /// Expiry time since the Unix epoch; `None` for no expiry.
    pub until: Option<muster_core::Millis>,
}

fn named(name: &str, what: &'static str) -> Result<String, AccessError> {
    let name = name.trim();
    if name.is_empty() {
        return Err(AccessError::Blank(what));
    }
    let is_odd = |c: char| c.is_whitespace() || c.is_control() || matches!(c, ':' | ',');
    if name.chars().count() > LONGEST_NAME || name.chars().any(is_odd) {
        return Err(AccessError::Name);
    }
    Ok(name.to_owned())
}

impl Access {
    /// Creates the handle and writes the CLI key file. `accounts` must observe `store`.
    ///
    /// # Errors
    /// Fails if the file cannot be written.
    pub fn new(known: Arc<Known>, store: Store, clock: Clock, options: Options) -> io::Result<Self> {
        let command_line = files::begin(&options.folder)?;
        let (passwords, guesses, tokens) = (Passwords::new(), Guesses::new(), tokens::TokenCache::new());
        let requests = OnceLock::new();
        Ok(Self(Arc::new(Inner {
            monitor: Monitor::new(clock.now()),
            renewals: Renewals::new(),
            known,
            store,
            clock,
            options,
            passwords,
            guesses,
            tokens,
            command_line,
            requests,
        })))
    }

    /// Spawns the task that initializes the group's access control and maintains the bootstrap token file.
    /// `is_new` means that the node started without data.
    pub fn start(&self, tasks: &Tasks, is_new: bool) {
        let access = self.clone();
        tasks.spawn("access", move |stop| access.keep(is_new, stop));
        let access = self.clone();
        tasks.spawn("login-failures", |stop| access.summarize_failures(stop));
        let access = self.clone();
        tasks.spawn("password-checks", |stop| access.verify_in_background(stop));
    }

    /// If this node bootstraps the group, waits until the policy is stored and the configured administrator
    /// can log in.
    pub async fn settled(&self) {
        let own = &*self.0;
        if own.store.is_founder() {
            let is_settled = || {
                own.known.policy().is_some()
                    && (own.options.first_password.is_none() || own.known.is_administrated())
            };
            let known = async {
                while !is_settled() {
                    tokio::time::sleep(Duration::from_millis(5)).await;
                }
            };
            // A missing quorum is reported elsewhere.
            let _ = tokio::time::timeout(FOUNDED_MOST, known).await;
        }
    }

    async fn keep(self, is_new: bool, stop: CancellationToken) -> TaskResult {
        let (mut is_told, mut is_upgrade) = (false, false);
        loop {
            let own = &*self.0;
            let is_current = matches!(*own.store.standing().borrow(), Standing::Current);
            let lacks = own.known.policy().is_none() || own.known.tokens().is_none();
            if is_current && lacks && (own.store.is_founder() || is_upgrade) {
                self.begin().await;
            }
            if !lacks {
                self.look_after_first(&mut is_told).await;
            }
            let again = if is_current { AGAIN } else { Duration::from_millis(50) };
            tokio::select! {
                () = own.known.turned.notified() => {}
                () = tokio::time::sleep(again) => is_upgrade = is_current && !is_new,
                () = stop.cancelled() => return Ok(()),
            }
        }
    }

    /// Stores the token secret and the policy. Idempotent, so several members may call it.
    async fn begin(&self) {
        let tokens = Hidden(STANDARD.encode(rand::random::<[u8; 32]>()));
        let policy = Policy { login: self.0.store.is_founder() };
        if let Err(error) = self.act::<()>(Act::Begin { tokens, policy }).await {
            tracing::debug!(%error, "failed to initialize access control; logins are not possible yet");
        }
    }

    /// Creates the configured first administrator, or keeps the bootstrap token file until an administrator
    /// exists.
    async fn look_after_first(&self, is_told: &mut bool) {
        let own = &*self.0;
        let path = own.options.folder.join(files::FIRST);
        if own.known.is_administrated() {
            if let Err(error) = std::fs::remove_file(&path)
                && error.kind() != io::ErrorKind::NotFound
            {
                tracing::warn!(%error, path = %path.display(), "failed to remove the obsolete bootstrap token file");
            }
            return;
        }
        if let Some(password) = &own.options.first_password {
            let by = By { name: Some("settings".into()), from: "".into() };
            match self.create_first(FIRST, password.reveal(), by).await {
                Ok(()) => {
                    tracing::info!(user = FIRST, "created the first administrator with the configured password")
                }
                Err(error) => tracing::warn!(%error, "failed to create the first administrator"),
            }
            return;
        }
        if std::mem::replace(is_told, true) {
            return;
        }
        let Some(tokens) = own.known.tokens() else { return };
        match files::write(&own.options.folder, files::FIRST, &files::first(&tokens)) {
            Ok(path) => tracing::info!(
                token = %std::path::absolute(&path).unwrap_or(path).display(),
                "no administrator exists yet: run `muster access bootstrap` on this machine, or use \
                 the token in this file from another"
            ),
            Err(error) => tracing::warn!(%error, path = %path.display(), "failed to write the bootstrap token file"),
        }
        if self.is_open() {
            tracing::warn!(
                "anyone who can reach this node can administer the cluster: create an administrator \
                 with `muster access bootstrap`"
            );
        }
    }

    /// Returns whether `text` is the cluster's bootstrap token.
    pub fn is_first_token(&self, text: &str) -> bool {
        let own = self.0.known.tokens().map(|tokens| files::first(&tokens));
        own.is_some_and(|own| {
            ring::digest::digest(&ring::digest::SHA256, own.as_bytes()).as_ref()
                == ring::digest::digest(&ring::digest::SHA256, text.trim().as_bytes()).as_ref()
        })
    }

    /// Issues a token for an authenticated user, and returns it with its lifetime in seconds.
    ///
    /// # Errors
    /// Fails while the group cannot commit the token secret.
    pub(crate) async fn issue(
        &self,
        known: &KnownUser,
        address: IpAddr,
    ) -> Result<(String, u64), AccessError> {
        let own = &*self.0;
        if own.known.tokens().is_none() {
            self.begin().await;
        }
        let tokens = own.known.tokens().ok_or(ProposeError::NoLeader)?;
        let life = own.options.token_life.as_secs();
        let iat = own.clock.date().0 / 1_000;
        let (sub, epoch) = (known.account.name.to_string(), known.user.epoch);
        let claims = tokens::Claims { sub, exp: iat + life, iat, epoch };
        if self.asks_clients() {
            let expires = muster_core::Millis(claims.exp.saturating_mul(1_000));
            own.renewals.issued(Renewal { user: claims.sub.clone(), epoch, address, expires });
        }
        Ok((tokens::issue(&tokens, &claims), life))
    }

    async fn act<O: CommandOutcome>(&self, act: Act) -> Result<O, AccessError> {
        Ok(self.0.store.execute(Command::Access(Box::new(act))).await?)
    }

    async fn user(&self, name: &str, password: &str, roles: BTreeSet<String>) -> Result<User, AccessError> {
        let password = Hidden(self.0.passwords.hash(name, password).await?);
        Ok(User { password, epoch: rand::random(), roles, created: self.0.clock.date() })
    }

    /// Creates the first administrator on behalf of `actor`.
    ///
    /// # Errors
    /// Fails if an administrator already exists; see also [`AccessError`].
    pub async fn create_first(&self, name: &str, password: &str, by: By) -> Result<(), AccessError> {
        let name = named(name, "username")?;
        let user = self.user(&name, password, [ADMINISTRATOR.to_owned()].into()).await?;
        let create = self.act(Act::CreateUser { name: name.clone(), user });
        match Behalf::of(by, self.0.clock.date()).cover(create).await? {
            CreateAdminOutcome::Exists => Err(AccessError::Refused(format!("user '{name}' already exist!"))),
            CreateAdminOutcome::Forbidden => {
                Err(AccessError::Refused("have admin user cannot use it".into()))
            }
            CreateAdminOutcome::Done => Ok(()),
        }
    }

    /// Creates a user without roles.
    ///
    /// # Errors
    /// [`AccessError`]
    pub async fn create_user(&self, name: &str, password: &str) -> Result<(), AccessError> {
        let name = named(name, "username")?;
        let user = self.user(&name, password, BTreeSet::new()).await?;
        match self.act(Act::CreateUser { name: name.clone(), user }).await? {
            CreateOutcome::Exists => Err(AccessError::Refused(format!("user '{name}' already exist!"))),
            CreateOutcome::Done => Ok(()),
        }
    }

    /// Sets a user's password, which revokes the user's tokens.
    ///
    /// # Errors
    /// See [`AccessError`].
    pub async fn set_password(&self, name: &str, password: &str) -> Result<(), AccessError> {
        let password = Hidden(self.0.passwords.hash(name, password).await?);
        let act = Act::SetPassword { name: name.to_owned(), password, epoch: rand::random() };
        match self.act(act).await? {
            UpdateOutcome::Missing => Err(AccessError::Refused(format!("user {name} not exist!"))),
            UpdateOutcome::Done => Ok(()),
        }
    }

    /// Deletes a user. Succeeds if there is no such user.
    ///
    /// # Errors
    /// Fails for an administrator; see also [`AccessError`].
    pub async fn delete_user(&self, name: &str) -> Result<(), AccessError> {
        match self.act(Act::DeleteUser { name: name.to_owned() }).await? {
            DeleteUserOutcome::Forbidden => Err(AccessError::Refused(format!("cannot delete admin: {name}"))),
            DeleteUserOutcome::Done | DeleteUserOutcome::Missing => Ok(()),
        }
    }

    /// Assigns a role to a user.
    ///
    /// # Errors
    /// See [`AccessError`].
    pub async fn bind(&self, role: &str, user: &str) -> Result<(), AccessError> {
        let role = named(role, "role")?;
        match self.act(Act::Bind { role: role.clone(), user: user.to_owned() }).await? {
            AssignRoleOutcome::Missing => Err(AccessError::Refused(format!("user '{user}' not found!"))),
            AssignRoleOutcome::Exists => {
                Err(AccessError::Refused(format!("user '{user}' already bound to the role '{role}'!")))
            }
            AssignRoleOutcome::Done => Ok(()),
        }
    }

    /// Unassigns a role from one user, or from all users. Succeeds if it was not assigned.
    ///
    /// # Errors
    /// Fails if no administrator would remain; see also [`AccessError`].
    pub async fn unbind(&self, role: &str, user: Option<&str>) -> Result<(), AccessError> {
        match self.act(Act::Unbind { role: role.to_owned(), user: user.map(str::to_owned) }).await? {
            UnassignRoleOutcome::Forbidden => Err(AccessError::Refused(
                "cannot demote the last administrator: promote another user first".into(),
            )),
            UnassignRoleOutcome::Done => Ok(()),
        }
    }

    /// Grants a permission to a role, or revokes it.
    ///
    /// # Errors
    /// See [`AccessError`].
    pub async fn permit(
        &self,
        role: &str,
        permission: Permission,
        is_allowed: bool,
    ) -> Result<(), AccessError> {
        let role = role.to_owned();
        if !is_allowed {
            return match self.act(Act::Deny { role, permission }).await? {
                UpdateOutcome::Done | UpdateOutcome::Missing => Ok(()),
            };
        }
        permission.check_grantable()?;
        match self.act(Act::Allow { role: role.clone(), permission }).await? {
            UpdateOutcome::Missing => Err(AccessError::Refused(format!("role {role} not found!"))),
            UpdateOutcome::Done => Ok(()),
        }
    }

    /// Creates an API key and returns it. Only its digest is stored.
    ///
    /// # Errors
    /// See [`AccessError`].
    pub async fn create_key(&self, new: NewKey) -> Result<String, AccessError> {
        let NewKey { name, permissions, until } = new;
        let name = named(&name, "name")?;
        permissions.iter().try_for_each(Permission::check_grantable)?;
        let (text, digest) = files::new_key();
        let key = MachineKey { digest, permissions, until, created: self.0.clock.date() };
        match self.act(Act::CreateKey { name: name.clone(), key }).await? {
            CreateOutcome::Exists => Err(AccessError::Refused(format!("API key {name} already exists"))),
            CreateOutcome::Done => Ok(text),
        }
    }

    /// Deletes an API key.
    ///
    /// # Errors
    /// See [`AccessError`].
    pub async fn delete_key(&self, name: &str) -> Result<(), AccessError> {
        match self.act(Act::DeleteKey { name: name.to_owned() }).await? {
            UpdateOutcome::Missing => Err(AccessError::Refused(format!("API key {name} not found"))),
            UpdateOutcome::Done => Ok(()),
        }
    }
}
