//! Asks the LDAP directory again about the people who have open logins, and stores what has changed.
//!
//! Every member asks for itself, so a loss of access applies without a quorum too. [`OpenLogins`] has the
//! rules.
//!
//! [`OpenLogins`]: muster_core::access::OpenLogins

use crate::accounts::{logout_name, membership_name};
use crate::identities::ldap_group;
use crate::known_logins::LONGEST_LOGIN;
use crate::providers::{LdapClient, Presence, normalize_dn};
use crate::sessions::MAX_REMOVED;
use crate::{AccessControl, AccessError};
use futures_util::StreamExt;
use muster_base::tasks::TaskResult;
use muster_core::access::audit::AuditActor;
use muster_core::access::{Dismissal, DueCheck, Membership, Provider, UnsavedResult, account_by_id};
use muster_raft::AuditContext;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// Interval at which due checks and unsaved results are looked for.
const TICK_INTERVAL: Duration = Duration::from_secs(2);
/// Maximum number of concurrent checks. It leaves half of the directory's turns to logins.
const MAX_CHECKS: usize = 4;

impl AccessControl {
    /// Checks the open logins until `stop`.
    pub(crate) async fn check_open_logins(self, stop: CancellationToken) -> TaskResult {
        if let Some(directory) = &self.0.options.providers.ldap {
            // Apart, so that neither a silent directory nor a lost quorum holds up the other.
            let both = async { tokio::join!(self.keep_checking(directory), self.keep_saving()) };
            stop.run_until_cancelled(both).await;
        }
        Ok(())
    }

    /// Describes the checks that have failed, if there are any.
    pub(crate) fn failed_checks(&self) -> Option<String> {
        let logins = self.0.accounts.open_logins.lock();
        let (account, cause) = logins.failures().next()?;
        let others = match logins.failures().count() - 1 {
            0 => String::new(),
            more => format!(" and {more} more"),
        };
        Some(format!("cannot check the open logins of {account}{others}: {cause}"))
    }

    async fn keep_checking(&self, directory: &LdapClient) {
        let inner = &*self.0;
        let mut known_groups = None;
        loop {
            // Without the roles, everyone would seem to have lost them.
            if inner.store.check_loaded().is_ok() && !inner.store.is_out_of_date() {
                let due = self.due_checks(&mut known_groups);
                let checks = futures_util::stream::iter(due);
                checks.for_each_concurrent(MAX_CHECKS, |check| self.check_person(directory, check)).await;
            }
            tokio::time::sleep(TICK_INTERVAL).await;
        }
    }

    /// `known_groups` are the groups that had a role at the previous call.
    fn due_checks(&self, known_groups: &mut Option<BTreeSet<String>>) -> Vec<DueCheck> {
        let accounts = &self.0.accounts;
        let date = self.0.clock.date();
        let groups = BTreeSet::from_iter(accounts.user_names(|row| ldap_group(row).is_some()));
        let has_new_group = known_groups.as_ref().is_some_and(|known| !groups.is_subset(known));
        *known_groups = Some(groups);
        let mut recorded = self.known_logins(None);
        recorded.retain(|login| Provider::Ldap.has_account(&login.account) && !self.has_ended(login));

        let mut logins = accounts.open_logins.lock();
        recorded.iter().for_each(|login| logins.watch_recorded(login));
        if logins.expire(date) {
            // A login that is still in use is then looked up, and so watched, again.
            accounts.invalidate_caches();
        }
        if has_new_group {
            logins.check_all_again();
        }
        logins.due(date)
    }

