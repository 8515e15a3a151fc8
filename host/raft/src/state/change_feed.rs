//! Delivers rows and their changes to the rest of the node.

use crate::schema::tables::{ROWS, followed, instances, since_level_1};
use crate::storage::db::{Db, TxnError};
use crate::storage::rows::change_of;
use muster_core::persist::{Change, Family, RowKey};
use redb::{AccessGuard, ReadTransaction, StorageError};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::sync::mpsc;

const PORTION: usize = 1_000;

/// Observes configurations, namespaces and users: first all existing rows, then each change before its write
/// returns. Content is omitted; read it with [`Store::get`](crate::Store::get).
pub trait Follow: Send + Sync {
    /// Called with changed rows. Must not block.
    fn changed(&self, changes: Vec<Change>);
}

/// The row changes of a committed entry.
#[derive(Clone, Debug, PartialEq)]
pub struct Committed {
    /// Log index of the entry. Entries without changes are skipped.
    pub index: u64,
    /// The changes in order; a later change of a row replaces an earlier one.
    pub changes: Vec<Change>,
}

/// The consumers of committed changes.
#[derive(Clone)]
pub struct Feed {
    /// The channel to the naming executor.
    pub naming: mpsc::Sender<Committed>,
    /// Observer of [`Family::Config`] and [`Family::Access`] rows. If `None`, they go to the naming loop,
    /// with content.
    pub configurations: Option<Arc<dyn Follow>>,
}

impl std::fmt::Debug for Feed {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Feed").finish_non_exhaustive()
    }
}

impl From<mpsc::Sender<Committed>> for Feed {
    fn from(naming: mpsc::Sender<Committed>) -> Self {
        Self { naming, configurations: None }
    }
}

impl Feed {
    /// Returns whether any consumer needs this row.
    pub(crate) fn wants(&self, key: &RowKey) -> bool {
        self.configurations.is_none()
            || key.family() == Family::Naming
            || matches!(key, RowKey::Config(_) | RowKey::Namespace(_) | RowKey::Quota(_) | RowKey::Access(_))
    }

    /// Sends the naming loop's rows in batches until `send_batch` returns false.
    pub(crate) fn heard(
        &self,
        txn: &ReadTransaction,
        hand_over: impl FnMut(Vec<Change>) -> bool,
    ) -> Result<(), TxnError> {
        let rows = txn.open_table(ROWS)?;
        let instances = instances();
        let (start, end) = (instances.start.as_slice(), instances.end.as_slice());
        let before = rows.range::<&[u8]>(..start)?;
        // Reverse order makes insertion into a B-tree cheap, since nodes are searched from their start.
        let instances = rows.range::<&[u8]>(start..end)?.rev();
        let after = match &self.configurations {
            Some(_) => rows.range::<&[u8]>(end..since_level_1().start.as_slice())?,
            None => rows.range::<&[u8]>(end..)?,
        };
        in_portions(before.chain(instances).chain(after), hand_over)
    }

    /// Sends all existing rows to the observer.
    pub(crate) fn seed(&self, db: &Db) -> Result<(), crate::storage::db::DbError> {
        let Some(follower) = &self.configurations else { return Ok(()) };
        db.read(|txn| {
            let rows = txn.open_table(ROWS)?;
            for range in followed() {
                let rows = rows.range::<&[u8]>(range.start.as_slice()..range.end.as_slice())?;
                in_portions(rows, |portion| {
                    follower.changed(portion);
                    true
                })?;
            }
            Ok::<_, TxnError>(())
        })
    }
}

/// Key and value.
type Entry = Result<(AccessGuard<'static, &'static [u8]>, AccessGuard<'static, &'static [u8]>), StorageError>;

fn in_portions(
    rows: impl Iterator<Item = Entry>,
    mut hand_over: impl FnMut(Vec<Change>) -> bool,
) -> Result<(), TxnError> {
    let mut portion = Vec::with_capacity(PORTION);
    for entry in rows {
        let (key, value) = entry?;
        let mut change = change_of(key.value(), value.value())?;
        if let Some(before) = portion.last() {
            // Deduplicate now, so that the next row reuses the freed memory.
            change.share(before);
        }
        portion.push(change);
        if portion.len() == PORTION
            && !hand_over(std::mem::replace(&mut portion, Vec::with_capacity(PORTION)))
        {
            return Ok(());
        }
    }
    hand_over(portion);
    Ok(())
}

/// Publishes committed changes in log order and exactly once, even across a reopen.
#[derive(Clone, Debug)]
pub(crate) struct Publisher {
    feed: Feed,
    /// Last published index.
    last: Arc<AtomicU64>,
}

impl Publisher {
    /// Creates a publisher that continues after index `upto`.
    pub(crate) fn new(feed: Feed, upto: Option<u64>) -> Self {
        Self { feed, last: Arc::new(AtomicU64::new(upto.unwrap_or(0))) }
    }

    pub(crate) fn feed(&self) -> &Feed {
        &self.feed
    }

    pub(crate) fn last(&self) -> u64 {
        self.last.load(Ordering::Acquire)
    }

    /// Applies backpressure: a lagging naming loop slows writes down.
    pub(crate) async fn publish(&self, Committed { index, changes }: Committed) {
        if index <= self.last() {
            return;
        }
        let changes = match &self.feed.configurations {
            None => changes,
            Some(follower) => {
                let (naming, others): (Vec<_>, Vec<_>) =
                    changes.into_iter().partition(|change| change.key.family() == Family::Naming);
                let heard: Vec<_> =
                    others.into_iter().filter(|change| self.feed.wants(&change.key)).collect();
                if !heard.is_empty() {
                    follower.changed(heard);
                }
                naming
            }
        };
        if !changes.is_empty() && self.feed.naming.send(Committed { index, changes }).await.is_err() {
            // The rows are stored; the node is shutting down.
            tracing::debug!(index, "the receiver of committed changes was dropped");
        }
        self.last.fetch_max(index, Ordering::AcqRel);
    }
}
