//! Raft's network layer: requests over a [`Transport`] that the node provides.
//!
//! Every request names its [`RaftGroupId`], so that two clusters connected by a wrong member list never mix their
//! logs.

#![allow(clippy::result_large_err, reason = "openraft's error type")]

use crate::consensus::member_state::MemberReport;
use crate::consensus::peer_progress::ProgressReport;
use crate::consensus::snapshot_progress::{Chunk, TransferLog};
use crate::error::ProposeError;
use crate::failures::FailureKind;
use crate::membership::group::RaftGroupId;
use crate::schema::records::LogIdRecord;
use crate::types::{EncodedCommand, Fatal, LogId, Node, NodeId, Snapshot, TypeConfig, Vote};
use muster_core::persist::Reply;
use openraft::error::{
    InstallSnapshotError, NetworkError, RPCError, RaftError, RemoteError, ReplicationClosed, StreamingError,
    Unreachable,
};
use openraft::network::snapshot_transport::{Chunked, SnapshotTransport};
use openraft::network::{Backoff, RPCOption};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, InstallSnapshotRequest, InstallSnapshotResponse,
    SnapshotResponse, VoteRequest, VoteResponse,
};
use openraft::{RaftNetwork, RaftNetworkFactory};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

const RECONNECT_BACKOFF: Duration = Duration::from_millis(50);
/// Allows for one entry on the slowest usable link. A closed connection fails at once.
const APPEND_TIMEOUT: Duration = Duration::from_secs(60);

/// Carries calls to other nodes.
pub trait Transport: Send + Sync + 'static {
    /// Sends `request` to [`Store::serve`](crate::Store::serve) on node `target` and returns its response.
    fn call(&self, target: u64, request: Box<RawValue>, timeout: Duration) -> CallFuture;

    /// Returns whether node `target` supports [`Transport::call_attached`]. Older releases do not.
    fn supports_attachments(&self, target: u64) -> bool;

    /// Like [`Transport::call`], with raw bytes for [`Store::serve_attached`](crate::Store::serve_attached).
    fn call_attached(
        &self,
        target: u64,
        request: Box<RawValue>,
        attachment: Vec<u8>,
        timeout: Duration,
    ) -> CallFuture;
}

/// The pending response of a call.
pub type CallFuture = Pin<Box<dyn Future<Output = Result<Box<RawValue>, CallError>> + Send>>;

/// Error calling a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CallError {
    /// There is no connection: the request did not leave this node.
    #[error("not connected")]
    NotSent,
    /// The request may have arrived.
    #[error("no answer in time")]
    NoResponse,
    /// Too many calls to the peer are in progress: it has not handled the request.
    #[error("too many calls are in progress")]
    Overloaded,
}

/// A request with its group id.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct RaftEnvelope {
    pub(crate) group: RaftGroupId,
    #[serde(rename = "ask")]
    pub(crate) body: RaftRequest,
    /// Total snapshot size for [`RaftRequest::Snapshot`], used for progress logs and the disk space check.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) snapshot_bytes: Option<u64>,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum RaftRequest {
    Append(AppendEntriesRequest<TypeConfig>),
    Vote(VoteRequest<NodeId>),
    /// The data travels as an attachment if the receiver supports it; JSON triples its size.
    Snapshot(InstallSnapshotRequest<TypeConfig>),
    /// A write forwarded to the leader.
    Write(EncodedCommand),
    /// Asks for the index that a linearizable read must wait for.
    ReadIndex,
    /// Heartbeat of the leader of that term; see `elections`. Any member may send one with term 0.
    #[serde(rename = "sign")]
    Heartbeat {
        term: u64,
        /// The sender's progress; older releases ignore it.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        progress: Option<ProgressReport>,
    },
    /// Asks whether the receiver would vote for a log ending at `last`.
    #[serde(rename = "canvass")]
    PreVote {
        last: Option<LogIdRecord>,
        /// The candidate; older releases omit it.
        #[serde(default)]
        by: Option<NodeId>,
    },
    /// Leadership transfer: asks the receiver to campaign now.
    #[serde(rename = "stand")]
    TimeoutNow,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum RaftResponse {
    Append(Result<AppendEntriesResponse<NodeId>, RaftError<NodeId>>),
    Vote(Result<VoteResponse<NodeId>, RaftError<NodeId>>),
    Snapshot(Result<InstallSnapshotResponse<NodeId>, RaftError<NodeId, InstallSnapshotError>>),
    Write(Result<CommittedWrite, ProposeError>),
    ReadIndex(Result<Option<u64>, ProposeError>),
    #[serde(rename = "sign")]
    Heartbeat(MemberReport),
    #[serde(rename = "canvass")]
    PreVote(bool),
    #[serde(rename = "stand")]
    TimeoutNow,
    /// The receiver has no space for the snapshot.
    #[serde(rename = "full")]
    DiskFull,
    /// The receiver belongs to another group, or is rejected by its peers.
    #[serde(rename = "stranger")]
    WrongGroup,
}

