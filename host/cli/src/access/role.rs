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
    /// List what each role may do
    List {
        #[command(flatten)]
        server: Server,
        #[command(flatten)]
        output: Output,
    },
    /// Give a role to a user; it begins with the first who has it
    #[command(alias = "give")]
    Assign(Bound),
    /// Take a role from a user
    #[command(alias = "take")]
    Unassign(Bound),
    /// Let a role do something
    ///
    /// Example: muster access role allow readers 'dev:*:*' r
    #[command(alias = "allow")]
    Grant(Permission),
    /// Let it do so no more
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
    /// NAMESPACE:GROUP:config/NAME or NAMESPACE:GROUP:naming/NAME, in which * stands for anything, such as 'dev:*:*'; or one of
    /// plugins/*, members/*, users/*, namespaces/*, node/*, backups/*, audit/*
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
            Self::Assign(bound) => bind(bound, Method::POST, "given to").await,
            Self::Unassign(bound) => bind(bound, Method::DELETE, "taken from").await,
            Self::Grant(permission) => permit(permission, Method::POST, "may now").await,
            Self::Revoke(permission) => permit(permission, Method::DELETE, "may no more").await,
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
