//! Commits the changes that can meet or leave a role without users.
//!
//! A member of release 0.6.0 cannot keep such a role. Taking access away must not wait for an upgrade, so
//! the role is then deleted as in that release, and the loss is reported.

use crate::{AccessControl, AccessError};
use muster_core::access::{AccessCommand, Role};
use muster_core::persist::Command;
use muster_core::persist::outcome::CommandOutcome;
use muster_raft::ProposeError;

/// The number of roles whose permissions were deleted with their last user.
pub(crate) type LostRoles = usize;

impl AccessControl {
    /// Commits `command`, so that roles keep their permissions if all members support that.
    pub(crate) async fn change_roles<O: CommandOutcome>(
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
