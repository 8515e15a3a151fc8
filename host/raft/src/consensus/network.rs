//! Raft's network layer: requests over a [`Transport`] that the node provides.
//!
//! Every request names its [`Group`], so that two clusters connected by a wrong member list never mix their
//! logs.

#![allow(clippy::result_large_err, reason = "openraft's error type")]

use crate::consensus::member_state::Word;
use crate::consensus::snapshot_progress::{Chunk, TransferLog};
use crate::error::ProposeError;
use crate::membership::group::Group;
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
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

const AGAIN: Duration = Duration::from_millis(50);
/// Allows for one entry on the slowest usable link. A closed connection fails at once.
const ENTRIES_MOST: Duration = Duration::from_secs(60);

/// Carries calls to other nodes.
pub trait Transport: Send + Sync + 'static {
    /// Sends `request` to [`Store::serve`](crate::Store::serve) on node `target` and returns its response.
    fn call(&self, target: u64, request: Box<RawValue>, within: Duration) -> Carried;

    /// Whether [`Transport::call_attached`] works with node `target`. Older releases take no attachments.
    fn takes_attachments(&self, target: u64) -> bool;

    /// [`Transport::call`] with bytes that travel as they are, for [`Store::serve_attached`](crate::Store::serve_attached).
    fn call_attached(
        &self,
        target: u64,
        request: Box<RawValue>,
        attachment: Vec<u8>,
        within: Duration,
    ) -> Carried;
}

/// The pending response of a call.
pub type Carried = Pin<Box<dyn Future<Output = Result<Box<RawValue>, CallError>> + Send>>;

/// Error calling a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CallError {
    /// There is no connection: the request did not leave this node.
    #[error("not connected")]
    NotSent,
    /// The request may have arrived.
    #[error("no answer in time")]
    NoAnswer,
}

/// A request with its group id.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Request {
    pub(crate) group: Group,
    pub(crate) ask: Ask,
    /// With [`Ask::Snapshot`]: bytes of the whole snapshot, for the log of the receiver.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) snapshot_bytes: Option<u64>,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Ask {
    Append(AppendEntriesRequest<TypeConfig>),
    Vote(VoteRequest<NodeId>),
    /// The data travels as an attachment if the receiver supports it; JSON triples its size.
    Snapshot(InstallSnapshotRequest<TypeConfig>),
    /// A write forwarded to the leader.
    Write(EncodedCommand),
    /// Asks for the index that a linearizable read must wait for.
    ReadIndex,
    /// Heartbeat of the leader of that term; see `elections`.
    Sign {
        term: u64,
    },
    /// Asks whether the receiver would vote for a log ending at `last`.
    Canvass {
        last: Option<LogIdRecord>,
        /// The candidate; older releases omit it.
        #[serde(default)]
        by: Option<NodeId>,
    },
    /// Leadership transfer: asks the receiver to campaign now.
    Stand,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Answer {
    Append(Result<AppendEntriesResponse<NodeId>, RaftError<NodeId>>),
    Vote(Result<VoteResponse<NodeId>, RaftError<NodeId>>),
    Snapshot(Result<InstallSnapshotResponse<NodeId>, RaftError<NodeId, InstallSnapshotError>>),
    Write(Result<Written, ProposeError>),
    ReadIndex(Result<Option<u64>, ProposeError>),
    Sign(Word),
    Canvass(bool),
    Stand,
    /// The receiver has no space for the snapshot.
    Full,
    /// The receiver belongs to another group, or is rejected by its peers.
    Stranger,
}

/// A write that is committed.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Written {
    /// Index of its entry in the log.
    pub(crate) index: u64,
    pub(crate) reply: Reply,
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum NoAnswer {
    #[error("node {target}: {why}")]
    Call { target: NodeId, why: CallError },
    #[error("this node has no cluster transport")]
    Alone,
    #[error("this node belongs to no group yet")]
    NoGroup,
    #[error("node {target} belongs to another group")]
    Stranger { target: NodeId },
    #[error("node {target} is out of disk space")]
    Full { target: NodeId },
    #[error("protocol error with node {target}: {reason}")]
    Garbled { target: NodeId, reason: String },
}

