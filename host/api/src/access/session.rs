//! Logins, and what a caller may do.

use super::Permission;
use crate::common::{Verbatim, is_default};
use std::path::PathBuf;

codes! {
    /// On how many resources of a kind an action is allowed.
    pub enum AccessScope { All, Some, None }

    pub enum DecisionReason {
        Administrator,
        Permission,
        NoAdministrator,
        Open,
        Expired,
        NoPermission,
        #[serde(other)]
        #[schemars(skip)]
        Unknown,
    }
}

types! {
    /// Get the caller and what it may do.
    ///
    /// A caller without valid credentials is anonymous.
    pub struct GetSession {}

    /// Log a browser in.
    ///
    /// Sets the cookie `muster_session`. A request that uses it and is not a `GET` needs the header
    /// `X-Muster-Console: 1`.
    /// With the header `X-Muster-Path`, the cookie has that path, and its name ends with the cluster's id.
    pub struct StartSession { pub username: String, pub password: Verbatim }

    /// Log a browser out.
    pub struct EndSession {}

    pub struct EndedSession {
        /// False if the other members could not be notified and still accept the token.
        pub revoked: bool,
    }

    pub struct Session {
        /// Whether clients must log in.
        pub auth_enabled: bool,
        /// Whether the first administrator is missing.
        pub setup_required: bool,
        pub user: Option<String>,
        pub administrator: bool,
        pub expires_at: Option<u64>,
        pub permissions: Vec<Permission>,
        pub access: SessionAccess,
        /// Null unless `cluster.name` is set.
        pub cluster: Option<ClusterLabel>,
        /// The groups at the identity provider that had a role at the login.
        #[serde(default)]
        pub groups: Vec<String>,
        #[serde(default)]
        pub roles: Vec<String>,
        /// Where a browser starts a login at the OIDC provider. Null unless `access.oidc` is set.
        #[serde(default)]
        pub oidc_login_url: Option<String>,
        /// Whether passwords of an LDAP directory are accepted.
        #[serde(default)]
        pub ldap: bool,
    }

    pub struct ClusterLabel {
        pub name: String,
        #[schemars(extend("enum" = ["gray", "red", "orange", "green", "blue", "purple"]))]
        pub color: String,
    }

    /// The caller's permissions, including those that need no login.
    pub struct SessionAccess {
        pub services: KindAccess,
        pub configs: KindAccess,
        pub namespaces: KindAccess,
        pub plugins: KindAccess,
        pub members: KindAccess,
        pub users: KindAccess,
        pub node: KindAccess,
        pub backups: KindAccess,
        pub audit: KindAccess,
    }

    pub struct KindAccess { pub read: AccessScope, pub write: AccessScope }

    /// Get a token.
    ///
    /// A failed login is answered in plain text, with status 403, or 429 while logins are throttled, or 500
    /// while the LDAP directory is unavailable. While clients need no login, it gets an `anonymous` token
    /// instead, unless throttled.
    pub struct LogIn { pub username: String, pub password: Verbatim }

    pub struct LoginToken {
        pub access_token: String,
        /// In seconds.
        pub token_ttl: u64,
        pub global_admin: bool,
        pub username: String,
        /// Set if the login failed but clients need none. The token then grants nothing.
        #[serde(default, skip_serializing_if = "is_default")]
        pub anonymous: bool,
        /// With `anonymous`: the cause, unless it is a wrong name or password.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub refusal: Option<String>,
    }

    /// Get the caller's identity.
    pub struct GetCaller {}

    pub struct Caller {
        pub name: Option<String>,
        pub administrator: bool,
        /// The groups at the identity provider that had a role at the login.
        #[serde(default)]
        pub groups: Vec<String>,
        #[serde(default)]
        pub roles: Vec<String>,
    }

    /// Check whether a user may perform an action, and by which permission.
    pub struct CheckAccess {
        /// A user, `key:NAME`, `oidc-group:NAME` or `ldap-group:NAME`.
        pub user: String,
        /// `NAMESPACE:GROUP:config/NAME`, `NAMESPACE:GROUP:naming/NAME`, or a path such as `plugins/NAME`.
        pub resource: String,
        #[schemars(extend("enum" = ["read", "write"]))]
        pub action: String,
    }

    pub struct AccessDecision {
        pub allowed: bool,
        pub reason: DecisionReason,
        /// The reason in English.
        pub why: String,
        pub by: Option<DecidingPermission>,
    }

    pub struct DecidingPermission { pub role: String, pub permission: Permission }

    /// List every HTTP route and gRPC request, with the permission that it needs.
    pub struct ListRequirements {}

    pub struct RouteRequirement { pub method: String, pub path: String, pub right: String }

    /// Get the paths of the credential files.
    ///
    /// Available only on the node's own machine.
    pub struct GetCredentialFiles {}

    pub struct CredentialFiles {
        /// The key with which the local CLI signs requests.
        pub key: PathBuf,
        /// The `bootstrapToken` of `/v3/auth/user/admin`, until there is an administrator.
        pub first: Option<PathBuf>,
    }
}
