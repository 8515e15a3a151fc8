//! Records who logs in at a provider, and ends a person's logins.
//!
//! Tokens are not stored. One record stands for all logins of a person within an hour, so a client that logs
//! in constantly causes one write an hour. It is written in the background, because a login needs no quorum,
//! and stored like a revocation (see `sessions`).

use crate::accounts::{login_name, logout_name};
use crate::providers::Person;
use crate::sessions::MAX_REMOVED;
use crate::{AccessControl, AccessError};
use muster_base::tasks::TaskResult;
use muster_core::Millis;
use muster_core::access::audit::AuditActor;
use muster_core::access::{KnownLogin, Provider, account_by_id, logins_of};
use muster_raft::AuditContext;
use muster_settings::MAX_TOKEN_TTL;
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// Maximum number of records. Beyond it, those that expire first are removed.
const MAX_LOGINS: usize = 10_000;
/// Maximum number of other names of one person.
const MAX_ALIASES: usize = 8;
/// Time for which a record covers further logins.
const RECORD_INTERVAL: Millis = Millis::from_secs(3_600);
/// A token is issued at most this long after the provider was asked.
const ISSUE_DELAY: Millis = Millis::from_secs(600);
/// No token outlasts the answer of its provider by more. It may be older than the present `access.token-ttl`.
pub(crate) const LONGEST_LOGIN: Millis = Millis(ISSUE_DELAY.0 + Millis::from_secs(MAX_TOKEN_TTL.as_secs()).0);
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

impl AccessControl {
    /// Returns when the last token expires that this member issues for a provider's answer of the date `at`.
    pub(crate) fn last_expiry(&self, at: Millis) -> Millis {
        at + ISSUE_DELAY + Millis::from_secs(self.0.options.token_ttl.as_secs())
    }

    /// Records a login, unless a recent record covers it.
    pub(crate) fn record_login(&self, person: &Person, at: Millis, from: IpAddr) {
        let needed = self.last_expiry(at);
        let first =
            KnownLogin { account: person.account.clone(), id: person.id.clone(), ..KnownLogin::default() };
        let mut known = self.0.accounts.logins.write();
        let earlier =
            || known.range(&first..).take_while(|old| old.account == first.account && old.id == first.id);
        let mut aliases = BTreeSet::new();
        for alias in
            earlier().filter(|old| old.until > at).flat_map(|old| &old.aliases).chain(&person.aliases)
        {
            if aliases.len() < MAX_ALIASES {
                aliases.insert(alias.clone());
            }
        }
        if earlier().any(|old| old.until >= needed && old.aliases == aliases && !self.has_ended(old)) {
            return;
        }
        // An earlier token may be from a longer `access.token-ttl`.
        let until = earlier().map(|old| old.until).fold(needed + RECORD_INTERVAL, Millis::max);
        let login = KnownLogin { aliases, at, until, ..first };
        if self.0.unwritten_logins.sender.try_send((login.clone(), from)).is_ok() {
            known.insert(login);
        }
    }

    /// Returns the person's other names: those in the directory, and those of the logins that a
    /// logout would end.
    pub(crate) fn aliases(&self, person: &Person) -> Vec<String> {
        let account = person.account.clone();
        let id = person.id.clone();
        let present = KnownLogin {
            account,
            id,
            aliases: person.aliases.iter().cloned().collect(),
            ..KnownLogin::default()
        };
        let own = present.names().next();
        let known: Vec<_> = self.0.accounts.logins.read().iter().cloned().chain([present]).collect();
        let by_id = account_by_id(&person.account, &person.id).unwrap_or_default();
        let names: BTreeSet<_> = logins_of(&known, &by_id).iter().flat_map(KnownLogin::names).collect();
        names.into_iter().filter(|name| Some(name) != own.as_ref()).take(MAX_ALIASES).collect()
    }

    /// Replicates and audits the records, one at a time.
    pub(crate) async fn write_logins(self, stop: CancellationToken) -> TaskResult {
        let write = async {
            let mut receiver = self.0.unwritten_logins.receiver.lock().await;
            while let Some((login, from)) = receiver.recv().await {
                while let Err(error) = self.write_login(&login, from).await {
                    tracing::warn!(%error, account = login.account, "failed to record a login; retrying");
                    tokio::time::sleep(RETRY_INTERVAL).await;
                }
            }
        };
        stop.run_until_cancelled(write).await;
        Ok(())
    }

    async fn write_login(&self, login: &KnownLogin, from: IpAddr) -> Result<(), AccessError> {
        let date = self.0.clock.deletion_date().unwrap_or_default();
        let obsolete = obsolete(&self.0.accounts.logins.read(), login, date);
        self.replicate(login_name(login), login.until, obsolete).await?;
        let actor = AuditActor {
            name: Some(login.account.as_str().into()),
            from: from.to_canonical().to_string().into(),
        };
        let note = format!("logged in with the identifier {}", login.id);
        Ok(self.0.store.audit_note(AuditContext::new(actor, login.at), &note).await?)
    }

