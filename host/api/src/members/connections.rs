//! Counting and rebalancing gRPC connections, in the formats of Nacos.

use crate::common::MissingMember;

types! {
    /// Count the gRPC connections of each member, with totals.
    pub struct GetClusterLoad {}

    /// The totals count the connections of SDKs.
    pub struct ClusterLoad {
        pub detail: Vec<MemberConnections>,
        pub member_count: usize,
        /// Members that responded.
        pub metrics_count: usize,
        pub completed: bool,
        pub max: Option<u64>,
        pub min: Option<u64>,
        pub avg: u64,
        /// The count at which a member is overloaded.
        pub threshold: String,
        pub total: u64,
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub missing_members: Vec<MissingMember>,
    }

    pub struct MemberConnections {
        pub address: String,
        pub sdk_con_count: u32,
        pub con_count: u32,
        pub load: String,
        pub cpu: String,
    }

    /// List the connections of this member, by id.
    pub struct ListConnections {}

    pub struct GrpcConnection {
        pub connected: bool,
        pub traced: bool,
        pub meta_info: GrpcConnectionInfo,
    }

    pub struct GrpcConnectionInfo {
        pub connect_type: String,
        pub connection_id: String,
        pub client_ip: String,
        pub remote_ip: String,
        pub remote_port: u16,
        pub version: String,
        pub app_name: String,
        pub tenant: String,
        pub create_time: u64,
        pub last_active_time: u64,
        pub tls_protected: bool,
        pub labels: GrpcConnectionLabels,
        pub sdk_source: bool,
        pub cluster_source: bool,
    }

    pub struct GrpcConnectionLabels {
        pub source: String,
        pub module: String,
    }

    /// Ask one client of this member to reconnect elsewhere.
    ///
    /// Returns 404 if this member has no such connection.
    pub struct ReloadConnection {
        pub connection_id: String,
        /// `ip:port`. Default: the client chooses from its server list.
        pub redirect_address: Option<String>,
    }

    /// Ask the clients in excess of a count to reconnect elsewhere.
    pub struct ReloadConnections {
        pub count: u32,
        /// `ip:port`. Default: the client chooses from its server list.
        pub redirect_address: Option<String>,
    }

    /// Balance the connections of all members.
    ///
    /// If a member does not respond, the others are rebalanced, and the code is 30000.
    pub struct RebalanceConnections {
        /// The tolerated deviation from the average, from 0 to 1. Default: 0.1.
        pub loader_factor: Option<f64>,
    }

    pub struct IncompleteRebalance {
        pub missing_members: Vec<MissingMember>,
    }
}
