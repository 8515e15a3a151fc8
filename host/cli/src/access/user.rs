//! `muster access user`.

use super::{SINGLE_PAGE, credentials, login, removal, role};
use crate::identity::password;
use crate::node_api::NodeClient;
use crate::output::OutputArgs;
use crate::{Failure, print_line};
use muster_api::access::{CreateUser, ListRoles, ListUsers, PromoteUser, SetPassword};
use muster_api::common::Verbatim;
use muster_api::reasons::ErrorReason;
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
    ///
    /// If the user exists, it changes nothing, and succeeds only if the user has this password.
    Add(UserArgs),
    /// Remove a user, invalidating their tokens immediately
    Remove(UserArgs),
    /// Set a user's password; a different one invalidates their tokens immediately
    Password(UserArgs),
    /// Make a user an administrator
    Promote(UserArgs),
    /// Remove a user's administrator privileges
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
            Self::Add(user) => user.add().await,
            Self::Password(user) => {
                let new_password = user.new_password()?;
                user.server.call(&SetPassword { username: user.name.clone(), new_password }).await?;
                print_line(&format!(
                    "Set the password of {}. Logins with another one have ended.",
                    user.name
                ));
                credentials::warn_of_absent_members(&user.server).await;
                Ok(())
            }
            Self::Remove(user) => removal::remove_user(&user.server, &user.name).await,
            Self::Promote(user) => user.promote().await,
            Self::Demote(user) => removal::demote(&user.server, &user.name).await,
        }
    }
}

impl UserArgs {
    fn new_password(&self) -> Result<Verbatim, Failure> {
        Ok(Verbatim(password(&format!("new password for {}: ", self.name))?.reveal().into()))
    }

    async fn add(&self) -> Result<(), Failure> {
        let Self { name, server } = self;
        let request = CreateUser { username: name.clone(), password: self.new_password()? };
        match server.call(&request).await {
            Ok(_) => print_line(&format!(
                "Created user {name}. Assign a role with `muster access role assign ROLE {name}`."
            )),
            Err(failure) if matches!(failure.error.reason(), Some(ErrorReason::UserExists { .. })) => {
                login::try_password(server, name, request.password).await.map_err(|cause| {
                    Failure::failed(format!(
                        "user {name} already exists, and a login with this password failed: {cause}\n\
                         Nothing was changed. To set the password, use `muster access user password`."
                    ))
                })?;
                print_line(&format!("User {name} already exists, and has this password."));
            }
            Err(failure) => return Err(failure.into()),
        }
        Ok(())
    }

    async fn promote(&self) -> Result<(), Failure> {
        let Self { name, server } = self;
        if role::is_newly_assigned(server.call(&PromoteUser { username: name.clone() }).await)? {
            print_line(&format!("Made {name} an administrator."));
        } else {
            print_line(&format!("{name} is already an administrator."));
        }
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
