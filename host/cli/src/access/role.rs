//! `muster access role`.

use super::form;
use crate::node_api::NodeClient;
use crate::output::{OutputArgs, rows};
use crate::print_line;
use http::Method;
use serde_json::Value;

const ROLE_PATH: &str = "/v3/auth/role";
const PERMISSION_PATH: &str = "/v3/auth/permission";

#[derive(Debug, clap::Subcommand)]
pub(crate) enum Command {
    /// List the permissions of each role
    List {
        #[command(flatten)]
        server: NodeClient,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Assign a role to a user, creating the role if needed
    #[command(alias = "give")]
    Assign(RoleBindingArgs),
    /// Remove a role from a user
    #[command(alias = "take")]
    Unassign(RoleBindingArgs),
    /// Grant a permission to a role
    ///
    /// Example: muster access role grant readers 'dev:*:*' r
    #[command(alias = "allow")]
    Grant(PermissionArgs),
    /// Revoke a permission from a role
    #[command(alias = "deny")]
    Revoke(PermissionArgs),
}

#[derive(Debug, clap::Args)]
pub(crate) struct RoleBindingArgs {
    /// Name of the role
    role: String,
    /// Name of the user
    user: String,
    #[command(flatten)]
    server: NodeClient,
}

#[derive(Debug, clap::Args)]
pub(crate) struct PermissionArgs {
    /// Name of the role
    role: String,
    /// NAMESPACE:GROUP:config/NAME or NAMESPACE:GROUP:naming/NAME, with * as a wildcard, such as 'dev:*:*';
    /// or one of plugins/*, members/*, users/*, namespaces/*, node/*, backups/*, audit/*
    resource: String,
    /// r, w or rw
    action: String,
    #[command(flatten)]
    server: NodeClient,
}

impl Command {
    pub(super) async fn run(self) -> Result<(), String> {
        match self {
            Self::List { server, output } => list(&server, output).await,
            Self::Assign(binding) => change_binding(binding, Method::POST, "assigned to").await,
            Self::Unassign(binding) => change_binding(binding, Method::DELETE, "unassigned from").await,
            Self::Grant(permission) => change_permission(permission, Method::POST, "granted").await,
            Self::Revoke(permission) => change_permission(permission, Method::DELETE, "revoked").await,
        }
    }
}

async fn change_binding(
    RoleBindingArgs { role, user, server }: RoleBindingArgs,
    method: Method,
    outcome: &str,
) -> Result<(), String> {
    form(&server, method, ROLE_PATH, &[("role", &role), ("username", &user)]).await?;
    print_line(&format!("{role}: {outcome} {user}"));
    Ok(())
}

async fn change_permission(permission: PermissionArgs, method: Method, outcome: &str) -> Result<(), String> {
    let PermissionArgs { role, resource, action, server } = permission;
    form(&server, method, PERMISSION_PATH, &[("role", &role), ("resource", &resource), ("action", &action)])
        .await?;
    print_line(&format!("{role}: {outcome} {resource} {action}"));
    Ok(())
}

async fn list(server: &NodeClient, output: OutputArgs) -> Result<(), String> {
    let fields = [("pageSize", "1000000")];
    let page = form(server, Method::GET, "/v3/auth/permission/list", &fields).await?;
    if !output.print(&page["pageItems"])? {
        let text = |item: &Value, name: &str| item[name].as_str().unwrap_or_default().to_owned();
        let items = page["pageItems"].as_array().into_iter().flatten();
        rows(
            ["ROLE", "RESOURCE", "ACTION"],
            items.map(|item| ["role", "resource", "action"].map(|name| text(item, name)).to_vec()),
        );
    }
    Ok(())
}
