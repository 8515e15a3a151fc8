//! What travels in a session.

use super::subject::Body;
use muster_core::cluster::{Message, NodeId};
use muster_raft::{Group, Refusal};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::CStr;

/// One message between two members.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Frame {
    /// nothing: the connection is alive
    Alive,
    /// the receiver is not taken for the member that it claims to be; the connection ends
    Refused(Refusal),
    /// ephemeral data
    Distro(Box<Message>),
    /// something that is answered
    Call {
        /// given back in the answer
        call: u64,
        /// what is asked
        body: Body,
    },
    /// the answer
    Answer {
        /// of the call
        call: u64,
        /// what is answered
        body: Body,
    },
}

impl Frame {
    /// Returns the message: JSON, and for a call with an attachment a zero byte and the attachment. JSON has no zero bytes.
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
            (_, Some(_)) => return Err(serde::de::Error::custom("only a call has an attachment")),
        }
        Ok(frame)
    }
}

/// What this crate asks and answers itself.
pub(super) mod own {
    /// how a member is doing: a [`Report`](super::Report), answered in kind
    pub(crate) const REPORT: &str = "report";
    /// durable data, as `muster_raft` writes them
    pub(crate) const RAFT: &str = "raft";
    /// the answer of a member that does not know what it was asked
    pub(crate) const UNKNOWN: &str = "unknown";
}

/// How a member is doing.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Report {
    /// `ip:port`, by which it is in the member list
    pub(super) address: String,
    /// whether it does not serve yet
    pub(super) starting: bool,
    /// the Raft group it belongs to, once it does
    pub(super) group: Option<Group>,
    /// itself and the others that it has reached
    pub(super) sees: BTreeSet<NodeId>,
    /// the last log entry in its rows; none from a release that does not say
    #[serde(default)]
    pub(super) applied: Option<u64>,
    /// what is shown of it: `version`, `raftPort` …
    pub(super) info: BTreeMap<String, serde_json::Value>,
    /// whether it answers calls that it does not know; a release that does not ends the connection over one
    #[serde(default)]
    pub(super) answers_any: bool,
    /// whether it reads calls with an attachment; a release that does not ends the connection over one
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
