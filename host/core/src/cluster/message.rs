//! What nodes tell each other about ephemeral data. Any of them may be lost, doubled, late or out of order.
//!
//! An older release ignores a field that it does not know, but closes the connection over an unknown variant.

use super::ledger::Digest;
use super::owner::NodeId;
use super::record::{Key, Record};
use super::version::Version;
use crate::time::Millis;
use serde::{Deserialize, Serialize};

/// Most records of one message.
pub const MOST_RECORDS: usize = 512;
/// Most instances in the records of one message; a publication with more travels alone.
pub const MOST_INSTANCES: usize = 2_048;
/// Most keys of one message.
pub const MOST_KEYS: usize = 4_096;

/// Asks whether any member hears these clients.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Inquiry {
    /// the member that asks; not the sender if the inquiry was relayed
    pub asker: NodeId,
    /// each publication with how long it has been silent, as far as the asker knows
    pub silent: Vec<(Key, Millis)>,
}

/// One message between two nodes.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Message {
    /// newest versions of publications; answered with [`Message::Ack`]
    Sync {
        /// given back in the answer
        seq: u64,
        /// in no particular order
        records: Vec<Record>,
    },
    /// the records of `seq` were merged
    Ack {
        /// of the sync
        seq: u64,
    },
    /// what the sender holds, by who wrote it; answered only where the receiver holds something else
    Verify {
        /// the sender itself, and those it cannot reach
        writers: Vec<(NodeId, Digest)>,
    },
    /// the receiver of a verify holds other records of `writer`
    Differ {
        /// whose
        writer: NodeId,
        /// a digest of each bucket
        buckets: Vec<u64>,
    },
    /// all that the sender holds of `writer` in `buckets`
    Versions {
        /// whose
        writer: NodeId,
        /// which; sorted
        buckets: Vec<u8>,
        /// all of them, tombstones apart
        known: Vec<(Key, Version)>,
    },
    /// send these
    Want {
        /// which
        keys: Vec<Key>,
    },
    /// clients that the sender hears and the receiver judges
    Renew {
        /// each with how long ago it was last heard
        heard: Vec<(Key, Millis)>,
        /// clients that a member is about to declare silent; answered with a renewal of those that the receiver hears
        #[serde(default, skip_serializing_if = "Option::is_none")]
        inquiry: Option<Inquiry>,
        /// the member that `heard` is meant for, if it answers an inquiry that the receiver relayed
        #[serde(default, skip_serializing_if = "Option::is_none")]
        relay_to: Option<NodeId>,
    },
    /// a node without data asks for all of it
    Load {
        /// the last key it has got
        after: Option<Key>,
    },
    /// a part of all data, in the order of keys
    Page {
        /// the key it was asked with
        after: Option<Key>,
        /// the next records; none when there are no more
        records: Vec<Record>,
        /// the key to go on from; none at the end
        next: Option<Key>,
        /// whether the sender itself has all data
        complete: bool,
    },
}

impl Message {
    /// Returns a plain renewal.
    pub fn renew(heard: Vec<(Key, Millis)>) -> Self {
        Self::Renew { heard, inquiry: None, relay_to: None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::{ClientId, ServiceKey};

    /// As releases without inquiries declare it.
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    #[serde(rename_all = "kebab-case")]
    enum OlderMessage {
        Renew { heard: Vec<(Key, Millis)> },
    }

    #[test]
    fn renewals_are_compatible_with_releases_without_inquiries() {
        let key = Key::new(&ClientId::address("127.0.0.1", 80, true), &ServiceKey::new("", "", "orders"));
        let heard = vec![(key, Millis(7))];
        let older = serde_json::to_string(&OlderMessage::Renew { heard: heard.clone() }).unwrap();
        assert_eq!(serde_json::from_str::<Message>(&older).unwrap(), Message::renew(heard.clone()));
        assert_eq!(serde_json::to_string(&Message::renew(heard.clone())).unwrap(), older);

        let inquiry = Some(Inquiry { asker: NodeId(1), silent: heard });
        let newer = Message::Renew { heard: Vec::new(), inquiry, relay_to: Some(NodeId(2)) };
        let read: OlderMessage = serde_json::from_str(&serde_json::to_string(&newer).unwrap()).unwrap();
        assert_eq!(read, OlderMessage::Renew { heard: Vec::new() });
    }
}
