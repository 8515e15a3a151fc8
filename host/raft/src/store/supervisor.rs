//! Reopens a failed store and runs periodic maintenance.
//!
//! openraft and redb both stop at the first I/O error, such as a full or briefly unavailable disk. The file
//! is then reopened as after a crash, and the change feed continues where it was. Only errors that reopening
//! does not fix are permanent. A corrupt file is never reopened; see `corruption`.

use crate::consensus::engine::RaftEngine;
use crate::consensus::member_state::NodeState;
use crate::error::{OpenError, StoreFailure};
use crate::state::recovery::apply_until;
use crate::storage::db::blocking;
use crate::store::{Store, StoreInner};
use openraft::ServerState;
use std::io::ErrorKind;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Initial and maximum delay.
const REOPEN_BACKOFF: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(5));
/// More failures than this within [`FAILURE_WINDOW`] are permanent.
const MAX_FAILURES: usize = 10;
const FAILURE_WINDOW: Duration = Duration::from_secs(60);
const STOP_TIMEOUT: Duration = Duration::from_secs(10);
const MAINTENANCE_INTERVAL: Duration = Duration::from_millis(250);
/// Maintenance interval while joining.
const JOINING_INTERVAL: Duration = Duration::from_millis(25);
/// Log size that triggers a snapshot, regardless of the number of entries.
const MAX_LOG_BYTES: u64 = 64 << 20;
/// Log retained behind a snapshot for slightly lagging members.
const MAX_RETAINED_LOG_BYTES: u64 = 16 << 20;

/// Runs until the store is shut down.
pub(crate) async fn supervise(inner: Weak<StoreInner>) {
    let mut failures: Vec<Instant> = Vec::new();
    loop {
        let Some(current) = inner.upgrade() else { return };
        let engine = current.engine.load_full();
        let corruption = current.context.db.corruption().clone();
        drop(current);
        let reason = tokio::select! {
            reason = engine.wait_for_failure() => reason,
            () = corruption.raised() => String::new(),
        };
        drop(engine);
        let Some(inner) = inner.upgrade() else { return };
        if Store(inner.clone()).stop_if_corrupt().await {
            return;
        }
        tracing::error!(reason, "the store failed; reopening it");
        failures.retain(|at| at.elapsed() < FAILURE_WINDOW);
        failures.push(Instant::now());
        inner.fault.store(Some(Arc::new(reason.clone())));
        let is_crash_loop = failures.len() > MAX_FAILURES && !inner.context.node_state.is_low_on_space();
        let opened = if is_crash_loop { Err("too many failures".into()) } else { reopen(&inner).await };
        if Store(inner.clone()).stop_if_corrupt().await {
            return;
        }
        match opened {
            Ok(()) => {
                inner.fault.store(None);
                tracing::info!("reopened the store");
            }
            Err(reopen_error) => {
                let reason =
                    if reopen_error.is_empty() { reason } else { format!("{reason}; {reopen_error}") };
                inner.failed.send_replace(Some(StoreFailure { reason }));
                return;
            }
        }
    }
}

/// Retries until the store is open, or returns the permanent error.
async fn reopen(inner: &Arc<StoreInner>) -> Result<(), String> {
    if !inner.engine.load().stop(STOP_TIMEOUT, STOP_TIMEOUT).await.exited {
        return Err("a store task did not stop".into());
    }
    let mut backoff = REOPEN_BACKOFF.0;
    loop {
        // The failure may have been a full disk, even if its error says something else.
        inner.context.node_state.make_room_for(0);
        let error = match try_open(inner).await {
            Ok(()) => return Ok(()),
            Err(error) => error,
        };
        if is_full(&error) {
            inner.context.node_state.set_disk_full();
        }
        match &error {
            OpenError::InUse { .. }
            | OpenError::Io { .. }
            | OpenError::Storage { .. }
            | OpenError::NoLeader { .. } => {
                tracing::warn!(%error, retry_in = ?backoff, "the store cannot be opened yet");
                inner.fault.store(Some(Arc::new(error.to_string())));
            }
            OpenError::Corrupt { .. }
            | OpenError::Newer { .. }
            | OpenError::OtherNode { .. }
            | OpenError::FileDeleted { .. }
            | OpenError::Undecodable { .. }
            | OpenError::Raft { .. } => return Err(error.to_string()),
        }
        sleep(backoff).await;
        backoff = (backoff * 2).min(REOPEN_BACKOFF.1);
    }
}

