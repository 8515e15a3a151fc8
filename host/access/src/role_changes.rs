//! Commits the changes that can meet or leave a role without users.
//!
//! A member of release 0.6.0 cannot keep such a role. Taking access away must not wait for an upgrade, so
//! the role is then deleted as in that release, and the loss is reported.

use crate::{AccessControl, AccessError};
use muster_core::access::{AccessCommand, Permission, Role};
use muster_core::persist::Command;
use muster_core::persist::outcome::{CommandOutcome, DeleteUserOutcome, UnassignRoleOutcome, UpdateOutcome};
use muster_raft::ProposeError;

/// The number of roles whose permissions were deleted with their last user.
pub(crate) type LostRoles = usize;

impl AccessControl {
    /// Deletes a user. Succeeds if there is no such user.
    ///
    /// # Errors
    /// Fails for an administrator; see also [`AccessError`].
    pub async fn delete_user(&self, name: &str) -> Result<LostRoles, AccessError> {
        let (outcome, lost) = self.change_roles(AccessCommand::DeleteUser { name: name.to_owned() }).await?;
        match outcome {
            DeleteUserOutcome::Forbidden => {
                Err(AccessError::Rejected(format!("cannot delete admin: {name}")))
            }
            DeleteUserOutcome::Done | DeleteUserOutcome::Missing => Ok(lost),
        }
    }

    /// Unassigns a role from one user, or else deletes the role. Succeeds if it was not assigned.
    ///
    /// # Errors
    /// Fails if no administrator would remain; see also [`AccessError`].
    pub async fn unassign_role(&self, role: &str, user: Option<&str>) -> Result<LostRoles, AccessError> {
        let command = AccessCommand::UnassignRole { role: role.to_owned(), user: user.map(str::to_owned) };
        let (outcome, lost) = self.change_roles(command).await?;
        match outcome {
            UnassignRoleOutcome::Forbidden => Err(AccessError::Rejected(
                "cannot demote the last administrator: promote another user first".into(),
            )),
            UnassignRoleOutcome::Done => Ok(lost),
        }
    }

    /// Grants a permission to a role, or revokes it.
    ///
    /// # Errors
    /// See [`AccessError`].
    pub async fn set_permission(
        &self,
        role: &str,
        permission: Permission,
        grant: bool,
    ) -> Result<(), AccessError> {
        let role = role.to_owned();
        if !grant {
            return match self.change_roles(AccessCommand::Revoke { role, permission }).await?.0 {
                UpdateOutcome::Done | UpdateOutcome::Missing => Ok(()),
            };
        }
        permission.check_grantable()?;
        // An import can create administrators.
        // Only those create keys, while `users/*` suffices to get any role.
        if permission.global_kind() == Some(muster_core::access::ResourceKind::Migration) {
            return Err(AccessError::Rejected("only an API key can have the permission migration/*".into()));
        }
        match self.change_roles(AccessCommand::Grant { role: role.clone(), permission }).await?.0 {
            UpdateOutcome::Missing => Err(AccessError::RoleNotFound(role)),
            UpdateOutcome::Done => Ok(()),
        }
    }

    /// Commits `command`, so that roles keep their permissions if all members support that.
    async fn change_roles<O: CommandOutcome>(
        &self,
        command: AccessCommand,
    ) -> Result<(O, LostRoles), AccessError> {
        // The leader knows best which releases the members run. If it refuses, it has written nothing.
        let reason = match self.0.store.execute(Command::AccessKeepingRoles(Box::new(command.clone()))).await
        {
            Err(ProposeError::Unstorable { reason }) => reason,
            outcome => return Ok((outcome?, 0)),
        };
        self.0.store.read_barrier().await?;
        let mut roles = self.0.accounts.roles();
        // The older command would ignore such a role, or revoke all its permissions.
        if named_role(&command).and_then(|name| roles.get(name)).is_some_and(|role| role.users.is_empty()) {
            return Err(ProposeError::Unstorable { reason }.into());
        }
        roles.retain(|_, role| is_at_risk(role, &command));
        let outcome = self.propose(command).await?;
        roles.retain(|name, _| self.0.accounts.role(name).is_none());
        for (name, role) in &roles {
            let permissions: Vec<_> = role.permissions.iter().map(ToString::to_string).collect();
            tracing::warn!(
                role = name,
                ?permissions,
                "deleted a role with its last user, because a member may run an older release"
            );
        }
        Ok((outcome, roles.len()))
    }
}

fn named_role(command: &AccessCommand) -> Option<&str> {
    match command {
        AccessCommand::UnassignRole { role, .. }
        | AccessCommand::Grant { role, .. }
        | AccessCommand::Revoke { role, .. } => Some(role),
        _ => None,
    }
}

/// Returns whether `role` has permissions to lose, and a user whom `command` may take from it.
fn is_at_risk(role: &Role, command: &AccessCommand) -> bool {
    match command {
        AccessCommand::DeleteUser { name } | AccessCommand::UnassignRole { user: Some(name), .. } => {
            role.users.contains(name) && !role.permissions.is_empty()
        }
        _ => false,
    }
}
