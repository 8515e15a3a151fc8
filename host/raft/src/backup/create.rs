//! Takes a backup of a store that is in use.

use super::{BackupHeader, BackupWriter};
use crate::error::ProposeError;
use crate::storage::chunked_content::for_each_joined;
use crate::storage::db::{ReadView, blocking, get_applied};
use crate::store::Store;
use futures_util::future::BoxFuture;
use std::io::{self, Write};
use std::time::Duration;

/// The time for which a backup waits for a leader: longer than an election takes.
const LEADER_WAIT_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// Error taking a backup.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// The read barrier failed.
    #[error("cannot confirm that this node has all acknowledged writes: {0}")]
    Barrier(#[from] ProposeError),
    /// The storage failed.
    #[error("{message}")]
    Storage {
        /// File and cause.
        message: String,
    },
    /// Writing the backup failed.
    #[error("cannot write: {0}")]
    Write(#[from] io::Error),
}

/// A point-in-time view of all rows. Deleted rows keep their disk space until it is dropped.
#[derive(Debug)]
pub struct BackupView {
    view: ReadView,
    header: BackupHeader,
}

impl Store {
    /// Returns a view with every write acknowledged on any node before this call. `created_at` is in Unix
    /// milliseconds.
    ///
    /// # Errors
    /// Returns [`BackupError::Barrier`] without a quorum within 10 s, or [`BackupError::Storage`].
    pub fn backup_view(&self, created_at: u64) -> BoxFuture<'_, Result<BackupView, BackupError>> {
        Box::pin(async move {
            let deadline = tokio::time::Instant::now() + LEADER_WAIT_TIMEOUT;
            while let Err(error) = self.read_barrier().await {
                let is_transient = matches!(error, ProposeError::NoLeader | ProposeError::Timeout { .. });
                if !is_transient || tokio::time::Instant::now() > deadline {
                    return Err(error.into());
                }
                tokio::time::sleep(RETRY_DELAY).await;
            }
            let group = self.group().map(|group| group.to_string());
            let version = env!("CARGO_PKG_VERSION").to_owned();
            let node = self.node_id();
            let opened = blocking(&self.0.context.db, move |db| {
                let view = db.view()?;
                let index = view.read(get_applied)?.last.map(|last| last.index);
                Ok(BackupView { view, header: BackupHeader { version, created_at, node, group, index } })
            });
            opened.await.map_err(|error| BackupError::Storage { message: error.to_string() })
        })
    }
}

impl BackupView {
    /// Returns the header for a backup of this view.
    pub fn header(&self) -> &BackupHeader {
        &self.header
    }

    /// Writes all rows. Blocks on the disk and on `writer`.
    ///
    /// # Errors
    /// Fails if reading or writing fails, or the store was closed.
    pub fn write<W: Write>(&self, writer: &mut BackupWriter<W>) -> Result<(), BackupError> {
        let written = self.view.read(|txn| for_each_joined(txn, |row| writer.row(row)));
        let written = written.map_err(|error| BackupError::Storage { message: error.to_string() })?;
        written.map_err(BackupError::Write)
    }
}
