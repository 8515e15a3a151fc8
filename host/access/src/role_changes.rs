//! Commits the changes that can meet or leave a role without users.

use crate::{AccessControl, AccessError};
use muster_core::access::{AccessCommand, Permission};
use muster_core::persist::Command;
use muster_core::persist::outcome::{CommandOutcome, DeleteUserOutcome, UnassignRoleOutcome, UpdateOutcome};

impl AccessControl {
    /// Deletes a user. Succeeds if there is no such user.
    ///
    /// # Errors
    /// Fails for an administrator; see also [`AccessError`].
    pub async fn delete_user(&self, name: &str) -> Result<(), AccessError> {
        match self.change_roles(AccessCommand::DeleteUser { name: name.to_owned() }).await? {
            DeleteUserOutcome::Forbidden => {
                Err(AccessError::Rejected(format!("cannot delete admin: {name}")))
            }
            DeleteUserOutcome::Done | DeleteUserOutcome::Missing => Ok(()),
        }
    }

    /// Unassigns a role from one user, or else deletes the role. Succeeds if it was not assigned.
    ///
    /// # Errors
    /// Fails if no administrator would remain; see also [`AccessError`].
    pub async fn unassign_role(&self, role: &str, user: Option<&str>) -> Result<(), AccessError> {
        let command = AccessCommand::UnassignRole { role: role.to_owned(), user: user.map(str::to_owned) };
        match self.change_roles(command).await? {
            UnassignRoleOutcome::Forbidden => Err(AccessError::Rejected(
                "cannot demote the last administrator: promote another user first".into(),
            )),
            UnassignRoleOutcome::Done => Ok(()),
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
            return match self.change_roles(AccessCommand::Revoke { role, permission }).await? {
                UpdateOutcome::Done | UpdateOutcome::Missing => Ok(()),
            };
        }
        permission.check_grantable()?;
        // An import can create administrators.
        // Only those create keys, while `users/*` suffices to get any role.
        if permission.global_kind() == Some(muster_core::access::ResourceKind::Migration) {
            return Err(AccessError::Rejected("only an API key can have the permission migration/*".into()));
        }
        match self.change_roles(AccessCommand::Grant { role: role.clone(), permission }).await? {
            UpdateOutcome::Missing => Err(AccessError::RoleNotFound(role)),
            UpdateOutcome::Done => Ok(()),
        }
    }

    /// Commits `command`, so that a role keeps its permissions without users.
    async fn change_roles<O: CommandOutcome>(&self, command: AccessCommand) -> Result<O, AccessError> {
        Ok(self.0.store.execute(Command::AccessKeepingRoles(Box::new(command))).await?)
    }
}
