//! The state of the cluster and of every member.

use super::{DiskUsage, MemberCondition};
use crate::common::MissingMember;
use crate::overview::Problem;
use muster_core::cluster::MemberState;
use muster_core::cluster::quorum::{Quorum, WriteImpact};
use serde_json::{Map, Value};

types! {
    /// Get the state of the cluster and of every member.
    ///
    /// Works without a quorum. What a member did not report is null.
    pub struct GetMembers {}

    pub struct Members {
        pub time: u64,
        pub standalone: bool,
        pub quorum: Quorum,
        /// Null without a quorum.
        pub leader: Option<String>,
        pub term: u64,
        /// Null without a leader, or if it runs an older release.
        pub leader_since: Option<u64>,
        pub committed: Option<u64>,
        pub snapshot: Option<u64>,
        /// Through this member.
        pub writes_possible: bool,
        /// Log entries.
        pub writes_per_second: f64,
        /// The lookup of this member.
        pub lookup: LookupStatus,
        /// Sorted by address.
        pub members: Vec<Member>,
        /// Those of the quorum and of members, worst first.
        pub problems: Vec<Problem>,
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub missing_members: Vec<MissingMember>,
    }

    pub struct LookupStatus {
        #[serde(rename = "type")]
        pub kind: String,
        /// In a row.
        pub failures: u32,
        /// Whether no lookup has succeeded since startup.
        pub from_cache: bool,
    }

    pub struct Member {
        pub address: String,
        /// The Raft id.
        pub id: Option<String>,
        #[serde(rename = "self")]
        pub is_self: bool,
        /// `DOWN` as soon as it does not respond.
        pub state: MemberState,
        /// Its last report; null if it is up or was never reached.
        pub down_since: Option<u64>,
        pub version: Option<String>,
        /// `isolated` is a leader that lost its quorum.
        #[
            schemars(
                extend("enum" = ["leader", "follower", "candidate", "learner", "isolated", "stopped", null])
            )
        ]
        pub role: Option<String>,
        pub voter: bool,
        pub term: Option<u64>,
        /// For a member that is down, the last entry that the leader knows it to have.
        pub applied: Option<u64>,
        /// Entries behind the leader; null for the leader, and without one.
        pub lag: Option<u64>,
        /// When its last report arrived.
        pub last_refresh_time: Option<u64>,
        /// As Nacos's tools see it; nothing listens there.
        pub raft_port: Option<u16>,
        pub raft_meta_data: Option<Map<String, Value>>,
        pub status: Option<MemberStatus>,
        /// Also null if it runs an older release.
        pub details: Option<MemberDetails>,
        pub if_stopped: Option<StopImpact>,
    }

    pub struct MemberStatus {
        pub ready: MemberCondition,
        pub data_current: MemberCondition,
        pub writes_possible: MemberCondition,
        pub last_log: Option<u64>,
        pub snapshot: Option<u64>,
        pub quarantined_commands: u64,
        #[serde(flatten)]
        pub disk: DiskUsage,
    }

    pub struct MemberDetails {
        pub started_at: u64,
        pub memory_bytes: Option<u64>,
        /// gRPC clients.
        pub connections: u64,
        /// Targets that it probes.
        pub checks: Option<usize>,
        pub lookup: LookupStatus,
        pub ports: MemberPorts,
    }

    #[derive(Copy)]
    pub struct MemberPorts {
        pub http: u16,
        pub grpc: Option<u16>,
        pub member: Option<u16>,
    }

    /// The consequence of stopping the member now.
    pub struct StopImpact {
        pub writes: WriteImpact,
        pub voters_left: usize,
        /// Whether a new leader would be elected.
        pub election: bool,
        pub members_left: u64,
        pub connections: Option<u64>,
        /// Additional ones for each remaining member.
        pub connections_per_member: Option<u64>,
        pub checks: Option<usize>,
    }
}
