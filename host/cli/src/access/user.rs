//! `muster access user`.

use super::{SINGLE_PAGE, credentials, removal};
use crate::identity::password;
use crate::node_api::NodeClient;
use crate::output::OutputArgs;
use crate::{Failure, print_line};
use muster_api::Route;
use muster_api::access::{CreateUser, ListRoles, ListUsers, PromoteUser, SetPassword};
use muster_api::common::Verbatim;
use serde_json::json;
use std::collections::BTreeMap;

#[derive(Debug, clap::Subcommand)]
pub(crate) enum Command {
    /// List users with their roles
    List {
        #[command(flatten)]
        server: NodeClient,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Create a user; prompts for the password or reads it from standard input
    Add(UserArgs),
    /// Remove a user, invalidating their tokens immediately
    Remove(UserArgs),
    /// Set a user's password; a different one invalidates their tokens immediately
    Password(UserArgs),
    /// Make a user an administrator
    #[command(alias = "appoint")]
    Promote(UserArgs),
    /// Remove a user's administrator privileges
    #[command(alias = "dismiss")]
    Demote(UserArgs),
}

#[derive(Debug, clap::Args)]
pub(crate) struct UserArgs {
    /// User name
    name: String,
    #[command(flatten)]
    server: NodeClient,
}

impl Command {
    pub(super) async fn run(self) -> Result<(), Failure> {
        match self {
            Self::List { server, output } => list(&server, output).await,
            Self::Add(user) => {
                let password = user.new_password()?;
                let name = &user.name;
                let done = format!(
                    "Created user {name}. Assign a role with `muster access role assign ROLE {name}`."
                );
                user.change(|username| CreateUser { username, password }, done).await
            }
            Self::Password(user) => {
                let new_password = user.new_password()?;
                let done = format!("Set the password of {}. Logins with another one have ended.", user.name);
                user.change(|username| SetPassword { username, new_password }, done).await?;
                credentials::warn_of_absent_members(&user.server).await;
                Ok(())
            }
            Self::Remove(user) => removal::remove_user(&user.server, &user.name).await,
            Self::Promote(user) => {
                user.change(
                    |username| PromoteUser { username },
                    format!("Made {} an administrator.", user.name),
                )
                .await
            }
            Self::Demote(user) => removal::demote(&user.server, &user.name).await,
        }
    }
}

impl UserArgs {
    fn new_password(&self) -> Result<Verbatim, Failure> {
        Ok(Verbatim(password(&format!("new password for {}: ", self.name))?.reveal().into()))
    }

    async fn change<R: Route>(&self, request: impl FnOnce(String) -> R, done: String) -> Result<(), Failure> {
        self.server.call(&request(self.name.clone())).await?;
        print_line(&done);
        Ok(())
    }
}

async fn list(server: &NodeClient, output: OutputArgs) -> Result<(), Failure> {
    let users = server.call(&ListUsers { username: None, page: SINGLE_PAGE }).await?.data;
    let assignments = server.call(&ListRoles { role: None, username: None, page: SINGLE_PAGE }).await?.data;
    let mut roles_by_user: BTreeMap<_, _> =
        users.page_items.into_iter().map(|user| (user.username, Vec::new())).collect();
    for assignment in assignments.page_items {
        roles_by_user.entry(assignment.username).or_default().push(assignment.role);
    }
    output.table(
        &json!(roles_by_user),
        &["USER", "ROLES"],
        roles_by_user.into_iter().map(|(name, roles)| vec![name, roles.join(", ")]),
    )
}
