//! In-memory index of users, roles and API keys. One lookup yields an account with all its permissions.

use arc_swap::ArcSwapOption;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use dashmap::DashMap;
use muster_core::Millis;
use muster_core::access::REVOCATION_PREFIX;
use muster_core::access::{
    ADMINISTRATOR, AccessKey, AccessRow, Account, ApiKey, AuthPolicy, Credential, KnownLogin, Login,
    Membership, OpenLogins, Permission, PermissionSet, RedactedString, RefreshGrant, RefreshGrants, Role,
    User, account_by_id, is_group,
};
use muster_core::persist::{Row, RowChange, RowKey};
use muster_raft::RowObserver;
use parking_lot::{Mutex, RwLock};
use ring::hmac;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, Ordering};
use tokio::sync::Notify;

/// Returns the name of the revocation that ends the logins of a provider's `account` up to `date`.
/// It has a colon where that of a session has a user.
pub(crate) fn logout_name(account: &str, date: Millis) -> String {
    format!("{REVOCATION_PREFIX}:{}:{}", account.to_lowercase(), date.0)
}

fn parse_logout(name: &str) -> Option<(&str, Millis)> {
    let (account, date) = name.strip_prefix(REVOCATION_PREFIX)?.strip_prefix(':')?.rsplit_once(':')?;
    Some((account, Millis(date.parse().ok()?)))
}

/// Returns the name under which a login is stored. It has `login` where a revoked session has a user.
pub(crate) fn login_name(login: &KnownLogin) -> String {
    // Serializing strings and numbers cannot fail.
    format!("{REVOCATION_PREFIX}login:{}", serde_json::to_string(login).unwrap_or_default())
}

fn parse_login(name: &str) -> Option<KnownLogin> {
    serde_json::from_str(name.strip_prefix(REVOCATION_PREFIX)?.strip_prefix("login:")?).ok()
}

/// Returns the name under which the groups of a person in the directory are stored.
pub(crate) fn membership_name(membership: &Membership) -> String {
    // Serializing strings and numbers cannot fail.
    format!("{REVOCATION_PREFIX}groups:{}", serde_json::to_string(membership).unwrap_or_default())
}

fn parse_membership(name: &str) -> Option<Membership> {
    serde_json::from_str(name.strip_prefix(REVOCATION_PREFIX)?.strip_prefix("groups:")?).ok()
}

/// Returns the name under which an encrypted refresh token is stored.
pub(crate) fn grant_name(grant: &RefreshGrant) -> String {
    // Serializing strings and numbers cannot fail.
    format!("{REVOCATION_PREFIX}refresh:{}", serde_json::to_string(grant).unwrap_or_default())
}

fn parse_grant(name: &str) -> Option<RefreshGrant> {
    serde_json::from_str(name.strip_prefix(REVOCATION_PREFIX)?.strip_prefix("refresh:")?).ok()
}

/// A user and its effective permissions.
#[derive(Debug)]
pub(crate) struct UserEntry {
    pub(crate) user: User,
    pub(crate) account: Arc<Account>,
}

impl UserEntry {
    /// Returns a login with the user's current password.
    pub(crate) fn login(&self, expires: Option<Millis>) -> Arc<Login> {
        let User { epoch, created, .. } = self.user;
        let credential = Credential::Password { user: self.account.name.clone(), epoch, created };
        Arc::new(Login { credential, expires })
    }
}

/// An API key and its permissions.
#[derive(Debug)]
pub(crate) struct ApiKeyEntry {
    pub(crate) name: Box<str>,
    pub(crate) key: ApiKey,
    pub(crate) account: Arc<Account>,
}

impl ApiKeyEntry {
    pub(crate) fn is_expired(&self, date: Millis) -> bool {
        self.key.expires_at.is_some_and(|expires_at| expires_at <= date)
    }
}

/// Prefix that distinguishes the account names of API keys from user names.
pub(crate) const KEY_ACCOUNT_PREFIX: &str = "key:";

/// Values of `policy`.
const UNKNOWN: u8 = 0;
const OPEN: u8 = 1;
const LOGIN: u8 = 2;

/// Index of accounts, updated from the store. Create it before opening the store, so that it misses no
/// change.
#[derive(Default)]
pub struct AccountIndex {
    users: DashMap<Box<str>, Arc<UserEntry>>,
    roles: RwLock<BTreeMap<String, Role>>,
    /// Keyed by digest.
    keys: DashMap<Box<str>, Arc<ApiKeyEntry>>,
    /// When each revoked session expires, by the name of its revocation.
    revocations: DashMap<String, Millis>,
    /// The revocations that [`logout_name`] names.
    logouts: RwLock<BTreeSet<(String, Millis)>>,
    /// The logins that [`login_name`] names.
    pub(crate) logins: RwLock<BTreeSet<KnownLogin>>,
    /// Has the rows that [`membership_name`] names.
    pub(crate) open_logins: Mutex<OpenLogins>,
    /// Has the rows that [`grant_name`] names.
    pub(crate) refresh_grants: Mutex<RefreshGrants>,
    /// Notified when a grant waits to be stored.
    pub(crate) grant_added: Notify,
    token_key: ArcSwapOption<hmac::Key>,
    policy: AtomicU8,
    has_administrator: AtomicBool,
    /// Change counter, which invalidates the token cache.
    change_count: AtomicU64,
    /// Notified on every change.
    pub(crate) updated: Notify,
}