/// A write that is committed.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct CommittedWrite {
    /// Index of its entry in the log.
    pub(crate) index: u64,
    pub(crate) reply: Reply,
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum PeerCallError {
    #[error("node {target}: {reason}")]
    Call { target: NodeId, reason: CallError },
    #[error("this node has no cluster transport")]
    NoTransport,
    #[error("this node belongs to no group yet")]
    NoGroup,
    #[error("node {target} belongs to another group")]
    WrongGroup { target: NodeId },
    #[error("node {target} is out of disk space")]
    DiskFull { target: NodeId },
    #[error("protocol error with node {target}: {reason}")]
    Protocol { target: NodeId, reason: String },
}

impl PeerCallError {
    /// Returns whether the request certainly had no effect.
    pub(crate) fn had_no_effect(&self) -> bool {
        !matches!(self, Self::Call { reason: CallError::NoResponse, .. } | Self::Protocol { .. })
    }
}

/// Sends Raft requests to the other nodes.
#[derive(Clone)]
pub(crate) struct Network {
    /// `None` on a standalone node.
    pub(crate) transport: Option<Arc<dyn Transport>>,
    pub(crate) group: Arc<crate::membership::group::GroupState>,
}

impl Network {
    pub(crate) async fn request(
        &self,
        target: NodeId,
        request: RaftRequest,
        timeout: Duration,
    ) -> Result<RaftResponse, PeerCallError> {
        self.call(target, request, None, timeout).await
    }

    async fn call(
        &self,
        target: NodeId,
        mut ask: RaftRequest,
        snapshot_bytes: Option<u64>,
        timeout: Duration,
    ) -> Result<RaftResponse, PeerCallError> {
        let transport = self.transport.as_ref().ok_or(PeerCallError::NoTransport)?;
        let group = self.group.get_settled().await.ok_or(PeerCallError::NoGroup)?;
        let protocol_error =
            |error: serde_json::Error| PeerCallError::Protocol { target, reason: error.to_string() };
        let attachment = match &mut ask {
            RaftRequest::Snapshot(chunk) if transport.supports_attachments(target) => {
                Some(std::mem::take(&mut chunk.data))
            }
            _ => None,
        };
        let request = serde_json::value::to_raw_value(&RaftEnvelope { group, body: ask, snapshot_bytes })
            .map_err(protocol_error)?;
        let response = match attachment {
            Some(attachment) => transport.call_attached(target, request, attachment, timeout).await,
            None => transport.call(target, request, timeout).await,
        };
        let response = response.map_err(|reason| PeerCallError::Call { target, reason })?;
        match serde_json::from_str(response.get()).map_err(protocol_error)? {
            RaftResponse::WrongGroup => Err(PeerCallError::WrongGroup { target }),
            RaftResponse::DiskFull => Err(PeerCallError::DiskFull { target }),
            response => Ok(response),
        }
    }

    /// Returns whether the process connected as `target` responds at all, whatever its group.
    pub(crate) async fn ping(&self, target: NodeId, timeout: Duration) -> bool {
        // No leader has term 0, so this changes nothing there.
        let group = self.group.get().unwrap_or_else(RaftGroupId::generate);
        let request = RaftEnvelope {
            group,
            body: RaftRequest::Heartbeat { term: 0, progress: None },
            snapshot_bytes: None,
        };
        let (Some(transport), Ok(request)) = (&self.transport, serde_json::value::to_raw_value(&request))
        else {
            return false;
        };
        transport.call(target, request, timeout).await.is_ok()
    }
}

impl RaftNetworkFactory<TypeConfig> for Network {
    type Network = PeerClient;

    async fn new_client(&mut self, target: NodeId, _: &Node) -> PeerClient {
        let (network, transfer) = (self.clone(), TransferLog::default());
        PeerClient { network, target, inflight: Mutex::new(None), snapshot_bytes: None, transfer }
    }
}

/// Raft's client for one peer.
pub(crate) struct PeerClient {
    network: Network,
    target: NodeId,
    /// The lock is never contended.
    inflight: Mutex<Option<InflightAppend>>,
    /// Length of the snapshot that is being sent.
    snapshot_bytes: Option<u64>,
    transfer: TransferLog,
}

/// An unacknowledged append.
///
/// openraft resends entries after one heartbeat interval, so over a slow link they would never arrive. A
/// resend therefore awaits the original response.
struct InflightAppend {
    vote: Vote,
    prev_log_id: Option<LogId>,
    last: LogId,
    response: Pin<Box<dyn Future<Output = Result<RaftResponse, PeerCallError>> + Send>>,
}

impl InflightAppend {
    fn is_prefix_of(&self, request: &AppendEntriesRequest<TypeConfig>) -> bool {
        self.vote == request.vote
            && self.prev_log_id == request.prev_log_id
            && request.entries.iter().any(|entry| entry.log_id == self.last)
    }
}

