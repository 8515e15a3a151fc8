//! Serves peer requests, and forwards writes and read barriers to the leader.

use crate::consensus::engine::Engine;
use crate::consensus::network::{Answer, Ask, Request, Written};
use crate::consensus::snapshot_progress::Chunk;
use crate::error::{ProposeError, ServeError};
use crate::membership::group::Group;
use crate::store::Store;
use crate::types::{EncodedCommand, Fatal, NodeId, TypeConfig};
use futures_util::future::BoxFuture;
use openraft::error::{CheckIsLeaderError, RaftError};
use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse};
use serde_json::value::RawValue;
use std::time::Duration;
use tokio::time::Instant;

/// Maximum wait for a committed write to be applied locally. After that the caller may read stale rows.
const CATCH_UP_MOST: Duration = Duration::from_secs(3);
/// Time for the leader to confirm its leadership.
const READ_MOST: Duration = Duration::from_secs(3);
const LOOK_EVERY: Duration = Duration::from_millis(20);
/// Response delay when the disk is full; shorter than the leader's timeout.
const FULL_PAUSE: Duration = Duration::from_millis(100);

impl Store {
    /// Handles a request from another member; see [`Transport`](crate::Transport).
    ///
    /// # Errors
    /// After a [`ServeError`] the caller gets no response.
    pub fn serve<'a>(&'a self, request: &'a RawValue) -> BoxFuture<'a, Result<Box<RawValue>, ServeError>> {
        self.serve_attached(request, Vec::new())
    }

