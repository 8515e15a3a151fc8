//! Commands that change users, roles and API keys.

use super::{ApiKey, AuthPolicy, Permission, RedactedString, User};
use crate::base::time::Millis;
use serde::{Deserialize, Serialize};

/// A deterministic change to users, roles or API keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum AccessCommand {
    /// Creates the rows required for login. Existing rows are kept.
    #[serde(rename = "begin")]
    Initialize {
        /// Token signing key.
        #[serde(rename = "tokens")]
        token_secret: RedactedString,
        /// Authentication policy for administration.
        policy: AuthPolicy,
    },
    /// Creates a user. Replies [`Reply::Exists`](crate::persist::Reply) if the name is taken. An
    /// administrator can only be created this way if there is none yet; otherwise
    /// [`Reply::Forbidden`](crate::persist::Reply).
    CreateUser {
        /// User name.
        name: String,
        /// User record.
        user: User,
    },
    /// Changes a password and invalidates the user's tokens.
    SetPassword {
        /// User name.
        name: String,
        /// Bcrypt hash.
        password: RedactedString,
        /// New random token epoch.
        epoch: u64,
    },
    /// Removes a user; [`Reply::Forbidden`](crate::persist::Reply) for an administrator.
    DeleteUser {
        /// User name.
        name: String,
    },
    /// Assigns a role to a user, creating the role if needed.
    #[serde(rename = "bind")]
    AssignRole {
        /// The role.
        role: String,
        /// User name.
        user: String,
    },
    /// Assigns a role to a provider's group, which exists only while it has roles. Replies
    /// [`Reply::Missing`](crate::persist::Reply) if the group would be the first administrator.
    AssignGroupRole {
        /// The role.
        role: String,
        /// The group, with its prefix.
        group: String,
        /// The time since the Unix epoch.
        at: Millis,
    },
    /// Removes a role from a user, or deletes it. Replies [`Reply::Forbidden`](crate::persist::Reply) if no
    /// administrator with a password would remain.
    #[serde(rename = "unbind")]
    UnassignRole {
        /// The role.
        role: String,
        /// User name, or `None` to delete the role with its permissions.
        user: Option<String>,
    },
    /// Grants a permission to a role. Replies [`Reply::Missing`](crate::persist::Reply) if there is no
    /// such role.
    #[serde(rename = "allow")]
    Grant {
        /// The role.
        role: String,
        /// Permission to grant.
        permission: Permission,
    },
    /// Revokes a permission from a role.
    #[serde(rename = "deny")]
    Revoke {
        /// The role.
        role: String,
        /// Permission to revoke.
        permission: Permission,
    },
    /// Creates an API key. Replies [`Reply::Exists`](crate::persist::Reply) if the name is taken.
    CreateKey {
        /// Key name.
        name: String,
        /// Key record.
        key: ApiKey,
    },
    /// Removes a key.
    DeleteKey {
        /// Key name.
        name: String,
    },
}

impl AccessCommand {
    /// Returns whether it only keeps track of logins and logouts, which are stored as keys.
    /// No API key has a colon in its name.
    pub fn is_bookkeeping(&self) -> bool {
        matches!(self, Self::CreateKey { name, .. } | Self::DeleteKey { name } if name.contains(':'))
    }
}
