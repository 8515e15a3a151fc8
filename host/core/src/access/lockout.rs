//! Tracks the clients that are locked out, or would be if logins were required.

use super::{Action, ResourceKind, ResourceRef};
use crate::base::text::truncate_chars;
use crate::base::time::Millis;
use core::net::IpAddr;
use std::collections::BTreeMap;

use std::sync::Arc;

/// The time for which a client stays listed after its last request.
/// Failed logins repeat within a minute, and heartbeats within seconds.
pub const LOCKOUT_RETENTION: Millis = Millis::from_secs(300);
/// Maximum number of entries in a [`LockoutTable`].
const MAX_ENTRIES: usize = 1_024;
/// Maximum number of reasons in one entry. Granting one permission must not hide that another is missing.
const MAX_REASONS: usize = 8;
/// Maximum stored length of a client-supplied string.
const MAX_TEXT_CHARS: usize = 128;

/// Why a client would be rejected if logins were required.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Lockout {
    /// It sends neither a token nor a password.
    NoCredentials,
    /// Its token or key is not valid.
    InvalidToken,
    /// It logs in as this user, who does not exist or has a different password.
    FailedLogin(Box<str>),
    /// It is still connected, but its login as this user has ended.
    LoginEnded(Arc<str>),
    /// It is logged in, but lacks a permission.
    Forbidden(Box<MissingPermission>),
}

/// An access that no permission of a user allows.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct MissingPermission {
    /// The user, or `key:NAME`.
    pub user: Arc<str>,
    /// The attempted action.
    pub action: Action,
    /// The kind of resource.
    pub kind: ResourceKind,
    /// Whether the action is allowed on nothing of this kind, so that the request was refused unread.
    pub is_whole_kind: bool,
    namespace: Box<str>,
    group: Box<str>,
    name: Box<str>,
}

impl MissingPermission {
    pub(super) fn new(user: Arc<str>, action: Action, resource: &ResourceRef<'_>) -> Self {
        // Longer than any valid name, so that only unvalidated names are truncated.
        let part = |text: &str| Box::<str>::from(truncate_chars(text, 512));
        let ResourceRef { kind, namespace, group, name } = *resource;
        let [namespace, group, name] = [namespace, group, name].map(part);
        Self { user, action, kind, is_whole_kind: false, namespace, group, name }
    }

    pub(super) fn whole_kind(user: Arc<str>, action: Action, kind: ResourceKind) -> Self {
        Self { is_whole_kind: true, ..Self::new(user, action, &ResourceRef::all_in(kind, "*")) }
    }

    /// Returns the resource that was accessed.
    pub fn resource(&self) -> ResourceRef<'_> {
        ResourceRef { kind: self.kind, namespace: &self.namespace, group: &self.group, name: &self.name }
    }
}

impl Lockout {
    /// Returns the reason without group and name, so that a client has one entry per namespace and kind of
    /// access.
    fn category(&self) -> Self {
        let Self::Forbidden(missing) = self else { return self.clone() };
        Self::Forbidden(Box::new(MissingPermission {
            group: "".into(),
            name: "".into(),
            ..(**missing).clone()
        }))
    }
}

/// A client that would be rejected if logins were required.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LockoutEntry {
    /// The client's address.
    pub address: IpAddr,
    /// Its user agent, if known.
    pub agent: Box<str>,
    /// Why it would be rejected.
    pub reason: Lockout,
    /// When it was last seen.
    pub seen: Millis,
}

/// The result of comparing what each connection uses with what its login allows.
#[derive(Debug, Default)]
pub struct ConnectionReview {
    /// The connections that lack a permission, or whose login has ended.
    pub lockouts: LockoutTable,
    /// The number of connections whose permissions are not known.
    pub unchecked: usize,
}

/// The reasons of one category and when each was seen, the latest last.
type Reasons = Vec<(Lockout, Millis)>;

/// Bounded table of the clients that would be rejected if logins were required.
#[derive(Clone, Debug, Default)]
pub struct LockoutTable {
    entries: BTreeMap<(IpAddr, Box<str>, Lockout), Reasons>,
    /// When an entry was last dropped because the table was full.
    overflowed: Option<Millis>,
}