    /// Like [`Store::serve`], for a request that may have an attachment.
    ///
    /// # Errors
    /// After a [`ServeError`] the caller gets no response.
    pub fn serve_attached<'a>(
        &'a self,
        request: &'a RawValue,
        attachment: Vec<u8>,
    ) -> BoxFuture<'a, Result<Box<RawValue>, ServeError>> {
        Box::pin(async move {
            let Request { group, mut ask, snapshot_bytes } =
                serde_json::from_str(request.get()).map_err(ServeError::Unreadable)?;
            if let Ask::Snapshot(chunk) = &mut ask
                && !attachment.is_empty()
            {
                chunk.data = attachment;
            }
            let answer = if self.belongs_to(group, &ask).await? {
                self.answer(ask, request.get().len(), snapshot_bytes).await
            } else {
                Answer::Stranger
            };
            serde_json::value::to_raw_value(&answer).map_err(ServeError::Unwritable)
        })
    }

    /// A node without a group becomes part of the first one whose log it is offered.
    async fn belongs_to(&self, group: Group, ask: &Ask) -> Result<bool, ServeError> {
        let belonging = &self.0.parts.network.group;
        match belonging.get() {
            Some(own) => Ok(own == group),
            None if matches!(ask, Ask::Append(_) | Ask::Vote(_) | Ask::Snapshot(_) | Ask::Canvass { .. }) => {
                tracing::info!(%group, "joining a Raft group");
                let set = belonging.set(group).await;
                set.map_err(|error| ServeError::Storage { message: error.to_string() })?;
                Ok(true)
            }
            None => Ok(false),
        }
    }

    /// `size` is the request size in bytes.
    async fn answer(&self, ask: Ask, size: usize, snapshot_bytes: Option<u64>) -> Answer {
        let engine = self.0.engine.load_full();
        let (raft, conduct) = (&engine.raft, &self.0.parts.conduct);
        if conduct.refusal().is_some() || self.ensure_intact().is_err() {
            return Answer::Stranger;
        }
        match ask {
            Ask::Append(request) => {
                self.until_introduced().await;
                conduct.hears_leader();
                self.append(&engine, request, size).await
            }
            Ask::Vote(request) => {
                self.until_introduced().await;
                let answer = raft.vote(request).await;
                if answer.as_ref().is_ok_and(|answer| answer.vote_granted) {
                    conduct.candidacy().agree(Instant::now());
                }
                Answer::Vote(answer)
            }
            Ask::Snapshot(request) => {
                self.until_introduced().await;
                conduct.hears_leader();
                // Older releases do not announce the size.
                let total =
                    snapshot_bytes.unwrap_or(request.offset.saturating_add(request.data.len() as u64));
                let path = &self.0.parts.options.path;
                if conduct.is_short_of_room() || !self.0.install_space.suffices(path, request.offset, total) {
                    return Answer::Full;
                }
                let (offset, len) = (request.offset, request.data.len());
                conduct.transfer().received(Chunk {
                    offset,
                    len,
                    is_last: request.done,
                    total: snapshot_bytes,
                });
                Answer::Snapshot(raft.install_snapshot(request).await)
            }
            Ask::Write(command) => {
                // A command unknown to this release would be quarantined here, and perhaps only here.
                if let Err(error) = command.decode() {
                    let reason = format!("unknown to the leader, which may run an older release: {error}");
                    return Answer::Write(Err(ProposeError::Unstorable { reason }));
                }
                let after = self.0.parts.options.propose_timeout;
                let written = tokio::time::timeout(after, self.attempt(command)).await;
                Answer::Write(match written.unwrap_or(Err(ProposeError::Timeout { after })) {
                    // Another member is about to become leader.
                    Err(ProposeError::ShuttingDown) => Err(ProposeError::NoLeader),
                    written => written,
                })
            }
            Ask::ReadIndex => Answer::ReadIndex(self.read_index_here().await),
            Ask::Sign { term } => Answer::Sign(engine.elections.heard_sign(term)),
            Ask::Canvass { last, by } => Answer::Canvass(engine.elections.would_vote_for(last, by)),
            Ask::Stand => {
                if conduct.takes_part() {
                    // This fails only if Raft has stopped.
                    let _ = raft.trigger().elect().await;
                }
                Answer::Stand
            }
        }
    }

    /// Appends entries if they fit on the disk; otherwise treats the request as a heartbeat.
    async fn append(
        &self,
        engine: &Engine,
        request: AppendEntriesRequest<TypeConfig>,
        size: usize,
    ) -> Answer {
        if request.entries.is_empty() || self.0.parts.conduct.has_room_for(size) {
            return Answer::Append(engine.raft.append_entries(request).await);
        }
        let had = request.prev_log_id;
        let heard = engine.raft.append_entries(AppendEntriesRequest { entries: Vec::new(), ..request }).await;
        // openraft retries the remaining entries at once.
        tokio::time::sleep(FULL_PAUSE).await;
        Answer::Append(heard.map(|heard| match heard {
            AppendEntriesResponse::Success => AppendEntriesResponse::PartialSuccess(had),
            other => other,
        }))
    }

    /// A member promises nothing until its peers have had the chance to reject it.
    async fn until_introduced(&self) {
        let conduct = &self.0.parts.conduct;
        let introduced = async {
            while !conduct.takes_part() && conduct.refusal().is_none() {
                tokio::time::sleep(LOOK_EVERY).await;
            }
        };
        // The caller has a shorter deadline; this only ends the task.
        let _ = tokio::time::timeout(CATCH_UP_MOST, introduced).await;
    }

    /// Writes locally on the leader, or forwards to it.
    pub(crate) async fn attempt_anywhere(&self, command: &EncodedCommand) -> Result<Written, ProposeError> {
        let Some(leader) = self.another_leads() else { return self.attempt(command.clone()).await };
        let after = self.0.parts.options.propose_timeout;
        match self.0.parts.network.ask(leader, Ask::Write(command.clone()), after).await {
            Ok(Answer::Write(written)) => written,
            Ok(_) => Err(ProposeError::Lost),
            Err(error) if error.nothing_happened() => {
                tracing::debug!(%error, "the leader cannot be reached");
                Err(ProposeError::NoLeader)
            }
            Err(_) => Err(ProposeError::Lost),
        }
    }

    /// Waits, with a timeout, until entry `index` is applied locally.
    pub(crate) async fn caught_up(&self, index: u64) -> bool {
        if self.0.parts.conduct.is_short_of_room() || self.0.fault.load().is_some() {
            // Freeing disk space may take arbitrarily long.
            return self.status().last_applied >= Some(index);
        }
        let mut metrics = self.0.engine.load().metrics.clone();
        let applied = metrics.wait_for(|metrics| {
            metrics.running_state.is_err() || metrics.last_applied.map(|id| id.index) >= Some(index)
        });
        tokio::time::timeout(CATCH_UP_MOST, applied).await.is_ok_and(|waited| waited.is_ok())
    }

    /// Waits until this node has applied every write acknowledged on any node before the call.
    ///
    /// # Errors
    /// Returns [`ProposeError::NoLeader`] or [`ProposeError::Timeout`] if that cannot be confirmed.
    pub fn read_barrier(&self) -> BoxFuture<'_, Result<(), ProposeError>> {
        Box::pin(async move {
            self.ensure_intact()?;
            let after = READ_MOST;
            let index = match self.another_leads() {
                None => self.read_index_here().await?,
                Some(leader) => match self.0.parts.network.ask(leader, Ask::ReadIndex, after).await {
                    Ok(Answer::ReadIndex(index)) => index?,
                    Ok(_) | Err(_) => return Err(ProposeError::NoLeader),
                },
            };
            match index {
                Some(index) if !self.caught_up(index).await => Err(ProposeError::Timeout { after }),
                _ => Ok(()),
            }
        })
    }

    async fn read_index_here(&self) -> Result<Option<u64>, ProposeError> {
        let asked = async {
            loop {
                let engine = self.0.engine.load_full();
                match engine.raft.get_read_log_id().await {
                    // A member that was waiting for its disk will respond to the retry.
                    Err(RaftError::APIError(CheckIsLeaderError::QuorumNotEnough(_))) => {
                        tokio::time::sleep(LOOK_EVERY).await;
                    }
                    answer => return answer,
                }
            }
        };
        match tokio::time::timeout(READ_MOST, asked).await {
            Ok(Ok((index, _))) => Ok(index.map(|id| id.index)),
            Ok(Err(RaftError::APIError(_))) | Err(_) => Err(ProposeError::NoLeader),
            Ok(Err(RaftError::Fatal(Fatal::Stopped))) => Err(ProposeError::ShuttingDown),
            Ok(Err(RaftError::Fatal(error))) => Err(ProposeError::Storage { reason: error.to_string() }),
        }
    }

    pub(crate) fn another_leads(&self) -> Option<NodeId> {
        let engine = self.0.engine.load();
        let metrics = engine.metrics.borrow();
        metrics.current_leader.filter(|leader| *leader != metrics.id)
    }
}
