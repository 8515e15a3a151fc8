//! Takes a backup of a store that is in use.

use super::{Head, Writer};
use crate::error::ProposeError;
use crate::schema::records::AppliedRecord;
use crate::schema::tables::meta;
use crate::storage::chunked_content::each_joined;
use crate::storage::db::{View, blocking, get_meta};
use crate::store::Store;
use futures_util::future::BoxFuture;
use std::io::{self, Write};
use std::time::Duration;

/// How long a backup waits for a leader: longer than an election takes.
const LEADER_MOST: Duration = Duration::from_secs(10);
const RETRY: Duration = Duration::from_millis(100);

/// Error taking a backup.
#[derive(Debug, thiserror::Error)]
pub enum BackUpError {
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
pub struct Moment {
    view: View,
    head: Head,
}

impl Store {
    /// Returns a view with every write acknowledged on any node before this call. `created_at` is in Unix
    /// milliseconds.
    ///
    /// # Errors
    /// Returns [`BackUpError::Barrier`] without a quorum within 10 s, or [`BackUpError::Storage`].
    pub fn hold(&self, taken: u64) -> BoxFuture<'_, Result<Moment, BackUpError>> {
        Box::pin(async move {
            let patience = tokio::time::Instant::now() + LEADER_MOST;
            while let Err(error) = self.read_barrier().await {
                let may_pass = matches!(error, ProposeError::NoLeader | ProposeError::Timeout { .. });
                if !may_pass || tokio::time::Instant::now() > patience {
                    return Err(error.into());
                }
                tokio::time::sleep(RETRY).await;
            }
            let group = self.group().map(|group| group.to_string());
            let version = env!("CARGO_PKG_VERSION").to_owned();
            let node = self.node_id();
            let held = blocking(&self.0.parts.db, move |db| {
                let view = db.view()?;
                let applied: AppliedRecord =
                    view.read(|txn| Ok(get_meta(txn, meta::APPLIED)?.unwrap_or_default()))?;
                let index = applied.last.map(|last| last.index);
                Ok(Moment { view, head: Head { version, taken, node, group, index } })
            });
            held.await.map_err(|error| BackUpError::Storage { message: error.to_string() })
        })
    }
}

impl Moment {
    /// Returns the header for a backup of this view.
    pub fn head(&self) -> &Head {
        &self.head
    }

    /// Writes all rows. Blocks on the disk and on `writer`.
    ///
    /// # Errors
    /// Fails if reading or writing fails, or the store was closed.
    pub fn write<W: Write>(&self, writer: &mut Writer<W>) -> Result<(), BackUpError> {
        let written = self.view.read(|txn| each_joined(txn, |row| writer.row(row)));
        let written = written.map_err(|error| BackUpError::Storage { message: error.to_string() })?;
        written.map_err(BackUpError::Write)
    }
}
