//! Writes that are valid only while the member that has decided on them leads.

use super::Store;
use super::peer_requests::CATCH_UP_TIMEOUT;
use crate::error::ProposeError;
use crate::types::EncodedCommand;
use futures_util::future::BoxFuture;
use muster_core::persist::{Command, Reply};

/// A fencing token for one term of this member's leadership.
#[derive(Debug)]
pub struct LeaderTerm {
    store: Store,
    term: u64,
}

impl Store {
    /// Waits until every earlier write is applied here, or can no longer be committed. Unlike a read barrier,
    /// this covers writes that were cancelled or have timed out. It costs one log entry, and has no timeout.
    ///
    /// # Errors
    /// Returns [`ProposeError::NoLeader`] unless this member leads.
    pub fn write_barrier(&self) -> BoxFuture<'_, Result<LeaderTerm, ProposeError>> {
        Box::pin(async move {
            let term = LeaderTerm { store: self.clone(), term: self.status().term };
            let no_op = EncodedCommand::new(&Command::SetHealth { transitions: Vec::new() });
            term.write(no_op.map_err(|error| ProposeError::Unstorable { reason: error.to_string() })?)
                .await?;
            Ok(term)
        })
    }
}

impl LeaderTerm {
    /// Writes `command` like [`Store::propose`], but never through a later leader, and without a timeout.
    ///
    /// # Errors
    /// Returns [`ProposeError::NoLeader`] if the term has ended.
    pub fn propose(&self, command: Command) -> BoxFuture<'_, Result<Reply, ProposeError>> {
        Box::pin(async move { self.write(self.store.encode_command(command).await?).await })
    }

    async fn write(&self, command: EncodedCommand) -> Result<Reply, ProposeError> {
        self.store.ensure_intact()?;
        let written = self.store.write_in_term(command, Some(self.term)).await?;
        let is_applied = self.store.wait_for_applied(written.index, CATCH_UP_TIMEOUT).await;
        if is_applied { Ok(written.reply) } else { Err(ProposeError::NotApplied { index: written.index }) }
    }
}
