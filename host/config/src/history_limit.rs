//! Keeps the history within its size limit by trimming the largest namespaces first.
//!
//! The node that receives a write checks the size periodically, and proposes the trims that [`HistoryUsage`]
//! plans. While trims fail, each write carries twice the limit instead, and the oldest records of any
//! namespace are removed.

use muster_core::config::{ConfigCounters, ConfigKey, HistoryTrim, HistoryUsage};
use muster_core::persist::{Command, Row, RowKey};
use muster_raft::{GetError, ProposeError, Store};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use tokio::sync::Mutex;

/// The size is checked whenever this node has written 1/64 of the limit.
const CHECKS_PER_LIMIT: u64 = 64;
/// A trim frees 1/8 of the limit, which amortizes its scans.
const FREED_FRACTION: u64 = 8;
/// Number of records read at a time.
const SCAN_PAGE_SIZE: usize = 4_096;

#[derive(Debug, thiserror::Error)]
enum TrimError {
    #[error(transparent)]
    Read(#[from] GetError),
    #[error(transparent)]
    Propose(#[from] ProposeError),
}

pub(crate) struct HistoryLimit {
    store: Store,
    max_bytes: u64,
    /// Bytes written through this node since the last check.
    unchecked_bytes: AtomicU64,
    /// See [`HistoryLimit::fallback_bytes`]. Depends on how the last trim ended.
    fallback: AtomicU64,
    trimming: Arc<Mutex<()>>,
}

impl HistoryLimit {
    pub(crate) fn new(store: Store, max_bytes: u64) -> Self {
        // Makes the first write trigger a check.
        let unchecked_bytes = AtomicU64::new(max_bytes);
        Self {
            store,
            max_bytes,
            unchecked_bytes,
            fallback: AtomicU64::new(u64::MAX),
            trimming: Arc::default(),
        }
    }

    /// Returns the size above which the state machine removes the oldest records by itself.
    pub(crate) fn fallback_bytes(&self) -> u64 {
        self.fallback.load(Relaxed)
    }

    /// Call before a write that adds at most `bytes` to the history. Only the write that triggers a check
    /// waits for it, which applies backpressure in proportion to the bytes written.
    pub(crate) async fn before_write(self: &Arc<Self>, bytes: u64) {
        if self.unchecked_bytes.fetch_add(bytes, Relaxed) + bytes < self.max_bytes / CHECKS_PER_LIMIT {
            return;
        }
        self.unchecked_bytes.store(0, Relaxed);
        let limit = Arc::clone(self);
        let trimming = Arc::clone(&self.trimming).lock_owned().await;
        #[allow(
            clippy::disallowed_methods,
            reason = "awaited here; a task, so that it outlives a cancelled request"
        )]
        let task = tokio::spawn(async move {
            let _trimming = trimming;
            let outcome = limit.trim().await;
            // A transient failure, such as an election, must not cost other namespaces their history.
            let fallback = if outcome.is_ok() { u64::MAX } else { limit.max_bytes.saturating_mul(2) };
            if let (u64::MAX, Err(error)) = (limit.fallback.swap(fallback, Relaxed), outcome) {
                tracing::warn!(%error, "cannot trim the history by namespace; its oldest records may be \
                    removed instead");
            }
        });
        if let Err(error) = task.await {
            tracing::debug!(%error, "history size check was interrupted");
        }
    }

    async fn trim(&self) -> Result<(), TrimError> {
        let counters = match self.store.get(&RowKey::ConfigCounters).await? {
            Some(Row::ConfigCounters(counters)) => counters,
            _ => ConfigCounters::default(),
        };
        if !counters.append_enabled {
            // Happens once in the life of a cluster, before its first record.
            self.store.execute::<()>(Command::EnableHistoryAppend).await?;
        }
        if counters.history_bytes <= self.max_bytes {
            return Ok(());
        }
        let mut usage = HistoryUsage::default();
        let mut from = 0;
        while let Some(page) = self.next_page(&mut from).await? {
            page.iter().for_each(|(_, key, bytes)| usage.add(key, *bytes));
        }
        let mut plan = usage.plan(self.max_bytes - self.max_bytes / FREED_FRACTION);
        let mut from = 0;
        while !plan.is_done()
            && let Some(page) = self.next_page(&mut from).await?
        {
            let selected = page.into_iter().filter(|(_, key, bytes)| plan.should_remove(key, *bytes));
            let trims: Vec<_> = selected.map(|(through, key, _)| HistoryTrim { key, through }).collect();
            for batch in trims.chunks(HistoryTrim::MAX_RECORDS) {
                self.store.execute::<()>(Command::TrimHistory(batch.to_vec())).await?;
            }
        }
        Ok(())
    }

    async fn next_page(&self, from: &mut u64) -> Result<Option<Vec<(u64, ConfigKey, u64)>>, GetError> {
        let page = self.store.history_sizes(*from, SCAN_PAGE_SIZE).await?;
        let Some((last, ..)) = page.last() else { return Ok(None) };
        *from = last + 1;
        Ok(Some(page))
    }
}
