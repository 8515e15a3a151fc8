//! The `access` part of a member's status.

use std::net::IpAddr;

codes! {
    /// The setting `access.clients`.
    pub enum ClientAccess {
        Open,
        Login,
        #[serde(other)]
        #[schemars(skip)]
        Unknown,
    }

    pub enum LockoutReason {
        NoCredentials,
        InvalidToken,
        FailedLogin,
        NoPermission,
        LoginEnded,
        #[serde(other)]
        #[schemars(skip)]
        Unknown,
    }
}

types! {
    /// The clients that a member refuses, or would refuse if logins were required.
    pub struct AccessStatus {
        pub clients: ClientAccess,
        /// The period that the list covers.
        pub observed_seconds: u64,
        /// At most 100. Empty for a caller that may read the status only because clients need no login.
        pub locked_out: Vec<LockedOutClient>,
        /// Includes the clients that are not listed.
        pub locked_out_count: usize,
        /// Whether there were too many clients to track.
        pub incomplete: bool,
        /// The connections whose permissions are not known, because they have not presented a login.
        /// Absent if the member has not checked its connections.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub unchecked_connections: Option<usize>,
        /// Older releases do not report it.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub has_administrator: Option<bool>,
        /// The identity providers that the member has tried to reach.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub providers: Vec<ProviderStatus>,
    }

    pub struct ProviderStatus {
        #[schemars(extend("enum" = ["ldap", "oidc"]))]
        pub name: String,
        /// Why the last probe, or a check of open LDAP logins, failed. Null if they succeeded.
        pub error: Option<String>,
        /// The short names that have a role, but grant nothing because several groups have them.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub ambiguous_groups: Vec<String>,
    }

    pub struct LockedOutClient {
        pub address: IpAddr,
        pub agent: String,
        pub seconds_ago: u64,
        pub reason: LockoutReason,
        /// With `failed-login`, `login-ended` and `no-permission`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub user: Option<String>,
        /// With `no-permission`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub action: Option<String>,
        /// With `no-permission`: a resource, or else `any service` or `any configuration`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub resource: Option<String>,
    }
}

impl AccessStatus {
    /// Returns whether access control may have been set up. Until then, every client would be locked out.
    pub fn is_in_use(&self) -> bool {
        self.clients != ClientAccess::Open || self.has_administrator != Some(false)
    }
}
