//! Who hears of the rows and of what changes in them.

use crate::schema::tables::{ROWS, followed, instances, since_level_1};
use crate::storage::db::{Db, TxnError};
use crate::storage::rows::change_of;
use muster_core::persist::{Change, Family, RowKey};
use redb::{AccessGuard, ReadTransaction, StorageError};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::sync::mpsc;

/// Rows that are handed over at a time when a store is opened.
const PORTION: usize = 1_000;

/// Hears of configurations, namespaces and users: first of all that there are, then of every change, each before whoever wrote it is
/// answered. Texts are left out; [`Store::get`](crate::Store::get) reads them.
pub trait Follow: Send + Sync {
    /// These rows changed. Must not wait.
    fn changed(&self, changes: Vec<Change>);
}

/// What a committed entry changed in the rows.
#[derive(Clone, Debug, PartialEq)]
pub struct Committed {
    /// index of the entry in the log; rises from one to the next, with gaps where nothing changed
    pub index: u64,
    /// in order; of two changes of one row the later one counts
    pub changes: Vec<Change>,
}

/// Who hears what.
#[derive(Clone)]
pub struct Feed {
    /// the naming loop
    pub naming: mpsc::Sender<Committed>,
    /// who follows the rows of [`Family::Config`] and [`Family::Access`]; without one all go to the loop, with their texts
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
    /// Whether anybody wants to hear of this row.
    pub(crate) fn wants(&self, key: &RowKey) -> bool {
        self.configurations.is_none()
            || key.family() == Family::Naming
            || matches!(key, RowKey::Config(_) | RowKey::Namespace(_) | RowKey::Quota(_) | RowKey::Access(_))
    }

    /// The rows that the naming loop hears of, as the changes that would make them, until `hand_over` wants no more.
    pub(crate) fn heard(
        &self,
        txn: &ReadTransaction,
        hand_over: impl FnMut(Vec<Change>) -> bool,
    ) -> Result<(), TxnError> {
        let rows = txn.open_table(ROWS)?;
        let instances = instances();
        let (start, end) = (instances.start.as_slice(), instances.end.as_slice());
        let before = rows.range::<&[u8]>(..start)?;
        // From the last to the first: in a B-tree, which looks through its nodes from their start, each finds its place at once.
        let instances = rows.range::<&[u8]>(start..end)?.rev();
        let after = match &self.configurations {
            Some(_) => rows.range::<&[u8]>(end..since_level_1().start.as_slice())?,
            None => rows.range::<&[u8]>(end..)?,
        };
        in_portions(before.chain(instances).chain(after), hand_over)
    }

    /// Tells of all that is followed.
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
            // At once, so that the next row takes the memory that this one gives back.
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

/// Where committed changes go, in the order of the log and each one once, also when the store is opened again in
/// between.
#[derive(Clone, Debug)]
pub(crate) struct Publisher {
    feed: Feed,
    /// index of the last entry that was handed on
    last: Arc<AtomicU64>,
}

impl Publisher {
    /// Of a store whose rows were answered up to entry `upto`.
    pub(crate) fn new(feed: Feed, upto: Option<u64>) -> Self {
        Self { feed, last: Arc::new(AtomicU64::new(upto.unwrap_or(0))) }
    }

    pub(crate) fn feed(&self) -> &Feed {
        &self.feed
    }

    /// Up to where the log was handed on.
    pub(crate) fn last(&self) -> u64 {
        self.last.load(Ordering::Acquire)
    }

    /// Waits for room: a naming loop that falls behind slows writes down instead of growing a queue.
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
            // The rows are safe. Nobody is left to look at the change: the node is going down.
            tracing::debug!(index, "nobody listens to committed changes any more");
        }
        self.last.fetch_max(index, Ordering::AcqRel);
    }
}
