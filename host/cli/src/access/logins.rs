//! `muster access logins` and `muster access logout`.

use super::credentials;
use crate::node_api::NodeClient;
use crate::output::{OutputArgs, date, rows};
use crate::{Failure, print_line, warn};
use muster_api::access::{EndLogins, EndedLogins, ListLogins, ProviderLogin};
use muster_base::escape;
use muster_core::access::Provider;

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
        credentials::warn_of_absent_members(&self.server).await;
        // A login at the other provider says nothing about this one.
        let provider = |account: &str| Provider::of_account(account).map(|(provider, _)| provider);
        if logins.iter().all(|login| provider(&login.account) != provider(&account)) {
            warn(format!(
                "no login of {account} is known to be open. Any with exactly this name has ended, but the \
                 person may be logged in under another: see `muster access logins`."
            ));
        }
        let accounts = logins.iter().map(|login| &login.account).chain([&self.account]);
        let accounts: Vec<_> = accounts.map(String::as_str).collect();
        credentials::warn_of_remaining(&self.server, &accounts).await;
        Ok(())
    }
}
