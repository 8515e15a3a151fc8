//! The naming state, how everything else reaches it, and the loop that does what is due.
//!
//! Requests and committed writes come in, effects go out to executors that never ask back. What readers see
//! is published before the caller is answered.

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

/// The receiving ends of the loop, made before the store is opened.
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

/// The queues of the loop: for requests, for committed writes, and the loop's own end of both.
pub fn queues() -> (Requests, mpsc::Sender<Committed>, Inbox) {
    let (queue, requests) = mpsc::channel(QUEUE);
    // A full queue makes the store wait: a write is acknowledged only after the loop could see it.
    let (commit, committed) = mpsc::channel(QUEUE);
    let desk = Arc::new(Desk::default());
    (Requests { queue, desk: Arc::clone(&desk) }, commit, Inbox { requests, committed, desk })
}

/// Starts the loop with the rows of the store in place. It ends when told to stop and nothing is waiting.
///
/// # Errors
/// [`OpenError`]: a row cannot be read.
pub async fn start(
    tasks: &Tasks,
    clock: Clock,
    mut naming: Naming,
    mut rows: InitialRows,
    inbox: Inbox,
    executors: Executors,
) -> Result<(), OpenError> {
    while let Some(portion) = rows.next().await? {
        // First checks count from here: a million rows take seconds, and what is due by then is done before the node is ready.
        let now = clock.now();
        portion.into_iter().for_each(|change| naming.committed(now, change));
    }
    // housekeeping has no time of its own before the first one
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
