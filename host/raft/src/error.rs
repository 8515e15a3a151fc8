//! Why a store cannot be opened, why a write was not taken, and why a node is finished.

use crate::schema::tables::FORMAT;
use muster_core::persist::Reply;
use serde::{Deserialize, Serialize};
use std::any::Any;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Why the store could not be opened. Each names the file and what can be done.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// Another process has it, or this one has it open already.
    #[error(
        "{path} is in use by another process: stop the other node first, or give this one its own data \
         directory"
    )]
    InUse {
        /// the file
        path: PathBuf,
    },
    /// It is not a file of ours, or it was damaged.
    #[error("{path} is damaged or no Muster file ({reason}). {}", remedy(path))]
    Corrupt {
        /// the file
        path: PathBuf,
        /// what was found
        reason: String,
    },
    /// A newer release wrote it.
    #[error(
        "{path} has format {found}, this version reads up to {supported}: start the newer version that \
         wrote it, or `muster restore` the backup made before the upgrade"
    )]
    Newer {
        /// the file
        path: PathBuf,
        /// its format
        found: u32,
        /// the newest format this version reads
        supported: u32,
    },
    /// It is the file of a node with another id.
    #[error(
        "{path} belongs to node {found}, this is node {wanted}: give the node its own data directory, or \
         correct its id"
    )]
    OtherNode {
        /// the file
        path: PathBuf,
        /// whose it is
        found: u64,
        /// who we are
        wanted: u64,
    },
    /// It was deleted or replaced while it was open.
    #[error(
        "{path} was deleted or replaced while this node had it open: what it holds is lost with the process. Start the \
         node again: it gets everything from the other members if they have a quorum; otherwise restore a backup"
    )]
    Gone {
        /// the file
        path: PathBuf,
    },
    /// Something in it cannot be decoded.
    #[error(
        "{message} Format {FORMAT} is what this version writes; start the version that wrote the file, or \
         `muster restore` a backup"
    )]
    Undecodable {
        /// which file, which row, why
        message: String,
    },
    /// The operating system refused.
    #[error("{path}: {source}: check that the directory exists, is writable and has room")]
    Io {
        /// the file
        path: PathBuf,
        /// its answer
        source: io::Error,
    },
    /// The storage failed while it was read or prepared.
    #[error("{message}")]
    Storage {
        /// which file, why
        message: String,
    },
    /// Raft did not start.
    #[error("raft did not start on {path}: {reason}")]
    Raft {
        /// the file
        path: PathBuf,
        /// what it said
        reason: String,
    },
    /// The only voter did not become leader in time.
    #[error("{path}: this node is the only voter and did not become leader within {waited:?}")]
    NoLeader {
        /// the file
        path: PathBuf,
        /// how long we waited
        waited: Duration,
    },
}

/// Why a proposed command was not, or perhaps not, carried out.
///
/// Where another node leads, its answer is passed on as it is.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ProposeError {
    /// Nobody leads, or who does cannot be reached. Nothing was written.
    #[error(
        "The Raft Group [naming_persistent_service_v2] did not find the Leader node: no majority of the members can \
         be reached"
    )]
    NoLeader,
    /// The store is shutting down. Nothing was written.
    #[error("shutting down")]
    ShuttingDown,
    /// The command holds a value that cannot be stored, such as a number that is not finite. Nothing was
    /// written.
    #[error("the command cannot be stored: {reason}")]
    Unstorable {
        /// which, as far as is known
        reason: String,
    },
    /// The command is in the log, but cannot be applied: it changed nothing, and an operator was alerted.
    #[error(
        "the command is committed as entry {index} and cannot be applied, so it is in quarantine: {reason}"
    )]
    Quarantined {
        /// of its entry in the log
        index: u64,
        /// why
        reason: String,
    },
    /// There is no room for it on the disks that it would have to be on. Nothing was written.
    #[error("no room for more durable data: {reason}")]
    Full {
        /// on which
        reason: String,
    },
    /// The other members do not take this one for a member. Nothing was written.
    #[error("this node takes no part in its group: {reason}")]
    Refused {
        /// why
        reason: String,
    },
    /// The storage failed. Whether the command was written is not known.
    #[error("storage failed: {reason}")]
    Storage {
        /// what it said
        reason: String,
    },
    /// The leader was lost while it wrote. Whether the command was written is not known.
    #[error("the leader of the group was lost while it wrote: whether this was written is not known")]
    Lost,
    /// The deadline passed. Whether the command was written, or still will be, is not known.
    #[error("not committed within {after:?}")]
    Timeout {
        /// the deadline
        after: Duration,
    },
    /// The command was refused with a reply that its caller does not expect. Never sent between members.
    #[error(
        "the command was refused with an unexpected reply ({reply:?}); check that all members run compatible releases"
    )]
    UnexpectedReply {
        /// The reply of the state machine.
        reply: Reply,
    },
}

