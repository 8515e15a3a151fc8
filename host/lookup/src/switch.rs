//! Switching the lookup at runtime: the command and its errors.

use crate::plugin::LookupError;
use crate::progress::LookupProgress;
use muster_rollout::plugins::PluginsError;
use muster_settings::SettingsError;
use muster_settings::plugin_secrets::SecretError;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};

/// Commands that may wait while one runs. Further ones are refused, so that concurrent operators notice each
/// other.
const QUEUE_CAPACITY: usize = 1;
/// Timeout for creating a new source and getting its first response.
pub(crate) const SWITCH_TIMEOUT: Duration = Duration::from_secs(20);
/// Timeout for a command. Covers a queued command before it and a lookup in progress.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(60);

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
        "lookup.type is {configured:?} in the settings; set it to {requested:?} first, so that a restart \
         finds the same members"
    )]
    NotConfigured {
        /// The requested lookup.
        requested: String,
        /// The lookup in the settings.
        configured: String,
    },
    /// A cluster member shares data with others and cannot become standalone.
    #[error("a running cluster member cannot become standalone")]
    Standalone,
    /// The lookup does not exist or rejects its settings.
    #[error(transparent)]
    Lookup(#[from] LookupError),
    /// The new source failed.
    #[error("lookup {kind}: {reason}; keeping the members found by {running}")]
    SourceFailed {
        /// The requested lookup.
        kind: String,
        /// The source's error.
        reason: String,
        /// The lookup that stays in use.
        running: String,
    },
    /// The new source returned no members.
    #[error("lookup {kind} returned no members")]
    EmptyList {
        /// The requested lookup.
        kind: String,
    },
    /// This node has no member port and no cluster secret.
    #[error(
        "lookup {kind} returned other members, but this node was started standalone; set \
         cluster.secret and restart it"
    )]
    NotClustered {
        /// The lookup.
        kind: String,
    },
    /// The lookup's plugin is not active yet.
    #[error("lookup {kind} is still being fetched and compiled; try again")]
    Arriving {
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

impl SwitchError {
    /// Returns the message for API callers.
    /// Errors in the settings file may quote it, so they are only logged.
    pub fn public_message(&self) -> String {
        if matches!(self, Self::Settings(_) | Self::Secret(_)) {
            return "the settings file is invalid; see this node's log or run `muster check-config`"
                .to_owned();
        }
        self.to_string()
    }
}

/// Handle to the lookup task. Cheap to clone.
#[derive(Clone, Debug)]
pub struct LookupHandle {
    commands: mpsc::Sender<SwitchCommand>,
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
        let (reply, response) = oneshot::channel();
        let command = SwitchCommand { kind: kind.to_owned(), reply };
        self.commands.try_send(command).map_err(|error| match error {
            mpsc::error::TrySendError::Full(_) => SwitchError::Busy,
            mpsc::error::TrySendError::Closed(_) => SwitchError::Stopping,
        })?;
        match tokio::time::timeout(COMMAND_TIMEOUT, response).await {
            Ok(result) => result.unwrap_or(Err(SwitchError::Stopping)),
            Err(_) => Err(SwitchError::TimedOut { after: COMMAND_TIMEOUT }),
        }
    }

    /// Returns the status of the lookup.
    pub fn progress(&self) -> &LookupProgress {
        &self.progress
    }
}

/// A request to switch the lookup.
#[derive(Debug)]
pub(crate) struct SwitchCommand {
    kind: String,
    reply: oneshot::Sender<Result<(), SwitchError>>,
}

impl SwitchCommand {
    pub(crate) fn kind(&self) -> &str {
        &self.kind
    }

    pub(crate) fn respond(self, result: Result<(), SwitchError>) {
        // The caller may have gone.
        let _ = self.reply.send(result);
    }
}

/// The queue of switch commands.
#[derive(Debug)]
pub(crate) struct SwitchCommands(mpsc::Receiver<SwitchCommand>);

impl SwitchCommands {
    /// Returns the next command whose caller is still waiting.
    pub(crate) async fn next(&mut self) -> SwitchCommand {
        loop {
            match self.0.recv().await {
                Some(command) if command.reply.is_closed() => {}
                Some(command) => return command,
                None => std::future::pending().await,
            }
        }
    }
}

pub(crate) fn channel(progress: Arc<LookupProgress>) -> (LookupHandle, SwitchCommands) {
    let (commands, queue) = mpsc::channel(QUEUE_CAPACITY);
    (LookupHandle { commands, progress }, SwitchCommands(queue))
}
