//! `muster access role`.

use super::form;
use crate::config::output::{Output, rows};
use crate::node_api::Server;
use crate::print_line;
use http::Method;
use serde_json::Value;

const ROLE: &str = "/v3/auth/role";
const PERMISSION: &str = "/v3/auth/permission";

#[derive(Debug, clap::Subcommand)]
pub(crate) enum Command {
    /// List the permissions of each role
    List {
        #[command(flatten)]
        server: Server,
        #[command(flatten)]
        output: Output,
    },
    /// Assign a role to a user, creating the role if needed
    #[command(alias = "give")]
    Assign(Bound),
    /// Remove a role from a user
    #[command(alias = "take")]
    Unassign(Bound),
    /// Grant a permission to a role
    ///
    /// Example: muster access role grant readers 'dev:*:*' r
    #[command(alias = "allow")]
    Grant(Permission),
    /// Revoke a permission from a role
    #[command(alias = "deny")]
    Revoke(Permission),
}

#[derive(Debug, clap::Args)]
pub(crate) struct Bound {
    role: String,
    user: String,
    #[command(flatten)]
    server: Server,
}

#[derive(Debug, clap::Args)]
pub(crate) struct Permission {
    role: String,
    /// NAMESPACE:GROUP:config/NAME or NAMESPACE:GROUP:naming/NAME, with * as a wildcard, such as 'dev:*:*';
    /// or one of plugins/*, members/*, users/*, namespaces/*, node/*, backups/*, audit/*
    resource: String,
    /// r, w or rw
    action: String,
    #[command(flatten)]
    server: Server,
}

impl Command {
    pub(super) async fn run(self) -> Result<(), String> {
        match self {
            Self::List { server, output } => list(&server, output).await,
            Self::Assign(bound) => bind(bound, Method::POST, "assigned to").await,
            Self::Unassign(bound) => bind(bound, Method::DELETE, "unassigned from").await,
            Self::Grant(permission) => permit(permission, Method::POST, "granted").await,
            Self::Revoke(permission) => permit(permission, Method::DELETE, "revoked").await,
        }
    }
}

async fn bind(Bound { role, user, server }: Bound, method: Method, said: &str) -> Result<(), String> {
    form(&server, method, ROLE, &[("role", &role), ("username", &user)]).await?;
    print_line(&format!("{role}: {said} {user}"));
    Ok(())
}

async fn permit(permission: Permission, method: Method, said: &str) -> Result<(), String> {
    let Permission { role, resource, action, server } = permission;
    form(&server, method, PERMISSION, &[("role", &role), ("resource", &resource), ("action", &action)])
        .await?;
    print_line(&format!("{role}: {said} {resource} {action}"));
    Ok(())
}

async fn list(server: &Server, output: Output) -> Result<(), String> {
    let fields = [("pageSize", "1000000")];
    let found = form(server, Method::GET, "/v3/auth/permission/list", &fields).await?;
    if !output.print(&found["pageItems"])? {
        let text = |item: &Value, name: &str| item[name].as_str().unwrap_or_default().to_owned();
        let items = found["pageItems"].as_array().into_iter().flatten();
        rows(
            ["ROLE", "RESOURCE", "ACTION"],
            items.map(|item| ["role", "resource", "action"].map(|name| text(item, name)).to_vec()),
        );
    }
    Ok(())
}