impl LockoutTable {
    /// Adds a client, or refreshes its entry.
    pub fn insert(&mut self, now: Millis, address: IpAddr, agent: &str, reason: &Lockout) {
        let key = (address, truncate_chars(agent, MAX_TEXT_CHARS).into(), reason.category());
        if self.entries.len() >= MAX_ENTRIES && !self.entries.contains_key(&key) {
            self.overflowed = Some(now);
        } else {
            let reasons = self.entries.entry(key).or_default();
            reasons.retain(|(other, _)| other != reason);
            if reasons.len() >= MAX_REASONS {
                reasons.remove(0);
            }
            reasons.push((reason.clone(), now));
        }
    }

    /// Adds the entries of a table that is more recent.
    pub fn merge(&mut self, newer: &Self) {
        for LockoutEntry { address, agent, reason, seen } in newer.entries() {
            self.insert(seen, address, &agent, &reason);
        }
        self.overflowed = self.overflowed.max(newer.overflowed);
    }

    /// Keeps the reasons that `is_kept` accepts, given when they were last seen.
    pub fn retain(&mut self, is_kept: impl Fn(&Lockout, Millis) -> bool) {
        self.entries.retain(|_, reasons| {
            reasons.retain(|(reason, seen)| is_kept(reason, *seen));
            !reasons.is_empty()
        });
    }

    /// Removes the failed login of `user` from `address`, after it succeeded.
    pub fn login_succeeded(&mut self, address: IpAddr, user: &str) {
        self.entries.remove(&(address, "".into(), Lockout::FailedLogin(user.into())));
    }

    /// Removes the entries that were not refreshed within [`LOCKOUT_RETENTION`].
    pub fn expire(&mut self, now: Millis) {
        self.retain(|_, seen| now.since(seen) < LOCKOUT_RETENTION);
        self.overflowed = self.overflowed.filter(|at| now.since(*at) < LOCKOUT_RETENTION);
    }

    /// Returns whether clients are missing because the table was full.
    pub fn is_incomplete(&self) -> bool {
        self.overflowed.is_some()
    }

    /// Returns all entries with their latest reason, ordered by address.
    pub fn entries(&self) -> Vec<LockoutEntry> {
        let entries = self.entries.iter().filter_map(|((address, agent, _), reasons)| {
            let (reason, seen) = reasons.last()?.clone();
            Some(LockoutEntry { address: *address, agent: agent.clone(), reason, seen })
        });
        entries.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ADDRESS: IpAddr = IpAddr::V4(core::net::Ipv4Addr::LOCALHOST);

    #[test]
    fn a_full_table_reports_that_it_is_incomplete_until_entries_expire() {
        let mut table = LockoutTable::default();
        for agent in 0..=MAX_ENTRIES {
            assert!(!table.is_incomplete());
            table.insert(Millis(0), ADDRESS, &format!("{agent}{}", "x".repeat(500)), &Lockout::NoCredentials);
        }
        assert!(table.is_incomplete());
        assert_eq!((table.entries().len(), table.entries()[0].agent.len()), (MAX_ENTRIES, MAX_TEXT_CHARS));
        table.expire(LOCKOUT_RETENTION);
        assert!(table.entries().is_empty() && !table.is_incomplete());
    }

    #[test]
    fn missing_permissions_in_one_namespace_share_an_entry() {
        let mut table = LockoutTable::default();
        for (namespace, name) in [("dev", "a"), ("dev", "b"), ("prod", "a")] {
            let resource = ResourceRef { kind: ResourceKind::Configs, namespace, group: "G", name };
            let missing = MissingPermission::new("dana".into(), Action::Read, &resource);
            table.insert(Millis(0), ADDRESS, "", &Lockout::Forbidden(Box::new(missing)));
        }
        assert_eq!(table.entries().len(), 2);
        table.retain(|reason, _| matches!(reason, Lockout::Forbidden(one) if one.resource().name == "a"));
        assert_eq!(table.entries().len(), 2, "granting b leaves a missing");
    }
}
