//! Frames exchanged between members.

use super::request_handlers::CallBody;
use muster_base::request_trace::TraceContext;
use muster_core::cluster::{DistroMessage, NodeId};
use muster_raft::{FormerGroup, IdentityRejection, RaftGroupId};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::CStr;

/// A message between two members.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum MemberFrame {
    /// Sent on an idle connection.
    #[serde(rename = "alive")]
    KeepAlive,
    /// The sender rejects the receiver's identity claim and closes the connection.
    Refused(IdentityRejection),
    /// The sender does not reach the receiver at its advertised address, and closes the connection.
    WrongAddress,
    /// Replication of ephemeral data.
    Distro(Box<DistroMessage>),
    /// A request.
    Call {
        /// Request id, echoed in the response.
        call: u64,
        body: CallBody,
        /// The client's request that caused the call, if the sender traces requests.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        trace: Option<Box<TraceContext>>,
    },
    /// The response to a call.
    #[serde(rename = "answer")]
    Response {
        /// Id of the request.
        call: u64,
        body: CallBody,
    },
}

impl MemberFrame {
    /// Encodes the frame as JSON, followed by a zero byte and the attachment if the call has one. JSON
    /// contains no zero bytes.
    pub(super) fn encode(&self) -> serde_json::Result<Vec<u8>> {
        let mut message = serde_json::to_vec(self)?;
        if let Self::Call { body, .. } = self
            && !body.attachment.is_empty()
        {
            message.push(0);
            message.extend_from_slice(&body.attachment);
        }
        Ok(message)
    }

    /// The inverse of [`MemberFrame::encode`].
    pub(super) fn decode(message: &[u8]) -> serde_json::Result<Self> {
        let json = CStr::from_bytes_until_nul(message).map_or(message, CStr::to_bytes);
        let mut frame = serde_json::from_slice(json)?;
        match (&mut frame, message.get(json.len() + 1..)) {
            (_, None) => {}
            (Self::Call { body, .. }, Some(attachment)) => body.attachment = attachment.to_vec(),
            (_, Some(_)) => return Err(serde::de::Error::custom("only a call can have an attachment")),
        }
        Ok(frame)
    }
}

/// Names of the calls that this crate handles itself.
pub(super) mod own {
    /// Status exchange: request and response are both a [`StatusReport`](super::StatusReport).
    pub(crate) const REPORT: &str = "report";
    /// Raft RPC, encoded by `muster_raft`.
    pub(crate) const RAFT: &str = "raft";
    /// The response to an unknown call.
    pub(crate) const UNKNOWN: &str = "unknown";
    /// The response to a call that was not handled because too many others are in progress.
    pub(crate) const BUSY: &str = "busy";
    /// The response to a call whose handler failed.
    pub(crate) const FAILED: &str = "failed";
}

/// Status report of a member.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct StatusReport {
    /// Its `ip:port` in the member list.
    pub(super) address: String,
    /// Whether it is not serving: not yet, or because it has withdrawn.
    pub(super) starting: bool,
    /// Whether it has started, and is unfit.
    #[serde(default)]
    pub(super) withdrawn: bool,
    /// Its Raft group, once it has joined one.
    pub(super) group: Option<RaftGroupId>,
    /// The groups that recoveries have given up for that group.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) former_groups: Vec<FormerGroup>,
    /// The member itself and those it has reached.
    #[serde(rename = "sees")]
    pub(super) reached_members: BTreeSet<NodeId>,
    /// Index of the last applied log entry.
    pub(super) applied: Option<u64>,
    /// Displayed metadata, such as `version` and `raftPort`.
    pub(super) info: BTreeMap<String, serde_json::Value>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_calls_decode_but_unknown_frames_do_not() {
        let read = MemberFrame::decode;
        let newer = br#"{"call":{"call":7,"body":{"sing":{"song":[1,2]}}}}"#;
        assert!(
            matches!(read(newer), Ok(MemberFrame::Call { call: 7, body, trace: None }) if body.name == "sing")
        );
        let status = br#"{"call":{"call":8,"body":"status"}}"#;
        assert!(
            matches!(read(status), Ok(MemberFrame::Call { call: 8, body, .. }) if body.content.is_none())
        );
        for invalid in [&br#"{"sing":{"call":7}}"#[..], br#"{"answer":{"call":7,"body":7}}"#, b"{"] {
            assert!(read(invalid).is_err());
        }
    }

    #[test]
    fn attachment_round_trips_unencoded() {
        let call = |attachment| MemberFrame::Call {
            call: 7,
            body: CallBody { attachment, ..CallBody::new("raft", &"\0").unwrap() },
            trace: None,
        };
        let plain = call(Vec::new()).encode().unwrap();
        assert_eq!(plain, br#"{"call":{"call":7,"body":{"raft":"\u0000"}}}"#);
        let bytes: Vec<u8> = (0..=255).collect();
        let message = call(bytes.clone()).encode().unwrap();
        assert_eq!(message.len(), plain.len() + 1 + bytes.len());
        assert!(
            matches!(MemberFrame::decode(&message), Ok(MemberFrame::Call { body, .. }) if body.attachment == bytes)
        );
        assert!(MemberFrame::decode(b"\"alive\"\0more").is_err());
    }
}
