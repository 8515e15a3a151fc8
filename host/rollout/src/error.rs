//! Errors of rollout commands.

use crate::plugins::PluginStoreError;
use muster_core::rollout::{PromoteError, VersionId};
use muster_core::verdicts::plugin::PluginKind;
use muster_protocols::http::{ApiError, codes};
use muster_trust::TrustError;

/// Error returned when a rollout command fails.
#[derive(Debug, thiserror::Error)]
pub enum RolloutError {
    /// There is no such plugin.
    #[error("there is no plugin {name:?}{}; `muster plugin status` lists all", kind_suffix(*kind))]
    Unknown {
        /// The requested name.
        name: String,
        /// The requested kind.
        kind: Option<PluginKind>,
    },
    /// Plugins of several kinds have this name.
    #[error("plugins of several kinds are named {name:?}; select one with --kind (kind=...)")]
    Ambiguous {
        /// The name.
        name: String,
    },
    /// The plugin has no candidate.
    #[error("{name} has no candidate version; install one with `muster plugin install FILE`")]
    NoCandidate {
        /// Plugin name.
        name: String,
    },
    /// The decision is about another version than the candidate.
    #[error(
        "nothing was changed: the candidate of {name} is another version, {candidate}. Review it with \
         `muster plugin status {name}`, and decide again"
    )]
    OtherCandidate {
        /// Plugin name.
        name: String,
        /// The candidate.
        candidate: VersionId,
    },
    /// The candidate cannot be promoted in its current stage.
    #[error("{name}: {source}")]
    NotPromotable {
        /// Plugin name.
        name: String,
        /// The cause.
        source: PromoteError,
    },
    /// There is no version to roll back to.
    #[error("{name} has no previous version; to disable it, run `muster plugin quarantine {name}`")]
    NoPrevious {
        /// Plugin name.
        name: String,
    },
    /// No version has the requested digest.
    #[error(
        "no known version of {name} has that digest; pass at least 7 digits of a sha256 from \
         `muster plugin status {name} --cluster`"
    )]
    UnknownDigest {
        /// Plugin name.
        name: String,
    },
    /// Several versions have the requested digest.
    #[error("nothing was rolled back: several versions of {name} match; pass one of: {}", choices.join(", "))]
    AmbiguousVersion {
        /// Plugin name.
        name: String,
        /// Their longer digests.
        choices: Vec<String>,
    },
    /// The version to withdraw has a successor.
    #[error("{name} was not rolled back: another version is being rolled out; roll that one back first")]
    NotLatest {
        /// Plugin name.
        name: String,
    },
    /// The row has no active version yet, or the members have inherited different ones.
    #[error(
        "the cluster has no common version of {name} yet. If that lasts, run `muster plugin install FILE` \
         with the version that you want"
    )]
    Unrecorded {
        /// Plugin name.
        name: String,
    },
    /// The plugin to remove is in use.
    #[error("{name} was not removed: it is used by {user}. Stop using it there first")]
    InUse {
        /// Plugin name.
        name: String,
        /// One of its users.
        user: String,
    },
    /// The plugin to remove has only a bundled version.
    #[error("{name} is bundled, and cannot be removed; to disable it, run `muster plugin quarantine {name}`")]
    NotRemovable {
        /// Plugin name.
        name: String,
    },
    /// The name is reserved for a bundled plugin.
    #[error("{name:?} is the name of a bundled plugin; rename it, or set plugins.replace-bundled = true")]
    Bundled {
        /// Plugin name.
        name: String,
    },
    /// The trust policy rejects the version.
    #[error("{name}: {source}")]
    NotTrusted {
        /// Plugin name.
        name: String,
        /// The cause.
        source: TrustError,
    },
    /// The previous version cannot be loaded.
    #[error(
        "{name}: the previous version cannot be loaded: {reason}. To go back, install its files again, \
         signed with a trusted key if this node requires one"
    )]
    PreviousUnloadable {
        /// Plugin name.
        name: String,
        /// The cause.
        reason: String,
    },
    /// The previous version rejects settings that are in use.
    #[error(
        "{name} was not rolled back: the previous version rejects the settings of {user}: {problems}. Change \
         those settings or stop using the plugin there, then run `muster plugin rollback {name}`; see \
         \"A refused rollback\" in the manual"
    )]
    PreviousRejectsSettings {
        /// Plugin name.
        name: String,
        /// Where the settings are used.
        user: String,
        /// The validation errors.
        problems: String,
    },
    /// The version to install is the previous one, and the guards refuse the rollback that its file asks for.
    #[error("{name}: the rollback to this version is refused: {reason}")]
    RollbackRefused {
        /// Plugin name.
        name: String,
        /// The guards' reason.
        reason: String,
    },
    /// The version cannot be stored.
    #[error(transparent)]
    Store(#[from] PluginStoreError),
    /// The Raft proposal failed.
    #[error(transparent)]
    Propose(#[from] muster_raft::ProposeError),
    /// The queue is full, or the command timed out.
    #[error("the node is busy with other plugin versions; try again")]
    Busy,
    /// The node is shutting down.
    #[error("the node is stopping")]
    Stopping,
}

fn kind_suffix(kind: Option<PluginKind>) -> String {
    kind.map(|kind| format!(" among the {}s", kind.world())).unwrap_or_default()
}

impl From<RolloutError> for ApiError {
    fn from(error: RolloutError) -> Self {
        match error {
            RolloutError::Unknown { .. } => Self::not_found(codes::RESOURCE_NOT_FOUND, error.to_string()),
            RolloutError::Ambiguous { .. }
            | RolloutError::NoCandidate { .. }
            | RolloutError::OtherCandidate { .. }
            | RolloutError::NotPromotable { .. }
            | RolloutError::NoPrevious { .. }
            | RolloutError::PreviousRejectsSettings { .. }
            | RolloutError::RollbackRefused { .. }
            | RolloutError::UnknownDigest { .. }
            | RolloutError::AmbiguousVersion { .. }
            | RolloutError::NotLatest { .. }
            | RolloutError::Unrecorded { .. }
            | RolloutError::InUse { .. }
            | RolloutError::NotRemovable { .. }
            | RolloutError::NotTrusted { .. }
            | RolloutError::Bundled { .. } => Self::illegal(error.to_string()),
            RolloutError::PreviousUnloadable { .. } => Self::server_error(&error),
            RolloutError::Store(_) => Self::internal(&error),
            RolloutError::Propose(ref cause) => Self::unavailable(&error).with_reason(&cause.kind()),
            RolloutError::Busy | RolloutError::Stopping => Self::unavailable(&error),
        }
    }
}
