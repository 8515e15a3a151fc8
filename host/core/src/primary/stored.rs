//! The two forms in which a record is stored, and the conversions between them.

use super::v1::{self, PrimaryClaim};
use super::{ClaimWait, PrimaryOp, PrimaryRecord, RecordedServer, RoleReport};
use super::{ServerObservation, ServerRecord, Standing};
use crate::time::Millis;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The row of a service's record.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged, try_from = "Value")]
pub enum StoredRecord {
    /// One that follows the rules of [`v1`], until all members are upgraded.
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

    pub(crate) fn wait_of(&self, server: &str) -> Option<ClaimWait> {
        match self {
            Self::V1(record) => record.wait_of(server),
            Self::V2(record) => record.wait_of(server),
        }
    }

    /// Returns the record as it would be after `report`.
    pub(crate) fn after(&self, report: &RoleReport) -> PrimaryRecord {
        let mut next = self.clone();
        match &mut next {
            Self::V1(record) => record.report(&report.into(), Millis(0)),
            Self::V2(record) => record.report(report, Millis(0)),
        }
        next.into()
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

impl From<&RoleReport> for v1::RoleReport {
    fn from(report: &RoleReport) -> Self {
        let observation = report.observation.as_ref().map(|seen| v1::ServerObservation {
            role: seen.role,
            is_passing: seen.is_passing,
            is_stale: seen.is_stale,
            is_enabled: !report.is_disabled,
        });
        let RoleReport { revision, has_waited, is_unchecked, .. } = *report;
        Self { server: report.server.clone(), revision, observation, has_waited, is_unchecked }
    }
}

impl From<PrimaryOp> for v1::PrimaryOp {
    fn from(op: PrimaryOp) -> Self {
        match op {
            PrimaryOp::Reconcile { passing } => Self::Start { passing },
            PrimaryOp::Report(reports) => Self::Report(reports.iter().map(Into::into).collect()),
            PrimaryOp::Choose(server) => Self::Choose(server),
        }
    }
}
