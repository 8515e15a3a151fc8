//! Users, roles and keys: made, changed and removed on all members at once; and what a group needs before anybody can log in.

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

/// Longest name of a user, a role or a key, characters. Source: Nacos, columns of `users` and `roles`.
const LONGEST_NAME: usize = 50;
/// Pause before something is tried again that a group needs.
const AGAIN: Duration = Duration::from_secs(5);
/// How long a start waits for a group that it founds.
const FOUNDED_MOST: Duration = Duration::from_secs(5);

/// Why something was not done to a user, a role or a key.
#[derive(Debug, thiserror::Error)]
pub enum AccessError {
    /// the name cannot be one
    #[error("{0} is blank")]
    Blank(&'static str),
    /// as above
    #[error("a name has at most {LONGEST_NAME} characters, without spaces, commas and colons")]
    Name,
    /// the password cannot be one
    #[error(transparent)]
    Password(#[from] PasswordError),
    /// the permission cannot be one
    #[error(transparent)]
    Permission(#[from] NoPermission),
    /// the rows say no
    #[error("{0}")]
    Refused(String),
    /// it could not be made durable
    #[error(transparent)]
    Propose(#[from] ProposeError),
}

/// A key for a machine, before there is one.
#[derive(Clone, Debug)]
pub struct NewKey {
    /// its name
    pub name: String,
    /// what it may do
    pub permissions: BTreeSet<Permission>,
    /// when it ends, since the Unix epoch; none for never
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
    /// Over `known`, which follows `store`. Makes the file that the command line signs with.
    ///
    /// # Errors
    /// Why that cannot be written.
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

    /// Looks after what the group needs, and after the file that makes the first administrator. `is_new`: this node had no data
    /// when it was started.
    pub fn start(&self, tasks: &Tasks, is_new: bool) {
        let access = self.clone();
        tasks.spawn("access", move |stop| access.keep(is_new, stop));
        let access = self.clone();
        tasks.spawn("login-failures", |stop| access.summarize_failures(stop));
        let access = self.clone();
        tasks.spawn("password-checks", |stop| access.verify_in_background(stop));
    }

    /// Waits until it is known what a group asks for that this node founds, and until the administrator of the settings can log in.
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
            // Where there is no majority yet, that is said elsewhere.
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

    /// What is there already stays, so that several members may do it.
    async fn begin(&self) {
        let tokens = Hidden(STANDARD.encode(rand::random::<[u8; 32]>()));
        let policy = Policy { login: self.0.store.is_founder() };
        if let Err(error) = self.act::<()>(Act::Begin { tokens, policy }).await {
            tracing::debug!(%error, "nobody can log in yet");
        }
    }

    /// The file is there while it is of use.
    async fn look_after_first(&self, is_told: &mut bool) {
        let own = &*self.0;
        let path = own.options.folder.join(files::FIRST);
        if own.known.is_administrated() {
            if let Err(error) = std::fs::remove_file(&path)
                && error.kind() != io::ErrorKind::NotFound
            {
                tracing::warn!(%error, path = %path.display(), "not removed; it is of no use any more");
            }
            return;
        }
        if let Some(password) = &own.options.first_password {
            let by = By { name: Some("settings".into()), from: "".into() };
            match self.create_first(FIRST, password.reveal(), by).await {
                Ok(()) => {
                    tracing::info!(user = FIRST, "the first administrator has the password of the settings")
                }
                Err(error) => tracing::warn!(%error, "the first administrator was not created"),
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
                "there is no administrator yet: `muster access first` makes one on this machine, and the token in this file does \
                 from elsewhere"
            ),
            Err(error) => tracing::warn!(%error, path = %path.display(), "not written"),
        }
        if self.is_open() {
            tracing::warn!(
                "everybody who reaches this node may administer the cluster, from wherever he calls: create an administrator with \
                 `muster access first`"
            );
        }
    }

    /// Whether this is what the file of any member says.
    pub fn is_first_token(&self, text: &str) -> bool {
        let own = self.0.known.tokens().map(|tokens| files::first(&tokens));
        own.is_some_and(|own| {
            ring::digest::digest(&ring::digest::SHA256, own.as_bytes()).as_ref()
                == ring::digest::digest(&ring::digest::SHA256, text.trim().as_bytes()).as_ref()
        })
    }

    /// A login of somebody who has shown who he is: the token, and for how many seconds it lasts.
    ///
    /// # Errors
    /// While the group cannot write what it needs for that.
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

    /// Creates the first administrator, on behalf of `by`.
    ///
    /// # Errors
    /// Where there is one already, and others.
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

    /// Gives a user another password: his tokens end.
    ///
    /// # Errors
    /// [`AccessError`]
    pub async fn set_password(&self, name: &str, password: &str) -> Result<(), AccessError> {
        let password = Hidden(self.0.passwords.hash(name, password).await?);
        let act = Act::SetPassword { name: name.to_owned(), password, epoch: rand::random() };
        match self.act(act).await? {
            UpdateOutcome::Missing => Err(AccessError::Refused(format!("user {name} not exist!"))),
            UpdateOutcome::Done => Ok(()),
        }
    }

    /// Removes a user; that there is none is fine.
    ///
    /// # Errors
    /// For an administrator, and others.
    pub async fn delete_user(&self, name: &str) -> Result<(), AccessError> {
        match self.act(Act::DeleteUser { name: name.to_owned() }).await? {
            DeleteUserOutcome::Forbidden => Err(AccessError::Refused(format!("cannot delete admin: {name}"))),
            DeleteUserOutcome::Done | DeleteUserOutcome::Missing => Ok(()),
        }
    }

    /// Gives a user a role.
    ///
    /// # Errors
    /// [`AccessError`]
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

    /// Takes a role from a user, or from all; that nobody has it is fine.
    ///
    /// # Errors
    /// Where no administrator would be left, and others.
    pub async fn unbind(&self, role: &str, user: Option<&str>) -> Result<(), AccessError> {
        match self.act(Act::Unbind { role: role.to_owned(), user: user.map(str::to_owned) }).await? {
            UnassignRoleOutcome::Forbidden => Err(AccessError::Refused(
                "the last administrator cannot give that up: appoint another first".into(),
            )),
            UnassignRoleOutcome::Done => Ok(()),
        }
    }

    /// Lets a role do something, or no more.
    ///
    /// # Errors
    /// [`AccessError`]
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

    /// Makes a key for a machine. It is answered, and kept nowhere.
    ///
    /// # Errors
    /// [`AccessError`]
    pub async fn create_key(&self, new: NewKey) -> Result<String, AccessError> {
        let NewKey { name, permissions, until } = new;
        let name = named(&name, "name")?;
        permissions.iter().try_for_each(Permission::check_grantable)?;
        let (text, digest) = files::new_key();
        let key = MachineKey { digest, permissions, until, created: self.0.clock.date() };
        match self.act(Act::CreateKey { name: name.clone(), key }).await? {
            CreateOutcome::Exists => Err(AccessError::Refused(format!("there is a key {name} already"))),
            CreateOutcome::Done => Ok(text),
        }
    }

    /// Removes a key.
    ///
    /// # Errors
    /// [`AccessError`]
    pub async fn delete_key(&self, name: &str) -> Result<(), AccessError> {
        match self.act(Act::DeleteKey { name: name.to_owned() }).await? {
            UpdateOutcome::Missing => Err(AccessError::Refused(format!("there is no key {name}"))),
            UpdateOutcome::Done => Ok(()),
        }
    }
}
