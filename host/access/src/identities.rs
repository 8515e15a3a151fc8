//! Turns the people that a provider vouches for into accounts.
//!
//! A token names the groups that had a role, and their current roles are looked up when it
//! is used. So a change in Muster applies at once, and a change at an OIDC provider at the next login.
//! The groups of an LDAP login are replaced by later ones; see `directory_checks`. An OIDC login ends when
//! the provider no longer accepts the person; see `oidc_checks`.

use crate::AccessControl;
use crate::passwords::is_locked;
use crate::providers::{Person, normalize_dn};
use crate::subject::{LoginError, Subject, describe_ambiguous};
use muster_core::Millis;
use muster_core::access::{Account, Identity, Principal, Provider, is_group};
use muster_protocols::access::AccessDenied;
use quick_cache::sync::Cache;
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

/// Prefix of the users that Nacos creates for LDAP logins. Source: Nacos `AuthConstants.LDAP_PREFIX`.
const NACOS_LDAP_PREFIX: &str = "LDAP_";
/// Maximum size of an identity as JSON, which keeps its token within the 4,096 bytes of a cookie.
const MAX_IDENTITY_BYTES: usize = 2_350;
const MAX_CACHED_IDENTITIES: usize = 16_384;

/// Accounts by identity, each with the number of changes to users and roles that preceded its lookup.
/// Every push to a subscriber needs one.
pub(crate) struct IdentityCache(Cache<Arc<Identity>, (u64, Option<Arc<Account>>)>);

impl IdentityCache {
    pub(crate) fn new() -> Self {
        Self(Cache::new(MAX_CACHED_IDENTITIES))
    }
}

pub(crate) fn ldap_group(row: &str) -> Option<&str> {
    Provider::of_group(row).filter(|(provider, _)| *provider == Provider::Ldap).map(|(_, name)| name)
}

impl AccessControl {
    /// Admits a person, and logs and records that.
    pub(crate) fn log_in(
        &self,
        person: &Person,
        verified: Millis,
        from: IpAddr,
    ) -> Result<Subject, LoginError> {
        let Person { account, id, .. } = person;
        if let Some(reason) = self.ambiguity(person) {
            tracing::warn!(account, reason, "ignored groups of a login");
        }
        let subject = self.admit(person, verified)?;
        tracing::info!(target: "muster::audit", account, id, %from, "logged in");
        self.record_login(person, verified, from);
        Ok(subject)
    }

    /// Names the person's groups that have a role but grant nothing, if there are any.
    pub(crate) fn ambiguity(&self, person: &Person) -> Option<String> {
        let mut names = person.ambiguous.clone();
        names.retain(|name| person.provider.group(name).is_some_and(|row| !self.lent_roles(&row).is_empty()));
        describe_ambiguous(person.provider, &names)
    }

    /// Returns the names of LDAP groups that have a role and are no DN, in order.
    pub(crate) fn short_group_names(&self) -> Vec<String> {
        let rows = self.0.accounts.user_names(is_group);
        let names: BTreeSet<_> = rows.iter().filter_map(|row| ldap_group(row)).collect();
        names.into_iter().filter(|name| normalize_dn(name).is_none()).map(Into::into).collect()
    }

    /// Returns the rows whose roles a person has, in order.
    /// Those that are `held` count even without a role, so that assigning one again applies at once.
    pub(crate) fn rows_of(&self, person: &Person, held: &[String]) -> Vec<String> {
        let Person { provider, account, groups, short_names, .. } = person;
        let mut rows: Vec<_> =
            groups.iter().chain(short_names).filter_map(|group| provider.group(group)).collect();
        if let Some((Provider::Ldap, name)) = Provider::of_account(account) {
            let dns: BTreeSet<_> = groups.iter().filter_map(|dn| normalize_dn(dn)).collect();
            let is_group_of_person =
                |row: &str| ldap_group(row).and_then(normalize_dn).is_some_and(|dn| dns.contains(&dn));
            // Nacos creates a user for each spelling that was typed.
            let is_imported =
                |row: &str| row.strip_prefix(NACOS_LDAP_PREFIX).is_some_and(|old| old.to_lowercase() == name);
            let is_own = |row: &str| is_group_of_person(row) || is_imported(row);
            rows.extend(self.0.accounts.user_names(is_own));
            rows.extend(held.iter().filter(|row| is_own(row)).cloned());
        }
        rows.retain(|row| held.contains(row) || !self.lent_roles(row).is_empty());
        rows.sort();
        rows.dedup();
        rows
    }