    /// Returns whether a logout has ended all that `login` stands for.
    pub(crate) fn has_ended(&self, login: &KnownLogin) -> bool {
        self.0.accounts.is_logged_out(&login.account, Some(&login.id), login.at)
    }

    /// Returns whether the logins of `account` were ended after `since`, and none is known to
    /// have begun later.
    pub fn is_logged_out_since(&self, account: &str, since: Millis) -> bool {
        let first = KnownLogin { account: account.into(), ..KnownLogin::default() };
        let known = self.0.accounts.logins.read();
        let logins = known.range(&first..).take_while(|login| login.account == account);
        let last_seen = logins.map(|login| login.at).fold(since, Millis::max);
        drop(known);
        self.0.accounts.is_logged_out(account, None, last_seen)
    }

    /// Returns the latest record of each account and identifier that has not expired: all, or those of the
    /// person `name`.
    pub(crate) fn known_logins(&self, name: Option<&str>) -> Vec<KnownLogin> {
        let date = self.0.clock.date();
        let mut known: Vec<_> =
            self.0.accounts.logins.read().iter().filter(|login| login.until > date).cloned().collect();
        if let Some(name) = name {
            known = logins_of(&known, name);
        }
        known.sort_by(|one, other| {
            (&one.account, &one.id, other.at).cmp(&(&other.account, &other.id, one.at))
        });
        known.dedup_by(|one, other| one.account == other.account && one.id == other.id);
        known
    }

    /// Ends the sessions, tokens and subscriptions with the name or identifier `account`, and all known
    /// logins of the same person. Returns those of the latter that had not ended before.
    ///
    /// # Errors
    /// Fails unless `account` is a provider's, and like [`AccessControl::end_session`].
    pub(crate) async fn end_logins(&self, account: &str) -> Result<Vec<KnownLogin>, AccessError> {
        if Provider::of_account(account).and_then(|(provider, name)| provider.account(name)).is_none() {
            let text =
                "expected oidc:NAME or ldap:NAME; to end the logins of a local user, change the password";
            return Err(AccessError::Rejected(text.into()));
        }
        // Includes those that have ended: an earlier logout may not have reached the other members.
        let known = self.known_logins(Some(account));
        let all = self.known_logins(None);
        let live: Vec<_> = known.iter().filter(|login| !self.has_ended(login)).cloned().collect();
        // By name too, because a token may lack the provider's identifier, unless someone else has it now.
        let is_reused =
            |name: &String| all.iter().any(|other| other.account == *name && !known.contains(other));
        let names = known.iter().flat_map(|login| {
            [
                Some(login.account.clone()).filter(|name| !is_reused(name)),
                account_by_id(&login.account, &login.id),
            ]
        });
        let names: BTreeSet<_> = names.flatten().chain([account.to_owned()]).collect();
        let date = self.0.clock.date();
        let expires = date + LONGEST_LOGIN;
        names.iter().for_each(|name| self.0.accounts.put_revocation(&logout_name(name, date), Some(expires)));
        for name in &names {
            self.revoke(logout_name(name, date), expires).await?;
        }
        if let Some(audit) = AuditContext::current() {
            let note = format!("logged out {}", Vec::from_iter(names).join(", "));
            self.0.store.audit_note(audit, &note).await?;
        }
        Ok(live)
    }
}

/// Selects the records to remove when `added` is stored: those that it replaces, expired ones,
/// and the excess.
fn obsolete(all: &BTreeSet<KnownLogin>, added: &KnownLogin, date: Millis) -> Vec<String> {
    let is_replaced = |old: &&KnownLogin| {
        let is_same_person = old.account == added.account && old.id == added.id;
        let is_outlasted = old.at < added.at && old.until <= added.until;
        // A record with another alias stays, so that a logout by that name still finds the person.
        is_same_person && is_outlasted && old.aliases.is_subset(&added.aliases)
    };
    let (replaced, mut others): (Vec<_>, Vec<_>) =
        all.iter().filter(|old| *old != added).partition(is_replaced);
    others.sort_by_key(|old| old.until);
    let excess = (others.len() + 1).saturating_sub(MAX_LOGINS);
    others.truncate(others.partition_point(|old| old.until <= date).max(excess));
    replaced.into_iter().chain(others).take(MAX_REMOVED).map(login_name).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replaced_and_expired_records_and_the_excess_are_obsolete() {
        let login = |id: usize, at| KnownLogin {
            id: id.to_string(),
            at: Millis(at),
            until: Millis(at + 10),
            ..KnownLogin::default()
        };
        let mut all: BTreeSet<_> = (2..MAX_LOGINS).map(|id| login(id, 50)).collect();
        all.extend([login(0, 5), login(1, 20)]);
        let removed = |added, date| obsolete(&all, &added, Millis(date));
        assert_eq!(removed(login(1, 60), 0), [login_name(&login(1, 20))]);
        assert_eq!(removed(login(1, 60), 15), [login(1, 20), login(0, 5)].each_ref().map(login_name));
        assert_eq!(removed(login(MAX_LOGINS, 60), 0), [login_name(&login(0, 5))]);
    }
}
