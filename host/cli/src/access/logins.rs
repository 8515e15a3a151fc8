//! `muster access logins` and `muster access logout`.

use super::SINGLE_PAGE;
use super::audit::PAGE_SIZE;
use crate::node_api::NodeClient;
use crate::output::{OutputArgs, date, rows};
use crate::{Failure, print_line, warn};
use muster_api::access::{
    AuditChange, EndLogins, EndedLogins, ListAuditEntries, ListKeys, ListLogins, ListUsers, ProviderLogin,
};
use muster_base::escape;
use muster_core::access::{Provider, is_group};
use std::collections::BTreeSet;

#[derive(Debug, clap::Args)]
pub(crate) struct ListArgs {
    /// Show only the person with this name or identifier
    name: Option<String>,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    server: NodeClient,
}

impl ListArgs {
    pub(super) async fn run(self) -> Result<(), Failure> {
        let logins = self.server.call(&ListLogins { username: self.name }).await?;
        if self.output.print(&logins.json)? {
            return Ok(());
        }
        if logins.data.is_empty() {
            print_line("No login is known.");
        } else {
            let row = |login: ProviderLogin| {
                vec![login.account, login.id, login.aliases.join(", "), date(login.at)]
            };
            rows(
                &["ACCOUNT", "IDENTIFIER", "OTHER NAMES", "LOGGED IN"],
                logins.escaped()?.into_iter().map(row),
            );
        }
        Ok(())
    }
}

#[derive(Debug, clap::Args)]
pub(crate) struct EndArgs {
    /// oidc: or ldap:, followed by the person's name or identifier
    account: String,
    #[command(flatten)]
    server: NodeClient,
}

impl EndArgs {
    pub(super) async fn run(self) -> Result<(), Failure> {
        let ended = self.server.call(&EndLogins { username: self.account.clone(), list: Some(true) }).await;
        let ended = ended.map_err(|failure| match failure.error.is_denied() {
            true => Failure::from(failure),
            false => Failure::Failed(format!(
                "{failure}\nthe logins may go on at some members until this command succeeds"
            )),
        })?;
        let account = escape::line(&self.account);
        let EndedLogins::Listed(logins) = ended.escaped()? else {
            return Err(Failure::failed("the node did not list the logins that it has ended"));
        };
        for ProviderLogin { account, id, .. } in &logins {
            print_line(&format!("Logged out {account} ({id}) everywhere."));
        }
        // A login at the other provider says nothing about this one.
        let provider = |account: &str| Provider::of_account(account).map(|(provider, _)| provider);
        if logins.iter().all(|login| provider(&login.account) != provider(&account)) {
            warn(format!(
                "no login of {account} is known to be open. Any with exactly this name has ended, but the \
                 person may be logged in under another: see `muster access logins`."
            ));
        }
        let accounts = logins.iter().map(|login| &login.account).chain([&self.account]);
        let accounts: Vec<_> = accounts.map(|account| account.to_lowercase()).collect();
        self.warn_of_keys(&accounts).await;
        if let Err(reason) = self.warn_of_users(&accounts).await {
            warn(format!("cannot check for local users that this person has created: {reason}"));
        }
        Ok(())
    }

    /// Names the local users whose password the person has chosen, according to the audit log.
    async fn warn_of_users(&self, accounts: &[String]) -> Result<(), Failure> {
        let users = self.server.call(&ListUsers { username: None, page: SINGLE_PAGE }).await?.data;
        let names = users.page_items.into_iter().map(|user| user.username);
        let mut untraced: BTreeSet<_> = names.filter(|name| !is_group(name)).collect();
        let kind = Some("user".into());
        let mut request = ListAuditEntries { kind, size: Some(PAGE_SIZE), ..ListAuditEntries::default() };
        while !untraced.is_empty() {
            let newest_first = self.server.call(&request).await?.data;
            for entry in &newest_first {
                let actor = entry.by.as_deref().unwrap_or_default();
                for user in entry.altered.iter().filter_map(|change| user_given_password(change, actor)) {
                    if untraced.remove(user) && accounts.contains(&actor.to_lowercase()) {
                        warn(format!(
                            "{actor} has created the local user {user} or set its password, which a logout \
                             does not change: set a new one, or remove the user (see `muster access user`)"
                        ));
                    }
                }
            }
            if newest_first.len() < PAGE_SIZE {
                break;
            }
            request.before = newest_first.last().map(|entry| entry.number);
        }
        if !untraced.is_empty() {
            let names = Vec::from_iter(untraced).join(", ");
            warn(format!("the audit log does not show who created these local users: {names}"));
        }
        Ok(())
    }

    /// Names the API keys that the person has created, and so may still have.
    async fn warn_of_keys(&self, accounts: &[String]) {
        let keys = match self.server.call(&ListKeys {}).await {
            Ok(keys) => keys.data,
            Err(reason) => return warn(format!("cannot check for API keys of this person: {reason}")),
        };
        for key in keys {
            if let Some(creator) = key.created_by.filter(|name| accounts.contains(&name.to_lowercase())) {
                warn(format!(
                    "{creator} has created the API key {}, which a logout does not revoke: replace it, and \
                     use `muster access key remove`",
                    key.name
                ));
            }
        }
    }
}

/// Returns the user to which `actor` gave a password in `change`.
///
/// A user's change of its own password does not count, because its creator could have made that too.
fn user_given_password<'a>(change: &'a AuditChange, actor: &str) -> Option<&'a str> {
    let user = change.object.name.as_deref().filter(|_| change.object.kind == "user" && change.is)?;
    let is_reset = user != actor && change.fields.iter().any(|field| field.name == "password");
    (!change.was || is_reset).then_some(user)
}
