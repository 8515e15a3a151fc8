//! The members of the cluster and their Raft group.

mod connections;
mod nacos;
mod raft;
mod status;
mod survey;

pub use connections::*;
pub use nacos::*;
pub use raft::*;
pub use status::*;
pub use survey::*;

use crate::{Input, Output};
use muster_core::cluster::MemberState;
use std::collections::BTreeMap;

types! {
    /// Download a backup of the durable data.
    ///
    /// The backup is in JSON lines, and has every write that was acknowledged before the request.
    pub struct GetBackup {}
}

routes! {
    GetStatus: Get "/v3/admin/muster/status", Read Members => StatusResponse;
    GetMembers: Get "/v3/admin/muster/members", Read Members => Members;
    GetBackup: Get "/v3/admin/muster/backup", Read Backups => (),
        output = Output::Stream("application/x-ndjson");
    GetRaftGroup: Get "/v3/admin/core/ops/raft", Read Members => RaftGroupStatus;
    RunRaftCommand: Post "/v3/admin/core/ops/raft", Write Members => Option<RemainingVoters>,
        input = Input::Json;
    ListNacosMembers: Get "/v3/admin/core/cluster/node/list", Read Members => Vec<NacosMember>;
    GetOwnMember: Get "/v3/admin/core/cluster/node/self", Read Members => NacosMember;
    GetOwnState: Get "/v3/admin/core/cluster/node/self/health", Read Members => MemberState;
    ListIdGenerators: Get "/v3/admin/core/ops/ids", Read Members => Vec<serde_json::Value>;
    GetServerState: Get "/v3/admin/core/state", Public => ServerState;
    GetLiveness: Get "/v3/admin/core/state/liveness", Public => String;
    GetReadiness: Get "/v3/admin/core/state/readiness", Public => String;
    GetClusterLoad: Get "/v3/admin/core/loader/cluster", Read Members => ClusterLoad;
    ListConnections: Get "/v3/admin/core/loader/current", Read Members => BTreeMap<String, GrpcConnection>;
    ReloadConnection: Post "/v3/admin/core/loader/reloadClient", Write Members => ();
    ReloadConnections: Post "/v3/admin/core/loader/reloadCurrent", Write Members => ();
    RebalanceConnections: Post "/v3/admin/core/loader/smartReloadCluster", Write Members
        => Option<IncompleteRebalance>;
}
