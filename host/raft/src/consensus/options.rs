//! How a store is opened.

use crate::consensus::elections::LOYALTY;
use std::path::PathBuf;
use std::time::Duration;

/// Raft counts from when it got round to the leader's last words, behind its disk, and not from when they came: a
/// candidate that all others agreed to should not be refused for that.
const LAG: Duration = Duration::from_millis(150);

/// How a [`Store`](crate::Store) is opened.
#[derive(Clone, Debug)]
pub struct RaftOptions {
    /// The file; created when missing, its directory must exist. Default: `muster.redb`.
    pub path: PathBuf,
    /// Id of this node, never reused for another one: it is written into the file. None takes the one of the
    /// file, and draws one (1 to 2^53) for a new file. Default: 1.
    pub node_id: Option<u64>,
    /// Where other nodes reach this one's Raft, `ip:port`; also what the members page shows. May change
    /// from start to start. Default: `127.0.0.1:7848`, Nacos's Raft port being the main port − 1000.
    pub address: String,
    /// Log entries after which a snapshot is made and the log before it is dropped. An entry holds the
    /// writes that waited together, up to 512. Default: 10,000.
    pub snapshot_after: u64,
    /// Entries kept in the log though a snapshot covers them, for members that are a little behind.
    /// Default: 1,000.
    pub keep_entries: u64,
    /// How long [`propose`](crate::Store::propose) may take. Default: 10 s, as Nacos waits for a commit.
    pub propose_timeout: Duration,
    /// How long [`shutdown`](crate::Store::shutdown) and the start wait. Default: 10 s.
    pub grace: Duration,
    /// How long an upload may make no progress before its chunks are removed; up to twice as long passes. Default: 60 s.
    pub upload_timeout: Duration,
    /// Entries of an audit log above which the leader removes a tenth, those of the heaviest users first.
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
            grace: Duration::from_secs(10),
            upload_timeout: Duration::from_secs(60),
            audit_entries: 45_000,
            bootstrap: true,
        }
    }
}

impl RaftOptions {
    pub(crate) fn config(&self) -> openraft::Config {
        let refusal = u64::try_from((LOYALTY - LAG).as_millis()).unwrap_or(u64::MAX);
        openraft::Config {
            cluster_name: "muster".into(),
            heartbeat_interval: 250,
            // `elections` says who stands, and when. What is left of these two is how long a vote may take, and how long
            // Raft itself refuses another leader.
            enable_elect: false,
            election_timeout_min: refusal - 1,
            election_timeout_max: refusal,
            snapshot_policy: openraft::SnapshotPolicy::LogsSinceLast(self.snapshot_after.max(1)),
            max_in_snapshot_log_to_keep: self.keep_entries,
            // `log_store` bounds them by bytes
            max_payload_entries: 64,
            // a chunk, and with the last one the installation
            install_snapshot_timeout: 300_000,
            snapshot_max_chunk_size: 512 << 10,
            ..openraft::Config::default()
        }
    }
}
