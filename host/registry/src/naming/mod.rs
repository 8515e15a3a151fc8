//! Runs the naming state: the loop, its handle and its effect executors.
//!
//! Requests and committed writes go in, and effects come out. Snapshots are published before the caller gets
//! its response.

mod desk;
mod edit_locks;
mod effects;
mod handle;
mod published;
mod rules;
mod sorted_keys;

pub use desk::Requests;
pub use effects::{Ask, Executors, Proposal, Pusher};
pub use handle::{NamingError, NamingHandle, WriteError};
pub use published::{Published, PublishedService};
pub(crate) use sorted_keys::SortedKeys;

use desk::{Desk, QUEUE, State, Step};
use muster_base::clock::Clock;
use muster_base::tasks::{TaskError, Tasks};
use muster_core::naming::Naming;
use muster_raft::{Committed, InitialRows, OpenError};
use std::future::poll_fn;
use std::sync::Arc;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

/// The loop's receivers, created before the store is opened.
pub struct Inbox {
    requests: mpsc::Receiver<Box<dyn Step>>,
    committed: mpsc::Receiver<Committed>,
    desk: Arc<Desk>,
}

impl std::fmt::Debug for Inbox {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Inbox").finish_non_exhaustive()
    }
}

/// Creates the senders for requests and for committed writes, and the loop's receivers.
pub fn queues() -> (Requests, mpsc::Sender<Committed>, Inbox) {
    let (queue, requests) = mpsc::channel(QUEUE);
    // A full queue blocks the store, so a write is acknowledged only once the loop can see it.
    let (commit, committed) = mpsc::channel(QUEUE);
    let desk = Arc::new(Desk::default());
    (Requests { queue, desk: Arc::clone(&desk) }, commit, Inbox { requests, committed, desk })
}

/// Loads the stored rows and starts the loop, which ends once it is stopped and its queue is empty.
///
/// # Errors
/// Returns an [`OpenError`] if a row cannot be read.
pub async fn start(
    tasks: &Tasks,
    clock: Clock,
    mut naming: Naming,
    mut rows: InitialRows,
    inbox: Inbox,
    executors: Executors,
) -> Result<(), OpenError> {
    while let Some(portion) = rows.next().await? {
        // Read the clock for each batch: a million rows take seconds, and first probes are scheduled from
        // here.
        let now = clock.now();
        portion.into_iter().for_each(|change| naming.committed(now, change));
    }
    // The first tick schedules housekeeping.
    naming.tick(clock.now());
    let Inbox { requests, committed, desk } = inbox;
    let mut state =
        State { naming, clock: clock.clone(), executors, requests, committed, until: None, dated: None };
    state.turn(|_, _| ());
    tasks.spawn("naming", |stop| async move {
        desk.open(state)?;
        let ended = run(&desk, &clock, &stop).await;
        desk.end();
        ended
    });
    Ok(())
}

async fn run(desk: &Desk, clock: &Clock, stop: &CancellationToken) -> Result<(), TaskError> {
    loop {
        let until = desk.until()?;
        tokio::select! {
            biased;
            more = poll_fn(|cx| desk.poll(cx)) => if !more? {
                return Ok(());
            },
            () = clock.reach(until) => desk.tick()?,
            () = desk.sooner() => {}
            () = stop.cancelled() => if desk.close()? {
                return Ok(());
            },
        }
    }
}
