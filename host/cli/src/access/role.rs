//! `muster access role`.

use super::{SINGLE_PAGE, removal, resources};
use crate::node_api::NodeClient;
use crate::output::OutputArgs;
use crate::{Failure, print_line, warn};
use muster_api::access::{
    AssignRole, GrantPermission, ListPermissions, ListRoles, Permission, RolePermission,
};
use muster_api::reasons::ErrorReason;
use muster_command::node_error::RequestFailure;
use serde_json::json;
use std::collections::BTreeMap;

#[derive(Debug, clap::Subcommand)]
pub(crate) enum Command {
    /// List the permissions of each role, and the number of its users
    List {
        #[command(flatten)]
        server: NodeClient,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Assign a role to a user, creating the role if needed
    ///
    /// It prints the permissions that come with the role.
    Assign(RoleBindingArgs),
    /// Remove a role from a user; the role keeps its permissions
    Unassign(RoleBindingArgs),
    /// Grant a permission to a role
    ///
    /// Example: muster access role grant readers 'dev:*:*' r
    Grant(PermissionArgs),
    /// Revoke a permission from a role
    ///
    /// It fails if another grant of the role still gives any of this access, and names that grant.
    Revoke(PermissionArgs),
    /// Remove a role with its permissions and assignments
    Remove {
        /// Name of the role
        role: String,
        #[command(flatten)]
        server: NodeClient,
    },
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
        match self {
            Self::List { server, output } => list(&server, output).await,
            Self::Assign(args) => assign(args).await,
            Self::Remove { role, server } => removal::remove_role(&server, &role).await,
            Self::Unassign(args) => removal::unassign(&args.server, &args.role, &args.user).await,
            Self::Grant(args) => {
                resources::check_namespace(&args.server, &args.resource).await?;
                args.server.call(&GrantPermission { grant: args.grant() }).await?;
                print_line(&format!("Granted {} {} to role {}.", args.resource, args.action, args.role));
                Ok(())
            }
            Self::Revoke(args) => removal::revoke(&args.server, args.grant()).await,
        }
    }
}

impl PermissionArgs {
    fn grant(&self) -> RolePermission {
        let permission = Permission { resource: self.resource.clone(), action: self.action.clone() };
        RolePermission { role: self.role.clone(), permission }
    }
}

/// Interprets the response to an assignment. One that exists is a success.
pub(super) fn is_newly_assigned<T>(response: Result<T, RequestFailure>) -> Result<bool, Failure> {
    match response {
        Ok(_) => Ok(true),
        Err(failure) if matches!(failure.error.reason(), Some(ErrorReason::RoleAssigned { .. })) => Ok(false),
        Err(failure) => Err(failure.into()),
    }
}

async fn assign(RoleBindingArgs { role, user, server }: RoleBindingArgs) -> Result<(), Failure> {
    if is_newly_assigned(server.call(&AssignRole { role: role.clone(), username: user.clone() }).await)? {
        print_line(&format!("Assigned role {role} to {user}."));
    } else {
        print_line(&format!("{user} already has the role {role}."));
    }
    match server.call(&ListPermissions { role: Some(role.trim().into()), page: SINGLE_PAGE }).await {
        Ok(listed) if listed.data.page_items.is_empty() => print_line("The role has no permissions yet."),
        Ok(listed) => {
            for RolePermission { permission, .. } in listed.data.page_items {
                print_line(&format!("The role grants {} {}.", permission.resource, permission.action));
            }
        }
        // The caller may be allowed to write roles without reading them.
        Err(failure) => warn(format!("cannot list the permissions of the role: {failure}")),
    }
    Ok(())
}

async fn list(server: &NodeClient, output: OutputArgs) -> Result<(), Failure> {
    let items = server.call(&ListPermissions { role: None, page: SINGLE_PAGE }).await?.data.page_items;
    let assignments = server.call(&ListRoles { role: None, username: None, page: SINGLE_PAGE }).await?.data;
    let mut user_counts = BTreeMap::<String, usize>::new();
    for assignment in assignments.page_items {
        *user_counts.entry(assignment.role).or_default() += 1;
    }
    let row = |RolePermission { role, permission }| {
        let users = user_counts.get(&role).unwrap_or(&0).to_string();
        vec![role, permission.resource, permission.action, users]
    };
    output.table(&json!(items), &["ROLE", "RESOURCE", "ACTION", "USERS"], items.into_iter().map(row))
}
