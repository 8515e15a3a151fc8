//! Stored records of users, roles and API keys.

use super::Permission;
use crate::base::time::Millis;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt;

/// Prefix of the keys that stand for logouts and known logins.
/// No API key has it, because their names contain no colon.
pub const REVOCATION_PREFIX: &str = "logout:";

/// The role with all permissions. Source: Nacos `AuthConstants.GLOBAL_ADMIN_ROLE`.
pub const ADMINISTRATOR: &str = "ROLE_ADMIN";

/// A string that is redacted in `Debug` output.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct RedactedString(pub String);

impl fmt::Debug for RedactedString {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("hidden")
    }
}

/// Key of an access control row.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum AccessKey {
    /// The authentication policy (singleton).
    Policy,
    /// The token signing key (singleton). A backup has it only in encrypted form.
    #[serde(rename = "Tokens")]
    TokenSecret,
    /// A user, by name.
    User(String),
    /// A role, by name.
    Role(String),
    /// An API key, by name.
    Key(String),
}

/// Value of an access control row.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum AccessRow {
    /// In [`AccessKey::Policy`].
    Policy(AuthPolicy),
    /// In [`AccessKey::TokenSecret`]: 32 random bytes in Base64.
    #[serde(rename = "tokens")]
    TokenSecret(RedactedString),
    /// In [`AccessKey::User`].
    User(User),
    /// In [`AccessKey::Role`].
    Role(Role),
    /// In [`AccessKey::Key`].
    Key(ApiKey),
}

/// Authentication policy for administration until an administrator exists.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuthPolicy {
    /// Whether remote calls require a login. False in clusters bootstrapped by a release without users.
    #[serde(rename = "login")]
    pub login_required: bool,
}

/// A user account.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct User {
    /// Bcrypt hash.
    pub password: RedactedString,
    /// Random value that changes with the password. Tokens of other epochs are invalid.
    pub epoch: u64,
    /// Assigned roles; mirrors [`Role::users`].
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub roles: BTreeSet<String>,
    /// Creation time since the Unix epoch.
    pub created: Millis,
}

impl User {
    /// Returns whether the user has the administrator role.
    pub fn is_administrator(&self) -> bool {
        self.roles.contains(ADMINISTRATOR)
    }
}

/// A set of permissions shared by users. Exists while it has users or permissions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Role {
    /// Users with this role; mirrors [`User::roles`].
    pub users: BTreeSet<String>,
    /// Granted permissions.
    pub permissions: BTreeSet<Permission>,
}

impl Role {
    /// Returns whether it has neither users nor permissions, which is the same as not existing.
    pub fn is_empty(&self) -> bool {
        self.users.is_empty() && self.permissions.is_empty()
    }
}

/// An API key for automated clients.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiKey {
    /// Hex SHA-256 of the key. The key itself (32 random bytes) is not stored.
    pub digest: String,
    /// Granted permissions.
    pub permissions: BTreeSet<Permission>,
    /// Expiry time since the Unix epoch.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(rename = "until")]
    pub expires_at: Option<Millis>,
    /// Creation time since the Unix epoch.
    pub created: Millis,
    /// The account that created it. Not recorded before all members ran release 0.6.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub creator: Option<Box<str>>,
}
