//! Frames exchanged between members.

use super::subject::Body;
use muster_core::cluster::{Message, NodeId};
use muster_raft::{Group, Refusal};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::CStr;

/// A message between two members.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Frame {
    /// Sent on an idle connection.
    Alive,
    /// The sender rejects the receiver's identity claim and closes the connection.
    Refused(Refusal),
    /// Replication of ephemeral data.
    Distro(Box<Message>),
    /// A request.
    Call {
        /// Request id, echoed in the response.
        call: u64,
        body: Body,
    },
    /// The response to a call.
    Answer {
        /// Id of the request.
        call: u64,
        body: Body,
    },
}

impl Frame {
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

    /// The inverse of [`Frame::encode`].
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
}

/// Status report of a member.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Report {
    /// Its `ip:port` in the member list.
    pub(super) address: String,
    /// Whether it is not serving yet.
    pub(super) starting: bool,
    /// Its Raft group, once it has joined one.
    pub(super) group: Option<Group>,
    /// The member itself and those it has reached.
    pub(super) sees: BTreeSet<NodeId>,
    /// Index of the last applied log entry. `None` from older releases.
    #[serde(default)]
    pub(super) applied: Option<u64>,
    /// Displayed metadata, such as `version` and `raftPort`.
    pub(super) info: BTreeMap<String, serde_json::Value>,
    /// Whether it responds to unknown calls. Older releases close the connection instead.
    #[serde(default)]
    pub(super) answers_any: bool,
    /// Whether it accepts calls with an attachment. Older releases close the connection instead.
    #[serde(default)]
    pub(super) takes_attachments: bool,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_call_of_a_newer_release_is_read_and_anything_else_unknown_is_an_error() {
        let read = Frame::decode;
        let newer = br#"{"call":{"call":7,"body":{"sing":{"song":[1,2]}}}}"#;
        assert!(matches!(read(newer), Ok(Frame::Call { call: 7, body }) if body.name == "sing"));
        let status = br#"{"call":{"call":8,"body":"status"}}"#;
        assert!(matches!(read(status), Ok(Frame::Call { call: 8, body }) if body.content.is_none()));
        for wrong in [&br#"{"sing":{"call":7}}"#[..], br#"{"answer":{"call":7,"body":7}}"#, b"{"] {
            assert!(read(wrong).is_err());
        }
    }

    #[test]
    fn an_attachment_travels_as_it_is() {
        let call = |attachment| Frame::Call {
            call: 7,
            body: Body { attachment, ..Body::new("raft", &"\0").unwrap() },
        };
        let plain = call(Vec::new()).encode().unwrap();
        assert_eq!(plain, br#"{"call":{"call":7,"body":{"raft":"\u0000"}}}"#, "as older releases read it");
        let bytes: Vec<u8> = (0..=255).collect();
        let message = call(bytes.clone()).encode().unwrap();
        assert_eq!(message.len(), plain.len() + 1 + bytes.len());
        assert!(matches!(Frame::decode(&message), Ok(Frame::Call { body, .. }) if body.attachment == bytes));
        assert!(Frame::decode(b"\"alive\"\0more").is_err());
    }

    #[test]
    fn a_report_of_an_older_release_says_that_it_does_not_answer_any_call() {
        let older = r#"{"address":"127.0.0.1:1","starting":false,"group":null,"sees":[],"info":{}}"#;
        let report: Report = serde_json::from_str(older).unwrap();
        assert!(!report.answers_any && !report.takes_attachments);
    }
}
