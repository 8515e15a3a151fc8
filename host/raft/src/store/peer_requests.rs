//! What nodes ask each other beside Raft itself: writes and reads go through the leader.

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

/// How long a write that is committed may take to reach the rows of this node, before it is answered without
/// (its caller may then read an older state here).
const CATCH_UP_MOST: Duration = Duration::from_secs(3);
/// How long the leader may take to find out that it still leads.
const READ_MOST: Duration = Duration::from_secs(3);
const LOOK_EVERY: Duration = Duration::from_millis(20);
/// A member without room answers entries after this pause: shorter than the leader waits for an answer.
const FULL_PAUSE: Duration = Duration::from_millis(100);

impl Store {
    /// Answers a call of another node: see [`Transport`](crate::Transport).
    ///
    /// # Errors
    /// [`ServeError`]; the caller gets no answer then.
    pub fn serve<'a>(&'a self, request: &'a RawValue) -> BoxFuture<'a, Result<Box<RawValue>, ServeError>> {
        self.serve_attached(request, Vec::new())
    }

    /// [`Store::serve`] for a call that may have an attachment: see [`Transport::call_attached`](crate::Transport::call_attached).
    ///
    /// # Errors
    /// [`ServeError`]; the caller gets no answer then.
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
                tracing::info!(%group, "this node joins a group");
                let set = belonging.set(group).await;
                set.map_err(|error| ServeError::Storage { message: error.to_string() })?;
                Ok(true)
            }
            None => Ok(false),
        }
    }

    /// `size`: bytes of the question.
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
                // What this release does not know would end in quarantine here, and perhaps only here.
                if let Err(error) = command.decode() {
                    let reason = format!("the leader does not know it, is its release older? {error}");
                    return Answer::Write(Err(ProposeError::Unstorable { reason }));
                }
                let after = self.0.parts.options.propose_timeout;
                let written = tokio::time::timeout(after, self.attempt(command)).await;
                Answer::Write(match written.unwrap_or(Err(ProposeError::Timeout { after })) {
                    // another one is about to lead
                    Err(ProposeError::ShuttingDown) => Err(ProposeError::NoLeader),
                    written => written,
                })
            }
            Ask::ReadIndex => Answer::ReadIndex(self.read_index_here().await),
            Ask::Sign { term } => Answer::Sign(engine.elections.heard_sign(term)),
            Ask::Canvass { last, by } => Answer::Canvass(engine.elections.would_vote_for(last, by)),
            Ask::Stand => {
                if conduct.takes_part() {
                    // Where Raft has ended, nobody leads from here.
                    let _ = raft.trigger().elect().await;
                }
                Answer::Stand
            }
        }
    }

    /// Entries, as far as there is room for them. Without them the leader is still heard.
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
        // openraft goes on at once with what is left
        tokio::time::sleep(FULL_PAUSE).await;
        Answer::Append(heard.map(|heard| match heard {
            AppendEntriesResponse::Success => AppendEntriesResponse::PartialSuccess(had),
            other => other,
        }))
    }

    /// Before other members had the chance to say who this one is, it promises nothing.
    async fn until_introduced(&self) {
        let conduct = &self.0.parts.conduct;
        let introduced = async {
            while !conduct.takes_part() && conduct.refusal().is_none() {
                tokio::time::sleep(LOOK_EVERY).await;
            }
        };
        // Whoever asked has a shorter deadline; this only ends the task.
        let _ = tokio::time::timeout(CATCH_UP_MOST, introduced).await;
    }

    /// Writes here where this node leads, and on the node that does otherwise.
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

    /// Waits until the entry at `index` is in the rows of this node, for a while.
    pub(crate) async fn caught_up(&self, index: u64) -> bool {
        if self.0.parts.conduct.is_short_of_room() || self.0.fault.load().is_some() {
            // It may take as long as it takes to make room.
            return self.status().last_applied >= Some(index);
        }
        let mut metrics = self.0.engine.load().metrics.clone();
        let applied = metrics.wait_for(|metrics| {
            metrics.running_state.is_err() || metrics.last_applied.map(|id| id.index) >= Some(index)
        });
        tokio::time::timeout(CATCH_UP_MOST, applied).await.is_ok_and(|waited| waited.is_ok())
    }

    /// When this answers, the rows of this node hold every write that was acknowledged, on any node, before it
    /// was called.
    ///
    /// # Errors
    /// [`ProposeError::NoLeader`] or [`ProposeError::Timeout`] where that cannot be made sure.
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
                    // A member that waited for its disk answers the next time.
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

    /// The other node that leads, if one is known to.
    pub(crate) fn another_leads(&self) -> Option<NodeId> {
        let engine = self.0.engine.load();
        let metrics = engine.metrics.borrow();
        metrics.current_leader.filter(|leader| *leader != metrics.id)
    }
}
