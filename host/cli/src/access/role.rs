//! `muster access role`.

use super::SINGLE_PAGE;
use crate::node_api::NodeClient;
use crate::output::OutputArgs;
use crate::{Failure, print_line};
use muster_api::access::{
    AssignRole, GrantPermission, ListPermissions, Permission, RevokePermission, RolePermission, UnassignRole,
};
use serde_json::json;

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
    /// Name of the user, or of a provider's group: oidc-group:NAME or ldap-group:NAME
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
    pub(super) async fn run(self) -> Result<(), Failure> {
        let outcome = match self {
            Self::List { server, output } => return list(&server, output).await,
            Self::Assign(RoleBindingArgs { role, user, server }) => {
                server.call(&AssignRole { role: role.clone(), username: user.clone() }).await?;
                format!("Assigned role {role} to {user}.")
            }
            Self::Unassign(RoleBindingArgs { role, user, server }) => {
                server.call(&UnassignRole { role: role.clone(), username: Some(user.clone()) }).await?;
                format!("Removed role {role} from {user}.")
            }
            Self::Grant(args) => {
                args.server.call(&GrantPermission { grant: args.grant() }).await?;
                format!("Granted {} {} to role {}.", args.resource, args.action, args.role)
            }
            Self::Revoke(args) => {
                args.server.call(&RevokePermission { grant: args.grant() }).await?;
                format!("Revoked {} {} from role {}.", args.resource, args.action, args.role)
            }
        };
        print_line(&outcome);
        Ok(())
    }
}

impl PermissionArgs {
    fn grant(&self) -> RolePermission {
        let permission = Permission { resource: self.resource.clone(), action: self.action.clone() };
        RolePermission { role: self.role.clone(), permission }
    }
}

async fn list(server: &NodeClient, output: OutputArgs) -> Result<(), Failure> {
    let items = server.call(&ListPermissions { role: None, page: SINGLE_PAGE }).await?.data.page_items;
    let row = |RolePermission { role, permission }| vec![role, permission.resource, permission.action];
    output.table(&json!(items), &["ROLE", "RESOURCE", "ACTION"], items.into_iter().map(row))
}
