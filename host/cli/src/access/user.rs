//! `muster access user`.

use super::form;
use crate::config::output::{Output, rows};
use crate::identity::password;
use crate::node_api::Server;
use crate::print_line;
use http::Method;
use serde_json::{Value, json};
use std::collections::BTreeMap;

const USER: &str = "/v3/auth/user";
const APPOINTED: &str = "/v3/admin/muster/access/administrator";
/// A page size large enough for any cluster.
const ALL: (&str, &str) = ("pageSize", "1000000");

#[derive(Debug, clap::Subcommand)]
pub(crate) enum Command {
    /// List users with their roles
    List {
        #[command(flatten)]
        server: Server,
        #[command(flatten)]
        output: Output,
    },
    /// Create a user; prompts for the password or reads it from standard input
    Add(Named),
    /// Remove a user, invalidating their tokens immediately
    Remove(Named),
    /// Change a user's password, invalidating their tokens immediately
    Password(Named),
    /// Make a user an administrator
    #[command(alias = "appoint")]
    Promote(Named),
    /// Remove a user's administrator privileges
    #[command(alias = "dismiss")]
    Demote(Named),
}

#[derive(Debug, clap::Args)]
pub(crate) struct Named {
    /// User name
    name: String,
    #[command(flatten)]
    server: Server,
}

impl Command {
    pub(super) async fn run(self) -> Result<(), String> {
        let (named, method, path, said) = match self {
            Self::List { server, output } => return list(&server, output).await,
            Self::Add(named) => {
                (named, Method::POST, USER, "created; assign a role with `muster access role assign`")
            }
            Self::Password(named) => (named, Method::PUT, USER, "password changed"),
            Self::Remove(named) => (named, Method::DELETE, USER, "removed"),
            Self::Promote(named) => (named, Method::POST, APPOINTED, "promoted to administrator"),
            Self::Demote(named) => (named, Method::DELETE, APPOINTED, "no longer an administrator"),
        };
        let Named { name, server } = named;
        let field = match (&method, path) {
            (&Method::POST, USER) => Some("password"),
            (&Method::PUT, USER) => Some("newPassword"),
            _ => None,
        };
        let secret = field.map(|_| password(&format!("new password for {name}: "))).transpose()?;
        let mut fields = vec![("username", name.as_str())];
        fields.extend(field.zip(secret.as_ref().map(|secret| secret.reveal())));
        form(&server, method, path, &fields).await?;
        print_line(&format!("{name}: {said}"));
        Ok(())
    }
}

async fn list(server: &Server, output: Output) -> Result<(), String> {
    let users = form(server, Method::GET, "/v3/auth/user/list", &[ALL]).await?;
    let bound = form(server, Method::GET, "/v3/auth/role/list", &[ALL]).await?;
    let text = |value: &Value, name: &str| value[name].as_str().unwrap_or_default().to_owned();
    let mut all: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for user in users["pageItems"].as_array().into_iter().flatten() {
        all.entry(text(user, "username")).or_default();
    }
    for role in bound["pageItems"].as_array().into_iter().flatten() {
        all.entry(text(role, "username")).or_default().push(text(role, "role"));
    }
    if !output.print(&json!(all))? {
        rows(["USER", "ROLES"], all.into_iter().map(|(name, roles)| vec![name, roles.join(", ")]));
    }
    Ok(())
}
