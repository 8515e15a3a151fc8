//! A member's status, which members also send to each other, and the verdict on the cluster.

use super::{RaftCorruption, RaftMember};
use crate::access::AccessStatus;
pub use crate::common::CodedFinding;
use crate::common::is_default;
use crate::migration::MigrationSummary;
use crate::plugins::SkippedPluginFile;
use crate::reasons::{ErrorReason, HasReason};
use muster_core::cluster::lag::Lag;
use muster_core::cluster::plugin_failure::LastingFailures;
use muster_core::cluster::write_failure::WriteFailure;
use muster_core::cluster::{MemberState, NodeId};
use muster_core::incidents::Incident;
use serde::Deserialize;
use serde_json::Value;
use std::collections::BTreeMap;

types! {
    /// Get the status of this member, or of all.
    ///
    /// A status has `ready`, `dataCurrent` and `writesPossible`, with reasons. With both parameters, the
    /// response is what `muster status -o json` prints.
    #[derive(Default)]
    pub struct GetStatus {
        /// `cluster` lists the report of every member, this one first. Default: `node`.
        #[schemars(extend("enum" = ["node", "cluster"]))]
        pub scope: Option<String>,
        /// Adds the problems of the cluster to the reports. Needs `scope=cluster`.
        #[serde(default, skip_serializing_if = "is_default")]
        pub problems: bool,
        /// Omits the warnings that only repeat that the instances of an incident are down.
        #[serde(default, skip_serializing_if = "is_default")]
        pub brief: bool,
    }

    #[serde(untagged)]
    pub enum StatusResponse {
        Health(ClusterHealth),
        Members(Vec<MemberReport>),
        Node(Box<StatusReport>),
    }

    /// The report that `muster status` shows. It follows from the same rules as the problems of the overview.
    pub struct ClusterHealth {
        /// Whether there are no `findings`.
        pub well: bool,
        /// Whether, in addition, all members were compared and none has a lasting difference.
        pub agreed: bool,
        /// The problems of the cluster, worst first.
        pub findings: Vec<CodedFinding>,
        /// The findings that are normal during a rolling change, then at most 100 others, such as the
        /// problems of services.
        pub warnings: Vec<CodedFinding>,
        /// Including those that are not listed.
        pub warning_count: usize,
        /// The largest incidents, at most 20. They do not affect `well`.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub incidents: Vec<Incident>,
        /// The queried node first.
        pub members: Vec<MemberReport>,
        /// Present during a migration from Nacos.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub migration: Option<MigrationSummary>,
    }

    /// A member's status, as the queried node received it.
    pub struct MemberReport {
        /// Its address in the member list.
        pub member: String,
        /// Null until it has been reached.
        #[schemars(with = "Option<u64>")]
        pub id: Option<NodeId>,
        pub state: MemberState,
        pub version: Option<String>,
        /// Whether it is refused, because its release is older than the previous one.
        #[serde(default)]
        pub older: bool,
        /// Why there is no status.
        pub error: Option<String>,
        /// The remedy for the error, if its cause is known.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub advice: Option<String>,
        /// Relayed unchanged, with exactly the keys of the member's release.
        #[serde(default)]
        #[schemars(with = "Option<StatusReport>")]
        pub status: Value,
    }

    /// The status of a node. Older releases omit some keys.
    #[derive(Default)]
    #[serde(default)]
    #[schemars(rename = "NodeStatus")]
    pub struct StatusReport {
        pub address: Option<String>,
        pub version: String,
        /// Nacos's server status, such as `STARTING` or `UP`.
        pub status: String,
        pub ready: MemberCondition,
        /// `fit`; `isolated` without a quorum; or why it is unfit: `starting`, `stale`, `refused`, `removed`,
        /// `missing-key` or `damaged`.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub fitness: Option<String>,
        /// The durable data are complete and intact, and the node has not withdrawn.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub data_loaded: Option<MemberCondition>,
        /// The durable data have been up to date at least once since startup.
        pub data_current: MemberCondition,
        /// Nothing suggests that the durable data are stale now.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub data_fresh: Option<MemberCondition>,
        #[serde(skip_serializing_if = "Option::is_none")]
        pub lag: Option<Lag>,
        pub writes_possible: MemberCondition,
        /// The latest reload of the settings and certificates, if any, succeeded.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub reload: Option<MemberCondition>,
        /// The changed settings that a reload has found, and that apply only after a restart.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub pending_restart: Vec<String>,
        pub raft: RaftProgress,
        pub disk: DiskUsage,
        /// Null if the registry did not respond in time.
        pub registry: Option<RegistryCounts>,
        #[serde(skip_serializing_if = "Option::is_none")]
        pub access: Option<AccessStatus>,
        /// Whether its backups lack the key of the logins, because it has no usable `cluster.secret`.
        #[serde(skip_serializing_if = "is_default")]
        pub backups_lack_logins: bool,
        /// Older releases do not report it.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub admission: Option<AdmissionStatus>,
        #[serde(skip_serializing_if = "Option::is_none")]
        pub certificates: Option<Vec<ServerCertificate>>,
        /// Omitted if there are no secrets.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub encryption: Option<crate::configs::EncryptionStatus>,
        pub plugin_failures: LastingFailures,
        pub quarantined_plugins: Vec<String>,
        pub paused_rollouts: Vec<String>,
        /// The digests of the active plugins that are not bundled, by `NAME (KIND)`.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub own_plugins: Option<BTreeMap<String, String>>,
        #[serde(skip_serializing_if = "Option::is_none")]
        pub skipped_plugin_files: Option<Vec<SkippedPluginFile>>,
        /// The other sites that it reads.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub sites: Vec<crate::sites::SiteStatus>,
        /// The `obstacle` of each plugin that has one, by `NAME (KIND)`.
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        pub plugin_obstacles: BTreeMap<String, String>,
        /// The plugins that are in use, and of which it runs no version.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub missing_plugins: Vec<String>,
        /// The unused plugins that came from a plugin directory, and are not in its own.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub abandoned_plugins: Vec<String>,
        /// The plugins that it needs at a start, and whose active version is not in its plugin directory.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub uncopied_plugins: Vec<String>,
    }

    #[derive(Default)]
    pub struct MemberCondition {
        pub ok: bool,
        /// Why it does not hold, in English.
        pub reason: Option<String>,
        /// The same for programs, if it has a code. Only for `writesPossible`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub cause: Option<ErrorReason>,
    }

    /// A node's view of its Raft group.
    #[derive(Default)]
    #[serde(default)]
    pub struct RaftProgress {
        pub id: u64,
        pub group: Option<String>,
        pub role: String,
        pub term: u64,
        /// Terms that began since this member joined or rejoined its group.
        pub elections: u64,
        pub leader: Option<RaftMember>,
        pub members: Vec<RaftMember>,
        pub last_log: Option<u64>,
        pub committed: Option<u64>,
        pub last_applied: Option<u64>,
        pub snapshot: Option<u64>,
        /// On the leader: the time since a majority last acknowledged it.
        pub majority_ago_ms: Option<u64>,
        /// On the leader: the other members' lag in entries, by id.
        pub lag: BTreeMap<String, u64>,
        /// Committed commands that were not applied.
        pub quarantined: u64,
        pub corruption: Option<RaftCorruption>,
    }

    /// Sizes of the data file, the Raft log and their file system; null where unknown.
    #[derive(Default)]
    pub struct DiskUsage {
        pub file_bytes: Option<u64>,
        /// Up to a minute old.
        pub log_bytes: Option<u64>,
        pub free_bytes: Option<u64>,
        pub total_bytes: Option<u64>,
        /// The duration of the latest sync, or of the one in progress if that is longer.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub sync_ms: Option<u64>,
    }

    #[derive(Default)]
    #[serde(default)]
    pub struct RegistryCounts {
        pub services: usize,
        pub instances: usize,
        pub clients: usize,
        pub subscriptions: usize,
        /// The number of instances whose health check passes with a warning, for at most 1,000 services.
        pub warnings: BTreeMap<String, usize>,
        /// The number of such services, including those that are not listed.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub warned_services: Option<usize>,
        /// The recent delay of health checks beyond what their settings allow, for lack of capacity.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub checks_late_ms: Option<u64>,
        /// The age of the oldest result of a health check that is not committed yet.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub verdict_backlog_ms: Option<u64>,
        /// Present while the source of a migration is silent, and its instances are still listed.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub silent_source: Option<muster_core::naming::SourceSilence>,
    }

    /// The settings by which a member accepts registrations, and those that it refused.
    pub struct AdmissionStatus {
        pub param_check: bool,
        pub relaxed_names: bool,
        /// The effective limit, in characters.
        pub metadata_limit: usize,
        /// The latest 100 of the last 15 minutes, one per service and client address.
        pub refused: Vec<RefusedRegistration>,
        /// Likewise, the deregistrations that named the wrong kind of instance.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub ignored_deregistrations: Option<Vec<RefusedRegistration>>,
    }

    pub struct RefusedRegistration {
        pub service: String,
        /// The client's address.
        pub address: String,
        pub reason: String,
        pub seconds_ago: u64,
    }

    /// The certificate of a port with TLS, or the client certificate of a health check that expires first.
    pub struct ServerCertificate {
        /// `http`, `grpc`, or `check:` and the name of a health check.
        pub port: String,
        /// For a health check, one of the services that it uses the certificate for.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub service: Option<String>,
        pub not_after: u64,
        /// By the member's clock; 0 once it has expired.
        pub seconds_left: u64,
        /// The latest clients that have sent plaintext to this port in the last five hours.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub plaintext_clients: Vec<SeenClient>,
        /// The latest clients that have refused it in the last ten minutes.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub refusing_clients: Vec<SeenClient>,
    }

    pub struct SeenClient {
        pub address: String,
        pub seconds_ago: u64,
    }
}

