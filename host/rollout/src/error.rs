//! Errors of rollout commands.

use crate::plugins::KeptError;
use muster_core::plugin::PluginKind;
use muster_core::rollout::NotNow;
use muster_protocols::http::{ApiError, codes};
use muster_trust::TrustError;

/// Why a command is not carried out.
#[derive(Debug, thiserror::Error)]
pub enum RolloutError {
    /// There is no such plugin.
    #[error("there is no plugin {name:?}{}; `muster plugin status` lists all", of(*kind))]
    Unknown {
        /// as it was given
        name: String,
        /// as it was given
        kind: Option<PluginKind>,
    },
    /// There is one of this name of two kinds.
    #[error("plugins of several kinds are called {name:?}: say which with --kind (kind=...)")]
    Ambiguous {
        /// the name
        name: String,
    },
    /// There is no version on its way.
    #[error("{name} has no version on its way; `muster plugin install FILE` brings one")]
    NoCandidate {
        /// the plugin
        name: String,
    },
    /// The version on its way cannot be moved.
    #[error("{name}: {source}")]
    NotNow {
        /// the plugin
        name: String,
        /// why
        #[source]
        source: NotNow,
    },
    /// There is nothing to go back to.
    #[error("{name} has no previous version; `muster plugin quarantine {name}` stops it from being called")]
    NoPrevious {
        /// the plugin
        name: String,
    },
    /// It is the version in use.
    #[error("this version of {name} is the active one already")]
    IsActive {
        /// the plugin
        name: String,
    },
    /// It has the name of a bundled one.
    #[error("{name:?} is the name of a bundled plugin; rename it, or set plugins.replace-bundled = true")]
    Bundled {
        /// the plugin
        name: String,
    },
    /// The operator's policy does not take it.
    #[error("{name}: {source}")]
    NotTrusted {
        /// the plugin
        name: String,
        /// why
        #[source]
        source: TrustError,
    },
    /// The previous version cannot be loaded.
    #[error("{name}: the previous version cannot be loaded: {why}")]
    Previous {
        /// the plugin
        name: String,
        /// why
        why: String,
    },
    /// It cannot be stored.
    #[error(transparent)]
    Kept(#[from] KeptError),
    /// The members could not be told.
    #[error(transparent)]
    Agree(#[from] muster_raft::ProposeError),
    /// Others wait already, or it takes too long.
    #[error("the node is busy with other versions of plugins; ask again")]
    Busy,
    /// The node is going down.
    #[error("the node is stopping")]
    Stopping,
}

fn of(kind: Option<PluginKind>) -> String {
    kind.map(|kind| format!(" among the {}s", kind.world())).unwrap_or_default()
}

impl From<RolloutError> for ApiError {
    fn from(error: RolloutError) -> Self {
        match error {
            RolloutError::Unknown { .. } => Self::not_found(codes::RESOURCE_NOT_FOUND, error.to_string()),
            RolloutError::Ambiguous { .. }
            | RolloutError::NoCandidate { .. }
            | RolloutError::NotNow {
                source: NotNow::NotValidated | NotNow::IsActive | NotNow::IsOver, ..
            }
            | RolloutError::NoPrevious { .. }
            | RolloutError::IsActive { .. }
            | RolloutError::NotTrusted { .. }
            | RolloutError::Bundled { .. } => Self::illegal(error.to_string()),
            RolloutError::Previous { .. } => Self::fault(&error),
            RolloutError::Kept(_) => Self::internal(&error),
            RolloutError::Busy | RolloutError::Stopping | RolloutError::Agree(_) => Self::unavailable(&error),
        }
    }
}
