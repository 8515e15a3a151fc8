//! Reopens a failed store and runs periodic maintenance.
//!
//! openraft and redb both stop at the first I/O error, such as a full or briefly unavailable disk. The file
//! is then reopened as after a crash, and the change feed continues where it was. Only errors that reopening
//! does not fix are permanent. A corrupt file is never reopened; see `corruption`.

use crate::consensus::engine::Engine;
use crate::consensus::member_state::Conduct;
use crate::error::{Failure, OpenError};
use crate::state::recovery::{apply_until, step_down};
use crate::storage::db::blocking;
use crate::store::{Shared, Store};
use openraft::ServerState;
use std::io::ErrorKind;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Initial and maximum delay.
const AGAIN: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(5));
/// More failures than this within [`OFTEN`] are permanent.
const OFTEN_MOST: usize = 10;
const OFTEN: Duration = Duration::from_secs(60);
const END_MOST: Duration = Duration::from_secs(10);
const KEEP_EVERY: Duration = Duration::from_millis(250);
/// Maintenance interval while joining.
const JOIN_EVERY: Duration = Duration::from_millis(25);
/// Log size that triggers a snapshot, regardless of the number of entries.
const LOG_MOST: u64 = 64 << 20;
/// Log retained behind a snapshot for slightly lagging members.
const KEPT_MOST: u64 = 16 << 20;

/// Runs until the store is shut down.
pub(crate) async fn supervise(shared: Weak<Shared>) {
    let mut breaks: Vec<Instant> = Vec::new();
    loop {
        let Some(current) = shared.upgrade() else { return };
        let (engine, corruption) = (current.engine.load_full(), current.parts.db.corruption().clone());
        drop(current);
        let reason = tokio::select! {
            reason = engine.broken() => reason,
            () = corruption.raised() => String::new(),
        };
        drop(engine);
        let Some(shared) = shared.upgrade() else { return };
        if Store(shared.clone()).stop_if_corrupt().await {
            return;
        }
        tracing::error!(reason, "the store failed; reopening it");
        breaks.retain(|at| at.elapsed() < OFTEN);
        breaks.push(Instant::now());
        shared.fault.store(Some(Arc::new(reason.clone())));
        let often = breaks.len() > OFTEN_MOST && !shared.parts.conduct.is_short_of_room();
        let opened = if often { Err("it keeps failing".into()) } else { open_again(&shared).await };
        if Store(shared.clone()).stop_if_corrupt().await {
            return;
        }
        match opened {
            Ok(()) => {
                shared.fault.store(None);
                tracing::info!("the store is open again");
            }
            Err(also) => {
                let reason = if also.is_empty() { reason } else { format!("{reason}; {also}") };
                shared.failed.send_replace(Some(Failure { reason }));
                return;
            }
        }
    }
}

/// Retries until the store is open, or returns the permanent error.
async fn open_again(shared: &Arc<Shared>) -> Result<(), String> {
    if !shared.engine.load().stop(END_MOST, END_MOST).await.ended {
        return Err("a store task did not stop".into());
    }
    let mut pause = AGAIN.0;
    loop {
        let error = match try_open(shared).await {
            Ok(()) => return Ok(()),
            Err(error) => error,
        };
        if is_full(&error) {
            shared.parts.conduct.disk_is_full();
        }
        match &error {
            OpenError::InUse { .. }
            | OpenError::Io { .. }
            | OpenError::Storage { .. }
            | OpenError::NoLeader { .. } => {
                tracing::warn!(%error, again_in = ?pause, "the store cannot be opened yet");
                shared.fault.store(Some(Arc::new(error.to_string())));
            }
            OpenError::Corrupt { .. }
            | OpenError::Newer { .. }
            | OpenError::OtherNode { .. }
            | OpenError::Gone { .. }
            | OpenError::Undecodable { .. }
            | OpenError::Raft { .. } => return Err(error.to_string()),
        }
        sleep(pause).await;
        pause = (pause * 2).min(AGAIN.1);
    }
}

async fn try_open(shared: &Arc<Shared>) -> Result<(), OpenError> {
    let parts = &shared.parts;
    let (db, node, known) = (parts.db.clone(), parts.identity.node(), parts.publisher.last());
    let reopened = tokio::task::spawn_blocking(move || {
        db.reopen()?;
        step_down(&db, node)?;
        // Published entries are committed, but the failure may have dropped them from the rows.
        Ok::<_, OpenError>(apply_until(&db, known)?)
    });
    let path = parts.options.path.clone();
    let changes =
        reopened.await.map_err(|error| OpenError::Corrupt { path, reason: error.to_string() })??;
    for committed in changes {
        parts.publisher.publish(committed).await;
    }
    shared.engine.store(Arc::new(Engine::start(parts).await?));
    Ok(())
}

fn is_full(error: &OpenError) -> bool {
    let full =
        |kind| matches!(kind, ErrorKind::StorageFull | ErrorKind::QuotaExceeded | ErrorKind::FileTooLarge);
    match error {
        OpenError::Io { source, .. } => full(source.kind()),
        _ => false,
    }
}

/// Checks disk space, log size and join state until shutdown.
pub(crate) async fn keep(shared: Weak<Shared>) {
    let mut settled = false;
    loop {
        sleep(if settled { KEEP_EVERY } else { JOIN_EVERY }).await;
        let Some(shared) = shared.upgrade() else { return };
        let store = Store(shared);
        let (parts, engine) = (&store.0.parts, store.0.engine.load_full());
        if !parts.db.is_in_place() {
            let error = OpenError::Gone { path: parts.options.path.clone() };
            store.0.failed.send_replace(Some(Failure { reason: error.to_string() }));
            return;
        }
        parts.conduct.look_at_disk();
        let is_short = parts.conduct.is_short_of_room();
        if parts.db.hurry(is_short)
            && let Err(error) = blocking(&parts.db, |db| db.settle()).await
        {
            tracing::debug!(%error, "failed to flush the write-back cache");
        }
        if is_short {
            make_way(&engine, &parts.conduct).await;
        }
        if store.0.fault.load().is_none() {
            bound_log(&engine, is_short).await;
            // Failure is harmless: progress is written again with the next change.
            if let Err(error) = parts.identity.keep().await {
                tracing::debug!(%error, "failed to persist peer progress");
            }
        }
        settled = store.look_at_standing().await;
    }
}

/// Transfers leadership away from a leader that is low on disk space.
async fn make_way(engine: &Engine, conduct: &Conduct) {
    if engine.metrics.borrow().state == ServerState::Leader {
        let gone = engine.elections.has_heirs() && engine.elections.hand_over().await;
        conduct.is_stuck(!gone);
    }
}

/// Limits the log by bytes; Raft only counts entries.
async fn bound_log(engine: &Engine, short: bool) {
    if let Err(error) = engine.elections.log.measure().await {
        tracing::debug!(%error, "failed to measure the log");
    }
    let (covered, purged) = {
        let metrics = engine.metrics.borrow();
        (metrics.snapshot.map(|id| id.index), metrics.purged.map(|id| id.index))
    };
    let sizes = engine.elections.log.sizes();
    // Both are only requests, and fail if Raft has stopped.
    if sizes.after(covered) > LOG_MOST && !short {
        let _ = engine.raft.trigger().snapshot().await;
    }
    let surplus = covered.and_then(|covered| sizes.surplus(covered, KEPT_MOST));
    if let Some(upto) = surplus.filter(|upto| Some(*upto) > purged) {
        let _ = engine.raft.trigger().purge_log(upto).await;
    }
}
