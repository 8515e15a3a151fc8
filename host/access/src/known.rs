//! In-memory index of users, roles and API keys. One lookup yields an account with all its permissions.

use arc_swap::ArcSwapOption;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use dashmap::DashMap;
use muster_core::Millis;
use muster_core::access::{
    ADMINISTRATOR, AccessKey, AccessRow, Account, Credential, Hidden, Login, MachineKey, Policy, Rights,
    Role, User,
};
use muster_core::persist::{Change, Row, RowKey};
use muster_raft::Follow;
use ring::hmac;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, Ordering};
use std::sync::{Arc, PoisonError, RwLock};
use tokio::sync::Notify;

/// A user and its effective permissions.
#[derive(Debug)]
pub(crate) struct KnownUser {
    pub(crate) user: User,
    pub(crate) account: Arc<Account>,
}

impl KnownUser {
    /// Returns a login with the user's current password.
    pub(crate) fn login(&self, expires: Option<Millis>) -> Arc<Login> {
        let credential = Credential::Password { user: self.account.name.clone(), epoch: self.user.epoch };
        Arc::new(Login { credential, expires })
    }
}

/// An API key and its permissions.
#[derive(Debug)]
pub(crate) struct KnownKey {
    pub(crate) name: Box<str>,
    pub(crate) key: MachineKey,
    pub(crate) account: Arc<Account>,
}

impl KnownKey {
    pub(crate) fn has_ended(&self, date: Millis) -> bool {
        self.key.until.is_some_and(|until| until <= date)
    }
}

/// Prefix that distinguishes the account names of API keys from user names.
pub(crate) const KEY: &str = "key:";

/// Values of `policy`.
const UNKNOWN: u8 = 0;
const OPEN: u8 = 1;
const LOGIN: u8 = 2;

/// Index of accounts, updated from the store. Create it before opening the store, so that it misses no
/// change.
#[derive(Default)]
pub struct Known {
    users: DashMap<Box<str>, Arc<KnownUser>>,
    roles: RwLock<BTreeMap<String, Role>>,
    /// Keyed by digest.
    keys: DashMap<Box<str>, Arc<KnownKey>>,
    tokens: ArcSwapOption<hmac::Key>,
    policy: AtomicU8,
    administrated: AtomicBool,
    /// Change counter, which invalidates the token cache.
    changes: AtomicU64,
    /// Notified on every change.
    pub(crate) turned: Notify,
}

impl std::fmt::Debug for Known {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("AccountIndex").field("users", &self.users.len()).finish_non_exhaustive()
    }
}

impl Follow for Known {
    fn changed(&self, changes: Vec<Change>) {
        for Change { key, row } in changes {
            let RowKey::Access(key) = key else { continue };
            let row = row.and_then(|row| if let Row::Access(row) = row { Some(*row) } else { None });
            match (key, row) {
                (AccessKey::User(name), Some(AccessRow::User(user))) => self.put_user(&name, user),
                (AccessKey::User(name), _) => drop(self.users.remove(name.as_str())),
                (AccessKey::Role(name), Some(AccessRow::Role(role))) => self.put_role(name, role),
                (AccessKey::Role(name), _) => self.put_role(name, Role::default()),
                (AccessKey::Key(name), row) => self.put_key(&name, row),
                (AccessKey::Tokens, Some(AccessRow::Tokens(Hidden(text)))) => self.sign_with(&text),
                (AccessKey::Policy, Some(AccessRow::Policy(Policy { login }))) => {
                    self.policy.store(if login { LOGIN } else { OPEN }, Ordering::Release);
                }
                // Neither is ever removed.
                (AccessKey::Tokens | AccessKey::Policy, _) => {}
            }
            self.turned.notify_one();
        }
        // Incremented last, so that concurrent lookups are invalidated.
        self.changes.fetch_add(1, Ordering::Release);
    }
}

impl Known {
    /// Returns the number of changes to users, roles and keys so far.
    pub(crate) fn changes(&self) -> u64 {
        self.changes.load(Ordering::Acquire)
    }

    fn sign_with(&self, text: &str) {
        match STANDARD.decode(text) {
            Ok(bytes) => self.tokens.store(Some(Arc::new(hmac::Key::new(hmac::HMAC_SHA256, &bytes)))),
            Err(error) => tracing::error!(%error, "failed to decode the token signing key"),
        }
    }

    fn put_user(&self, name: &str, user: User) {
        let roles = self.roles.read().unwrap_or_else(PoisonError::into_inner);
        let mut rights = Rights::default();
        for role in &user.roles {
            rights = rights.and(role, roles.get(role).iter().flat_map(|role| &role.permissions));
        }
        drop(roles);
        let account = Account { name: name.into(), all: user.is_administrator(), rights };
        self.users.insert(name.into(), Arc::new(KnownUser { user, account: Arc::new(account) }));
    }

    fn put_role(&self, name: String, role: Role) {
        if name == ADMINISTRATOR {
            self.administrated.store(!role.users.is_empty(), Ordering::Release);
        }
        let mut concerned = role.users.clone();
        let mut roles = self.roles.write().unwrap_or_else(PoisonError::into_inner);
        let before = if role.users.is_empty() { roles.remove(&name) } else { roles.insert(name, role) };
        drop(roles);
        concerned.extend(before.into_iter().flat_map(|role| role.users));
        for name in concerned {
            let user = self.users.get(name.as_str()).map(|known| known.user.clone());
            if let Some(user) = user {
                self.put_user(&name, user);
            }
        }
    }

