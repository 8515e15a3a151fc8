//! openraft's state machine: applies committed entries (see [`apply`](crate::state::apply)), and builds and
//! installs snapshots.

use crate::consensus::member_state::NodeState;
use crate::membership::identity;
use crate::schema::records::{AppliedRecord, SnapshotRecord};
use crate::schema::tables::{ROWS, meta, row_key};
use crate::state::apply::apply;
use crate::state::change_feed::{ChangeFeed, ChangePublisher, CommittedChanges};
use crate::state::quarantine;
use crate::storage::db::{Db, DbError, ReadView, TxnError, blocking, get_applied, put_meta};
use crate::storage::db_error::io_error;
use crate::storage::log_store::purge;
use crate::storage::rows::{self, FileRows, decode_change, decode_key, payload};
use crate::storage::snapshot;
use crate::storage::snapshot_files::{Checksummed, SnapshotDigest};
use crate::types::{
    EncodedCommand, Entry, LogId, Snapshot, SnapshotFile, SnapshotMeta, StoredMembership, TypeConfig,
};
use futures_util::{Stream, TryStreamExt};
use muster_core::persist::RowChange;
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::{EntryPayload, OptionalSend, RaftSnapshotBuilder};
use redb::{Durability, ReadableTable, WriteTransaction};
use std::fs::File;
use std::io::{self, Seek};
use std::sync::Arc;
use tokio::sync::mpsc;

pub(crate) type Raft = openraft::Raft<TypeConfig, StateMachine>;

#[derive(Clone, Debug)]
pub(crate) struct StateMachine {
    db: Arc<Db>,
    publisher: ChangePublisher,
    node_state: Arc<NodeState>,
    /// Closed once nothing is applied or published any more.
    _alive: mpsc::Sender<()>,
}

impl StateMachine {
    /// Also returns a channel that closes once the state machine and all its work have ended.
    pub(crate) fn new(
        db: Arc<Db>,
        publisher: ChangePublisher,
        node_state: Arc<NodeState>,
    ) -> (Self, mpsc::Receiver<()>) {
        let (alive, stopped) = mpsc::channel(1);
        (Self { db, publisher, node_state, _alive: alive }, stopped)
    }
}

