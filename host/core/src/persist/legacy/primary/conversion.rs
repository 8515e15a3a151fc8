//! Reads a record of either form, and converts the older one.

use super::server::{self, PrimaryClaim};
use crate::persist::StoredRecord;
use crate::primary::{PrimaryRecord, RecordedServer, ServerObservation, ServerRecord, Standing};
use serde_json::Value;

impl TryFrom<Value> for StoredRecord {
    type Error = serde_json::Error;

    fn try_from(value: Value) -> Result<Self, Self::Error> {
        if value.get("is_dormant").is_some() {
            serde_json::from_value(value).map(Self::V2)
        } else {
            serde_json::from_value(value).map(Self::V1)
        }
    }
}

impl StoredRecord {
    /// Returns the recorded server.
    pub const fn primary(&self) -> Option<&RecordedServer> {
        match self {
            Self::V1(record) => record.primary(),
            Self::V2(record) => record.primary(),
        }
    }
}

impl From<StoredRecord> for PrimaryRecord {
    fn from(stored: StoredRecord) -> Self {
        let old = match stored {
            StoredRecord::V1(old) => old,
            StoredRecord::V2(record) => return record,
        };
        let servers = old.servers().iter().map(|(server, known)| {
            let standing = match known.claim {
                _ if old.primary().is_some_and(|primary| primary.server == *server) => Standing::Recorded,
                PrimaryClaim::Replica => Standing::Replica,
                PrimaryClaim::Promoted => Standing::Promoted,
                PrimaryClaim::Inherited => Standing::Inherited,
                _ => Standing::Outsider,
            };
            let observation = known.observation.into();
            let converted =
                ServerRecord::with_revisions(standing, observation, known.revision, known.claim_revision);
            (server.clone(), converted)
        });
        Self::from_parts(old.primary().cloned(), servers.collect(), !old.restricts(), old.revision)
    }
}

impl From<server::ServerObservation> for ServerObservation {
    fn from(server::ServerObservation { role, is_passing, is_stale, .. }: server::ServerObservation) -> Self {
        Self { role, is_passing, is_stale, ..Self::default() }
    }
}
