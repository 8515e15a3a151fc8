//! Commits the changes that can meet or leave a role without users.

use crate::{AccessControl, AccessError};
use muster_core::access::{AccessCommand, Permission};
use muster_core::persist::Command;
use muster_core::persist::outcome::{CommandOutcome, DeleteUserOutcome, UnassignRoleOutcome, UpdateOutcome};

impl AccessControl {
    /// Deletes a user. Returns `false` if there is no such user.
    ///
    /// # Errors
    /// Fails for an administrator; see also [`AccessError`].
    pub async fn delete_user(&self, name: &str) -> Result<bool, AccessError> {
        match self.change_roles(AccessCommand::DeleteUser { name: name.to_owned() }).await? {
            DeleteUserOutcome::Forbidden => {
                Err(AccessError::Rejected(format!("cannot delete admin: {name}")))
            }
            DeleteUserOutcome::Done => Ok(true),
            DeleteUserOutcome::Missing => Ok(false),
        }
    }

    /// Unassigns a role from one user, or else deletes the role. Returns `false` if neither exists.
    ///
    /// # Errors
    /// Fails if no administrator would remain; see also [`AccessError`].
    pub async fn unassign_role(&self, role: &str, user: Option<&str>) -> Result<bool, AccessError> {
        let is_absent = || {
            self.0.accounts.role(role).is_none_or(|role| user.is_some_and(|user| !role.users.contains(user)))
        };
        if self.holds_already(is_absent).await {
            return Ok(false);
        }
        let command = AccessCommand::UnassignRole { role: role.to_owned(), user: user.map(str::to_owned) };
        match self.change_roles(command).await? {
            UnassignRoleOutcome::Forbidden => Err(AccessError::Rejected(
                "cannot demote the last administrator: promote another user first".into(),
            )),
            UnassignRoleOutcome::Done => Ok(true),
        }
    }

    /// Grants a permission to a role, or revokes it. Returns `false` if that changes nothing.
    ///
    /// # Errors
    /// See [`AccessError`].
    pub async fn set_permission(
        &self,
        role: &str,
        permission: Permission,
        grant: bool,
    ) -> Result<bool, AccessError> {
        let role = role.to_owned();
        if !grant {
            return match self.change_roles(AccessCommand::Revoke { role, permission }).await? {
                UpdateOutcome::Done => Ok(true),
                UpdateOutcome::Missing => Ok(false),
            };
        }
        permission.check_grantable()?;
        // An import can create administrators.
        // Only those create keys, while `users/*` suffices to get any role.
        if permission.global_kind() == Some(muster_core::access::ResourceKind::Migration) {
            return Err(AccessError::Rejected("only an API key can have the permission migration/*".into()));
        }
        if self.holds_already(|| self.0.accounts.is_granted(&role, &permission)).await {
            return Ok(false);
        }
        match self.change_roles(AccessCommand::Grant { role: role.clone(), permission }).await? {
            UpdateOutcome::Missing => Err(AccessError::RoleNotFound(role)),
            UpdateOutcome::Done => Ok(true),
        }
    }

    /// Returns whether `holds` is true of the cluster's data, and not only of this member's copy.
    async fn holds_already(&self, holds: impl Fn() -> bool) -> bool {
        holds() && self.0.store.read_barrier().await.is_ok() && holds()
    }

    /// Commits `command`, so that a role keeps its permissions without users.
    async fn change_roles<O: CommandOutcome>(&self, command: AccessCommand) -> Result<O, AccessError> {
        Ok(self.0.store.execute(Command::AccessKeepingRoles(Box::new(command))).await?)
    }
}
