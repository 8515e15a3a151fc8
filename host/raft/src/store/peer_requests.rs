//! Serves peer requests, and forwards writes and read barriers to the leader.

use crate::consensus::engine::RaftEngine;
use crate::consensus::member_state::MemberReport;
use crate::consensus::network::{
    AppendResponse, CallError, CommittedWrite, PeerCallError, RaftEnvelope, RaftRequest, RaftResponse,
    RemoteError,
};
use crate::consensus::snapshot_progress::Chunk;
use crate::error::{ProposeError, ServeError};
use crate::membership::group::RaftGroupId;
use crate::store::Store;
use crate::types::{EncodedCommand, Fatal, NodeId, TypeConfig};
use futures_util::future::BoxFuture;
use openraft::errors::{LinearizableReadError, RaftError};
use openraft::raft::{AppendEntriesRequest, AppendError};
use openraft::{EntryPayload, ReadPolicy};
use serde_json::value::RawValue;
use std::time::Duration;
use tokio::time::Instant;

/// Time for a committed entry to be applied locally.
pub(super) const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(3);
/// Time for the leader to confirm its leadership.
const READ_INDEX_TIMEOUT: Duration = Duration::from_secs(3);
/// Time for a replaced leader to respond.
/// One that handed over still knows the outcome; a frozen one never tells.
const REPLACED_LEADER_GRACE: Duration = Duration::from_millis(250);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

