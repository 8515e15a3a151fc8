//! The two forms in which a record is stored, and the conversion of the older one.

use super::v1::{self, PrimaryClaim};
use super::{PrimaryRecord, RecordedServer, ServerObservation, ServerRecord, Standing};
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The row of a service's record.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged, try_from = "Value")]
pub enum StoredRecord {
    /// One that follows the rules of [`v1`]. The first new command converts it.
    V1(v1::PrimaryRecord),
    /// One that follows the replication.
    V2(PrimaryRecord),
}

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

    /// Returns what a restore keeps. There may have been failovers since the backup, so no server is
    /// recorded, and none counts as having had writers.
    pub fn restored(&self) -> Self {
        let PrimaryRecord { is_dormant, revision, .. } = self.clone().into();
        Self::V2(PrimaryRecord { is_dormant, revision, ..PrimaryRecord::default() })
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
                PrimaryClaim::Replica => Standing::Follower,
                PrimaryClaim::Promoted => Standing::Promoted,
                PrimaryClaim::Inherited => Standing::Inherited,
                _ => Standing::Outsider,
            };
            let converted = ServerRecord {
                is_reader: standing == Standing::Follower,
                standing_revision: known.claim_revision,
                ..ServerRecord::new(standing, known.observation.into(), known.revision)
            };
            (server.clone(), converted)
        });
        Self {
            primary: old.primary().cloned(),
            servers: servers.collect(),
            is_dormant: !old.restricts(),
            revision: old.revision,
            ..Self::default()
        }
    }
}

impl From<v1::ServerObservation> for ServerObservation {
    fn from(v1::ServerObservation { role, is_passing, is_stale, .. }: v1::ServerObservation) -> Self {
        Self { role, is_passing, is_stale, ..Self::default() }
    }
}