impl ProposeError {
    /// Whether its text is for operators, and says nothing to a client.
    pub const fn is_internal(&self) -> bool {
        matches!(self, Self::Storage { .. } | Self::Quarantined { .. })
    }
}

/// Why the members of the group were not changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MembersError {
    /// This node does not lead.
    #[error("this node does not lead the group; {}", match leader {
        Some(leader) => format!("node {leader} does"),
        None => "nobody is known to".to_owned(),
    })]
    NotLeader {
        /// who does, as far as is known
        leader: Option<u64>,
    },
    /// There is no such node.
    #[error("node {id} is not in the group")]
    Unknown {
        /// which
        id: u64,
    },
    /// The group could write nothing afterwards.
    #[error(
        "without node {id} the group has {left} voters, of which {answering} answer: no majority, so that nothing durable \
         could be written any more. Bring the others back first"
    )]
    NoMajority {
        /// who was to go
        id: u64,
        /// voters that would be left
        left: usize,
        /// how many of them answer now
        answering: usize,
    },
    /// This node has rows already, or belongs to a group.
    #[error("this node belongs to group {group} already")]
    Founded {
        /// to which
        group: String,
    },
    /// The node is a learner, and has not received all data yet.
    #[error("node {id} has not received all data of the group yet")]
    CatchingUp {
        /// which
        id: u64,
    },
    /// It was not committed in time; it may still be.
    #[error("not committed within {after:?}: a majority of the voters has to be reachable")]
    Timeout {
        /// the deadline
        after: Duration,
    },
    /// Raft refuses, or has failed.
    #[error("{reason}")]
    Refused {
        /// what it said
        reason: String,
    },
}

/// Why a call of another node is not answered.
#[derive(Debug, thiserror::Error)]
pub enum ServeError {
    /// It cannot be read.
    #[error("a call that cannot be read: {0}")]
    Unreadable(serde_json::Error),
    /// The answer cannot be written.
    #[error("an answer that cannot be written: {0}")]
    Unwritable(serde_json::Error),
    /// The group could not be noted.
    #[error("{message}")]
    Storage {
        /// which file, why
        message: String,
    },
}

/// The store has failed for good: nothing can be written any more, and the node should stop.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the store has failed and takes no more writes: {reason}")]
pub struct Failure {
    /// what happened first
    pub reason: String,
}

/// What went wrong at the end. Nothing acknowledged is lost by it.
#[derive(Debug, thiserror::Error)]
pub enum ShutdownError {
    /// Waiting writes were not finished in time.
    #[error("writes were still waiting after {after:?}")]
    Timeout {
        /// how long we waited
        after: Duration,
    },
    /// The file was not closed properly; the next start repairs it.
    #[error("{message}")]
    Storage {
        /// which file, why
        message: String,
    },
}

/// Why a snapshot was not made.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SnapshotError {
    /// The store has failed or was shut down.
    #[error("{reason}")]
    Stopped {
        /// what it said
        reason: String,
    },
    /// It was not finished in time; it may still be.
    #[error("no snapshot within {after:?}")]
    Timeout {
        /// the deadline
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

/// Returns what to do about the damaged data file at `path` of a stopped node, whether it is a member of a cluster or not.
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
        "rebuild it from the others: `muster raft rebuild --data-dir {} --server URL`, with the URL of another member",
        directory.display()
    )
}

pub(crate) const fn restore_advice() -> &'static str {
    "restore a backup into a new data directory: `muster restore BACKUP --data-dir DIR`"
}

/// What `check` finds in the file at `path`. It does so without a panic; should it ever not, then the file is damaged all the
/// same.
pub(crate) fn guarded<T>(path: &Path, check: impl FnOnce() -> Result<T, OpenError>) -> Result<T, OpenError> {
    catch_unwind(AssertUnwindSafe(check)).unwrap_or_else(|broke| {
        Err(OpenError::Corrupt { path: path.to_owned(), reason: said(broke.as_ref()) })
    })
}

fn said(broke: &(dyn Any + Send)) -> String {
    let text = broke.downcast_ref::<&str>().copied().map(str::to_owned);
    text.or_else(|| broke.downcast_ref::<String>().cloned())
        .unwrap_or_else(|| "the storage broke on it".into())
}