    async fn check_person(&self, directory: &LdapClient, check: DueCheck) {
        let accounts = &self.0.accounts;
        let own_name = Provider::of_account(&check.account).map(|(_, name)| name);
        let names: Vec<_> = own_name.into_iter().chain(check.aliases.iter().map(String::as_str)).collect();
        let held = check.groups.iter().filter_map(|row| ldap_group(row));
        let mut short_names = self.short_group_names();
        short_names.extend(held.filter(|name| normalize_dn(name).is_none()).map(Into::into));
        short_names.sort();
        short_names.dedup();

        let asked_at = self.0.clock.date();
        let reason = match directory
            .gate
            .call(directory.find_again(&check.id, &names, &short_names, asked_at))
            .await
        {
            Ok(Presence::Present(person)) => {
                let groups = self.rows_of(&person, &check.groups);
                if !groups.is_empty() {
                    if accounts.open_logins.lock().record_groups(&check, asked_at, groups) {
                        accounts.invalidate_caches();
                    }
                    return;
                }
                "is no longer in a group that has a role"
            }
            Ok(Presence::Disabled) => "is disabled in the directory, or has expired",
            Ok(Presence::Gone) => "is no longer in the directory",
            Err(error) => {
                return accounts.open_logins.lock().record_failure(&check, asked_at, error.to_string());
            }
        };
        let at = self.0.clock.date();
        let dismissal = Dismissal { id: check.id.clone(), account: check.account.clone(), at, reason };
        self.dismiss_locally(&dismissal);
        accounts.open_logins.lock().record_dismissal(&check, dismissal);
        accounts.invalidate_caches();
    }

    /// Ends a person's logins on this member.
    pub(crate) fn dismiss_locally(&self, dismissal: &Dismissal) {
        let Dismissal { account, at, reason, .. } = dismissal;
        tracing::info!(target: "muster::audit", account, reason, "ended the logins");
        for name in self.logout_names(dismissal) {
            self.0.accounts.put_revocation(&logout_name(&name, *at), Some(*at + LONGEST_LOGIN));
        }
    }

    /// Returns the identifier as an account, and the account itself unless someone else has that name now.
    fn logout_names(&self, Dismissal { id, account, .. }: &Dismissal) -> Vec<String> {
        let known = self.0.accounts.logins.read();
        let is_reused = known.iter().any(|login| login.account == *account && login.id != *id);
        account_by_id(account, id).into_iter().chain((!is_reused).then(|| account.clone())).collect()
    }

    async fn keep_saving(&self) {
        let mut is_failing = false;
        loop {
            tokio::time::sleep(TICK_INTERVAL).await;
            let saved = self.save_results().await;
            if let Err(error) = &saved
                && !is_failing
            {
                tracing::warn!(%error, "failed to store the changes of open LDAP logins; retrying");
            }
            is_failing = saved.is_err();
        }
    }

    async fn save_results(&self) -> Result<(), AccessError> {
        let unsaved = self.0.accounts.open_logins.lock().unsaved();
        for result in unsaved {
            match result {
                UnsavedResult::Dismissal(dismissal) => {
                    self.save_dismissal(&dismissal).await?;
                    self.0.accounts.open_logins.lock().mark_saved(&dismissal);
                }
                UnsavedResult::Groups(membership) => self.save_groups(&membership).await?,
            }
        }
        Ok(())
    }

    /// Ends a person's logins on all members.
    pub(crate) async fn save_dismissal(&self, dismissal: &Dismissal) -> Result<(), AccessError> {
        let Dismissal { account, at, reason, .. } = dismissal;
        for name in self.logout_names(dismissal) {
            self.revoke(logout_name(&name, *at), *at + LONGEST_LOGIN).await?;
        }
        let actor = AuditActor { name: Some("authentication".into()), from: "".into() };
        let note = format!("logged out {account}, who {reason}");
        Ok(self.0.store.audit_note(AuditContext::new(actor, *at), &note).await?)
    }

    async fn save_groups(&self, row: &Membership) -> Result<(), AccessError> {
        let inner = &*self.0;
        let expired = inner.clock.deletion_date().unwrap_or_default().since(LONGEST_LOGIN);
        let obsolete = {
            let logins = inner.accounts.open_logins.lock();
            logins.obsolete_rows(row, expired).take(MAX_REMOVED).map(membership_name).collect()
        };
        self.replicate(membership_name(row), row.at + LONGEST_LOGIN, obsolete).await
    }
}
