//! Distro messages. Any of them may be lost, duplicated, delayed or reordered.
//!
//! An older release ignores an unknown field, but closes the connection on an unknown variant.

use super::ledger::Digest;
use super::owner::NodeId;
use super::record::{PublicationKey, PublicationRecord};
use super::version::Version;
use crate::base::ids::ServiceKey;
use crate::base::time::Millis;
use crate::model::instance::Instance;
use crate::verdicts::check_state::CheckUpdate;
use arcstr::ArcStr;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// Maximum number of records in a message.
pub const MAX_RECORDS: usize = 512;
/// Maximum number of instances in a message. A publication with more is sent alone.
pub const MAX_INSTANCES: usize = 2_048;
/// Maximum number of keys in a message.
pub const MAX_KEYS: usize = 4_096;

/// Asks whether any member receives heartbeats from these clients.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct LivenessInquiry {
    /// The originating member, which is not the sender if the inquiry was relayed.
    #[serde(rename = "asker")]
    pub originator: NodeId,
    /// Each publication with the time since its last heartbeat known to the originator.
    pub silent: Vec<(PublicationKey, Millis)>,
}

/// Registration state of the provider behind an instance that is imported from another registry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ProviderLocation {
    /// With the other registry.
    Remote,
    /// Here. The imported instance is a leftover, and is hidden.
    Moved,
    /// With both. The imported instance shows when the registration here ends.
    Shared,
    /// With neither: its connection has ended, and it may be on its way to the other registry.
    Departed,
    /// With neither: it has left the other registry, and may be restarting.
    /// The imported instance is hidden, and only kept for its operators' values.
    Expired,
}

/// An imported instance, as one member passes it to another.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ImportedRecord {
    /// The instance.
    pub instance: Arc<Instance>,
    /// Time until it expires.
    pub remaining: Millis,
    /// Registration state of its provider.
    #[serde(rename = "standing")]
    pub location: ProviderLocation,
    /// Whether the other registry no longer lists it.
    #[serde(default)]
    pub is_omitted: bool,
    /// For how long the last change of its weight or flag counts as recent: from its omission, or
    /// else from now.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recent_for: Option<Millis>,
    /// The name of the other registry.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<ArcStr>,
    /// Time since the other registry last listed it.
    #[serde(default)]
    pub age: Millis,
}

/// The imported instances of a service.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ImportedService {
    /// The service.
    pub service: ServiceKey,
    /// All its imported instances.
    #[serde(rename = "seeds")]
    pub imported: Vec<ImportedRecord>,
    /// The remaining time and the grace period of a two-way link.
    pub link: Option<(Millis, Millis)>,
}

/// A page of all imported instances, in the order of their services.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ImportedPage {
    /// At least one service.
    pub services: Vec<ImportedService>,
    /// Whether further services follow.
    pub has_more: bool,
}

/// The position of a last-known instance: its service, and its IP address, port and service cluster.
pub type LastKnownKey = (ServiceKey, (ArcStr, u16, ArcStr));

/// Requests a page of the last-known instances that a member has saved.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct LastKnownRequest {
    /// The last key received.
    pub after: Option<LastKnownKey>,
    /// The age of what the sender already has. Older instances are not sent.
    pub max_age: Millis,
}

/// A page of the last-known instances that a member has saved.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct LastKnownPage {
    /// The key from the request.
    pub after: Option<LastKnownKey>,
    /// Whether the sender has yet to restore them, so that the request must be repeated.
    pub is_pending: bool,
    /// The next instances, by service.
    pub lists: Vec<(ServiceKey, Vec<Arc<Instance>>)>,
    /// The key to continue after, or `None` at the end.
    pub next: Option<LastKnownKey>,
    /// The time since they were saved.
    pub age: Millis,
    /// For how long the sender still lists them.
    pub remaining: Millis,
}

/// A page of all data, in an order that the sender chooses.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct LoadPage {
    /// The key from the request.
    pub after: Option<PublicationKey>,
    /// The next records.
    pub records: Vec<PublicationRecord>,
    /// The key to continue after, or `None` at the end.
    pub next: Option<PublicationKey>,
    /// Whether the sender itself has all data.
    pub complete: bool,
    /// Whether the providers have had time to return since the sender's start.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_settled: bool,
    /// The time since the sender had all data, if it may have missed writes since.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub behind: Option<Millis>,
    /// The imported instances, which follow the last record.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(rename = "seeds")]
    pub imported: Option<ImportedPage>,
    /// Whether the next page follows without a request.
    #[serde(default)]
    pub is_followed: bool,
    /// Whether the sender has last-known instances, or may still restore some.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub offers_last_known: bool,
    /// The response to a [`LastKnownRequest`]. The other fields are unused then.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_known: Option<Box<LastKnownPage>>,
}

