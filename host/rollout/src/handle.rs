//! The handle through which other tasks send commands to the rollout task and read its status.

use crate::comparison::Trials;
use crate::error::RolloutError;
use crate::package::Package;
use crate::plugins::Identity;
use crate::status::View;
use arc_swap::ArcSwap;
use muster_core::audit::By;
use muster_raft::Behalf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};

/// Maximum number of queued commands. Further ones are refused.
const WAITING: usize = 16;

/// Timeout for a command, which may store 64 MiB or compile the previous version.
const MOST: Duration = Duration::from_secs(25);

/// An operator's request to the rollout task.
#[derive(Debug)]
pub enum Wish {
    /// Install a version.
    Install {
        package: Box<Package>,
        /// Digest of a version that is approved to request more than the active one.
        approved: Option<String>,
    },
    /// Advance the candidate by one stage, or activate it immediately.
    Promote {
        /// Skip the remaining stages.
        to_the_end: bool,
    },
    /// Withdraw the candidate, or restore the previous version.
    RollBack,
    /// Quarantine the plugin, or release it.
    CallOff(bool),
    /// Record a file loaded by the lookup switch as the active version.
    Adopt(Box<Package>),
}

/// Channel for the result of a command.
pub(crate) type Reply = oneshot::Sender<Result<(), RolloutError>>;

pub(crate) struct Command {
    pub(crate) whom: Identity,
    pub(crate) wish: Wish,
    /// The requesting principal, if any.
    pub(crate) by: Option<By>,
    pub(crate) reply: Reply,
}

/// Handle to the rollout task. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Rollouts(pub(crate) Arc<Shared>);

impl Default for Rollouts {
    /// Returns a handle without a task. Commands fail as if the node were stopping.
    fn default() -> Self {
        Self::new().0
    }
}

impl Rollouts {
    /// Creates a handle and the inbox for its task.
    pub fn new() -> (Self, Inbox) {
        let (commands, inbox) = mpsc::channel(WAITING);
        let shared = Shared {
            commands,
            views: ArcSwap::default(),
            trials: Trials::default(),
            counts: Counts::default(),
        };
        (Self(Arc::new(shared)), Inbox(inbox))
    }

    /// Returns the status of every plugin with an installed version.
    pub fn views(&self) -> Arc<Vec<View>> {
        self.0.views.load_full()
    }

    /// Returns the candidates that take part in probes.
    pub fn trials(&self) -> &Trials {
        &self.0.trials
    }

    /// Returns the number of activations, and of rollbacks by reason.
    pub fn counts(&self) -> (u64, impl Iterator<Item = (&'static str, u64)>) {
        let counts = &self.0.counts;
        let load = |count: &AtomicU64| count.load(Ordering::Relaxed);
        let words = muster_core::rollout::Reason::WORDS;
        let rolled_back = words.into_iter().zip(counts.rolled_back.iter().map(load));
        (load(&counts.activated), rolled_back)
    }

    /// Submits a request. Long-running work continues after it returns.
    ///
    /// # Errors
    /// See [`RolloutError`].
    pub async fn ask(&self, whom: Identity, wish: Wish) -> Result<(), RolloutError> {
        let (reply, answer) = oneshot::channel();
        let by = Behalf::current().map(|behalf| behalf.by().clone());
        self.0.commands.try_send(Command { whom, wish, by, reply }).map_err(|error| match error {
            mpsc::error::TrySendError::Full(_) => RolloutError::Busy,
            mpsc::error::TrySendError::Closed(_) => RolloutError::Stopping,
        })?;
        match tokio::time::timeout(MOST, answer).await {
            Ok(answered) => answered.unwrap_or(Err(RolloutError::Stopping)),
            Err(_) => Err(RolloutError::Busy),
        }
    }
}

#[derive(Debug)]
pub(crate) struct Shared {
    commands: mpsc::Sender<Command>,
    pub(crate) views: ArcSwap<Vec<View>>,
    pub(crate) trials: Trials,
    pub(crate) counts: Counts,
}

/// Rollout outcomes since startup.
#[derive(Debug, Default)]
pub(crate) struct Counts {
    pub(crate) activated: AtomicU64,
    pub(crate) rolled_back: [AtomicU64; muster_core::rollout::Reason::WORDS.len()],
}

/// The task's end of the command queue, returned by [`RolloutHandle::new`].
pub struct Inbox(pub(crate) mpsc::Receiver<Command>);

impl std::fmt::Debug for Inbox {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Inbox")
    }
}
