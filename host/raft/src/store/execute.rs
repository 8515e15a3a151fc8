//! Proposes commands and returns their typed results.

use super::Store;
use crate::error::ProposeError;
use futures_util::future::BoxFuture;
use muster_core::persist::Command;
use muster_core::persist::outcome::CommandOutcome;

impl Store {
    /// Writes `command` like [`Store::propose`], and converts the reply to `O`, the result type
    /// of the command.
    ///
    /// # Errors
    /// Those of [`Store::propose`], and [`ProposeError::UnexpectedReply`] if the reply is not a
    /// variant of `O`.
    pub fn execute<O: CommandOutcome>(&self, command: Command) -> BoxFuture<'_, Result<O, ProposeError>> {
        let proposal = self.propose(command);
        Box::pin(async move {
            let reply = proposal.await?;
            O::from_reply(reply).ok_or(ProposeError::UnexpectedReply { reply })
        })
    }
}
