//! Raft's client for one peer.

use crate::consensus::network::{
    AppendResponse, CallError, ChunkMeta, Network, PeerCallError, RaftRequest, RaftResponse, SnapshotChunk,
};
use crate::consensus::snapshot_progress::{Chunk, TransferLog};
use crate::consensus::tie_break::MAX_ELECTION_DURATION;
use crate::failures::FailureKind;
use crate::storage::log_store::LogStore;
use crate::types::{Node, NodeId, Snapshot, SnapshotFile, TypeConfig, Vote};
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{Backoff, RPCOption};
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::{ErrorSubject, ErrorVerb, RaftNetworkFactory, RaftNetworkV2, StorageError};
use std::time::Duration;
use tokio::io::AsyncReadExt;
use tokio::time::{Instant, sleep};

/// Short, because a missing connection is detected at once and a returning member may be needed for a quorum.
const RECONNECT_BACKOFF: Duration = Duration::from_millis(50);
/// Allows for one entry on the slowest usable link. A closed connection fails at once.
const APPEND_TIMEOUT: Duration = Duration::from_secs(60);
/// The next heartbeat waits for the previous one.
const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(1);
/// openraft purges no entry that a member still needs, until a request to it fails. One is made to fail after
/// this long, so that a member that never catches up cannot make the log grow without limit.
const PURGE_DELAY_LIMIT: Duration = Duration::from_secs(30);
const CHUNK_BYTES: u64 = 512 << 10;
/// Attempts per chunk, so that a short outage does not restart a large snapshot.
const CHUNK_ATTEMPTS: usize = 20;

type RpcResult<T> = Result<T, RPCError<TypeConfig>>;

pub(crate) struct PeerClients {
    pub(crate) network: Network,
    pub(crate) log: LogStore,
}

impl RaftNetworkFactory<TypeConfig> for PeerClients {
    type Network = PeerClient;

    async fn new_client(&mut self, target: NodeId, _: &Node) -> PeerClient {
        PeerClient { network: self.network.clone(), log: self.log.clone(), target, lags_since: None }
    }
}

pub(crate) struct PeerClient {
    network: Network,
    log: LogStore,
    target: NodeId,
    /// Since when no request has reached the commit index.
    lags_since: Option<Instant>,
}

impl PeerClient {
    async fn append(
        &self,
        request: AppendEntriesRequest<TypeConfig>,
        timeout: Duration,
    ) -> Result<AppendResult<TypeConfig>, PeerCallError> {
        let target = self.target;
        let previous = request.prev_log_id;
        let last = request.last_log_id();
        match (self.network.request(target, RaftRequest::Append(request), timeout).await?, previous) {
            (RaftResponse::Append(Ok(AppendResponse::Success)), _) => Ok(Ok(last)),
            // A member stores all entries of a request, or none.
            (RaftResponse::Append(Ok(AppendResponse::PartialSuccess(_))), _) => {
                Err(PeerCallError::DiskFull { target })
            }
            (RaftResponse::Append(Ok(AppendResponse::Conflict)), Some(log_id)) => {
                Ok(Err(AppendError::Conflict { log_id, hint: None }))
            }
            (RaftResponse::Append(Ok(AppendResponse::HigherVote(vote))), _) => {
                Ok(Err(AppendError::HigherVote(vote)))
            }
            _ => Err(PeerCallError::unexpected_response(target)),
        }
    }

    /// Returns true once per [`PURGE_DELAY_LIMIT`] while the member lags.
    fn has_lagged_too_long(&mut self, request: &AppendEntriesRequest<TypeConfig>) -> bool {
        let lags = request.last_log_id() < request.leader_commit;
        self.lags_since = lags.then(|| self.lags_since.unwrap_or_else(Instant::now));
        self.lags_since.take_if(|since| since.elapsed() > PURGE_DELAY_LIMIT).is_some()
    }