impl NoAnswer {
    /// Returns whether the request certainly had no effect.
    pub(crate) fn nothing_happened(&self) -> bool {
        !matches!(self, Self::Call { why: CallError::NoAnswer, .. } | Self::Garbled { .. })
    }
}

/// The other nodes.
#[derive(Clone)]
pub(crate) struct Network {
    /// `None` on a standalone node.
    pub(crate) transport: Option<Arc<dyn Transport>>,
    pub(crate) group: Arc<crate::membership::group::Belonging>,
}

impl Network {
    pub(crate) async fn ask(&self, target: NodeId, ask: Ask, within: Duration) -> Result<Answer, NoAnswer> {
        self.call(target, ask, None, within).await
    }

    async fn call(
        &self,
        target: NodeId,
        mut ask: Ask,
        snapshot_bytes: Option<u64>,
        within: Duration,
    ) -> Result<Answer, NoAnswer> {
        let transport = self.transport.as_ref().ok_or(NoAnswer::Alone)?;
        let group = self.group.get().ok_or(NoAnswer::NoGroup)?;
        let garbled = |error: serde_json::Error| NoAnswer::Garbled { target, reason: error.to_string() };
        let attachment = match &mut ask {
            Ask::Snapshot(chunk) if transport.takes_attachments(target) => {
                Some(std::mem::take(&mut chunk.data))
            }
            _ => None,
        };
        let request =
            serde_json::value::to_raw_value(&Request { group, ask, snapshot_bytes }).map_err(garbled)?;
        let answer = match attachment {
            Some(attachment) => transport.call_attached(target, request, attachment, within).await,
            None => transport.call(target, request, within).await,
        };
        let answer = answer.map_err(|why| NoAnswer::Call { target, why })?;
        match serde_json::from_str(answer.get()).map_err(garbled)? {
            Answer::Stranger => Err(NoAnswer::Stranger { target }),
            Answer::Full => Err(NoAnswer::Full { target }),
            answer => Ok(answer),
        }
    }

    /// Returns whether the process connected as `target` responds at all, whatever its group.
    pub(crate) async fn ping(&self, target: NodeId, within: Duration) -> bool {
        // No leader has term 0, so this changes nothing there.
        let group = self.group.get().unwrap_or_else(Group::draw);
        let request = Request { group, ask: Ask::Sign { term: 0 }, snapshot_bytes: None };
        let (Some(transport), Ok(request)) = (&self.transport, serde_json::value::to_raw_value(&request))
        else {
            return false;
        };
        transport.call(target, request, within).await.is_ok()
    }
}

impl RaftNetworkFactory<TypeConfig> for Network {
    type Network = Line;

    async fn new_client(&mut self, target: NodeId, _: &Node) -> Line {
        let (network, transfer) = (self.clone(), TransferLog::default());
        Line { network, target, sending: Mutex::new(None), snapshot_bytes: None, transfer }
    }
}

/// Raft's client for one peer.
pub(crate) struct Line {
    network: Network,
    target: NodeId,
    /// The lock is never contended.
    sending: Mutex<Option<Sending>>,
    /// Length of the snapshot that is being sent.
    snapshot_bytes: Option<u64>,
    transfer: TransferLog,
}

/// An unacknowledged append.
///
/// openraft resends entries after one heartbeat interval, so over a slow link they would never arrive. A
/// resend therefore awaits the original response.
struct Sending {
    vote: Vote,
    after: Option<LogId>,
    last: LogId,
    answer: Pin<Box<dyn Future<Output = Result<Answer, NoAnswer>> + Send>>,
}