impl std::fmt::Debug for AccountIndex {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("AccountIndex").field("users", &self.users.len()).finish_non_exhaustive()
    }
}

impl RowObserver for AccountIndex {
    fn changed(&self, changes: Vec<RowChange>) {
        for RowChange { key, row } in changes {
            let RowKey::Access(key) = key else { continue };
            let row = row.and_then(|row| if let Row::Access(row) = row { Some(*row) } else { None });
            match (key, row) {
                (AccessKey::User(name), Some(AccessRow::User(user))) => self.put_user(&name, user),
                (AccessKey::User(name), _) => drop(self.users.remove(name.as_str())),
                (AccessKey::Role(name), Some(AccessRow::Role(role))) => self.put_role(name, role),
                (AccessKey::Role(name), _) => self.put_role(name, Role::default()),
                (AccessKey::Key(name), row) if name.starts_with(REVOCATION_PREFIX) => {
                    let expires = if let Some(AccessRow::Key(key)) = row { key.expires_at } else { None };
                    self.put_revocation(&name, expires);
                }
                (AccessKey::Key(name), row) => self.put_key(&name, row),
                (AccessKey::TokenSecret, Some(AccessRow::TokenSecret(RedactedString(text)))) => {
                    self.set_token_secret(&text)
                }
                (AccessKey::Policy, Some(AccessRow::Policy(AuthPolicy { login_required }))) => {
                    self.policy.store(if login_required { LOGIN } else { OPEN }, Ordering::Release);
                }
                // Neither is ever removed.
                (AccessKey::TokenSecret | AccessKey::Policy, _) => {}
            }
            self.updated.notify_one();
        }
        // Incremented last, so that concurrent lookups are invalidated.
        self.invalidate_caches();
    }
}

impl AccountIndex {
    /// Returns the number of changes to users, roles and keys so far.
    pub(crate) fn change_count(&self) -> u64 {
        self.change_count.load(Ordering::Acquire)
    }

    /// Counts a change, so that every token and login is looked up again.
    pub(crate) fn invalidate_caches(&self) {
        self.change_count.fetch_add(1, Ordering::Release);
    }

    fn set_token_secret(&self, text: &str) {
        match STANDARD.decode(text) {
            Ok(bytes) => self.token_key.store(Some(Arc::new(hmac::Key::new(hmac::HMAC_SHA256, &bytes)))),
            Err(error) => tracing::error!(%error, "failed to decode the token signing key"),
        }
    }

    fn put_user(&self, name: &str, user: User) {
        let account = Arc::new(self.account_with(name, user.roles.clone()));
        self.users.insert(name.into(), Arc::new(UserEntry { user, account }));
    }

    /// Returns an account with the current permissions of `roles`.
    pub(crate) fn account_with(&self, name: &str, roles: BTreeSet<String>) -> Account {
        let known = self.roles.read();
        let mut permissions = PermissionSet::default();
        for role in &roles {
            permissions = permissions.with(role, known.get(role).iter().flat_map(|role| &role.permissions));
        }
        Account { name: name.into(), is_admin: roles.contains(ADMINISTRATOR), permissions, roles }
    }

    fn put_role(&self, name: String, role: Role) {
        if name == ADMINISTRATOR {
            self.has_administrator.store(!role.users.is_empty(), Ordering::Release);
        }
        let mut affected = role.users.clone();
        let mut roles = self.roles.write();
        let before = if role.is_empty() { roles.remove(&name) } else { roles.insert(name, role) };
        drop(roles);
        affected.extend(before.into_iter().flat_map(|role| role.users));
        for name in affected {
            let user = self.users.get(name.as_str()).map(|entry| entry.user.clone());
            if let Some(user) = user {
                self.put_user(&name, user);
            }
        }
    }

