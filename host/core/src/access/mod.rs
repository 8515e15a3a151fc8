//! Authorization. Every route and gRPC request must declare the access it requires, so none can be added
//! unprotected by accident. Handlers then check the specific service or configuration.

pub mod approval;
pub mod audit;
mod command;
mod known_login;
mod lockout;
mod login;
mod open_logins;
mod permission;
mod principal;
mod provider;
mod record;
mod refresh_grants;
mod resource_pattern;
mod resource_ref;
mod rule_index;

pub use command::AccessCommand;
pub use known_login::{KnownLogin, is_actor, logins_of};
pub use lockout::{
    ConnectionReview, LOCKOUT_RETENTION, Lockout, LockoutEntry, LockoutTable, MissingPermission,
};
pub use login::{Credential, Login, LoginEnded};
pub use open_logins::{Dismissal, DueCheck, Membership, OpenLogins, UnsavedResult};
pub use permission::{Actions, InvalidPermission, Permission, PermissionSet};
pub use principal::{Account, AnonymousAccess, Grant, Principal};
pub use provider::{Identity, MAX_GROUP_CHARS, Provider, account_by_id, is_group, is_same_person};
pub use record::{
    ADMINISTRATOR, AccessKey, AccessRow, ApiKey, AuthPolicy, REVOCATION_PREFIX, RedactedString, Role, User,
};
pub use refresh_grants::{RefreshGrant, RefreshGrants};
pub use resource_ref::ResourceRef;

use std::fmt;

/// Kind of resource that is read or written.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, strum::IntoStaticStr, strum::VariantArray,
)]
#[strum(serialize_all = "lowercase")]
pub enum ResourceKind {
    /// Services and their instances.
    Services,
    /// Configurations.
    Configs,
    /// Namespaces.
    Namespaces,
    /// Plugins: their versions, grants and bindings.
    Plugins,
    /// Members of the cluster and the Raft group.
    Members,
    /// Users, roles and permissions.
    Users,
    /// The node itself: switches and metrics.
    Node,
    /// All durable data as a whole.
    Backups,
    /// The audit log.
    Audit,
    /// Imports from another registry, and the link to it.
    Migration,
}

impl ResourceKind {
    /// All kinds.
    pub const ALL: &[Self] = <Self as strum::VariantArray>::VARIANTS;

    /// Returns the name used in settings and commands.
    pub fn as_str(self) -> &'static str {
        self.into()
    }

    /// Returns whether resources of this kind belong to a namespace and use Nacos's resource syntax.
    pub const fn is_namespaced(self) -> bool {
        matches!(self, Self::Services | Self::Configs)
    }
}

/// Type of access to a resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Action {
    /// Read-only access.
    Read,
    /// Modification.
    Write,
}

impl Action {
    /// Returns the name used in settings and commands.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::Write => "write",
        }
    }
}

/// The access that an operation requires of its caller.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum AccessRequirement {
    /// No authentication, as for the liveness probe.
    Public,
    /// Any authenticated principal.
    Authenticated,
    /// Permission for this action on this kind of resource.
    Permission(Action, ResourceKind),
}

impl fmt::Display for AccessRequirement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Public => f.write_str("open"),
            Self::Authenticated => f.write_str("signed in"),
            Self::Permission(action, kind) => write!(f, "{} {}", action.as_str(), kind.as_str()),
        }
    }
}
