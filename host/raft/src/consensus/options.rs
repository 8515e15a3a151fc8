//! Options of a store.

use crate::consensus::member_state::QUORUM_LOSS_TIMEOUT;
use std::path::PathBuf;
use std::time::Duration;

/// Options for opening a [`Store`](crate::Store).
#[derive(Clone, Debug)]
pub struct RaftOptions {
    /// Path of the data file, which is created if missing. Its directory must exist. Default: `muster.redb`.
    pub path: PathBuf,
    /// Id of this node, stored in the file and never reused. `None` uses the file's id, or generates one (1
    /// to 2^53) for a new file. Default: 1.
    pub node_id: Option<u64>,
    /// The `ip:port` at which other members reach this node's Raft, as shown in the member list. It may
    /// change between starts. Default: `127.0.0.1:7848`, since Nacos's Raft port is the main port − 1000.
    pub address: String,
    /// Number of log entries between snapshots. An entry holds up to 512 writes. Default: 10,000.
    pub snapshot_after: u64,
    /// Entries kept in the log after a snapshot, for members that lag slightly. Default: 1,000.
    pub keep_entries: u64,
    /// Timeout of [`propose`](crate::Store::propose). Default: 10 s, as in Nacos.
    pub propose_timeout: Duration,
    /// Timeout of [`shutdown`](crate::Store::shutdown) and of startup. Default: 10 s.
    pub shutdown_timeout: Duration,
    /// Time without progress after which an upload's chunks are removed. Removal may take up to twice as
    /// long. Default: 60 s.
    pub upload_timeout: Duration,
    /// Maximum number of entries per audit log. Above it, the leader removes a tenth, starting with the
    /// heaviest users.
    pub audit_entries: u64,
    /// Whether an empty file starts a cluster of one with this node as its voter. A node that joins an
    /// existing cluster must not. Default: true.
    pub bootstrap: bool,
}

impl Default for RaftOptions {
    fn default() -> Self {
        Self {
            path: "muster.redb".into(),
            node_id: Some(1),
            address: "127.0.0.1:7848".into(),
            snapshot_after: 10_000,
            keep_entries: 1_000,
            propose_timeout: Duration::from_secs(10),
            shutdown_timeout: Duration::from_secs(10),
            upload_timeout: Duration::from_secs(60),
            audit_entries: 45_000,
            bootstrap: true,
        }
    }
}

impl RaftOptions {
    pub(crate) fn config(&self) -> openraft::Config {
        let lease = u64::try_from(QUORUM_LOSS_TIMEOUT.as_millis()).unwrap_or(u64::MAX);
        openraft::Config {
            cluster_name: "muster".into(),
            heartbeat_interval: 250,
            // `elections` decides when to campaign, and when a follower's lease ends. These two only set when
            // a vote is logged as late, and how long after a quorum's acknowledgement the
            // leader accepts writes.
            enable_elect: false,
            election_timeout_min: 450,
            election_timeout_max: lease,
            // A restarted leader must not campaign before its peers have verified its identity.
            enable_leader_restore: Some(false),
            removed_leader_step_down: openraft::StepDownPolicy::After(0),
            snapshot_policy: openraft::SnapshotPolicy::LogsSinceLast(self.snapshot_after.max(1)),
            max_in_snapshot_log_to_keep: self.keep_entries,
            // `log_store` also limits the payload by bytes.
            max_payload_entries: 64,
            // Covers one chunk; for the last chunk, also the installation.
            install_snapshot_timeout: 300_000,
            ..openraft::Config::default()
        }
    }
}