impl Sending {
    fn is_part_of(&self, request: &AppendEntriesRequest<TypeConfig>) -> bool {
        self.vote == request.vote
            && self.after == request.prev_log_id
            && request.entries.iter().any(|entry| entry.log_id == self.last)
    }
}

type RpcResult<T, E = RaftError<NodeId>> = Result<T, RPCError<NodeId, Node, E>>;

impl Line {
    async fn ask<E: std::error::Error>(&self, ask: Ask, option: &RPCOption) -> RpcResult<Answer, E> {
        self.network.ask(self.target, ask, option.hard_ttl()).await.map_err(unanswered)
    }

    /// Sends entries, or resumes waiting for those in flight.
    async fn send(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
    ) -> RpcResult<AppendEntriesResponse<NodeId>> {
        let all = request.entries.last().map(|entry| entry.log_id);
        let sending = self.sending.get_mut().unwrap_or_else(PoisonError::into_inner);
        if !sending.as_ref().is_some_and(|sending| sending.is_part_of(&request)) {
            let Some(last) = all else { return self.unfit() };
            let (vote, after) = (request.vote, request.prev_log_id);
            let (network, target) = (self.network.clone(), self.target);
            let answer =
                Box::pin(async move { network.ask(target, Ask::Append(request), ENTRIES_MOST).await });
            *sending = Some(Sending { vote, after, last, answer });
        }
        let Some(under_way) = sending else { return self.unfit() };
        let answer = under_way.answer.as_mut().await;
        let last = under_way.last;
        *sending = None;
        match answer.map_err(unanswered)? {
            Answer::Append(Ok(AppendEntriesResponse::Success)) if Some(last) != all => {
                Ok(AppendEntriesResponse::PartialSuccess(Some(last)))
            }
            Answer::Append(answer) => self.remote(answer),
            _ => self.unfit(),
        }
    }

    fn remote<T, E: std::error::Error>(&self, answer: Result<T, E>) -> RpcResult<T, E> {
        answer.map_err(|error| RPCError::RemoteError(RemoteError::new(self.target, error)))
    }

    fn unfit<T, E: std::error::Error>(&self) -> RpcResult<T, E> {
        let reason = "unexpected response type".to_owned();
        Err(RPCError::Unreachable(Unreachable::new(&NoAnswer::Garbled { target: self.target, reason })))
    }
}

fn unanswered<E: std::error::Error>(error: NoAnswer) -> RPCError<NodeId, Node, E> {
    match error {
        // openraft tries again at once
        NoAnswer::Call { why: CallError::NoAnswer, .. } => RPCError::Network(NetworkError::new(&error)),
        // and here after a pause
        error => RPCError::Unreachable(Unreachable::new(&error)),
    }
}

impl RaftNetwork<TypeConfig> for Line {
    /// Short, because a missing connection is detected at once and a returning member may be needed for a
    /// quorum.
    fn backoff(&self) -> Backoff {
        Backoff::new(std::iter::repeat(AGAIN))
    }

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> RpcResult<AppendEntriesResponse<NodeId>> {
        if !request.entries.is_empty() {
            return self.send(request).await;
        }
        match self.ask(Ask::Append(request), &option).await? {
            Answer::Append(answer) => self.remote(answer),
            _ => self.unfit(),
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
        let answer = self.network.call(self.target, Ask::Snapshot(request), total, option.hard_ttl()).await;
        match answer.map_err(unanswered)? {
            Answer::Snapshot(answer) => {
                if answer.as_ref().is_ok_and(|answer| answer.vote == vote) {
                    self.transfer.sent(self.target, chunk);
                }
                self.remote(answer)
            }
            _ => self.unfit(),
        }
    }

    async fn vote(
        &mut self,
        request: VoteRequest<NodeId>,
        option: RPCOption,
    ) -> RpcResult<VoteResponse<NodeId>> {
        match self.ask(Ask::Vote(request), &option).await? {
            Answer::Vote(answer) => self.remote(answer),
            _ => self.unfit(),
        }
    }
}
