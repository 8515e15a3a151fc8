//! Streams the rows of a newly opened store.

use crate::error::{OpenError, catch_corruption};
use crate::state::change_feed::ChangeFeed;
use crate::storage::db::{Db, DbError};
use muster_core::persist::RowChange;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

const READ_AHEAD_BATCHES: usize = 4;

/// The naming rows at the time the store was opened, as insertions. Streamed in batches, so that they are
/// never in memory twice.
pub struct InitialRows {
    batches: mpsc::Receiver<Vec<RowChange>>,
    /// `None` once its result has been returned.
    reader: Option<JoinHandle<Result<(), OpenError>>>,
}

impl InitialRows {
    pub(crate) fn read(db: &Arc<Db>, feed: &ChangeFeed) -> Result<Self, DbError> {
        let view = db.view()?;
        let feed = feed.clone();
        Ok(Self::from_reader(db.path().to_owned(), move |send_batch| {
            Ok(view.read(|txn| feed.read_naming_rows(txn, send_batch))?)
        }))
    }

    /// `read` sends batches until the callback returns false.
    fn from_reader(
        path: PathBuf,
        read: impl FnOnce(&mut dyn FnMut(Vec<RowChange>) -> bool) -> Result<(), OpenError> + Send + 'static,
    ) -> Self {
        let (sender, batches) = mpsc::channel(READ_AHEAD_BATCHES);
        let reader = tokio::task::spawn_blocking(move || {
            // A panic must not look like the end of the rows, or instances would be lost.
            catch_corruption(&path, || read(&mut |batch| sender.blocking_send(batch).is_ok()))
        });
        Self { batches, reader: Some(reader) }
    }

    /// Returns the next batch, or `None` after the last.
    ///
    /// # Errors
    /// Returns [`OpenError`] if a row cannot be read. The store is unusable then.
    pub async fn next(&mut self) -> Result<Option<Vec<RowChange>>, OpenError> {
        if let Some(batch) = self.batches.recv().await {
            return Ok(Some(batch));
        }
        let Some(reader) = self.reader.take() else { return Ok(None) };
        let result = reader.await.map_err(|error| OpenError::Storage { message: error.to_string() })?;
        result.map(|()| None)
    }

    /// Returns all remaining rows.
    ///
    /// # Errors
    /// See [`InitialRows::next`].
    pub async fn all(mut self) -> Result<Vec<RowChange>, OpenError> {
        let mut all = Vec::new();
        while let Some(batch) = self.next().await? {
            all.extend(batch);
        }
        Ok(all)
    }
}

impl fmt::Debug for InitialRows {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("InitialRows").finish_non_exhaustive()
    }
}

impl From<Vec<RowChange>> for InitialRows {
    fn from(rows: Vec<RowChange>) -> Self {
        let (sender, batches) = mpsc::channel(1);
        // The channel has capacity for one.
        let _ = sender.try_send(rows);
        Self { batches, reader: None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use muster_core::persist::RowKey;

    #[tokio::test]
    async fn reader_panic_is_an_error() {
        let batch = || vec![RowChange { key: RowKey::Labels, row: None }];
        let mut rows = InitialRows::from_reader("muster.redb".into(), move |send_batch| {
            send_batch(batch());
            std::panic::resume_unwind(Box::new("a page is not what it says"))
        });
        assert_eq!(rows.next().await.unwrap(), Some(batch()));
        let error = rows.next().await.unwrap_err();
        assert!(
            matches!(&error, OpenError::Corrupt { reason, .. } if reason == "a page is not what it says"),
            "{error}"
        );

        let rows = InitialRows::from_reader("muster.redb".into(), move |send_batch| {
            (0..10).for_each(|_| assert!(send_batch(batch())));
            Ok(())
        });
        assert_eq!(rows.all().await.unwrap().len(), 10);
    }
}
