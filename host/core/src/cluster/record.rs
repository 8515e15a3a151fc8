//! The unit of replication: one client's publication in one service.

use super::owner::{hash, mix};
use super::version::Version;
use crate::base::ids::{ClientId, ServiceKey};
use crate::base::time::Millis;
use crate::model::instance::Instance;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// Identity of a publication.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct PublicationKey {
    /// The publishing client.
    pub client: ClientId,
    /// The service.
    pub service: ServiceKey,
}

impl PublicationKey {
    /// Creates the key of `client` in `service`.
    pub fn new(client: &ClientId, service: &ServiceKey) -> Self {
        Self { client: client.clone(), service: service.clone() }
    }

    /// Returns a hash that is identical on every node.
    pub fn hash(&self) -> u64 {
        let client = match &self.client {
            ClientId::Connection(id) => hash(id.as_bytes()),
            address @ ClientId::Address { .. } => hash(address.to_string().as_bytes()),
        };
        mix(self.service_hash() ^ client)
    }

    /// Returns a hash of the service that is identical on every node.
    pub(super) fn service_hash(&self) -> u64 {
        let parts = [self.service.namespace(), self.service.group(), self.service.name()];
        parts.iter().fold(0, |sum, part| mix(sum ^ hash(part.as_bytes())))
    }
}

/// One version of a publication.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct PublicationRecord {
    /// The publication.
    pub key: PublicationKey,
    /// When and by which node it was written.
    pub version: Version,
    /// The written state.
    pub state: PublicationState,
    /// Marks a removal as [`RemovalReason::Disconnected`]. Older members ignore this field.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub disconnected: bool,
    /// Marks a removal as [`RemovalReason::Deregistered`]. Older members ignore this field.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub deregistered: bool,
    /// For how much longer its holder retains it, if that member has lost its connection.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retained_for: Option<Millis>,
}

/// Whether a publication is live or removed.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum PublicationState {
    /// Live, with these instances.
    Live(Vec<Arc<Instance>>),
    /// Removed.
    #[serde(rename = "gone")]
    Removed(RemovalReason),
}

impl PublicationState {
    /// Returns why it was removed, or `None` if it is live.
    pub fn removal_reason(&self) -> Option<RemovalReason> {
        match self {
            Self::Live(_) => None,
            Self::Removed(reason) => Some(*reason),
        }
    }

    /// Returns its size in instances, at least 1.
    pub fn weight(&self) -> usize {
        match self {
            Self::Live(instances) => instances.len().max(1),
            Self::Removed(_) => 1,
        }
    }
}

/// Why a publication was removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum RemovalReason {
    /// The client deregistered it.
    Withdrawn,
    /// The client's connection ended.
    /// It is sent as `Withdrawn`, because older members reject unknown reasons.
    #[serde(rename(serialize = "withdrawn"), skip_deserializing)]
    Disconnected,
    /// One node saw its heartbeat time out. A node that still receives heartbeats may object.
    #[serde(rename = "silent")]
    Expired,
    /// A client deregistered its address over another connection. It is sent as `Expired`, because a node
    /// that still holds its own connection may object.
    #[serde(rename(serialize = "silent"), skip_deserializing)]
    Deregistered,
}

impl RemovalReason {
    /// Returns whether the publication has ended without a deregistration.
    pub const fn is_loss(self) -> bool {
        matches!(self, Self::Disconnected | Self::Expired)
    }
}

#[cfg(test)]
mod tests {
    use super::super::owner::NodeId;
    use super::*;

    #[test]
    fn record_round_trips() {
        let key = PublicationKey::new(
            &ClientId::address("10.0.0.5", 8080, true),
            &ServiceKey::new("", "", "orders"),
        );
        let version = Version::new(u64::MAX >> 1, NodeId(u64::MAX));
        for state in [
            PublicationState::Live(vec![Arc::new(Instance::new("10.0.0.5", 8080))]),
            PublicationState::Removed(RemovalReason::Expired),
        ] {
            let record = PublicationRecord {
                key: key.clone(),
                version,
                state,
                disconnected: false,
                deregistered: false,
                retained_for: None,
            };
            let text = serde_json::to_string(&record).unwrap();
            assert_eq!(serde_json::from_str::<PublicationRecord>(&text).unwrap(), record, "{text}");
        }
    }

    #[test]
    fn key_hash_depends_on_every_part() {
        let hash_of = |client: &str, namespace: &str, name: &str| {
            PublicationKey { client: client.parse().unwrap(), service: ServiceKey::new(namespace, "", name) }
                .hash()
        };
        let all = [
            hash_of("a:1#true", "", "s"),
            hash_of("a:1#true", "n", "s"),
            hash_of("a:2#true", "", "s"),
            hash_of("a:1#true", "", "t"),
        ];
        assert_eq!(std::collections::BTreeSet::from(all).len(), 4);
    }
}
