//! Opens the store again when it fails, and looks after what no request does.
//!
//! openraft ends at the first error of the storage, and redb takes nothing more after one of the system: a full disk, a
//! line to the disk that was gone for a moment. Neither says anything about the data, so the file is opened again, as
//! after a crash. What is known of the rows outside goes on from where it was. Only what opening again does not heal
//! ends the store for good. A corrupt file is never opened again: see `corruption`.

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

/// Pause before the file is opened again: the first, and the longest.
const AGAIN: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(5));
/// A store that breaks so often within [`OFTEN`] will not be healed by opening it.
const OFTEN_MOST: usize = 10;
const OFTEN: Duration = Duration::from_secs(60);
/// How long what is left of a broken engine may take to end.
const END_MOST: Duration = Duration::from_secs(10);
/// Between two looks at disk and log.
const KEEP_EVERY: Duration = Duration::from_millis(250);
/// The same for a member that does not take part yet.
const JOIN_EVERY: Duration = Duration::from_millis(25);
/// Bytes of the log after which a snapshot is made and the log before it dropped, whatever the number of entries.
const LOG_MOST: u64 = 64 << 20;
/// Bytes that are kept of a log that a snapshot covers, for members that are a little behind.
const KEPT_MOST: u64 = 16 << 20;

/// Until the store is shut down.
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
        tracing::error!(reason, "the store failed; it is opened again");
        breaks.retain(|at| at.elapsed() < OFTEN);
        breaks.push(Instant::now());
        shared.fault.store(Some(Arc::new(reason.clone())));
        let often = breaks.len() > OFTEN_MOST && !shared.parts.conduct.is_short_of_room();
        let opened = if often { Err("it fails again and again".into()) } else { open_again(&shared).await };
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

/// Answers why there is no use in trying on.
async fn open_again(shared: &Arc<Shared>) -> Result<(), String> {
    if !shared.engine.load().stop(END_MOST, END_MOST).await.ended {
        return Err("a task of it does not end".into());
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
        // What went out is committed, and a crash may have taken it from the rows.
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

/// Looks after disk, log and place of the store, until it is shut down.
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
            tracing::debug!(%error, "late rows could not be written");
        }
        if is_short {
            make_way(&engine, &parts.conduct).await;
        }
        if store.0.fault.load().is_none() {
            bound_log(&engine, is_short).await;
            // How far others have come is worth little alone: it is written again with the next change.
            if let Err(error) = parts.identity.keep().await {
                tracing::debug!(%error, "how far the others are could not be written down");
            }
        }
        settled = store.look_at_standing().await;
    }
}

/// A leader that can take no more data lets somebody lead who can.
async fn make_way(engine: &Engine, conduct: &Conduct) {
    if engine.metrics.borrow().state == ServerState::Leader {
        let gone = engine.elections.has_heirs() && engine.elections.hand_over().await;
        conduct.is_stuck(!gone);
    }
}

/// Raft counts entries, and an entry may have any size.
async fn bound_log(engine: &Engine, short: bool) {
    if let Err(error) = engine.elections.log.measure().await {
        tracing::debug!(%error, "the size of the log is not known yet");
    }
    let (covered, purged) = {
        let metrics = engine.metrics.borrow();
        (metrics.snapshot.map(|id| id.index), metrics.purged.map(|id| id.index))
    };
    let sizes = engine.elections.log.sizes();
    // Both only ask, and Raft may have ended meanwhile.
    if sizes.after(covered) > LOG_MOST && !short {
        let _ = engine.raft.trigger().snapshot().await;
    }
    let surplus = covered.and_then(|covered| sizes.surplus(covered, KEPT_MOST));
    if let Some(upto) = surplus.filter(|upto| Some(*upto) > purged) {
        let _ = engine.raft.trigger().purge_log(upto).await;
    }
}