    /// Returns the groups through which a provider's account has its roles.
    pub(crate) fn groups_of(&self, principal: &Principal) -> Vec<String> {
        principal.identity().map(|identity| self.present_groups(identity)).unwrap_or_default()
    }

    fn present_groups(&self, identity: &Identity) -> Vec<String> {
        if !Provider::Ldap.has_account(&identity.account) {
            return identity.groups.clone();
        }
        let until = self.last_expiry(self.0.clock.date());
        let mut logins = self.0.accounts.open_logins.lock();
        if logins.watch_used(identity, until) {
            self.0.accounts.invalidate_caches();
        }
        logins.groups_of(identity).to_vec()
    }

    /// Returns the account of a person for whom the provider was asked at the date `verified`.
    ///
    /// # Errors
    /// Fails if none of the person's groups has a role, or too many have.
    pub(crate) fn admit(&self, person: &Person, verified: Millis) -> Result<Subject, LoginError> {
        let Person { provider, account, id, groups, .. } = person;
        let rows = self.rows_of(person, &[]);
        if rows.is_empty() {
            return Err(LoginError::NoRole {
                provider: *provider,
                account: account.clone(),
                groups: groups.clone(),
                ambiguity: self.ambiguity(person),
            });
        }
        let aliases = self.aliases(person);
        let mut identity = Identity {
            account: account.clone(),
            id: Some(id.clone()),
            aliases,
            groups: rows,
            verified,
            has_refresh_token: false,
        };
        let fits = |identity: &Identity| {
            serde_json::to_vec(identity).is_ok_and(|json| json.len() <= MAX_IDENTITY_BYTES)
        };
        while !fits(&identity) && identity.aliases.pop().is_some() {}
        let identity = Arc::new(identity);
        if !fits(&identity) {
            return Err(LoginError::TooManyGroups(account.clone()));
        }
        let account = self.account_of(&identity).ok_or(AccessDenied::Expired)?;
        Ok(Subject::External(identity, account))
    }

    /// Returns the current account of an earlier login, or `None` if that has ended or has no role any more.
    pub(crate) fn account_of(&self, identity: &Arc<Identity>) -> Option<Arc<Account>> {
        if self.has_lost_refresh_token(identity) {
            return None;
        }
        // Read before the lookup, so that a concurrent change invalidates the cached result.
        let cache = &self.0.identities.0;
        let changes = self.0.accounts.change_count();
        if let Some((_, account)) = cache.get(identity).filter(|(cached_at, _)| *cached_at == changes) {
            return account;
        }
        let account = self.look_up_identity(identity);
        cache.insert(identity.clone(), (changes, account.clone()));
        account
    }

    fn look_up_identity(&self, identity: &Identity) -> Option<Arc<Account>> {
        let (provider, _) = Provider::of_account(&identity.account)?;
        if !self.0.options.providers.has(provider)
            || self.0.accounts.is_logged_out(&identity.account, identity.id.as_deref(), identity.verified)
        {
            return None;
        }
        let groups = self.present_groups(identity);
        let roles: BTreeSet<_> = groups.iter().flat_map(|row| self.lent_roles(row)).collect();
        (!roles.is_empty()).then(|| Arc::new(self.0.accounts.account_with(&identity.account, roles)))
    }

    /// Returns the roles of a group, or of an imported user.
    /// One that has a password is a local user, and lends none.
    pub(crate) fn lent_roles(&self, row: &str) -> BTreeSet<String> {
        let entry =
            self.0.accounts.user_or_group(row).filter(|entry| is_group(row) || is_locked(&entry.user));
        entry.map(|entry| entry.user.roles.clone()).unwrap_or_default()
    }
}