impl Store {
    /// Handles a request from another member; see [`Transport`](crate::Transport).
    ///
    /// # Errors
    /// After a [`ServeError`] the caller gets no response.
    pub fn serve<'a>(
        &'a self,
        request: &'a RawValue,
        attachment: Vec<u8>,
    ) -> BoxFuture<'a, Result<Box<RawValue>, ServeError>> {
        Box::pin(async move {
            let RaftEnvelope { group, mut body, snapshot_bytes } =
                serde_json::from_str(request.get()).map_err(ServeError::Unreadable)?;
            if let RaftRequest::Snapshot(chunk) = &mut body
                && !attachment.is_empty()
            {
                chunk.data = attachment;
            }
            let response = if self.belongs_to(group, &body).await? {
                self.handle_request(body, request.get().len(), snapshot_bytes).await
            } else {
                RaftResponse::WrongGroup
            };
            serde_json::value::to_raw_value(&response).map_err(ServeError::Unwritable)
        })
    }

    /// Returns whether this node belongs to `group`. A node without a group joins the first one that sends it
    /// entries, a snapshot or a vote request.
    async fn belongs_to(&self, group: RaftGroupId, request: &RaftRequest) -> Result<bool, ServeError> {
        let group_state = &self.0.context.network.group;
        match group_state.get() {
            Some(own_group) => Ok(own_group == group),
            None if matches!(
                request,
                RaftRequest::Append(_)
                    | RaftRequest::Vote(_)
                    | RaftRequest::Snapshot(_)
                    | RaftRequest::PreVote { .. }
            ) =>
            {
                tracing::info!(%group, "joining a Raft group");
                let set = group_state.set(group).await;
                set.map_err(|error| ServeError::Storage { message: error.to_string() })?;
                Ok(true)
            }
            None => Ok(false),
        }
    }

    /// `size` is the request size in bytes.
    async fn handle_request(
        &self,
        raft_request: RaftRequest,
        size: usize,
        snapshot_bytes: Option<u64>,
    ) -> RaftResponse {
        let engine = self.0.engine.load_full();
        let raft = &engine.raft;
        let node_state = &self.0.context.node_state;
        if node_state.rejection().is_some() || self.ensure_intact().is_err() {
            return RaftResponse::WrongGroup;
        }
        match raft_request {
            RaftRequest::Append(request) => {
                self.wait_until_introduced().await;
                node_state.record_replication(request.vote.leader_id.term);
                self.append(&engine, request, size).await
            }
            RaftRequest::Vote(mut request) => {
                self.wait_until_introduced().await;
                engine.elections.waive_expired_lease(&mut request);
                let response = raft.vote(request).await.map_err(|_| RemoteError::stopped());
                if response.as_ref().is_ok_and(|response| response.vote_granted) {
                    node_state.candidacy().record_grant(Instant::now());
                }
                RaftResponse::Vote(response)
            }
            RaftRequest::Snapshot(request) => {
                self.wait_until_introduced().await;
                node_state.record_leader_contact();
                let total =
                    snapshot_bytes.unwrap_or(request.offset.saturating_add(request.data.len() as u64));
                let path = &self.0.context.options.path;
                let fits = !node_state.is_low_on_space()
                    && self.0.install_space.snapshot_fits(path, request.offset, total);
                if !node_state.accept_data_if(fits) {
                    return RaftResponse::DiskFull;
                }
                let offset = request.offset;
                let len = request.data.len();
                let chunk = Chunk { offset, len, is_last: request.done, total: snapshot_bytes };
                node_state.snapshot_transfer().received(chunk);
                RaftResponse::Snapshot(engine.snapshots.receive(raft, &self.0.context.db, request).await)
            }
            RaftRequest::Write(command) => {
                // A command unknown to this release would be quarantined here, and perhaps only here.
                if let Err(error) = command.decode() {
                    let reason = format!("unknown to the leader, which may run an older release: {error}");
                    return RaftResponse::Write(Err(ProposeError::Unstorable { reason }));
                }
                let after = self.0.context.options.propose_timeout;
                let written = tokio::time::timeout(after, self.write_local(command)).await;
                RaftResponse::Write(match written.unwrap_or(Err(ProposeError::Timeout { after })) {
                    // Another member is about to become leader.
                    Err(ProposeError::ShuttingDown) => Err(ProposeError::NoLeader),
                    written => written,
                })
            }
            RaftRequest::ReadIndex => RaftResponse::ReadIndex(self.local_read_index().await),
            RaftRequest::Heartbeat { term, progress } => {
                let is_current = progress.map(|progress| {
                    node_state.peer_progress().record_report(progress);
                    let term = engine.metrics.borrow().current_term;
                    if let Some(report) = progress.lost_quorum.filter(|report| report.term == term) {
                        node_state.set_lost_quorum(Some(report));
                    }
                    self.progress_report().is_fit
                });
                RaftResponse::Heartbeat(MemberReport {
                    is_current,
                    ..engine.elections.handle_heartbeat(term)
                })
            }
            RaftRequest::PreVote { last, by } => {
                RaftResponse::PreVote(engine.elections.handle_pre_vote(last, by))
            }
            RaftRequest::TimeoutNow => {
                if node_state.is_participating() {
                    engine.elections.handle_timeout_now().await;
                }
                RaftResponse::TimeoutNow
            }
        }
    }

    /// Appends entries if they fit on the disk; otherwise treats the request as a heartbeat.
    async fn append(
        &self,
        engine: &RaftEngine,
        mut request: AppendEntriesRequest<TypeConfig>,
        size: usize,
    ) -> RaftResponse {
        let node_state = &self.0.context.node_state;
        let log = &engine.elections.log;
        // Raft would acknowledge heartbeats while the disk hangs, and count towards the leader's quorum.
        if log.is_stalled() && log.wait_until_idle().await.is_err() {
            return RaftResponse::Append(Err(RemoteError::stopped()));
        }
        // A new leader may repeat entries that this member has, and those take no space.
        let applied = engine.metrics.borrow().last_applied.map(|id| id.index);
        let known = request.entries.iter().take_while(|entry| Some(entry.log_id.index) <= applied);
        let known_bytes = known.map(|entry| match &entry.payload {
            EntryPayload::Normal(batch) => batch.commands.iter().map(EncodedCommand::size).sum(),
            EntryPayload::Blank | EntryPayload::Membership(_) => 0,
        });
        let size = size.saturating_sub(known_bytes.sum());
        let fits = request.entries.is_empty() || node_state.accept_data_if(node_state.make_room_for(size));
        if !fits {
            request.entries.clear();
        }
        RaftResponse::Append(match engine.raft.append_entries(request).await {
            Ok(Ok(_)) if fits => Ok(AppendResponse::Success),
            Ok(Ok(stored)) => Ok(AppendResponse::PartialSuccess(stored)),
            Ok(Err(AppendError::Conflict { .. })) => Ok(AppendResponse::Conflict),
            Ok(Err(AppendError::HigherVote(vote))) => Ok(AppendResponse::HigherVote(vote)),
            Err(_) => Err(RemoteError::stopped()),
        })
    }

    /// Waits until peers have had the chance to reject this member, before it votes or acknowledges entries.
    async fn wait_until_introduced(&self) {
        let node_state = &self.0.context.node_state;
        let introduced = async {
            while !node_state.is_participating() && node_state.rejection().is_none() {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        };
        // The caller has a shorter deadline; this only ends the task.
        let _ = tokio::time::timeout(CATCH_UP_TIMEOUT, introduced).await;
    }

    /// Writes locally on the leader, or forwards to it.
    pub(crate) async fn write_via_leader(
        &self,
        command: &EncodedCommand,
    ) -> Result<CommittedWrite, ProposeError> {
        let Some(leader) = self.remote_leader() else { return self.write_local(command.clone()).await };
        let after = self.0.context.options.propose_timeout;
        let sent_at = Instant::now();
        tracing::debug!(leader, "forwarding a proposal to the leader");
        // The leader may have replicated the command, so it must not be sent to the next one.
        let response = self.ask_leader(leader, RaftRequest::Write(command.clone()), after).await;
        match response.ok_or(ProposeError::LeaderLost)? {
            // An older leader can only report that it failed to decode the command.
            Ok(RaftResponse::Write(Err(error @ ProposeError::Unstorable { .. }))) => {
                self.ensure_voters_support(command.level()).and(Err(error))
            }
            Ok(RaftResponse::Write(written)) => written,
            Ok(_) => Err(ProposeError::LeaderLost),
            Err(PeerCallError::Call { reason: CallError::Overloaded, .. }) => Err(ProposeError::Overloaded),
            Err(error) if error.had_no_effect() => {
                tracing::debug!(%error, "the leader cannot be reached");
                Err(ProposeError::NoLeader)
            }
            Err(_) if sent_at.elapsed() >= after => Err(ProposeError::Timeout { after }),
            Err(_) => Err(ProposeError::LeaderLost),
        }
    }

    /// Sends `request` to `leader`. Returns `None` if it is replaced and does not respond.
    async fn ask_leader(
        &self,
        leader: NodeId,
        request: RaftRequest,
        timeout: Duration,
    ) -> Option<Result<RaftResponse, PeerCallError>> {
        let mut metrics = self.0.engine.load().metrics.clone();
        let replaced = async {
            let elected = metrics.wait_for(|metrics| metrics.current_leader.is_some_and(|id| id != leader));
            // This fails if Raft has stopped here. The leader may still respond.
            elected.await.ok()?;
            tokio::time::sleep(REPLACED_LEADER_GRACE).await;
            Some(())
        };
        tokio::select! {
            biased;
            response = self.0.context.network.request(leader, request, timeout) => Some(response),
            Some(()) = replaced => None,
        }
    }

    /// Waits until entry `index` is applied locally, and returns whether it is. A member that is out of date
    /// does not wait.
    pub(crate) async fn wait_for_applied(&self, index: u64, timeout: Duration) -> bool {
        let mut metrics = self.0.engine.load().metrics.clone();
        let applied = metrics.wait_for(|metrics| metrics.last_applied.map(|id| id.index) >= Some(index));
        let timeout = if self.is_out_of_date() { Duration::ZERO } else { timeout };
        // If Raft has stopped, its metrics may lack the last entries that it published.
        tokio::time::timeout(timeout, applied).await.is_ok_and(|waited| waited.is_ok())
            || self.0.context.publisher.last() >= index
    }

    /// Waits until this node has applied every write acknowledged on any node before the call.
    ///
    /// # Errors
    /// Returns [`ProposeError::NoLeader`] or [`ProposeError::Timeout`] if that cannot be confirmed.
    pub fn read_barrier(&self) -> BoxFuture<'_, Result<(), ProposeError>> {
        Box::pin(async move {
            self.ensure_intact()?;
            let Some(index) = self.read_index().await? else { return Ok(()) };
            let is_applied = self.wait_for_applied(index, CATCH_UP_TIMEOUT).await;
            if is_applied { Ok(()) } else { Err(ProposeError::Timeout { after: CATCH_UP_TIMEOUT }) }
        })
    }

    /// Asks the leader for its commit index, and the next leader if that one is replaced meanwhile.
    async fn read_index(&self) -> Result<Option<u64>, ProposeError> {
        let deadline = Instant::now() + READ_INDEX_TIMEOUT;
        while let Some(leader) = self.remote_leader() {
            let timeout = deadline.saturating_duration_since(Instant::now());
            match self.ask_leader(leader, RaftRequest::ReadIndex, timeout).await {
                None => {}
                Some(Ok(RaftResponse::ReadIndex(index))) => return index,
                Some(Err(PeerCallError::Call { reason: CallError::Overloaded, .. })) => {
                    return Err(ProposeError::Overloaded);
                }
                Some(_) => return Err(ProposeError::NoLeader),
            }
        }
        self.local_read_index().await
    }

    async fn local_read_index(&self) -> Result<Option<u64>, ProposeError> {
        let read = async {
            loop {
                let engine = self.0.engine.load_full();
                match engine.raft.get_read_log_id(ReadPolicy::ReadIndex).await {
                    // A member that was waiting for its disk will respond to the retry.
                    Err(RaftError::APIError(LinearizableReadError::QuorumNotEnough(_))) => {
                        tokio::time::sleep(POLL_INTERVAL).await;
                    }
                    response => return response,
                }
            }
        };
        match tokio::time::timeout(READ_INDEX_TIMEOUT, read).await {
            Ok(Ok((index, _))) => Ok(Some(index.index())),
            Ok(Err(RaftError::APIError(_))) | Err(_) => Err(ProposeError::NoLeader),
            Ok(Err(RaftError::Fatal(Fatal::Stopped))) => Err(ProposeError::ShuttingDown),
            Ok(Err(RaftError::Fatal(error))) => Err(ProposeError::Storage { reason: error.to_string() }),
        }
    }

    pub(crate) fn remote_leader(&self) -> Option<NodeId> {
        let engine = self.0.engine.load();
        let metrics = engine.metrics.borrow();
        metrics.current_leader.filter(|leader| *leader != metrics.id)
    }
}