    fn put_key(&self, name: &str, row: Option<AccessRow>) {
        self.keys.retain(|_, known| &*known.name != name);
        if let Some(AccessRow::Key(key)) = row {
            let name_of_account = format!("{KEY}{name}");
            let rights = Rights::default().and(&name_of_account, &key.permissions);
            let account = Arc::new(Account { name: name_of_account.into(), all: false, rights });
            let known = KnownKey { name: name.into(), key, account };
            self.keys.insert(known.key.digest.as_str().into(), Arc::new(known));
        }
    }

    pub(crate) fn user(&self, name: &str) -> Option<Arc<KnownUser>> {
        self.users.get(name).map(|known| known.clone())
    }

    pub(crate) fn key(&self, digest: &str) -> Option<Arc<KnownKey>> {
        self.keys.get(digest).map(|known| known.clone())
    }

    /// Returns the account of a user, or of `key:NAME` unless that has expired at `date`.
    pub(crate) fn account(&self, name: &str, date: Millis) -> Option<Arc<Account>> {
        let Some(name) = name.strip_prefix(KEY) else {
            return self.user(name).map(|known| known.account.clone());
        };
        let found = self.keys.iter().find(|known| &*known.name == name && !known.has_ended(date))?;
        Some(found.account.clone())
    }

    pub(crate) fn tokens(&self) -> Option<Arc<hmac::Key>> {
        self.tokens.load_full()
    }

    /// Returns whether an administrator exists.
    pub fn is_administrated(&self) -> bool {
        self.administrated.load(Ordering::Acquire)
    }

    /// Returns the group's policy for remote administration, or `None` if it is not known yet.
    pub(crate) fn policy(&self) -> Option<Policy> {
        match self.policy.load(Ordering::Acquire) {
            UNKNOWN => None,
            policy => Some(Policy { login: policy == LOGIN }),
        }
    }

    pub(crate) fn users(&self) -> BTreeMap<Box<str>, Arc<KnownUser>> {
        self.users.iter().map(|known| (known.key().clone(), known.value().clone())).collect()
    }

    pub(crate) fn roles(&self) -> BTreeMap<String, Role> {
        self.roles.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(crate) fn keys(&self) -> BTreeMap<Box<str>, Arc<KnownKey>> {
        self.keys.iter().map(|known| (known.name.clone(), known.value().clone())).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use muster_core::ServiceKey;
    use muster_core::access::{Act, Action, Permission};
    use muster_core::persist::{Command, MemoryRows};

    /// Returns the index after applying the commands in order.
    fn after(acts: Vec<Act>) -> Known {
        let (known, mut rows) = (Known::default(), MemoryRows::default());
        for act in acts {
            known.changed(rows.run(&Command::Access(Box::new(act))).1);
        }
        known
    }

    fn create(name: &str, roles: &[&str]) -> Act {
        let roles = roles.iter().map(|role| (*role).to_owned()).collect();
        let user = User { password: Hidden::default(), epoch: 1, roles, created: Millis(1) };
        Act::CreateUser { name: name.into(), user }
    }

    #[test]
    fn a040_what_a_role_may_counts_at_once_for_all_who_have_it() {
        let service = ServiceKey::new("dev", "", "orders");
        let permission = Permission::new("dev:*:*", "r").unwrap();
        let allow = Act::Allow { role: "r".into(), permission: permission.clone() };
        let may = |known: &Known| {
            known.user("dana").unwrap().account.rights.allow(Action::Read, &(&service).into())
        };
        let bound = || vec![create("dana", &[]), Act::Bind { role: "r".into(), user: "dana".into() }];
        assert!(!may(&after(bound())));
        let mut acts = bound();
        acts.push(allow);
        assert!(may(&after(acts.clone())));
        acts.push(Act::Deny { role: "r".into(), permission });
        assert!(!may(&after(acts)));
    }

    #[test]
    fn a038_it_is_known_whether_there_is_an_administrator() {
        assert!(!after(vec![create("dana", &[])]).is_administrated());
        let known = after(vec![create("nacos", &[ADMINISTRATOR])]);
        assert!(known.is_administrated() && known.user("nacos").unwrap().account.all);
    }

    #[test]
    fn a041_a_user_or_key_that_was_removed_is_nobody() {
        let known = after(vec![create("dana", &[]), Act::DeleteUser { name: "dana".into() }]);
        assert!(known.user("dana").is_none());
        let key = MachineKey {
            digest: "ab".into(),
            permissions: [Permission::new("node/*", "r").unwrap()].into(),
            until: Some(Millis(10)),
            created: Millis(1),
        };
        let made = Act::CreateKey { name: "ci".into(), key };
        let known = after(vec![made.clone()]);
        let found = known.key("ab").unwrap();
        assert!(!found.has_ended(Millis(9)) && found.has_ended(Millis(10)));
        assert!(after(vec![made, Act::DeleteKey { name: "ci".into() }]).key("ab").is_none());
    }
}
