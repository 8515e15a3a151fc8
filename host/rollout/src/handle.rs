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

/// Commands that may wait. One more is refused.
const WAITING: usize = 16;

/// Time for a command: storing 64 MiB, or compiling the version to go back to.
const MOST: Duration = Duration::from_secs(25);

/// What an operator wants.
#[derive(Debug)]
pub enum Wish {
    /// a version to come
    Install {
        /// the version
        package: Box<Package>,
        /// the digest of a version that may ask for more than the active one
        approved: Option<String>,
    },
    /// the version on its way to go on, or to become active at once
    Promote {
        /// Skip the remaining stages.
        to_the_end: bool,
    },
    /// the version on its way to go, or the previous one to come back
    RollBack,
    /// the plugin not to be called, or to be called again
    CallOff(bool),
    /// a file that the lookup switch has loaded to be recorded as the active version
    Adopt(Box<Package>),
}

/// Where the answer to an operator goes.
pub(crate) type Reply = oneshot::Sender<Result<(), RolloutError>>;

pub(crate) struct Command {
    pub(crate) whom: Identity,
    pub(crate) wish: Wish,
    /// who asks; none where nobody does
    pub(crate) by: Option<By>,
    pub(crate) reply: Reply,
}

/// Talks to the task that owns the versions. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Rollouts(pub(crate) Arc<Shared>);

impl Default for Rollouts {
    /// One whose task never runs: commands find a node that is stopping.
    fn default() -> Self {
        Self::new().0
    }
}

impl Rollouts {
    /// A handle, and what the task reads.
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

    /// Every plugin that something was installed for.
    pub fn views(&self) -> Arc<Vec<View>> {
        self.0.views.load_full()
    }

    /// Candidates that are called for targets.
    pub fn trials(&self) -> &Trials {
        &self.0.trials
    }

    /// Versions that became active, and those that were given up by reason.
    pub fn counts(&self) -> (u64, impl Iterator<Item = (&'static str, u64)>) {
        let counts = &self.0.counts;
        let load = |count: &AtomicU64| count.load(Ordering::Relaxed);
        let words = muster_core::rollout::Reason::WORDS;
        let rolled_back = words.into_iter().zip(counts.rolled_back.iter().map(load));
        (load(&counts.activated), rolled_back)
    }

    /// Asks the task. Answers when it has begun what takes longer.
    ///
    /// # Errors
    /// [`RolloutError`].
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

/// How rollouts ended since the start.
#[derive(Debug, Default)]
pub(crate) struct Counts {
    pub(crate) activated: AtomicU64,
    pub(crate) rolled_back: [AtomicU64; muster_core::rollout::Reason::WORDS.len()],
}

/// What [`Rollouts::new`] leaves for the task.
pub struct Inbox(pub(crate) mpsc::Receiver<Command>);

impl std::fmt::Debug for Inbox {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Inbox")
    }
}