impl GetStatus {
    /// Requests the reports of all members.
    pub fn of_cluster() -> Self {
        Self { scope: Some("cluster".into()), ..Self::default() }
    }
}

impl MemberReport {
    /// Returns the status, if the member sent one.
    ///
    /// # Errors
    /// Fails if this release cannot read it.
    pub fn read_status(&self) -> serde_json::Result<Option<StatusReport>> {
        Option::deserialize(&self.status)
    }
}

impl MemberCondition {
    pub fn from_failure(reason: Option<String>) -> Self {
        Self { ok: reason.is_none(), reason, cause: None }
    }

    pub fn of_writes(failure: Option<&WriteFailure>) -> Self {
        let cause = failure.and_then(|failure| failure.kind.reason());
        Self { cause, ..Self::from_failure(failure.map(|failure| failure.text.clone())) }
    }

    /// Returns the reason if the condition does not hold.
    pub fn failure(&self) -> Option<&str> {
        (!self.ok).then(|| self.reason.as_deref().unwrap_or("no reason given"))
    }
}

impl RaftProgress {
    /// Returns the role. Older releases report a leader that has lost its quorum as `leader`.
    pub fn role(&self) -> &str {
        if self.role == "leader" && self.leader.is_none() { "isolated" } else { &self.role }
    }

    /// On the leader, returns how many entries the member `id` is behind.
    pub fn lag_of(&self, id: u64) -> Option<u64> {
        self.lag.get(&id.to_string()).copied()
    }
}