impl RaftStateMachine<TypeConfig> for StateMachine {
    type SnapshotData = SnapshotFile;
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        let record = blocking(&self.db, |db| db.read(get_applied)).await.map_err(io::Error::other)?;
        Ok((record.last.map(Into::into), record.membership.into()))
    }

    async fn apply<S>(&mut self, entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<TypeConfig>>> + Unpin + OptionalSend,
    {
        let (entries, responders): (Vec<Entry>, Vec<_>) = entries.try_collect().await?;
        let Some(first) = entries.first().map(|entry| entry.log_id) else { return Ok(()) };
        let level = entries.iter().map(level).max().unwrap_or_default();
        let feed = self.publisher.feed().clone();
        let outcome = blocking(&self.db, move |db| apply(db, entries, &|key| feed.wants_change(key))).await;
        let outcome = outcome.map_err(|error| {
            tracing::error!(index = first.index, %error, "committed entries cannot be applied");
            io::Error::other(error)
        })?;
        self.node_state.raise_level(level);
        for committed in outcome.committed {
            self.publisher.publish(committed).await;
        }
        for (responder, replies) in responders.into_iter().zip(outcome.replies) {
            if let Some(responder) = responder {
                responder.send(replies);
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder {
        let view = blocking(&self.db, Db::view).await;
        SnapshotBuilder { db: self.db.clone(), node_state: self.node_state.clone(), view: Some(view) }
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, snapshot: SnapshotFile) -> io::Result<()> {
        let SnapshotFile { id, file: mut received } = snapshot;
        let covers = AppliedRecord::from(meta);
        let feed = self.publisher.feed().clone();
        let installed = blocking(&self.db, move |db| {
            let (record, changes) = db.write(Durability::Immediate, |txn| {
                let (changes, digest) = replace(txn, &feed, &mut received)?;
                record_installed(txn, &covers)?;
                Ok((snapshot::adopt(txn, db.snapshot_files(), (id, covers), &received, digest)?, changes))
            })?;
            snapshot::remove_superseded(db, &record);
            db.count_quarantined()?;
            Ok((changes, db.read(rows::level)?))
        });
        let (changes, level) = installed.await.map_err(io::Error::other)?;
        self.node_state.raise_level(level);
        let index = meta.last_log_id.map_or(0, |id| id.index);
        self.publisher.publish(CommittedChanges { index, changes }).await;
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Snapshot>> {
        current_snapshot(&self.db).await
    }
}

async fn current_snapshot(db: &Arc<Db>) -> io::Result<Option<Snapshot>> {
    Ok(blocking(db, |db| snapshot::current(db)).await.map_err(io::Error::other)?.map(snapshot_of))
}

fn level(entry: &Entry) -> u32 {
    match &entry.payload {
        EntryPayload::Normal(batch) => {
            batch.commands.iter().map(EncodedCommand::level).max().unwrap_or_default()
        }
        EntryPayload::Blank | EntryPayload::Membership(_) => 0,
    }
}

fn snapshot_of((record, file): (SnapshotRecord, File)) -> Snapshot {
    Snapshot { meta: (&record).into(), snapshot: SnapshotFile { id: record.id, file } }
}

/// Returns a snapshot that covers no entry, which Raft ignores.
fn empty_snapshot() -> io::Result<Snapshot> {
    let snapshot = SnapshotFile { id: String::new(), file: File::open("/dev/null")? };
    Ok(Snapshot { meta: SnapshotMeta::default(), snapshot })
}

/// Builds a snapshot of the rows as of its creation.
pub(crate) struct SnapshotBuilder {
    db: Arc<Db>,
    node_state: Arc<NodeState>,
    /// Taken by the first build; later builds open a new view.
    view: Option<Result<ReadView, DbError>>,
}

impl RaftSnapshotBuilder<TypeConfig> for SnapshotBuilder {
    type SnapshotData = SnapshotFile;

    async fn build_snapshot(&mut self) -> io::Result<Snapshot> {
        let view = self.view.take();
        let node_state = self.node_state.clone();
        let fits = blocking(&self.db, move |db| {
            node_state.snapshot_fits(db.bytes(), || Ok(db.content_sizes()?.rows))
        })
        .await;
        if !fits.map_err(io::Error::other)? {
            // There is no space for a new snapshot, so Raft keeps the current one.
            return current_snapshot(&self.db).await?.map_or_else(empty_snapshot, Ok);
        }
        let build = move |db: &Arc<Db>| {
            let view = view.unwrap_or_else(|| db.view())?;
            snapshot::build(db, &view)
        };
        let built = blocking(&self.db, build).await;
        let (record, file) = built.map_err(|error| {
            // Shutdown does not wait for a snapshot.
            if !matches!(error, DbError::Closed { .. }) {
                tracing::error!(%error, "failed to build a snapshot");
            }
            io::Error::other(error)
        })?;
        tracing::info!(snapshot = %record.id, bytes = record.bytes, "built snapshot");
        Ok(snapshot_of((record, file)))
    }
}

/// Replaces all rows with a received snapshot and returns the changes that the feed needs. Streams the rows
/// to bound memory.
fn replace(
    txn: &WriteTransaction,
    feed: &ChangeFeed,
    received: &mut File,
) -> Result<(Vec<RowChange>, SnapshotDigest), TxnError> {
    let mut rows = txn.open_table(ROWS)?;
    let mut changes = remove_stale_rows(&mut rows, received)?;
    received.rewind().map_err(io_error)?;
    let mut input = Checksummed::new(&*received);
    let mut reader = snapshot::SnapshotReader::new(&mut input)?;
    while let Some((key, value)) = reader.next()? {
        let change = decode_change(&key, &value)?;
        // Skip unchanged rows: every write needs new pages until the transaction commits.
        let is_unchanged = match rows.get(key.as_slice())? {
            Some(stored) => payload(&key, stored.value())? == value,
            None => false,
        };
        if !is_unchanged {
            rows::put(&mut rows, &key, Some(&value))?;
        }
        if feed.wants(&change.key) {
            changes.push(change);
        }
    }
    Ok((changes, input.digest()))
}

/// Records that the rows contain what a snapshot covers, and purges the log up to there.
fn record_installed(txn: &WriteTransaction, covers: &AppliedRecord) -> Result<(), TxnError> {
    let index = covers.last.map_or(0, |last| last.index);
    let before = get_applied(txn)?;
    identity::retire(txn, before.membership.membership(), covers.membership.membership(), index)?;
    // The leader's rows supersede commands quarantined here.
    quarantine::remove_up_to(txn, index)?;
    put_meta(txn, meta::APPLIED, covers)?;
    covers.last.map_or(Ok(()), |last| purge(txn, last))
}

/// Removes the rows that are not in the snapshot. Both are sorted by key.
fn remove_stale_rows(rows: &mut FileRows<'_>, received: &mut File) -> Result<Vec<RowChange>, TxnError> {
    received.rewind().map_err(io_error)?;
    let mut incoming = snapshot::SnapshotReader::new(&*received)?;
    let mut next = incoming.next()?;
    let mut removed = Vec::new();
    for entry in rows.iter()? {
        let (key, stored) = entry?;
        payload(key.value(), stored.value())?;
        let key = key.value().to_vec();
        while next.as_ref().is_some_and(|(incoming, _)| *incoming < key) {
            next = incoming.next()?;
        }
        if next.as_ref().is_none_or(|(incoming, _)| *incoming != key) {
            removed.push(RowChange { key: decode_key(&key)?, row: None });
        }
    }
    removed.iter().try_for_each(|change| rows::put(rows, &row_key(&change.key), None))?;
    Ok(removed)
}