    /// Sends a snapshot in chunks, and returns the member's vote.
    async fn send_snapshot(
        &self,
        vote: Vote,
        Snapshot { meta, snapshot }: Snapshot,
        timeout: Duration,
    ) -> Result<Vote, StreamingError<TypeConfig>> {
        let unreadable =
            |error| StorageError::from_io_error(ErrorSubject::Snapshot(None), ErrorVerb::Read, error);
        let meta = ChunkMeta {
            last_log_id: meta.last_log_id,
            last_membership: meta.last_membership,
            snapshot_id: snapshot.id,
        };
        let mut file = tokio::fs::File::from_std(snapshot.file);
        let total = file.metadata().await.map_err(unreadable)?.len();
        let mut offset = 0;
        let mut transfer = TransferLog::default();
        loop {
            let end = total.min(offset + CHUNK_BYTES);
            let mut data = vec![0; usize::try_from(end - offset).unwrap_or_default()];
            file.read_exact(&mut data).await.map_err(unreadable)?;
            let sent = Chunk { offset, len: data.len(), is_last: end == total, total: Some(total) };
            let chunk = SnapshotChunk { vote, meta: meta.clone(), offset, data, done: sent.is_last };
            let their_vote = self.send_chunk(chunk, total, timeout).await.map_err(rpc_error)?;
            if their_vote > vote {
                return Ok(their_vote);
            }
            transfer.sent(self.target, sent);
            if sent.is_last {
                return Ok(their_vote);
            }
            offset = end;
        }
    }

    async fn send_chunk(
        &self,
        chunk: SnapshotChunk,
        total: u64,
        timeout: Duration,
    ) -> Result<Vote, PeerCallError> {
        let mut attempts = 1;
        loop {
            let request = RaftRequest::Snapshot(chunk.clone());
            match self.network.call(self.target, request, Some(total), timeout).await {
                Ok(RaftResponse::Snapshot(Ok(response))) => return Ok(response.vote),
                Ok(_) => return Err(PeerCallError::unexpected_response(self.target)),
                Err(error @ PeerCallError::Remote { .. }) => return Err(error),
                Err(error) if attempts == CHUNK_ATTEMPTS => return Err(error),
                Err(_) => attempts += 1,
            }
            sleep(RECONNECT_BACKOFF).await;
        }
    }
}

fn rpc_error(error: PeerCallError) -> RPCError<TypeConfig> {
    match error {
        // openraft retries at once.
        PeerCallError::Call { reason: CallError::NoResponse, .. } => NetworkError::new(&error).into(),
        // openraft retries after a backoff.
        error => Unreachable::new(&error).into(),
    }
}

impl RaftNetworkV2<TypeConfig> for PeerClient {
    type SnapshotData = SnapshotFile;

    fn backoff(&self) -> Option<Backoff> {
        Some(Backoff::new(std::iter::repeat(RECONNECT_BACKOFF)))
    }

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
        _: RPCOption,
    ) -> RpcResult<AppendResult<TypeConfig>> {
        // Raft keeps running while the disk hangs. The leader falls silent, so that it is replaced.
        if self.log.is_stalled() {
            return Err(Unreachable::from_string("the disk of this leader hangs").into());
        }
        if request.entries.is_empty() {
            let response = self.append(request, HEARTBEAT_TIMEOUT).await;
            return response.inspect_err(|_| FailureKind::Heartbeat.record()).map_err(rpc_error);
        }
        if self.has_lagged_too_long(&request) {
            return Err(
                NetworkError::from_string(format!("node {} is still catching up", self.target)).into()
            );
        }
        let response = self.append(request, APPEND_TIMEOUT).await;
        match &response {
            Ok(_) | Err(PeerCallError::DiskFull { .. }) => {}
            Err(error) if error.had_no_effect() => FailureKind::MemberUnreachable.record(),
            Err(_) => FailureKind::Replication.record(),
        }
        response.map_err(rpc_error)
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        tokio::select! {
            closed = cancel => Err(closed.into()),
            sent = self.send_snapshot(vote, snapshot, option.hard_ttl()) => sent.map(SnapshotResponse::new),
        }
    }

    async fn vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        _: RPCOption,
    ) -> RpcResult<VoteResponse<TypeConfig>> {
        let response =
            self.network.request(self.target, RaftRequest::Vote(request), MAX_ELECTION_DURATION).await;
        match response.map_err(rpc_error)? {
            RaftResponse::Vote(Ok(response)) => Ok(response),
            _ => Err(rpc_error(PeerCallError::unexpected_response(self.target))),
        }
    }

    /// Tells only the successor. The others learn of the transfer from its vote request.
    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> RpcResult<TransferLeaderResponse<TypeConfig>> {
        if *request.to_node_id() == self.target {
            self.network
                .request(self.target, RaftRequest::TimeoutNow, option.hard_ttl())
                .await
                .map_err(rpc_error)?;
        }
        Ok(Ok(()))
    }
}