    /// Adds a revocation, a known login, a membership or a refresh token that `expires`, or removes it.
    pub(crate) fn put_revocation(&self, name: &str, expires: Option<Millis>) {
        if let Some(grant) = parse_grant(name) {
            return self.refresh_grants.lock().follow_row(grant, expires.is_some());
        }
        if let Some(row) = parse_membership(name) {
            return match expires {
                Some(_) => self.open_logins.lock().insert_row(row),
                None => self.open_logins.lock().remove_row(&row),
            };
        }
        if let Some(login) = parse_login(name) {
            match expires {
                Some(_) => self.logins.write().insert(login),
                None => self.logins.write().remove(&login),
            };
            return;
        }
        match expires {
            Some(expires) => drop(self.revocations.insert(name.to_owned(), expires)),
            None => drop(self.revocations.remove(name)),
        }
        if let Some((account, date)) = parse_logout(name) {
            let mut logouts = self.logouts.write();
            let logout = (account.to_owned(), date);
            if expires.is_some() {
                logouts.insert(logout)
            } else {
                logouts.remove(&logout)
            };
        }
        self.invalidate_caches();
    }

    pub(crate) fn is_revoked(&self, name: &str) -> bool {
        self.revocations.contains_key(name)
    }

    /// Returns whether the logins of this account or identifier were ended since the provider
    /// vouched for them.
    pub(crate) fn is_logged_out(&self, account: &str, id: Option<&str>, verified: Millis) -> bool {
        let by_id = id.and_then(|id| account_by_id(account, id));
        by_id.as_deref().into_iter().chain([account]).map(str::to_lowercase).any(|name| {
            self.logouts.read().range((name.clone(), verified)..=(name, Millis(u64::MAX))).next().is_some()
        })
    }

    pub(crate) fn revocations(&self) -> Vec<(Millis, String)> {
        self.revocations.iter().map(|entry| (*entry.value(), entry.key().clone())).collect()
    }

    /// Returns the permissions of an account's roles, or of its API key.
    pub(crate) fn permissions_of(&self, account: &Account) -> BTreeSet<Permission> {
        if let Some(entry) = self.keys.iter().find(|entry| entry.account.name == account.name) {
            return entry.key.permissions.clone();
        }
        let roles = self.roles.read();
        let held = account.roles.iter().filter_map(|role| roles.get(role));
        held.flat_map(|role| role.permissions.iter().cloned()).collect()
    }

    pub(crate) fn is_granted(&self, role: &str, permission: &Permission) -> bool {
        let roles = self.roles.read();
        roles.get(role).is_some_and(|role| role.permissions.contains(permission))
    }

    fn put_key(&self, name: &str, row: Option<AccessRow>) {
        self.keys.retain(|_, entry| &*entry.name != name);
        if let Some(AccessRow::Key(key)) = row {
            let account_name = format!("{KEY_ACCOUNT_PREFIX}{name}");
            let permissions = PermissionSet::default().with(&account_name, &key.permissions);
            let account = Arc::new(Account {
                name: account_name.into(),
                is_admin: false,
                permissions,
                roles: [].into(),
            });
            let entry = ApiKeyEntry { name: name.into(), key, account };
            self.keys.insert(entry.key.digest.as_str().into(), Arc::new(entry));
        }
    }

    /// Returns a local user. Never a group, so that nobody can log in as one.
    pub(crate) fn user(&self, name: &str) -> Option<Arc<UserEntry>> {
        self.user_or_group(name).filter(|_| !is_group(name))
    }

    pub(crate) fn user_or_group(&self, name: &str) -> Option<Arc<UserEntry>> {
        self.users.get(name).map(|entry| entry.clone())
    }

    /// Returns the names of the users and groups that `is_selected` accepts.
    pub(crate) fn user_names(&self, is_selected: impl Fn(&str) -> bool) -> Vec<String> {
        self.users
            .iter()
            .filter(|entry| is_selected(entry.key()))
            .map(|entry| entry.key().to_string())
            .collect()
    }

    pub(crate) fn key(&self, digest: &str) -> Option<Arc<ApiKeyEntry>> {
        self.keys.get(digest).map(|entry| entry.clone())
    }

    /// Returns the account of a user or group, or of `key:NAME` unless that has expired at `date`.
    pub(crate) fn account(&self, name: &str, date: Millis) -> Option<Arc<Account>> {
        let Some(name) = name.strip_prefix(KEY_ACCOUNT_PREFIX) else {
            return self.user_or_group(name).map(|entry| entry.account.clone());
        };
        let found = self.keys.iter().find(|entry| &*entry.name == name && !entry.is_expired(date))?;
        Some(found.account.clone())
    }

    pub(crate) fn token_key(&self) -> Option<Arc<hmac::Key>> {
        self.token_key.load_full()
    }

    /// Returns whether an administrator exists.
    pub fn has_administrator(&self) -> bool {
        self.has_administrator.load(Ordering::Acquire)
    }

    /// Returns the group's policy for remote administration, or `None` if it is not known yet.
    pub(crate) fn policy(&self) -> Option<AuthPolicy> {
        match self.policy.load(Ordering::Acquire) {
            UNKNOWN => None,
            policy => Some(AuthPolicy { login_required: policy == LOGIN }),
        }
    }

