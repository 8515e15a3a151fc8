//! Error types of the store.

use crate::schema::tables::FORMAT;
use muster_core::cluster::write_failure::ProposeErrorKind;
use muster_core::persist::Reply;
use serde::{Deserialize, Serialize};
use std::any::Any;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Why the store could not be opened. Each message names the file and the remedy.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The file is locked by this or another process.
    #[error(
        "{path} is in use by another process: stop the other node first, or give this one its own data \
         directory"
    )]
    InUse {
        /// The data file.
        path: PathBuf,
    },
    /// The file is corrupt or not a Muster data file.
    #[error("{path} is damaged or not a Muster data file ({reason}). {}", remedy(path))]
    Corrupt {
        /// The data file.
        path: PathBuf,
        /// The finding.
        reason: String,
    },
    /// A newer release wrote it.
    #[error(
        "{path} has format {found}, this version reads up to {supported}: start the newer version that \
         wrote it, or `muster restore` the backup made before the upgrade"
    )]
    Newer {
        /// The data file.
        path: PathBuf,
        /// Its format.
        found: u32,
        /// The newest format this version reads.
        supported: u32,
    },
    /// The file belongs to a node with another id.
    #[error(
        "{path} belongs to node {found}, this is node {expected}: give the node its own data directory, or \
         correct its id"
    )]
    OtherNode {
        /// The data file.
        path: PathBuf,
        /// Id in the file.
        found: u64,
        /// Id of this node.
        expected: u64,
    },
    /// The file was deleted or replaced while it was open.
    #[error(
        "{path} was deleted or replaced while this node had it open: what it holds is lost with the process. \
         Start the node again: it gets everything from the other members if they have a quorum; otherwise \
         restore a backup"
    )]
    FileDeleted {
        /// The data file.
        path: PathBuf,
    },
    /// A value in the file cannot be decoded.
    #[error(
        "{message} Format {FORMAT} is what this version writes; start the version that wrote the file, or \
         `muster restore` a backup"
    )]
    Undecodable {
        /// File, row and cause.
        message: String,
    },
    /// An I/O error occurred.
    #[error("{path}: {source}: check that the directory exists, is writable and has free space")]
    Io {
        /// The data file.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// The storage failed while it was read or prepared.
    #[error("{message}")]
    Storage {
        /// File and cause.
        message: String,
    },
    /// Raft did not start.
    #[error("raft did not start on {path}: {reason}")]
    Raft {
        /// The data file.
        path: PathBuf,
        /// The cause.
        reason: String,
    },
    /// The only voter did not become leader in time.
    #[error("{path}: this node is the only voter and did not become leader within {waited:?}")]
    NoLeader {
        /// The data file.
        path: PathBuf,
        /// Time waited.
        waited: Duration,
    },
}

/// Error proposing a command. Errors of a remote leader are passed on unchanged.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ProposeError {
    /// There is no reachable leader. Nothing was written.
    #[error(
        "The Raft Group [naming_persistent_service_v2] did not find the Leader node: no majority of the \
         members can be reached"
    )]
    NoLeader,
    /// The store is shutting down. Nothing was written.
    #[error("shutting down")]
    ShuttingDown,
    /// The command holds a number that is not finite, or a member may be unable to apply it.
    /// Nothing was written.
    #[error("the command cannot be stored: {reason}")]
    Unstorable {
        /// The cause.
        reason: String,
    },
    /// The command was committed but cannot be applied. It changed nothing, and an error was logged.
    #[error(
        "the command is committed as entry {index} and cannot be applied, so it is in quarantine: {reason}"
    )]
    Quarantined {
        /// Log index.
        index: u64,
        /// The cause.
        reason: String,
    },
    /// Disk space is insufficient. Nothing was written.
    #[error("no room for more durable data: {reason}")]
    #[serde(rename = "full")]
    DiskFull {
        /// The affected disks.
        reason: String,
    },
    /// This member is rejected by its peers or disabled. Nothing was written.
    #[error("this node takes no part in its group: {reason}")]
    Refused {
        /// The cause.
        reason: String,
    },
    /// The storage failed. Whether the command was written is not known.
    #[error("storage failed: {reason}")]
    Storage {
        /// The cause.
        reason: String,
    },
    /// The leader was lost while it wrote. Whether the command was written is not known.
    #[error("the leader was lost during the write; its outcome is unknown")]
    #[serde(rename = "lost")]
    LeaderLost,
    /// The deadline passed. Whether the command was written, or still will be, is not known.
    #[error("not committed within {after:?}")]
    Timeout {
        /// The deadline.
        after: Duration,
    },
    /// The leader takes no more requests from this member for now. Nothing was written.
    /// Never sent between members.
    #[error("too many requests are waiting for the leader; nothing was written, try again later")]
    Overloaded,
    /// The command was written, but this member lags and would not return it. Never sent between members.
    #[error("committed as entry {index}, but this node lags and has not applied it; ask another member")]
    NotApplied {
        /// Log index.
        index: u64,
    },
    /// The command was refused with a reply that its caller does not expect. Never sent between members.
    #[error(
        "the command was refused with an unexpected reply ({reply:?}); check that all members run compatible \
         releases"
    )]
    UnexpectedReply {
        /// The reply of the state machine.
        reply: Reply,
    },
}

impl ProposeError {
    /// Classifies the error for clients.
    pub const fn kind(&self) -> ProposeErrorKind {
        match self {
            Self::NoLeader => ProposeErrorKind::NoLeader,
            Self::LeaderLost | Self::Timeout { .. } => ProposeErrorKind::OutcomeUnknown,
            Self::Overloaded => ProposeErrorKind::Overloaded,
            Self::DiskFull { .. } => ProposeErrorKind::DiskFull,
            Self::ShuttingDown
            | Self::Unstorable { .. }
            | Self::Quarantined { .. }
            | Self::Refused { .. }
            | Self::Storage { .. }
            | Self::NotApplied { .. }
            | Self::UnexpectedReply { .. } => ProposeErrorKind::Other,
        }
    }