async fn try_open(inner: &Arc<StoreInner>) -> Result<(), OpenError> {
    let context = &inner.context;
    let db = context.db.clone();
    let published = context.publisher.last();
    let reopened = tokio::task::spawn_blocking(move || {
        db.reopen()?;
        // Published entries are committed, but the failure may have dropped them from the rows.
        Ok::<_, OpenError>(apply_until(&db, published)?)
    });
    let path = context.options.path.clone();
    let changes =
        reopened.await.map_err(|error| OpenError::Corrupt { path, reason: error.to_string() })??;
    for committed in changes {
        context.publisher.publish(committed).await;
    }
    inner.engine.store(Arc::new(RaftEngine::start(context).await?));
    Ok(())
}

fn is_full(error: &OpenError) -> bool {
    use ErrorKind::{FileTooLarge, QuotaExceeded, StorageFull};
    matches!(
        error,
        OpenError::Io { source, .. } if matches!(source.kind(), StorageFull | QuotaExceeded | FileTooLarge)
    )
}

/// Checks disk space, log size and join state until shutdown.
pub(crate) async fn maintain(inner: Weak<StoreInner>) {
    let mut is_joined = false;
    loop {
        sleep(if is_joined { MAINTENANCE_INTERVAL } else { JOINING_INTERVAL }).await;
        let Some(inner) = inner.upgrade() else { return };
        let store = Store(inner);
        let context = &store.0.context;
        let engine = store.0.engine.load_full();
        if !context.db.is_in_place() {
            let error = OpenError::FileDeleted { path: context.options.path.clone() };
            store.0.failed.send_replace(Some(StoreFailure { reason: error.to_string() }));
            return;
        }
        context.node_state.check_disk_space();
        let is_low = context.node_state.is_low_on_space();
        if context.db.set_write_through(is_low)
            && let Err(error) = blocking(&context.db, |db| db.flush()).await
        {
            tracing::debug!(%error, "failed to flush the write-back cache");
        }
        if is_low {
            yield_leadership(&engine, &context.node_state).await;
        }
        if store.0.fault.load().is_none() {
            limit_log_size(&engine, is_low).await;
            // Failure is harmless: progress is written again with the next change.
            if let Err(error) = context.identity.persist_progress().await {
                tracing::debug!(%error, "failed to persist peer progress");
            }
        }
        is_joined = store.update_join_state().await;
    }
}

/// Transfers leadership away from a leader that is low on disk space.
async fn yield_leadership(engine: &RaftEngine, node_state: &NodeState) {
    if engine.metrics.borrow().state == ServerState::Leader {
        let transferred =
            engine.elections.can_transfer_leadership() && engine.elections.transfer_leadership().await;
        node_state.set_no_successor(!transferred);
    }
}

/// Limits the log by bytes; Raft only counts entries.
async fn limit_log_size(engine: &RaftEngine, is_low: bool) {
    if let Err(error) = engine.elections.log.measure().await {
        tracing::debug!(%error, "failed to measure the log");
    }
    let (covered, purged) = {
        let metrics = engine.metrics.borrow();
        (metrics.snapshot.map(|id| id.index), metrics.purged.map(|id| id.index))
    };
    let sizes = engine.elections.log.sizes();
    // Both are only requests, and fail if Raft has stopped.
    if sizes.bytes_after(covered) > MAX_LOG_BYTES && !is_low {
        let _ = engine.raft.trigger().snapshot().await;
    }
    let surplus = covered.and_then(|covered| sizes.purge_point(covered, MAX_RETAINED_LOG_BYTES));
    if let Some(upto) = surplus.filter(|upto| Some(*upto) > purged) {
        let _ = engine.raft.trigger().purge_log(upto).await;
    }
}