    pub(crate) fn users(&self) -> BTreeMap<Box<str>, Arc<UserEntry>> {
        self.users.iter().map(|entry| (entry.key().clone(), entry.value().clone())).collect()
    }

    pub(crate) fn is_role_assigned(&self, name: &str) -> bool {
        self.roles.read().get(name).is_some_and(|role| !role.users.is_empty())
    }

    pub(crate) fn role(&self, name: &str) -> Option<Role> {
        self.roles.read().get(name).cloned()
    }

    pub(crate) fn roles(&self) -> BTreeMap<String, Role> {
        self.roles.read().clone()
    }

    pub(crate) fn keys(&self) -> BTreeMap<Box<str>, Arc<ApiKeyEntry>> {
        self.keys.iter().map(|entry| (entry.name.clone(), entry.value().clone())).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use muster_core::ServiceKey;
    use muster_core::access::{AccessCommand, Action, Permission};
    use muster_core::persist::{Command, MemoryRows};

    /// Returns the index after applying the commands in order.
    fn index_after(commands: Vec<AccessCommand>) -> AccountIndex {
        let (index, mut rows) = (AccountIndex::default(), MemoryRows::default());
        for command in commands {
            index.changed(rows.run(&Command::Access(Box::new(command))).1);
        }
        index
    }

    fn create(name: &str, roles: &[&str]) -> AccessCommand {
        let roles = roles.iter().map(|role| (*role).to_owned()).collect();
        let user = User { password: RedactedString::default(), epoch: 1, roles, created: Millis(1) };
        AccessCommand::CreateUser { name: name.into(), user }
    }

    #[test]
    fn a040_role_permission_changes_apply_immediately() {
        let service = ServiceKey::new("dev", "", "orders");
        let permission = Permission::new("dev:*:*", "r").unwrap();
        let grant = AccessCommand::Grant { role: "r".into(), permission: permission.clone() };
        let can_read = |index: &AccountIndex| {
            index.user("dana").unwrap().account.permissions.allows(Action::Read, &(&service).into())
        };
        let assigned =
            || vec![create("dana", &[]), AccessCommand::AssignRole { role: "r".into(), user: "dana".into() }];
        assert!(!can_read(&index_after(assigned())));
        let mut commands = assigned();
        commands.push(grant);
        assert!(can_read(&index_after(commands.clone())));
        commands.push(AccessCommand::Revoke { role: "r".into(), permission });
        assert!(!can_read(&index_after(commands)));
    }

    #[test]
    fn a038_index_tracks_whether_an_administrator_exists() {
        assert!(!index_after(vec![create("dana", &[])]).has_administrator());
        let index = index_after(vec![create("nacos", &[ADMINISTRATOR])]);
        assert!(index.has_administrator() && index.user("nacos").unwrap().account.is_admin);
    }

    #[test]
    fn a_group_has_an_account_but_is_no_user() {
        let group = "oidc-group:dev";
        let assign = AccessCommand::AssignGroupRole { role: "r".into(), group: group.into(), at: Millis(1) };
        let index = index_after(vec![assign]);
        assert!(index.user(group).is_none() && index.account(group, Millis(1)).unwrap().roles.contains("r"));
    }

    #[test]
    fn a_logout_ends_only_the_earlier_logins_of_its_account() {
        let index = AccountIndex::default();
        let is_logged_out = |account, verified| index.is_logged_out(account, None, Millis(verified));
        let name = logout_name("oidc:Dana", Millis(10));
        index.put_revocation(&name, Some(Millis(99)));
        assert!(is_logged_out("oidc:dana", 10) && !is_logged_out("oidc:dana", 11));
        assert!(!is_logged_out("ldap:dana", 1) && !is_logged_out("oidc:dan", 1));
        assert!(index.is_logged_out("oidc:renamed", Some("Dana"), Millis(10)));
        index.put_revocation(&name, None);
        assert!(!is_logged_out("oidc:dana", 10));
    }

    #[test]
    fn a041_deleted_users_and_keys_are_not_found() {
        let index = index_after(vec![create("dana", &[]), AccessCommand::DeleteUser { name: "dana".into() }]);
        assert!(index.user("dana").is_none());
        let key = ApiKey {
            digest: "ab".into(),
            permissions: [Permission::new("node/*", "r").unwrap()].into(),
            expires_at: Some(Millis(10)),
            creator: None,
            created: Millis(1),
        };
        let create_key = AccessCommand::CreateKey { name: "ci".into(), key };
        let index = index_after(vec![create_key.clone()]);
        let found = index.key("ab").unwrap();
        assert!(!found.is_expired(Millis(9)) && found.is_expired(Millis(10)));
        assert!(
            index_after(vec![create_key, AccessCommand::DeleteKey { name: "ci".into() }]).key("ab").is_none()
        );
    }
}
