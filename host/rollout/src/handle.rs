//! The handle through which other tasks send commands to the rollout task and read its status.

use crate::directory_watcher::DirectoryStatus;
use crate::error::RolloutError;
use crate::package::PluginPackage;
use crate::plugins::PluginIdentity;
use crate::status::RolloutView;
use crate::trial::ActiveTrials;
use arc_swap::ArcSwap;
use muster_core::access::audit::AuditActor;
use muster_raft::AuditContext;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};

/// Maximum number of queued commands. Further ones are refused.
const QUEUE_CAPACITY: usize = 16;

/// Timeout for a command, which may store 64 MiB or compile the previous version.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(25);

/// An operator's request to the rollout task.
#[derive(Debug)]
pub(crate) enum RolloutRequest {
    /// Install a version.
    Install {
        /// The files of the new version.
        package: Box<PluginPackage>,
        /// Digest of a version that is approved to request more than the active one.
        approved: Option<String>,
    },
    /// Advance the candidate by one stage, or activate it immediately.
    Promote {
        /// Skip the remaining stages.
        to_active: bool,
        /// The version that the operator has seen.
        digest: Option<String>,
    },
    /// Accept the differences of the candidate. With a digest, only if it is that version.
    Accept(Option<String>),
    /// Withdraw the candidate, or restore the previous version. With a digest, only if it is that version.
    RollBack(Option<String>),
    /// Withdraw all versions.
    Remove,
    /// Quarantine the plugin, or release it.
    SetDisabled(bool),
    /// Record that a lookup switch runs this file provisionally.
    RunFile(Box<PluginPackage>),
}

/// Channel for the result of a command.
pub(crate) type ReplySender = oneshot::Sender<Result<(), RolloutError>>;

pub(crate) struct RolloutCommand {
    pub(crate) identity: PluginIdentity,
    pub(crate) request: RolloutRequest,
    /// The requesting principal, if any.
    pub(crate) actor: Option<AuditActor>,
    pub(crate) reply: ReplySender,
}

/// Handle to the rollout task. Cheap to clone.
#[derive(Clone, Debug)]
pub struct RolloutHandle(pub(crate) Arc<RolloutShared>);

impl RolloutHandle {
    /// Creates a handle and the inbox for its task.
    pub fn new() -> (Self, RolloutInbox) {
        let (commands, inbox) = mpsc::channel(QUEUE_CAPACITY);
        let shared = RolloutShared {
            commands,
            views: ArcSwap::default(),
            directory: ArcSwap::default(),
            trials: ActiveTrials::default(),
            counts: RolloutCounts::default(),
        };
        (Self(Arc::new(shared)), RolloutInbox(inbox))
    }

    /// Returns the status of every plugin with an installed version.
    pub fn views(&self) -> Arc<Vec<RolloutView>> {
        self.0.views.load_full()
    }

    /// Returns the digests of the active versions that are not bundled, in the form that members compare.
    pub fn active_digests(&self) -> BTreeMap<String, String> {
        let digests = |view: &RolloutView| {
            let active = view.active.as_ref()?;
            Some((view.label(), format!("{}-{}", active.component, active.manifest)))
        };
        self.views().iter().filter_map(digests).collect()
    }

    /// Returns the candidates that take part in calls.
    pub fn trials(&self) -> &ActiveTrials {
        &self.0.trials
    }

    /// Returns the number of activations, and of rollbacks by reason.
    pub fn counts(&self) -> (u64, impl Iterator<Item = (&'static str, u64)>) {
        let counts = &self.0.counts;
        let load = |count: &AtomicU64| count.load(Ordering::Relaxed);
        let reasons = muster_core::rollout::RollbackReason::LABELS;
        let rolled_back = reasons.into_iter().zip(counts.rolled_back.iter().map(load));
        (load(&counts.activated), rolled_back)
    }

    /// Records that a lookup switch has activated a file of the plugin directory.
    ///
    /// # Errors
    /// Fails if the file cannot be stored, or the task is busy.
    pub async fn record_switch(&self, package: PluginPackage) -> Result<(), RolloutError> {
        self.submit(package.component.identity(), RolloutRequest::RunFile(Box::new(package))).await
    }

    /// Submits a request. Long-running work continues after it returns.
    /// For an operator's request, the caller has made the desired state current.
    pub(crate) async fn submit(
        &self,
        identity: PluginIdentity,
        request: RolloutRequest,
    ) -> Result<(), RolloutError> {
        let actor = AuditContext::current().map(|audit| audit.actor().clone());
        let (reply, response) = oneshot::channel();
        self.0.commands.try_send(RolloutCommand { identity, request, actor, reply }).map_err(|error| {
            match error {
                mpsc::error::TrySendError::Full(_) => RolloutError::Busy,
                mpsc::error::TrySendError::Closed(_) => RolloutError::Stopping,
            }
        })?;
        match tokio::time::timeout(COMMAND_TIMEOUT, response).await {
            Ok(result) => result.unwrap_or(Err(RolloutError::Stopping)),
            Err(_) => Err(RolloutError::Busy),
        }
    }
}

#[derive(Debug)]
pub(crate) struct RolloutShared {
    commands: mpsc::Sender<RolloutCommand>,
    pub(crate) views: ArcSwap<Vec<RolloutView>>,
    pub(crate) directory: ArcSwap<DirectoryStatus>,
    pub(crate) trials: ActiveTrials,
    pub(crate) counts: RolloutCounts,
}

/// Rollout outcomes since startup.
#[derive(Debug, Default)]
pub(crate) struct RolloutCounts {
    pub(crate) activated: AtomicU64,
    pub(crate) rolled_back: [AtomicU64; muster_core::rollout::RollbackReason::LABELS.len()],
}

/// The task's end of the command queue, returned by [`RolloutHandle::new`].
pub struct RolloutInbox(pub(crate) mpsc::Receiver<RolloutCommand>);

impl std::fmt::Debug for RolloutInbox {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Inbox")
    }
}
