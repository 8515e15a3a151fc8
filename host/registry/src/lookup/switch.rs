//! Switching the lookup at runtime: the command and its errors.

use super::plugin::LookupError;
use super::progress::LookupProgress;
use crate::plugins::PluginsError;
use crate::secrets::SecretError;
use muster_settings::SettingsError;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};

/// Commands that may wait while one runs. Further ones are refused, so that concurrent operators notice each
/// other.
const WAITING: usize = 1;
/// Timeout for creating a new source and getting its first response.
pub(super) const MOST: Duration = Duration::from_secs(20);
/// Timeout for a command. Covers a queued command before it and a lookup in progress.
const COMMAND_MOST: Duration = Duration::from_secs(60);

/// Error returned when the lookup cannot be switched.
#[derive(Debug, thiserror::Error)]
pub enum SwitchError {
    /// There is no settings file to configure the new lookup.
    #[error("this node was not started from a settings file")]
    NoFile,
    /// The settings are unreadable or invalid.
    #[error("invalid settings: {0}")]
    Settings(#[from] SettingsError),
    /// A secret is missing.
    #[error(transparent)]
    Secret(#[from] SecretError),
    /// A plugin cannot be loaded.
    #[error(transparent)]
    Plugins(#[from] PluginsError),
    /// The settings name another lookup, which the next start would use.
    #[error(
        "lookup.type is {written:?} in the settings; set it to {asked:?} first, so that a restart \
         finds the same members"
    )]
    NotWritten {
        /// The requested lookup.
        asked: String,
        /// The lookup in the settings.
        written: String,
    },
    /// A cluster member shares data with others and cannot become standalone.
    #[error("a running cluster member cannot become standalone")]
    Standalone,
    /// The lookup does not exist or rejects its settings.
    #[error(transparent)]
    Lookup(#[from] LookupError),
    /// The new source failed.
    #[error("lookup {kind}: {reason}; keeping the members found by {running}")]
    NoAnswer {
        /// The requested lookup.
        kind: String,
        /// The source's error.
        reason: String,
        /// The lookup that stays in use.
        running: String,
    },
    /// The new source returned no members.
    #[error("lookup {kind} returned no members")]
    Nobody {
        /// The requested lookup.
        kind: String,
    },
    /// This node has no member port and no cluster secret.
    #[error(
        "lookup {kind} returned other members, but this node was started standalone; set \
         cluster.secret and restart it"
    )]
    Alone {
        /// The lookup.
        kind: String,
    },
    /// The switch timed out.
    #[error("the lookup timed out after {after:?}")]
    TimedOut {
        /// The timeout.
        after: Duration,
    },
    /// Another switch is already queued.
    #[error("a lookup switch is already in progress")]
    Busy,
    /// The node is shutting down.
    #[error("the node is stopping")]
    Stopping,
}

/// Handle to the lookup task. Cheap to clone.
#[derive(Clone, Debug)]
pub struct LookupHandle {
    commands: mpsc::Sender<Command>,
    progress: Arc<LookupProgress>,
}

impl LookupHandle {
    /// Switches to the lookup `kind`, as currently configured in the settings file. Returns once its first
    /// list is in use.
    ///
    /// # Errors
    /// Returns a [`SwitchError`], and the previous lookup stays in use. After [`SwitchError::TimedOut`] of a
    /// command that was still queued, the outcome is unknown.
    pub async fn switch(&self, kind: &str) -> Result<(), SwitchError> {
        let (reply, answer) = oneshot::channel();
        let command = Command { kind: kind.to_owned(), reply };
        self.commands.try_send(command).map_err(|error| match error {
            mpsc::error::TrySendError::Full(_) => SwitchError::Busy,
            mpsc::error::TrySendError::Closed(_) => SwitchError::Stopping,
        })?;
        match tokio::time::timeout(COMMAND_MOST, answer).await {
            Ok(answered) => answered.unwrap_or(Err(SwitchError::Stopping)),
            Err(_) => Err(SwitchError::TimedOut { after: COMMAND_MOST }),
        }
    }

    /// Returns the status of the lookup.
    pub fn progress(&self) -> &LookupProgress {
        &self.progress
    }
}

/// A request to switch the lookup.
#[derive(Debug)]
pub(super) struct Command {
    kind: String,
    reply: oneshot::Sender<Result<(), SwitchError>>,
}

impl Command {
    pub(super) fn kind(&self) -> &str {
        &self.kind
    }

    pub(super) fn answer(self, answer: Result<(), SwitchError>) {
        // The caller may have gone.
        let _ = self.reply.send(answer);
    }
}

/// The queue of switch commands.
#[derive(Debug)]
pub(super) struct Commands(mpsc::Receiver<Command>);

impl Commands {
    /// Returns the next command whose caller is still waiting.
    pub(super) async fn next(&mut self) -> Command {
        loop {
            match self.0.recv().await {
                Some(command) if command.reply.is_closed() => {}
                Some(command) => return command,
                None => std::future::pending().await,
            }
        }
    }
}

pub(super) fn channel(progress: Arc<LookupProgress>) -> (LookupHandle, Commands) {
    let (commands, queue) = mpsc::channel(WAITING);
    (LookupHandle { commands, progress }, Commands(queue))
}