type RpcResult<T, E = RaftError<NodeId>> = Result<T, RPCError<NodeId, Node, E>>;

impl PeerClient {
    async fn request<E: std::error::Error>(
        &self,
        request: RaftRequest,
        option: &RPCOption,
    ) -> RpcResult<RaftResponse, E> {
        self.network.request(self.target, request, option.hard_ttl()).await.map_err(rpc_error)
    }

    /// Sends entries, or resumes waiting for those in flight.
    async fn send(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
    ) -> RpcResult<AppendEntriesResponse<NodeId>> {
        let request_last = request.entries.last().map(|entry| entry.log_id);
        let inflight = self.inflight.get_mut();
        if !inflight.as_ref().is_some_and(|inflight| inflight.is_prefix_of(&request)) {
            let Some(last) = request_last else { return self.unexpected_response() };
            let (vote, prev_log_id) = (request.vote, request.prev_log_id);
            let (network, target) = (self.network.clone(), self.target);
            let response = Box::pin(async move {
                network.request(target, RaftRequest::Append(request), APPEND_TIMEOUT).await
            });
            *inflight = Some(InflightAppend { vote, prev_log_id, last, response });
        }
        let Some(pending) = inflight else { return self.unexpected_response() };
        let response = pending.response.as_mut().await;
        let last = pending.last;
        *inflight = None;
        match response.map_err(rpc_error)? {
            RaftResponse::Append(Ok(AppendEntriesResponse::Success)) if Some(last) != request_last => {
                Ok(AppendEntriesResponse::PartialSuccess(Some(last)))
            }
            RaftResponse::Append(response) => self.remote(response),
            _ => self.unexpected_response(),
        }
    }

    fn remote<T, E: std::error::Error>(&self, response: Result<T, E>) -> RpcResult<T, E> {
        response.map_err(|error| RPCError::RemoteError(RemoteError::new(self.target, error)))
    }

    fn unexpected_response<T, E: std::error::Error>(&self) -> RpcResult<T, E> {
        let reason = "unexpected response type".to_owned();
        Err(RPCError::Unreachable(Unreachable::new(&PeerCallError::Protocol { target: self.target, reason })))
    }
}

fn rpc_error<E: std::error::Error>(error: PeerCallError) -> RPCError<NodeId, Node, E> {
    match error {
        // openraft retries at once.
        PeerCallError::Call { reason: CallError::NoResponse, .. } => {
            RPCError::Network(NetworkError::new(&error))
        }
        // openraft retries after a backoff.
        error => RPCError::Unreachable(Unreachable::new(&error)),
    }
}

impl RaftNetwork<TypeConfig> for PeerClient {
    /// Short, because a missing connection is detected at once and a returning member may be needed for a
    /// quorum.
    fn backoff(&self) -> Backoff {
        Backoff::new(std::iter::repeat(RECONNECT_BACKOFF))
    }

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> RpcResult<AppendEntriesResponse<NodeId>> {
        if !request.entries.is_empty() {
            return self.send(request).await.inspect_err(|error| match error {
                RPCError::Unreachable(_) => FailureKind::MemberUnreachable.record(),
                _ => FailureKind::Replication.record(),
            });
        }
        let response = self.request(RaftRequest::Append(request), &option).await;
        match response.inspect_err(|_| FailureKind::Heartbeat.record())? {
            RaftResponse::Append(response) => self.remote(response),
            _ => self.unexpected_response(),
        }
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<NodeId>, StreamingError<TypeConfig, Fatal>> {
        self.snapshot_bytes = snapshot.snapshot.metadata().await.ok().map(|file| file.len());
        Chunked::send_snapshot(self, vote, snapshot, cancel, option).await
    }

    async fn install_snapshot(
        &mut self,
        request: InstallSnapshotRequest<TypeConfig>,
        option: RPCOption,
    ) -> RpcResult<InstallSnapshotResponse<NodeId>, RaftError<NodeId, InstallSnapshotError>> {
        let (vote, total) = (request.vote, self.snapshot_bytes);
        let chunk = Chunk { offset: request.offset, len: request.data.len(), is_last: request.done, total };
        let response =
            self.network.call(self.target, RaftRequest::Snapshot(request), total, option.hard_ttl()).await;
        match response.map_err(rpc_error)? {
            RaftResponse::Snapshot(response) => {
                if response.as_ref().is_ok_and(|response| response.vote == vote) {
                    self.transfer.sent(self.target, chunk);
                }
                self.remote(response)
            }
            _ => self.unexpected_response(),
        }
    }

    async fn vote(
        &mut self,
        request: VoteRequest<NodeId>,
        option: RPCOption,
    ) -> RpcResult<VoteResponse<NodeId>> {
        match self.request(RaftRequest::Vote(request), &option).await? {
            RaftResponse::Vote(response) => self.remote(response),
            _ => self.unexpected_response(),
        }
    }
}
