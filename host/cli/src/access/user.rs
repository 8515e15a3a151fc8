//! `muster access user`.

use super::form;
use crate::identity::password;
use crate::node_api::NodeClient;
use crate::output::{OutputArgs, rows};
use crate::print_line;
use http::Method;
use serde_json::{Value, json};
use std::collections::BTreeMap;

const USER_PATH: &str = "/v3/auth/user";
const ADMINISTRATOR_PATH: &str = "/v3/admin/muster/access/administrator";
/// A page size large enough for any cluster.
const SINGLE_PAGE: (&str, &str) = ("pageSize", "1000000");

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
    /// Change a user's password, invalidating their tokens immediately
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
    pub(super) async fn run(self) -> Result<(), String> {
        let (args, method, path, outcome) = match self {
            Self::List { server, output } => return list(&server, output).await,
            Self::Add(args) => {
                (args, Method::POST, USER_PATH, "created; assign a role with `muster access role assign`")
            }
            Self::Password(args) => (args, Method::PUT, USER_PATH, "password changed"),
            Self::Remove(args) => (args, Method::DELETE, USER_PATH, "removed"),
            Self::Promote(args) => (args, Method::POST, ADMINISTRATOR_PATH, "promoted to administrator"),
            Self::Demote(args) => (args, Method::DELETE, ADMINISTRATOR_PATH, "no longer an administrator"),
        };
        let UserArgs { name, server } = args;
        let field = match (&method, path) {
            (&Method::POST, USER_PATH) => Some("password"),
            (&Method::PUT, USER_PATH) => Some("newPassword"),
            _ => None,
        };
        let secret = field.map(|_| password(&format!("new password for {name}: "))).transpose()?;
        let mut fields = vec![("username", name.as_str())];
        fields.extend(field.zip(secret.as_ref().map(|secret| secret.reveal())));
        form(&server, method, path, &fields).await?;
        print_line(&format!("{name}: {outcome}"));
        Ok(())
    }
}

async fn list(server: &NodeClient, output: OutputArgs) -> Result<(), String> {
    let users = form(server, Method::GET, "/v3/auth/user/list", &[SINGLE_PAGE]).await?;
    let bindings = form(server, Method::GET, "/v3/auth/role/list", &[SINGLE_PAGE]).await?;
    let text = |value: &Value, name: &str| value[name].as_str().unwrap_or_default().to_owned();
    let mut roles_by_user: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for user in users["pageItems"].as_array().into_iter().flatten() {
        roles_by_user.entry(text(user, "username")).or_default();
    }
    for role in bindings["pageItems"].as_array().into_iter().flatten() {
        roles_by_user.entry(text(role, "username")).or_default().push(text(role, "role"));
    }
    if !output.print(&json!(roles_by_user))? {
        rows(["USER", "ROLES"], roles_by_user.into_iter().map(|(name, roles)| vec![name, roles.join(", ")]));
    }
    Ok(())
}
