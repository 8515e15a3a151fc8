//! `muster access`, `muster login` and `muster audit`: access control and the audit log.

mod audit;
mod credentials;
mod disconnect;
mod key;
mod key_file;
pub(crate) mod lockouts;
mod login;
mod logins;
mod providers;
mod removal;
mod resources;
mod role;
mod user;

pub(super) use audit::{AuditArgs, run as audit};
pub(super) use login::{LoginArgs, LogoutArgs, log_in, log_out};

use super::node_api::NodeClient;
use super::{Failure, exit, print_line, runtime};
use crate::output::OutputArgs;
use muster_api::access::{AccountPage, Caller, CheckAccess, GetCaller};
use muster_server::permissions::{ApiPermission, apis};
use serde_json::json;

#[derive(Debug, clap::Subcommand)]
pub(super) enum Command {
    /// Create the first administrator, once per cluster
    ///
    /// Run this on a member's machine as the user that runs the node: it authenticates with a token file that
    /// only that user can read. From another machine, copy that file and pass it with --token-file. If
    /// there is an administrator, it changes nothing, and succeeds only if USER is one and has this password.
    Bootstrap(login::BootstrapArgs),
    /// Show the current principal and whether it is an administrator; for OIDC and LDAP also its
    /// groups and roles
    Whoami {
        #[command(flatten)]
        output: OutputArgs,
        #[command(flatten)]
        server: NodeClient,
    },
    /// Check whether a principal may perform an action, and show the deciding permission
    ///
    /// Example: muster access check dana write dev:DEFAULT_GROUP:config/app.yaml
    Check {
        /// User name, key:NAME, oidc-group:NAME or ldap-group:NAME
        user: String,
        /// read or write
        action: String,
        /// NAMESPACE:GROUP:config/NAME, NAMESPACE:GROUP:naming/NAME, or another resource such as plugins/NAME
        resource: String,
        #[command(flatten)]
        output: OutputArgs,
        #[command(flatten)]
        server: NodeClient,
    },
    /// List all API requests with the permission that each requires
    Permissions {
        /// Show only lines that contain this text, such as config
        text: Option<String>,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Close the gRPC connections of removed users and keys, and of changed passwords
    ///
    /// Their ephemeral instances are removed. Connections with a valid login stay open.
    Disconnect(disconnect::DisconnectArgs),
    /// List who is logged in through OIDC or LDAP, with the provider's identifier of each person
    Logins(logins::ListArgs),
    /// End all logins of a person from OIDC or LDAP, on every member
    ///
    /// It prints the logins that it ends. If it knows of none, it warns, and still ends any with exactly this
    /// name. The person can log in again unless you also disable them at the provider.
    Logout(logins::EndArgs),
    /// Try each step of a login at an identity provider, and show the one that fails
    Test {
        #[command(subcommand)]
        command: providers::Command,
    },
    /// Manage users
    User {
        #[command(subcommand)]
        command: user::Command,
    },
    /// Manage roles and their permissions
    Role {
        #[command(subcommand)]
        command: role::Command,
    },
    /// Manage API keys for machines, such as CI jobs and exporters
    Key {
        #[command(subcommand)]
        command: key::Command,
    },
}

/// A page with all items. The node does not limit its size.
const SINGLE_PAGE: AccountPage = AccountPage { search: None, page_no: None, page_size: Some(u32::MAX) };

fn list_permissions(text: &str, output: OutputArgs) -> Result<(), Failure> {
    let mut rows = Vec::new();
    let mut objects = Vec::new();
    for ApiPermission { method, target, permission } in apis() {
        if format!("{method:<6}  {permission:<18}  {target}").to_lowercase().contains(&text.to_lowercase()) {
            rows.push(vec![method.to_string(), permission.to_string(), target.to_string()]);
            objects.push(json!({"method": method, "target": target, "permission": permission}));
        }
    }
    output.table(&objects.into(), &["METHOD", "PERMISSION", "REQUEST"], rows.into_iter())
}

pub(super) fn run(command: Command) -> Result<u8, Failure> {
    runtime()?.block_on(async {
        match command {
            Command::Bootstrap(bootstrap) => bootstrap.run().await?,
            Command::Disconnect(disconnect) => disconnect.run().await?,
            Command::Whoami { server, output } => {
                let caller = server.call(&GetCaller {}).await?;
                if !output.print(&caller.json)? {
                    let Caller { name, administrator, groups, roles } = caller.escaped()?;
                    let suffix = if administrator { " (administrator)" } else { "" };
                    print_line(&format!("{}{suffix}", name.as_deref().unwrap_or("anonymous")));
                    if !groups.is_empty() {
                        print_line(&format!("groups: {}\nroles: {}", groups.join(", "), roles.join(", ")));
                    }
                }
            }
            Command::Check { user, action, resource, server, output } => {
                let decision = server.call(&CheckAccess { user, resource, action }).await?;
                let (answer, code) =
                    if decision.data.allowed { ("yes", exit::OK) } else { ("no", exit::FAILED) };
                output.show(&decision.json, &format!("{answer}: {}", decision.data.why))?;
                return Ok(code);
            }
            Command::Permissions { text, output } => list_permissions(&text.unwrap_or_default(), output)?,
            Command::Logins(list) => list.run().await?,
            Command::Logout(end) => end.run().await?,
            Command::Test { command } => return command.run().await,
            Command::User { command } => command.run().await?,
            Command::Role { command } => command.run().await?,
            Command::Key { command } => command.run().await?,
        }
        Ok(exit::OK)
    })
}
