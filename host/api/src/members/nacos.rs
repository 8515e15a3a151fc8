//! The member list and the state of a node, in the formats of Nacos.

use muster_core::cluster::MemberState;
use serde_json::Value;
use std::collections::BTreeMap;

types! {
    /// List the members in the format of Nacos.
    pub struct ListNacosMembers {
        /// A prefix.
        pub address: Option<String>,
        /// `STARTING`, `UP`, `SUSPICIOUS`, `DOWN` or `ISOLATION`, in any case.
        pub state: Option<String>,
    }

    /// Get this member in the format of Nacos.
    pub struct GetOwnMember {}

    /// Get the state of this member.
    pub struct GetOwnState {}

    pub struct NacosMember {
        pub ip: String,
        pub port: u16,
        pub state: MemberState,
        /// Metadata such as `version`. `lastRefreshTime` is the time of the member's last report.
        pub extend_info: BTreeMap<String, Value>,
        pub address: String,
        /// Consecutive failed reports to this member.
        pub fail_access_cnt: u32,
        pub abilities: Value,
        pub grpc_report_enabled: bool,
    }

    /// List the id generators.
    ///
    /// The list is always empty, as in Nacos with an external database.
    pub struct ListIdGenerators {}

    /// Get the version, mode and login requirements.
    pub struct GetServerState {}

    /// Check that the process responds.
    pub struct GetLiveness {}

    /// Check that this member is ready for clients.
    ///
    /// If it is not, the status is 200 and the code is 30000.
    pub struct GetReadiness {}
}

/// The keys of Nacos's module states.
#[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize, schemars::JsonSchema)]
pub struct ServerState {
    /// Whether there is no administrator yet.
    #[schemars(extend("enum" = ["true", "false"]))]
    pub auth_admin_request: String,
    #[schemars(extend("enum" = ["true", "false"]))]
    pub auth_enabled: String,
    pub auth_system_type: String,
    pub config_retention_days: String,
    /// Null, which means both naming and configurations.
    pub function_mode: Option<String>,
    pub server_port: String,
    #[schemars(extend("enum" = ["standalone", "cluster"]))]
    pub standalone_mode: String,
    #[schemars(extend("enum" = ["standalone", "cluster"]))]
    pub startup_mode: String,
    pub version: String,
}
