//! Delivers rows and their changes to the rest of the node.

use crate::schema::tables::{
    ROWS, check_bindings, instances, naming_end, observed_ranges, primaries, traffic_rules,
};
use crate::storage::db::{Db, TxnError};
use crate::storage::rows::read_change;
use muster_core::persist::{RowChange, RowFamily, RowKey};
use redb::{AccessGuard, ReadTransaction, ReadableTable, StorageError};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::sync::mpsc;

const LOAD_BATCH_ROWS: usize = 1_000;

/// Observes configurations, namespaces and users: first all existing rows, then each change before its write
/// returns. Content is omitted; read it with [`Store::get`](crate::Store::get).
pub trait RowObserver: Send + Sync {
    /// Called with changed rows. Must not block.
    fn changed(&self, changes: Vec<RowChange>);

    /// Sees the changes of an entry that go to the naming loop, which may merge those of several entries.
    fn naming_changed(&self, _changes: &[RowChange]) {}
}

/// The row changes of a committed entry.
#[derive(Clone, Debug, PartialEq)]
pub struct CommittedChanges {
    /// Log index of the entry. Entries without changes are skipped.
    pub index: u64,
    /// The changes in order; a later change of a row replaces an earlier one.
    pub changes: Vec<RowChange>,
}

/// The consumers of committed changes.
#[derive(Clone)]
pub struct ChangeFeed {
    /// The channel to the naming loop.
    pub naming: mpsc::Sender<CommittedChanges>,
    /// Observer of [`RowFamily::Config`] and [`RowFamily::Access`] rows.
    /// If `None`, they go to the naming loop, with content.
    pub observer: Option<Arc<dyn RowObserver>>,
}

impl std::fmt::Debug for ChangeFeed {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ChangeFeed").finish_non_exhaustive()
    }
}

impl From<mpsc::Sender<CommittedChanges>> for ChangeFeed {
    fn from(naming: mpsc::Sender<CommittedChanges>) -> Self {
        Self { naming, observer: None }
    }
}

impl ChangeFeed {
    /// Returns whether any consumer needs this row.
    pub(crate) fn wants(&self, key: &RowKey) -> bool {
        self.observer.is_none()
            || key.family() == RowFamily::Naming
            || matches!(
                key,
                RowKey::Config(_)
                    | RowKey::Namespace(_)
                    | RowKey::Quota(_)
                    | RowKey::Access(_)
                    | RowKey::Migration
                    | RowKey::MigrationBase(_)
                    | RowKey::ItemBase(_)
                    | RowKey::Proposal(_)
                    | RowKey::ProposedChange(_)
            )
    }

    /// Like [`Self::wants`], for a row that an entry changes.
    /// New entries of the health log tell every member why an instance changed.
    pub(crate) fn wants_change(&self, key: &RowKey) -> bool {
        self.wants(key) || matches!(key, RowKey::HealthTransition(_))
    }

    /// Sends the naming loop's rows in batches until `send_batch` returns false.
    pub(crate) fn read_naming_rows(
        &self,
        txn: &ReadTransaction,
        send_batch: impl FnMut(Vec<RowChange>) -> bool,
    ) -> Result<(), TxnError> {
        let rows = txn.open_table(ROWS)?;
        let instances = instances();
        let start = instances.start.as_slice();
        let end = instances.end.as_slice();
        let before = rows.range(..start)?;
        // Reverse order makes insertion into a B-tree cheap, since nodes are searched from their start.
        let instances = rows.range(start..end)?.rev();
        let after = match &self.observer {
            Some(_) => rows.range(end..naming_end())?,
            None => rows.range(end..)?,
        };
        // Without an observer, `after` has these.
        let further = |keys: std::ops::Range<Vec<u8>>| {
            let range = rows.range(keys.start.as_slice()..keys.end.as_slice());
            range.map(|range| range.filter(|_| self.observer.is_some()))
        };
        // Bindings come first, or the stored verdicts would seem to have no check.
        let first = further(check_bindings())?.chain(further(traffic_rules())?);
        // Primaries come last, or their servers would seem to be deregistered.
        let last = further(primaries())?;
        send_in_batches(first.chain(before).chain(instances).chain(after).chain(last), send_batch)
    }

    /// Sends all existing rows to the observer.
    pub(crate) fn seed(&self, db: &Db) -> Result<(), crate::storage::db::DbError> {
        let Some(observer) = &self.observer else { return Ok(()) };
        db.read(|txn| {
            let rows = txn.open_table(ROWS)?;
            for range in observed_ranges() {
                let rows = rows.range(range.start.as_slice()..range.end.as_slice())?;
                send_in_batches(rows, |batch| {
                    observer.changed(batch);
                    true
                })?;
            }
            Ok::<_, TxnError>(())
        })
    }
}

/// Key and value.
type Entry<'a> = Result<(AccessGuard<'a, &'static [u8]>, AccessGuard<'a, &'static [u8]>), StorageError>;

fn send_in_batches<'a>(
    rows: impl Iterator<Item = Entry<'a>>,
    mut send_batch: impl FnMut(Vec<RowChange>) -> bool,
) -> Result<(), TxnError> {
    let mut batch = Vec::with_capacity(LOAD_BATCH_ROWS);
    for entry in rows {
        let (key, value) = entry?;
        let mut change = read_change(key.value(), value.value())?;
        if let Some(previous) = batch.last() {
            // Deduplicate now, so that the next row reuses the freed memory.
            change.share_allocations(previous);
        }
        batch.push(change);
        if batch.len() == LOAD_BATCH_ROWS
            && !send_batch(std::mem::replace(&mut batch, Vec::with_capacity(LOAD_BATCH_ROWS)))
        {
            return Ok(());
        }
    }
    send_batch(batch);
    Ok(())
}

/// Publishes committed changes in log order and exactly once, even across a reopen.
#[derive(Clone, Debug)]
pub(crate) struct ChangePublisher {
    feed: ChangeFeed,
    /// Last published index.
    last: Arc<AtomicU64>,
}

impl ChangePublisher {
    /// Creates a publisher that continues after index `upto`.
    pub(crate) fn new(feed: ChangeFeed, upto: Option<u64>) -> Self {
        Self { feed, last: Arc::new(AtomicU64::new(upto.unwrap_or(0))) }
    }

    pub(crate) fn feed(&self) -> &ChangeFeed {
        &self.feed
    }

    pub(crate) fn last(&self) -> u64 {
        self.last.load(Ordering::Acquire)
    }

    /// Applies backpressure: a lagging naming loop slows writes down.
    pub(crate) async fn publish(&self, CommittedChanges { index, changes }: CommittedChanges) {
        if index <= self.last() {
            return;
        }
        let changes = match &self.feed.observer {
            None => changes,
            Some(observer) => {
                let (naming, others): (Vec<_>, Vec<_>) =
                    changes.into_iter().partition(|change| change.key.family() == RowFamily::Naming);
                let observed: Vec<_> =
                    others.into_iter().filter(|change| self.feed.wants_change(&change.key)).collect();
                if !observed.is_empty() {
                    observer.changed(observed);
                }
                observer.naming_changed(&naming);
                naming
            }
        };
        if !changes.is_empty() && self.feed.naming.send(CommittedChanges { index, changes }).await.is_err() {
            // The rows are stored; the node is shutting down.
            tracing::debug!(index, "the receiver of committed changes was dropped");
        }
        self.last.fetch_max(index, Ordering::AcqRel);
    }
}