/// A message between two members.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DistroMessage {
    /// Latest versions of publications, acknowledged with [`DistroMessage::Ack`].
    Sync {
        /// Echoed in the acknowledgement.
        seq: u64,
        /// The records, unordered.
        records: Vec<PublicationRecord>,
    },
    /// The records of a sync were merged.
    Ack {
        /// Sequence number of the sync.
        seq: u64,
    },
    /// The sender's digests. The receiver responds only if its own differ.
    Verify {
        /// Digests for the sender itself and for the writers that it cannot reach.
        writers: Vec<(NodeId, Digest)>,
        /// See [`DistroMessage::running_time`].
        #[serde(default)]
        running_time: Option<Millis>,
    },
    /// Response to `Verify`: the digest for `writer` differs.
    Differ {
        /// The writer.
        writer: NodeId,
        /// Hash of each bucket.
        buckets: Vec<u64>,
    },
    /// The sender's versions for `writer` in `buckets`.
    Versions {
        /// The writer.
        writer: NodeId,
        /// Bucket numbers, sorted.
        buckets: Vec<u8>,
        /// All live publications in them.
        known: Vec<(PublicationKey, Version)>,
        /// See [`DistroMessage::running_time`].
        #[serde(default)]
        running_time: Option<Millis>,
    },
    /// Requests records.
    Want {
        /// Their keys.
        keys: Vec<PublicationKey>,
        /// See [`DistroMessage::running_time`].
        #[serde(default)]
        running_time: Option<Millis>,
    },
    /// Forwards heartbeats to the member that owns their clients.
    Renew {
        /// Each publication with the age of its last heartbeat.
        #[serde(rename = "heard")]
        heartbeats: Vec<(PublicationKey, Millis)>,
        /// Clients that a member is about to expire. The receiver responds with a renewal for those that are
        /// alive.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        inquiry: Option<LivenessInquiry>,
        /// The member to forward this to, if it responds to a relayed inquiry.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        relay_to: Option<NodeId>,
    },
    /// Requests a page of all data, for the initial load.
    Load {
        /// The last key received.
        after: Option<PublicationKey>,
        /// The last service whose imported instances were received. All records have been received then.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[serde(rename = "seeds_after")]
        imported_after: Option<ServiceKey>,
        /// Number of further pages to send without a request. Older members send none.
        #[serde(default)]
        read_ahead: u8,
        /// Requests last-known instances instead, from a member that has offered them.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        last_known: Option<LastKnownRequest>,
    },
    /// Response to `Load`.
    Page(LoadPage),
    /// Results of probes, for the member that holds the instances' connections. Not sent to older members.
    Findings {
        /// At most [`MAX_RECORDS`].
        updates: Vec<CheckUpdate>,
        /// Whether the receiver is to pass them on, because the sender cannot reach that member.
        relay: bool,
    },
}

impl DistroMessage {
    /// Returns a request for records and imported instances.
    pub fn load(after: Option<PublicationKey>, imported_after: Option<ServiceKey>, read_ahead: u8) -> Self {
        Self::Load { after, imported_after, read_ahead, last_known: None }
    }

    /// Returns the sender's clock, which excludes its pauses. The messages of anti-entropy have it, so that
    /// the receiver learns of its own absence before it responds with records. Older members omit it.
    pub fn running_time(&self) -> Option<Millis> {
        match self {
            Self::Verify { running_time, .. }
            | Self::Versions { running_time, .. }
            | Self::Want { running_time, .. } => *running_time,
            _ => None,
        }
    }

    /// Returns a plain renewal.
    pub fn renew(heartbeats: Vec<(PublicationKey, Millis)>) -> Self {
        Self::Renew { heartbeats, inquiry: None, relay_to: None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_keep_the_format_of_older_releases() {
        let older = r#"{"page":{"after":null,"records":[],"next":null,"complete":true}}"#;
        let page: DistroMessage = serde_json::from_str(older).unwrap();
        assert!(matches!(page, DistroMessage::Page(LoadPage { complete: true, behind: None, .. })));
        assert_eq!(serde_json::to_string(&page).unwrap().replace(r#","is_followed":false"#, ""), older);
    }
}
