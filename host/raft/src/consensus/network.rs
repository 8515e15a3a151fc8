//! The messages between members, and their exchange over a [`Transport`] that the node provides.
//!
//! Every request names its [`RaftGroupId`], so that two clusters connected by a wrong member list never
//! mix their logs.

use crate::consensus::member_state::MemberReport;
use crate::consensus::peer_progress::ProgressReport;
use crate::error::ProposeError;
use crate::membership::group::RaftGroupId;
use crate::schema::records::LogIdRecord;
use crate::types::{EncodedCommand, LogId, NodeId, StoredMembership, TypeConfig, Vote};
use muster_core::persist::Reply;
use openraft::raft::{AppendEntriesRequest, VoteRequest, VoteResponse};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

/// Carries calls to other nodes.
pub trait Transport: Send + Sync + 'static {
    /// Sends `request` and the raw bytes of `attachment` to [`Store::serve`](crate::Store::serve) on node
    /// `target`, and returns its response.
    fn call(&self, target: u64, request: Box<RawValue>, attachment: Vec<u8>, timeout: Duration)
    -> CallFuture;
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
    Vote(VoteRequest<TypeConfig>),
    /// The data travels as an attachment, since JSON triples its size.
    Snapshot(SnapshotChunk),
    /// A write forwarded to the leader.
    Write(EncodedCommand),
    /// Asks for the index that a linearizable read must wait for.
    ReadIndex,
    /// Heartbeat of the leader of that term; see `elections`. Any member may send one with term 0.
    #[serde(rename = "sign")]
    Heartbeat {
        term: u64,
        /// The sender's progress.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        progress: Option<ProgressReport>,
    },
    /// Asks whether the receiver would vote for a log ending at `last`.
    #[serde(rename = "canvass")]
    PreVote {
        last: Option<LogIdRecord>,
        /// The candidate.
        by: NodeId,
    },
    /// Leadership transfer: asks the receiver to campaign now.
    #[serde(rename = "stand")]
    TimeoutNow,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum RaftResponse {
    Append(Result<AppendResponse, RemoteError>),
    Vote(Result<VoteResponse<TypeConfig>, RemoteError>),
    Snapshot(Result<ChunkResponse, RemoteError>),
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

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum AppendResponse {
    Success,
    /// Only the entries up to this one were stored.
    PartialSuccess(Option<LogId>),
    /// The receiver lacks the previous entry.
    Conflict,
    HigherVote(Vote),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct SnapshotChunk {
    pub(crate) vote: Vote,
    pub(crate) meta: ChunkMeta,
    pub(crate) offset: u64,
    pub(crate) data: Vec<u8>,
    pub(crate) done: bool,
}

/// The snapshot that a chunk belongs to.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct ChunkMeta {
    pub(crate) last_log_id: Option<LogId>,
    pub(crate) last_membership: StoredMembership,
    pub(crate) snapshot_id: String,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ChunkResponse {
    /// The receiver's vote. If it is higher than the sender's, the chunk was ignored.
    pub(crate) vote: Vote,
}

/// Why the receiver's Raft did not handle a request.
#[derive(Debug, Serialize, Deserialize, thiserror::Error)]
pub(crate) enum RemoteError {
    #[error("it lacks the earlier chunks of the snapshot")]
    #[serde(rename = "APIError")]
    Chunk(ChunkError),
    /// Any JSON, because the cause is only shown.
    #[error("its store has stopped or failed: {0}")]
    Fatal(serde_json::Value),
}

impl RemoteError {
    /// Returns a cause that every release decodes. The receiver's log has the real one.
    pub(crate) fn stopped() -> Self {
        Self::Fatal("Stopped".into())
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum ChunkError {
    SnapshotMismatch { expect: ChunkPosition, got: ChunkPosition },
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ChunkPosition {
    pub(crate) id: String,
    pub(crate) offset: u64,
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
    #[error("node {target}: {reason}")]
    Remote { target: NodeId, reason: RemoteError },
    #[error("protocol error with node {target}: {reason}")]
    Protocol { target: NodeId, reason: String },
}

impl PeerCallError {
    /// Returns whether the request certainly had no effect.
    pub(crate) fn had_no_effect(&self) -> bool {
        !matches!(
            self,
            Self::Call { reason: CallError::NoResponse, .. } | Self::Remote { .. } | Self::Protocol { .. }
        )
    }

    pub(crate) fn unexpected_response(target: NodeId) -> Self {
        Self::Protocol { target, reason: "unexpected response type".to_owned() }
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

    /// Like [`Network::request`], and announces the size of a snapshot.
    pub(crate) async fn call(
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
            RaftRequest::Snapshot(chunk) => std::mem::take(&mut chunk.data),
            _ => Vec::new(),
        };
        let request = serde_json::value::to_raw_value(&RaftEnvelope { group, body: ask, snapshot_bytes })
            .map_err(protocol_error)?;
        let response = transport.call(target, request, attachment, timeout).await;
        let response = response.map_err(|reason| PeerCallError::Call { target, reason })?;
        match serde_json::from_str(response.get()).map_err(protocol_error)? {
            RaftResponse::WrongGroup => Err(PeerCallError::WrongGroup { target }),
            RaftResponse::DiskFull => Err(PeerCallError::DiskFull { target }),
            RaftResponse::Append(Err(reason))
            | RaftResponse::Vote(Err(reason))
            | RaftResponse::Snapshot(Err(reason)) => Err(PeerCallError::Remote { target, reason }),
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
        transport.call(target, request, Vec::new(), timeout).await.is_ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde::de::DeserializeOwned;

    /// Checks that `message` is written as it was read, with these abbreviations expanded.
    fn assert_round_trip<T: Serialize + DeserializeOwned>(message: &str) {
        let message = message
            .replace("VOTE", r#"{"leader_id":{"term":2,"node_id":7},"committed":true}"#)
            .replace("MEMBERS", r#"{"configs":[[7]],"nodes":{"7":{"addr":"127.0.0.1:7848"}}}"#)
            .replace("ID", r#"{"leader_id":{"term":2,"node_id":7},"index":5}"#);
        assert_eq!(serde_json::to_string(&serde_json::from_str::<T>(&message).unwrap()).unwrap(), message);
    }

    #[test]
    fn messages_keep_the_layout_of_the_previous_release() {
        for payload in [r#""Blank""#, r#"{"Normal":{"commands":[{"New":1}]}}"#, r#"{"Membership":MEMBERS}"#] {
            assert_round_trip::<RaftRequest>(&format!(
                r#"{{"append":{{"vote":VOTE,"prev_log_id":null,"entries":[{{"log_id":ID,"payload":{payload}}}],"leader_commit":ID}}}}"#
            ));
        }
        assert_round_trip::<RaftRequest>(
            r#"{"snapshot":{"vote":VOTE,"meta":{"last_log_id":ID,"last_membership":{"log_id":ID,"membership":MEMBERS},"snapshot_id":"a"},"offset":0,"data":[1],"done":true}}"#,
        );
        for response in [
            r#"{"append":{"Ok":"Success"}}"#,
            r#"{"append":{"Ok":"Conflict"}}"#,
            r#"{"append":{"Ok":{"PartialSuccess":ID}}}"#,
            r#"{"append":{"Ok":{"HigherVote":VOTE}}}"#,
            r#"{"append":{"Err":{"Fatal":"Stopped"}}}"#,
            r#"{"vote":{"Ok":{"vote":VOTE,"vote_granted":true,"last_log_id":ID}}}"#,
            r#"{"vote":{"Err":{"Fatal":{"StorageError":{"IO":{}}}}}}"#,
            r#"{"snapshot":{"Ok":{"vote":VOTE}}}"#,
            r#"{"snapshot":{"Err":{"APIError":{"SnapshotMismatch":{"expect":{"id":"a","offset":0},"got":{"id":"a","offset":9}}}}}}"#,
        ] {
            assert_round_trip::<RaftResponse>(response);
        }
    }
}
