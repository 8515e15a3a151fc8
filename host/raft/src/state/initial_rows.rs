//! Streams the rows of a newly opened store.

use crate::error::{OpenError, guarded};
use crate::state::change_feed::Feed;
use crate::storage::db::{Db, DbError};
use muster_core::persist::Change;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

const AHEAD: usize = 4;

/// The naming rows at the time the store was opened, as insertions. Streamed in batches, so that they are
/// never in memory twice.
pub struct InitialRows {
    portions: mpsc::Receiver<Vec<Change>>,
    /// `None` once its result has been returned.
    reader: Option<JoinHandle<Result<(), OpenError>>>,
}

impl InitialRows {
    pub(crate) fn read(db: &Arc<Db>, feed: &Feed) -> Result<Self, DbError> {
        let (view, feed) = (db.view()?, feed.clone());
        Ok(Self::from_reader(db.path().to_owned(), move |hand_over| {
            Ok(view.read(|txn| feed.heard(txn, hand_over))?)
        }))
    }

    /// `read` sends batches until the callback returns false.
    fn from_reader(
        path: PathBuf,
        read: impl FnOnce(&mut dyn FnMut(Vec<Change>) -> bool) -> Result<(), OpenError> + Send + 'static,
    ) -> Self {
        let (sender, portions) = mpsc::channel(AHEAD);
        let reader = tokio::task::spawn_blocking(move || {
            // A panic must not look like the end of the rows, or instances would be lost.
            guarded(&path, || read(&mut |portion| sender.blocking_send(portion).is_ok()))
        });
        Self { portions, reader: Some(reader) }
    }

    /// Returns the next batch, or `None` after the last.
    ///
    /// # Errors
    /// Returns [`OpenError`] if a row cannot be read. The store is unusable then.
    pub async fn next(&mut self) -> Result<Option<Vec<Change>>, OpenError> {
        if let Some(portion) = self.portions.recv().await {
            return Ok(Some(portion));
        }
        let Some(reader) = self.reader.take() else { return Ok(None) };
        let ended = reader.await.map_err(|error| OpenError::Storage { message: error.to_string() })?;
        ended.map(|()| None)
    }

    /// Returns all remaining rows.
    ///
    /// # Errors
    /// See [`InitialRows::next`].
    pub async fn all(mut self) -> Result<Vec<Change>, OpenError> {
        let mut all = Vec::new();
        while let Some(portion) = self.next().await? {
            all.extend(portion);
        }
        Ok(all)
    }
}

impl fmt::Debug for InitialRows {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("InitialRows").finish_non_exhaustive()
    }
}

impl From<Vec<Change>> for InitialRows {
    fn from(rows: Vec<Change>) -> Self {
        let (sender, portions) = mpsc::channel(1);
        // The channel has capacity for one.
        let _ = sender.try_send(rows);
        Self { portions, reader: None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use muster_core::persist::RowKey;

    #[tokio::test]
    async fn a_reader_that_breaks_off_is_not_the_end() {
        let portion = || vec![Change { key: RowKey::Labels, row: None }];
        let mut rows = InitialRows::from_reader("muster.redb".into(), move |hand_over| {
            hand_over(portion());
            std::panic::resume_unwind(Box::new("a page is not what it says"))
        });
        assert_eq!(rows.next().await.unwrap(), Some(portion()));
        let error = rows.next().await.unwrap_err();
        assert!(
            matches!(&error, OpenError::Corrupt { reason, .. } if reason == "a page is not what it says"),
            "{error}"
        );

        let rows = InitialRows::from_reader("muster.redb".into(), move |hand_over| {
            (0..10).for_each(|_| assert!(hand_over(portion())));
            Ok(())
        });
        assert_eq!(rows.all().await.unwrap().len(), 10);
    }
}
