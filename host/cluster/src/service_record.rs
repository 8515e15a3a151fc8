//! The file in which a sole voter remembers whether it has served or yielded.
//!
//! It is apart from the data file, so that an operator can delete it.

use muster_base::atomic_file::{self, Fsync, PRIVATE};
use muster_core::cluster::sole_voter::ServiceRecord;
use muster_raft::{RaftGroupId, Store};
use serde::{Deserialize, Serialize};
use std::io;
use std::path::PathBuf;
use tokio::task::spawn_blocking;

/// The location of a node's [`ServiceRecord`].
#[derive(Clone, Debug)]
pub struct ServiceRecordFile(pub PathBuf);

#[derive(Serialize, Deserialize)]
struct StoredRecord {
    /// A restore or recovery starts a new group, to which the record does not apply.
    group: Option<RaftGroupId>,
    record: ServiceRecord,
}

impl ServiceRecordFile {
    /// Its name in the data directory.
    pub const NAME: &str = "sole-voter.json";

    pub(super) fn read(&self, group: Option<RaftGroupId>) -> io::Result<ServiceRecord> {
        let stored: StoredRecord = match std::fs::read(&self.0) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(ServiceRecord::default()),
            content => serde_json::from_slice(&content?)?,
        };
        Ok(if stored.group == group { stored.record } else { ServiceRecord::default() })
    }

    pub(super) async fn write(&self, group: Option<RaftGroupId>, record: ServiceRecord) -> io::Result<()> {
        let content = serde_json::to_vec(&StoredRecord { group, record })?;
        let path = self.0.clone();
        spawn_blocking(move || atomic_file::write(&path, &content, PRIVATE, Fsync::FileAndDirectory)).await?
    }

    /// Resets the record of a node that runs standalone, so that it can grow into a cluster later.
    pub async fn reset(&self, store: &Store) {
        let reset = if store.is_founder() {
            std::fs::remove_file(&self.0)
        } else {
            self.write(store.group(), ServiceRecord::standalone()).await
        };
        if let Err(error) = reset
            && error.kind() != io::ErrorKind::NotFound
        {
            tracing::warn!(%error, path = %self.0.display(), "failed to reset an outdated file");
        }
    }
}
