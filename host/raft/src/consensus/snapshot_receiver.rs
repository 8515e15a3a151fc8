//! Collects the chunks of the leader's snapshot in a file, and has Raft install it.

use crate::consensus::network::{
    ChunkError, ChunkMeta, ChunkPosition, ChunkResponse, RemoteError, SnapshotChunk,
};
use crate::consensus::state_machine::Raft;
use crate::storage::db::{Db, DbError, blocking};
use crate::storage::db_error::io_error;
use crate::types::{Snapshot, SnapshotFile, SnapshotMeta};
use parking_lot::Mutex;
use std::os::unix::fs::FileExt;
use std::sync::Arc;

/// Holds the snapshot that is being received.
#[derive(Clone, Default)]
pub(crate) struct SnapshotReceiver(Arc<Mutex<Option<SnapshotFile>>>);

impl SnapshotReceiver {
    /// Stores `chunk`. After the last one, waits for the installation, which verifies the checksum.
    pub(crate) async fn receive(
        &self,
        raft: &Raft,
        db: &Arc<Db>,
        chunk: SnapshotChunk,
    ) -> Result<ChunkResponse, RemoteError> {
        let vote =
            raft.with_raft_state(|state| *state.vote_ref()).await.map_err(|_| RemoteError::stopped())?;
        if chunk.vote < vote {
            return Ok(ChunkResponse { vote });
        }
        let receiver = self.clone();
        let leader_vote = chunk.vote;
        let stored = blocking(db, move |db| receiver.store(db, chunk)).await.map_err(|error| {
            tracing::error!(%error, "failed to store the leader's snapshot");
            RemoteError::stopped()
        })?;
        let Some(snapshot) = stored.map_err(RemoteError::Chunk)? else { return Ok(ChunkResponse { vote }) };
        let installed = raft.install_full_snapshot(leader_vote, snapshot).await;
        installed.map(|response| ChunkResponse { vote: response.vote }).map_err(|_| RemoteError::stopped())
    }

    /// Returns the snapshot once it is complete.
    fn store(&self, db: &Db, chunk: SnapshotChunk) -> Result<Result<Option<Snapshot>, ChunkError>, DbError> {
        let SnapshotChunk { meta, offset, data, done, .. } = chunk;
        let ChunkMeta { last_log_id, last_membership, snapshot_id: id } = meta;
        let failed = |error| db.annotate(io_error(error));
        let mut incoming = self.0.lock();
        if offset == 0 {
            *incoming =
                Some(SnapshotFile { id: id.clone(), file: db.snapshot_files().receive().map_err(failed)? });
        }
        let Some(snapshot) = incoming.as_ref().filter(|snapshot| snapshot.id == id) else {
            let expect = ChunkPosition { id: id.clone(), offset: 0 };
            return Ok(Err(ChunkError::SnapshotMismatch { expect, got: ChunkPosition { id, offset } }));
        };
        snapshot.file.write_all_at(&data, offset).map_err(failed)?;
        let meta = SnapshotMeta { last_log_id, last_membership };
        Ok(Ok(incoming.take_if(|_| done).map(|snapshot| Snapshot { meta, snapshot })))
    }
}
