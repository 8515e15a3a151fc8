//! Plugin rollouts: installs, activates and rolls back plugin versions on a running node.
//!
//! Versions come from `plugins.directory` or the API, and are stored in the data directory first.
//! `muster_core::rollout` decides when a candidate advances or is rolled back; this crate compiles it,
//! collects its statistics and switches versions. Calls in flight finish on the version they started with.
//!
//! The plugin's Raft row (`muster_core::rollout::DesiredPlugin`) says which version runs, also on a
//! standalone node. `muster_core::rollout::MemberVersions` derives this node's steps and proposals from it.
//! The trust policy only decides which files the node takes, and from where.
//!
//! - `plugins`, `package`: read components, manifests and signatures, and verify them before compilation.
//! - `version_store`, `selection`: the versions in the data directory, and those that a node starts with.
//! - `directory_watcher`, `file_transfer`, `backup`: get files from `plugins.directory`, other members and
//!   backups.
//! - `desired_state`: the replicated state of each plugin.
//! - `registry`: the interfaces to the service registry and the configuration centre.
//! - `call_result`, `call_input`: the effect of a call, and an input that any version can be given,
//!   for all kinds.
//! - `call_log`: the real calls that a node keeps: one of each kind, and the recent ones.
//! - `cases`, `comparison`: the inputs for a candidate, and its comparison with the active version on them.
//! - `preparation`, `validation`: verify, compile and validate a candidate.
//! - `candidate`, `trial`: the state of a candidate, and its live calls in shadow and probation.
//! - `task`, `handle`: the task that owns the rollout state, and its handle.
//! - `arrival`: lets a command wait for a plugin whose file has just been copied.
//! - `history`, `status`, `report`: the status shown to operators, and its form in the API.
//! - `grants`, `plugin_failures`: the hosts and secrets granted to health checks, and the plugins
//!   that keep failing.
//! - `http`: the routes.

mod arrival;
mod backup;
mod call_input;
mod call_log;
mod call_result;
mod candidate;
mod cases;
mod comparison;
pub mod desired_state;
mod directory_watcher;
mod error;
mod file_transfer;
pub mod grants;
mod handle;
mod history;
pub mod http;
mod package;
pub mod plugin_failures;
pub mod plugins;
mod preparation;
mod registry;
mod report;
mod selection;
mod status;
mod task;
mod trial;
mod validation;
mod version_store;

pub use backup::{PluginBackupError, PluginRestore};
pub use call_input::CallInput;
pub use call_log::{CallClaim, CallLog};
pub use error::RolloutError;
pub use file_transfer::{FETCH_FILE, PluginChunkRequest, PluginFileChunk};
pub use handle::{RolloutHandle, RolloutInbox};
pub use package::PluginPackage;
pub use registry::{RolloutConfigs, RolloutRegistry};
pub use report::{PLUGIN_VERSIONS, SKIPPED_FILES, VersionReporter, VersionsRequest};
pub use selection::{PluginSelection, SkippedFile};
pub use status::{CandidateView, IgnoredFile, MembersView, PluginPresence, RollbackRecord, RolloutView};
pub use task::RolloutContext;
pub use trial::{ActiveTrials, TrialCall, VersionTrial};
pub use version_store::{PluginFiles, PluginStore};
