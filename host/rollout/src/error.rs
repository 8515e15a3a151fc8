//! Errors of rollout commands.

use crate::plugins::PluginStoreError;
use muster_api::reasons::ErrorReason;
use muster_core::plugin::PluginKind;
use muster_core::rollout::PromoteError;
use muster_protocols::http::{ApiError, codes};
use muster_trust::TrustError;
use std::collections::BTreeMap;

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
    /// A rollback may mean several versions.
    #[error(
        "nothing was rolled back: {}several versions of {name} may be meant: {}",
        if *have_all_reported { "" } else { "a member does not respond, and " },
        choices.join("; ")
    )]
    AmbiguousVersion {
        /// Plugin name.
        name: String,
        /// Each version with its role and its command.
        choices: Vec<String>,
        /// Whether the versions of every member are known.
        have_all_reported: bool,
    },
    /// The version to withdraw has a successor.
    #[error("{name} was not rolled back: another version is being rolled out; roll that one back first")]
    NotLatest {
        /// Plugin name.
        name: String,
    },
    /// Every member that uses the version has refused its rollback.
    #[error("{}", by_cause(remaining))]
    RollbackRefused {
        /// Each member with its cause.
        remaining: Vec<(String, String)>,
    },
    /// Some members may still use the withdrawn version.
    #[error(
        "the rollback of {name} is unfinished: {outcome}. These members may still use that version: {}. To \
         withdraw it there, fix the cause and run `muster plugin rollback {name} --digest {digest}`",
        by_cause(remaining)
    )]
    RollbackUnfinished {
        /// Plugin name.
        name: String,
        /// The version.
        digest: String,
        /// The result on the other members.
        outcome: String,
        /// Each member with its cause.
        remaining: Vec<(String, String)>,
    },
    /// The version is already active.
    #[error("this version of {name} is already active")]
    AlreadyActive {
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

fn by_cause(members: &[(String, String)]) -> String {
    let mut groups: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (member, cause) in members {
        groups.entry(cause).or_default().push(member);
    }
    let parts = groups.iter().map(|(cause, members)| format!("{}: {cause}", members.join(", ")));
    parts.collect::<Vec<_>>().join("; ")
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
            | RolloutError::NotPromotable { .. }
            | RolloutError::NoPrevious { .. }
            | RolloutError::PreviousRejectsSettings { .. }
            | RolloutError::UnknownDigest { .. }
            | RolloutError::AmbiguousVersion { .. }
            | RolloutError::NotLatest { .. }
            | RolloutError::RollbackRefused { .. }
            | RolloutError::AlreadyActive { .. }
            | RolloutError::NotTrusted { .. }
            | RolloutError::Bundled { .. } => Self::illegal(error.to_string()),
            RolloutError::PreviousUnloadable { .. } => Self::server_error(&error),
            // Not 503, which tells a proxy that another member may take the request.
            RolloutError::RollbackUnfinished { ref digest, .. } => Self::server_error(&error)
                .with_reason(&ErrorReason::RollbackUnfinished { digest: digest.clone() }),
            RolloutError::Store(_) => Self::internal(&error),
            RolloutError::Propose(ref cause) => Self::unavailable(&error).with_reason(&cause.kind()),
            RolloutError::Busy | RolloutError::Stopping => Self::unavailable(&error),
        }
    }
}
