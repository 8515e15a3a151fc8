//! The hosts and secrets that health checks may use.

use crate::common::is_default;

types! {
    /// List the hosts and secrets that health checks request and are granted.
    ///
    /// Each has the access that is `requested`, granted `byFile` and `byCluster`, and effective (`inForce`).
    pub struct ListPluginGrants {
        /// Only this plugin.
        pub name: Option<String>,
    }

    /// Grant a health check hosts or secrets on all members.
    ///
    /// Needs `plugins.cluster-grants`. Returns the effective access.
    pub struct GrantPluginAccess {
        #[serde(flatten)]
        pub grant: PluginGrantParams,
    }

    /// Revoke grants that were made through the API, on all members.
    ///
    /// Returns the effective access.
    pub struct RevokePluginAccess {
        #[serde(flatten)]
        pub grant: PluginGrantParams,
        /// Revokes all of them, instead of `hosts` and `secrets`.
        #[serde(default, skip_serializing_if = "is_default")]
        pub all: bool,
    }

    pub struct PluginGrantParams {
        pub name: String,
        /// Comma-separated.
        pub hosts: Option<String>,
        /// Comma-separated names.
        pub secrets: Option<String>,
    }

    pub struct PluginGrants {
        pub name: String,
        pub loaded: bool,
        pub requested: RequestedPluginAccess,
        pub by_file: PluginFileGrants,
        pub by_cluster: PluginClusterGrants,
        pub in_force: PluginAccess,
    }

    pub struct RequestedPluginAccess {
        pub hosts: Vec<String>,
        pub secret_settings: Vec<String>,
        pub sealed_secrets: Option<Vec<String>>,
        pub limits: Option<PluginLimits>,
    }

    pub struct PluginAccess {
        pub hosts: Vec<String>,
        pub secrets: Vec<String>,
    }

    pub struct PluginFileGrants {
        #[serde(flatten)]
        pub access: PluginAccess,
        pub limits: PluginLimits,
    }

    pub struct PluginClusterGrants {
        #[serde(flatten)]
        pub access: PluginAccess,
        /// Whether this member has `plugins.cluster-grants`.
        pub taken: bool,
    }

    /// Null means unset; for CPU time, the default of the plugin kind.
    pub struct PluginLimits {
        pub memory_bytes: Option<u64>,
        pub cpu_millis: Option<f64>,
        pub connections: Option<u32>,
        pub traffic_bytes: Option<u64>,
    }
}
