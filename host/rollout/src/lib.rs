//! Hot swap: how a version of a plugin comes to a node that runs, and goes.
//!
//! Versions come from `plugins.directory` and from the API; both are stored in the data directory first. When a
//! candidate goes on, and when it is given up, `muster_core::rollout` decides; this module compiles, counts and
//! switches. Calls in flight end on the version they began with.
//!
//! What comes over the API is wanted by all members: it is a row of the Raft log (`muster_core::rollout::Wanted`), its
//! files travel between members, each member judges it, and it becomes active when it is good on every member that is
//! alive. A node that is alone is a cluster of one. Only the files of its own directory are its own affair.
//!
//! | module | contents |
//! |---|---|
//! | `plugins`, `package` | reading components, manifests and signatures; verification before compiling |
//! | `version_store`, `selection` | installed versions in the data directory; the versions that a node starts with |
//! | `directory_watcher`, `file_transfer`, `backup` | where files come from: `plugins.directory`, other members, backups |
//! | `desired_state` | the replicated state of each plugin |
//! | `registry` | the interface to the service registry |
//! | `preparation`, `validation` | fetching, compiling and validating a candidate |
//! | `candidate`, `comparison` | the state of a candidate; its shadow and canary calls |
//! | `handle`, `task/` | the task that owns all of this, and its handle |
//! | `history`, `status`, `report` | what operators see, and its JSON form |

mod backup;
mod candidate;
mod comparison;
pub mod desired_state;
mod directory_watcher;
mod error;
mod file_transfer;
mod handle;
mod history;
mod package;
pub mod plugins;
mod preparation;
mod registry;
mod report;
mod selection;
mod status;
mod task;
mod validation;
mod version_store;

pub use backup::{PluginBackupError, PluginRestore};
pub use comparison::{ActiveTrials, ProbeRoute, TrialCall, VersionTrial};
pub use error::RolloutError;
pub use file_transfer::{FETCH_FILE, PluginChunkRequest, PluginFileChunk};
pub use handle::{Inbox, RolloutRequest, Rollouts};
pub use package::PluginPackage;
pub use registry::Registry;
pub use report::{PLUGIN_VERSIONS, VersionReporter, VersionsRequest, retry_in};
pub use selection::{PluginSelection, SkippedFile};
pub use status::{CandidateView, MembersView, RollbackRecord, RolloutView};
pub use task::RolloutContext;
pub use version_store::{Files, PluginStore};
