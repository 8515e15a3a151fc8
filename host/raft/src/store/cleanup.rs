//! Returns the space of deleted data to the file system when the disk is nearly full.
//!
//! Deleting rows frees nothing by itself: their pages stay in the data file, and their content in the log and
//! in the snapshot. So the file is compacted, and a new snapshot replaces the old one and the log where it is
//! smaller than both.

use crate::storage::db::{DbError, blocking};
use crate::storage::reclaim::ContentSizes;
use crate::store::{Store, StoreInner};
use std::sync::Weak;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// Bytes above the reserve below which the disk is nearly full: about what the largest configuration takes.
const LOW_SPACE_BYTES: u64 = 64 << 20;
/// Bounds of the interval between rounds, which is [`INTERVAL_FACTOR`] times the duration of the last round.
const INTERVAL_BOUNDS: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(30));
const INTERVAL_FACTOR: u32 = 5;
/// Minimum gain of a step: a number of bytes, and a divisor of the file size.
const MIN_GAIN: (u64, u64) = (1 << 20, 20);
/// Time for Raft to purge the log.
const PURGE_TIMEOUT: Duration = Duration::from_secs(30);

/// Runs until the store is shut down.
pub(super) async fn run(inner: Weak<StoreInner>) {
    let mut cleaned_index = None;
    let mut delay = INTERVAL_BOUNDS.0;
    let mut fragmented = 0;
    loop {
        sleep(delay).await;
        delay = INTERVAL_BOUNDS.0;
        let Some(store) = inner.upgrade().map(Store) else { return };
        let applied = store.status().last_applied;
        if store.0.context.node_state.spare_bytes() >= LOW_SPACE_BYTES
            || applied == cleaned_index
            || store.0.fault.load().is_some()
            // Its own commits would fail, and with them the file.
            || !store.0.context.node_state.has_space_for(0)
        {
            continue;
        }
        let started_at = Instant::now();
        match store.clean_up(&mut fragmented).await {
            Ok(true) => cleaned_index = applied,
            Ok(false) => {}
            Err(error) => tracing::warn!(%error, "failed to free disk space; retrying"),
        }
        delay = (started_at.elapsed() * INTERVAL_FACTOR).clamp(INTERVAL_BOUNDS.0, INTERVAL_BOUNDS.1);
    }
}

impl Store {
    /// Returns whether the cleanup completed. `fragmented` holds the unused bytes that the last compaction
    /// could not free.
    async fn clean_up(&self, fragmented: &mut u64) -> Result<bool, DbError> {
        if !self.compact(fragmented).await? {
            return Ok(false);
        }
        let ContentSizes { rows, log, snapshot } =
            blocking(&self.0.context.db, |db| db.content_sizes()).await?;
        if rows + self.min_gain() > log + snapshot || !self.0.context.node_state.decide_on_snapshot(rows) {
            return Ok(true);
        }
        if let Err(error) = self.snapshot_now().await {
            tracing::warn!(%error, "failed to free disk space with a snapshot; retrying");
            return Ok(false);
        }
        let (engine, Some(covered)) = (self.0.engine.load_full(), self.status().snapshot_index) else {
            return Ok(false);
        };
        let mut metrics = engine.metrics.clone();
        let purged = metrics.wait_for(|metrics| metrics.purged.is_some_and(|id| id.index >= covered));
        let is_purged = engine.raft.trigger().purge_log(covered).await.is_ok()
            && timeout(PURGE_TIMEOUT, purged).await.is_ok_and(|waited| waited.is_ok());
        Ok(self.compact(fragmented).await? && is_purged)
    }

    /// Compacts the file if the gain is large enough. Returns `false` if it must be retried.
    async fn compact(&self, fragmented: &mut u64) -> Result<bool, DbError> {
        let db = &self.0.context.db;
        let unused = blocking(db, |db| db.unused_bytes()).await?;
        *fragmented = unused.min(*fragmented);
        if unused < *fragmented + self.min_gain() {
            return Ok(true);
        }
        let before = db.disk_usage();
        if !blocking(db, |db| db.compact()).await? {
            return Ok(false);
        }
        let freed = before.saturating_sub(db.disk_usage());
        *fragmented = unused.saturating_sub(freed);
        tracing::info!(freed, "the disk is nearly full; compacted the data file");
        Ok(true)
    }

    fn min_gain(&self) -> u64 {
        MIN_GAIN.0.max(self.0.context.db.disk_usage() / MIN_GAIN.1)
    }
}
