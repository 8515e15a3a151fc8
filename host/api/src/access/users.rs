//! Users, roles and permissions.

use crate::common::Verbatim;
use muster_core::access;

types! {
    /// Create the first administrator.
    ///
    /// If one exists, the status is 200 and the code is 409.
    pub struct BootstrapAdministrator {
        /// The content of the node's `first-administrator.token`.
        pub bootstrap_token: Verbatim,
        /// Default: `nacos`.
        pub username: Option<String>,
        /// Default: a random one.
        pub password: Option<Verbatim>,
    }

    pub struct FirstAdministrator {
        pub username: String,
        pub password: String,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub existing: Option<ExistingAccounts>,
    }

    /// The users and API keys that were created before the first administrator. They stay valid.
    pub struct ExistingAccounts { pub users: Vec<String>, pub keys: Vec<String> }

    /// Create a user.
    pub struct CreateUser { pub username: String, pub password: Verbatim }

    /// Set a password. A different one ends the user's logins.
    ///
    /// Another user's password needs write permission on that user. Only an administrator may set an
    /// administrator's.
    pub struct SetPassword { pub username: String, pub new_password: Verbatim }

    /// Delete a user.
    ///
    /// Its assignments end, and its roles keep their permissions.
    pub struct DeleteUser { pub username: String }

    /// Make a user an administrator.
    ///
    /// Only an administrator may do so.
    pub struct PromoteUser { pub username: String }

    /// Demote an administrator.
    ///
    /// Only an administrator may do so.
    pub struct DemoteUser { pub username: String }

    /// Selects a page of users, roles or permissions.
    #[derive(Default)]
    pub struct AccountPage {
        /// With `blur`, `*` in a name is a wildcard.
        #[schemars(extend("enum" = ["blur", "accurate"]))]
        pub search: Option<String>,
        /// Default: 1.
        pub page_no: Option<u32>,
        /// Default: 100.
        pub page_size: Option<u32>,
    }

    /// List users.
    pub struct ListUsers { pub username: Option<String>, #[serde(flatten)] pub page: AccountPage }

    pub struct UserName {
        pub username: String,
        /// Always empty.
        pub password: String,
    }

    /// Find the user names that contain a text.
    pub struct SearchUsers { pub username: Option<String> }

    /// Assign a role to a user, creating the role if needed.
    ///
    /// The user may be a group of an identity provider: `oidc-group:NAME` or `ldap-group:NAME`.
    pub struct AssignRole { pub role: String, pub username: String }

    /// Remove a role from a user, or from all users.
    ///
    /// With `username`, the role keeps its permissions. Without it, the role is deleted with them.
    pub struct UnassignRole { pub role: String, pub username: Option<String> }

    /// List the roles of users.
    pub struct ListRoles {
        pub role: Option<String>,
        pub username: Option<String>,
        #[serde(flatten)]
        pub page: AccountPage,
    }

    pub struct RoleAssignment { pub role: String, pub username: String }

    /// Find the role names that contain a text.
    pub struct SearchRoles { pub role: Option<String> }

    pub struct Permission {
        /// A pattern such as `dev:*:config/*` or `plugins/*`.
        pub resource: String,
        #[schemars(extend("enum" = ["r", "w", "rw"]))]
        pub action: String,
    }

    pub struct RolePermission { pub role: String, #[serde(flatten)] pub permission: Permission }

    /// Check whether a role has exactly this permission.
    pub struct HasPermission { #[serde(flatten)] pub grant: RolePermission }

    /// Grant a permission to a role.
    pub struct GrantPermission { #[serde(flatten)] pub grant: RolePermission }

    /// Revoke a permission from a role.
    pub struct RevokePermission { #[serde(flatten)] pub grant: RolePermission }

    /// List the permissions of roles.
    ///
    /// Roles without users are included if the caller may read all users.
    pub struct ListPermissions { pub role: Option<String>, #[serde(flatten)] pub page: AccountPage }
}

impl From<&access::Permission> for Permission {
    fn from(permission: &access::Permission) -> Self {
        Self { resource: permission.resource.clone(), action: permission.action.as_str().into() }
    }
}
