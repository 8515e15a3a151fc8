//! Runs the naming state: the loop, its handle and its effect executors.
//!
//! Requests and committed writes go in, and effects come out. Snapshots are published before the caller gets
//! its response.

mod dns_names;
mod edit_locks;
mod effects;
mod executor;
mod handle;
mod published;
mod refusals;
mod replication;
mod sorted_keys;
mod updates;
mod writes;

pub use dns_names::NameMatch;
pub use effects::{EffectExecutors, OpinionRequest, Pusher, WriteSignals};
pub use executor::NamingSender;
pub use handle::{NamingError, NamingHandle, WriteError};
pub use published::{PublishedService, PublishedServices};
pub use refusals::RefusalLog;
pub(crate) use sorted_keys::SortedKeys;
pub use updates::{ServiceUpdates, UpdateBatch};
pub use writes::start_writes;

use executor::{ExecutorState, NamingExecutor, QUEUE_CAPACITY, QueuedStep, Runner};
use muster_base::clock::Clock;
use muster_base::tasks::{TaskError, Tasks};
use muster_core::naming::Naming;
use muster_raft::{CommittedChanges, InitialRows, OpenError};
use std::future::poll_fn;
use std::sync::Arc;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

/// The loop's receivers, created before the store is opened.
pub struct NamingInbox {
    requests: mpsc::Receiver<Box<dyn QueuedStep>>,
    committed: mpsc::Receiver<CommittedChanges>,
    executor: Arc<NamingExecutor>,
}

impl std::fmt::Debug for NamingInbox {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("NamingInbox").finish_non_exhaustive()
    }
}

/// Creates the senders for requests and for committed writes, and the loop's receivers.
pub fn queues() -> (NamingSender, mpsc::Sender<CommittedChanges>, NamingInbox) {
    let (queue, requests) = mpsc::channel(QUEUE_CAPACITY);
    // A full queue blocks the store, so a write is acknowledged only once the loop can see it.
    let (commit, committed) = mpsc::channel(QUEUE_CAPACITY);
    let executor = Arc::new(NamingExecutor::default());
    (
        NamingSender { queue, executor: Arc::clone(&executor) },
        commit,
        NamingInbox { requests, committed, executor },
    )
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
    inbox: NamingInbox,
    executors: EffectExecutors,
) -> Result<(), OpenError> {
    while let Some(batch) = rows.next().await? {
        // Read the clock for each batch: a million rows take seconds, and first probes are scheduled from
        // here.
        let now = clock.now();
        batch.into_iter().for_each(|change| naming.apply_committed(now, change));
    }
    naming.verify_primaries(clock.now());
    // The first tick schedules housekeeping.
    naming.tick(clock.now());
    let NamingInbox { requests, committed, executor } = inbox;
    let mut state = ExecutorState {
        naming,
        clock: clock.clone(),
        executors,
        requests,
        committed,
        sleep_until: None,
        wall_time_set_at: None,
    };
    state.run_iteration(Runner::Loop, |_, _| ());
    tasks.spawn("naming", |stop| async move {
        executor.open(state)?;
        let result = run(&executor, &clock, &stop).await;
        executor.finish();
        result
    });
    Ok(())
}

async fn run(executor: &NamingExecutor, clock: &Clock, stop: &CancellationToken) -> Result<(), TaskError> {
    loop {
        let until = executor.next_wakeup()?;
        tokio::select! {
            biased;
            more = poll_fn(|cx| executor.poll(cx)) => if !more? {
                return Ok(());
            },
            () = clock.sleep_until(until) => {
                executor.tick()?;
                // The next batch of a long job is due at once.
                tokio::task::yield_now().await;
            }
            () = executor.reschedule() => {}
            () = stop.cancelled() => if executor.close()? {
                return Ok(());
            },
        }
    }
}