    /// Returns whether the message is meant for operators rather than clients.
    pub const fn is_internal(&self) -> bool {
        matches!(self, Self::Storage { .. } | Self::Quarantined { .. })
    }
}

/// Error changing the membership.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MembershipError {
    /// This node is not the leader.
    #[error("this node is not the leader; {}", match leader {
        Some(leader) => format!("the leader is node {leader}"),
        None => "no leader is known".to_owned(),
    })]
    NotLeader {
        /// The leader, if known.
        leader: Option<u64>,
    },
    /// There is no such node.
    #[error("node {id} is not in the group")]
    Unknown {
        /// Node id.
        id: u64,
    },
    /// The removal would leave no quorum.
    #[error(
        "removing node {id} would leave {left} voters with only {reachable} reachable: no quorum, so \
         durable writes would fail. Bring the other members back first"
    )]
    NoQuorum {
        /// The node to remove.
        id: u64,
        /// Number of remaining voters.
        left: usize,
        /// The number of them that are reachable.
        reachable: usize,
    },
    /// This node already has rows or belongs to a group.
    #[error("this node belongs to group {group} already")]
    AlreadyBootstrapped {
        /// Group id.
        group: String,
    },
    /// The node is a learner, and has not received all data yet.
    #[error("node {id} has not received all data of the group yet")]
    CatchingUp {
        /// Node id.
        id: u64,
    },
    /// An earlier change is not complete, so this one was not made.
    #[error("another membership change is in progress; check that a quorum is reachable, then try again")]
    InProgress,
    /// It was not committed in time, but may still be.
    #[error("not committed within {after:?}: a quorum of the voters must be reachable")]
    Timeout {
        /// The deadline.
        after: Duration,
    },
    /// Raft rejected the change or has failed.
    #[error("{reason}")]
    Refused {
        /// The cause.
        reason: String,
    },
}

/// Error serving a peer's request.
#[derive(Debug, thiserror::Error)]
pub enum ServeError {
    /// The request cannot be decoded.
    #[error("cannot decode the request: {0}")]
    Unreadable(serde_json::Error),
    /// The response cannot be encoded.
    #[error("cannot encode the response: {0}")]
    Unwritable(serde_json::Error),
    /// The group id could not be stored.
    #[error("{message}")]
    Storage {
        /// File and cause.
        message: String,
    },
}

/// A permanent failure of the store. The node should stop.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the store has failed and accepts no more writes: {reason}")]
pub struct StoreFailure {
    /// The first failure.
    pub reason: String,
}

/// Error during shutdown. No acknowledged write is lost.
#[derive(Debug, thiserror::Error)]
pub enum ShutdownError {
    /// Waiting writes were not finished in time.
    #[error("writes were still waiting after {after:?}")]
    Timeout {
        /// Time waited.
        after: Duration,
    },
    /// The file was not closed properly; the next start repairs it.
    #[error("{message}")]
    Storage {
        /// File and cause.
        message: String,
    },
}

/// Why a snapshot was not created.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SnapshotError {
    /// The store has failed or was shut down.
    #[error("{reason}")]
    Stopped {
        /// The cause.
        reason: String,
    },
    /// It was not finished in time; it may still be.
    #[error("no snapshot within {after:?}")]
    Timeout {
        /// The deadline.
        after: Duration,
    },
}

impl OpenError {
    pub(crate) fn from_redb(path: &Path, error: redb::DatabaseError) -> Self {
        let path = path.to_owned();
        match error {
            redb::DatabaseError::DatabaseAlreadyOpen | redb::DatabaseError::LockProtocolMismatch => {
                Self::InUse { path }
            }
            redb::DatabaseError::Storage(redb::StorageError::Io(source))
                if source.kind() != io::ErrorKind::InvalidData =>
            {
                Self::Io { path, source }
            }
            error @ redb::DatabaseError::Storage(redb::StorageError::PreviousIo) => {
                Self::Storage { message: format!("{}: {error}", path.display()) }
            }
            other => Self::Corrupt { path, reason: other.to_string() },
        }
    }
}

/// Returns repair instructions for the damaged data file at `path` of a stopped node, for both a cluster
/// member and a single node.
pub fn remedy(path: &Path) -> String {
    format!(
        "If the node is a member of a cluster, {}. If it is a single node, {}.",
        rebuild_advice(path),
        restore_advice()
    )
}

pub(crate) fn rebuild_advice(path: &Path) -> String {
    let directory = path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
    format!(
        "rebuild it from the others: `muster raft rebuild --data-dir {} --server URL`, with the URL of \
         another member",
        directory.display()
    )
}

pub(crate) const fn restore_advice() -> &'static str {
    "restore a backup into a new data directory: `muster restore BACKUP --data-dir DIR`"
}

/// Runs `check`, reporting a panic as corruption of the file at `path`.
pub(crate) fn catch_corruption<T>(
    path: &Path,
    check: impl FnOnce() -> Result<T, OpenError>,
) -> Result<T, OpenError> {
    catch_unwind(AssertUnwindSafe(check)).unwrap_or_else(|panic| {
        Err(OpenError::Corrupt { path: path.to_owned(), reason: panic_message(panic.as_ref()).into() })
    })
}

pub(crate) fn panic_message(panic: &(dyn Any + Send)) -> &str {
    let text = panic.downcast_ref::<&str>().copied();
    text.or_else(|| panic.downcast_ref::<String>().map(String::as_str)).unwrap_or("a panic without a message")
}
