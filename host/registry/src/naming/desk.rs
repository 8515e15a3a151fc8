//! Serialises access to the naming state.
//!
//! A caller that finds the state free runs its step inline, which saves two task wakeups. Otherwise the step
//! is queued for the loop, which runs steps in batches.

use super::Executors;
use muster_base::clock::Clock;
use muster_base::tasks::TaskError;
use muster_core::Millis;
use muster_core::naming::Naming;
use muster_raft::Committed;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, ready};
use tokio::sync::{Notify, mpsc};

/// Maximum number of queued steps. Further callers wait until their deadline.
pub(super) const QUEUE: usize = 4_096;
/// Maximum number of steps in one iteration of the loop.
const BATCH: usize = 256;

/// An operation on the naming state.
pub(super) trait Work: Send {
    fn run(&mut self, naming: &mut Naming, now: Millis);
}

/// An operation queued for the loop.
pub(super) trait Step: Work {
    /// Sends the result to the caller, after the effects were executed.
    fn answer(self: Box<Self>);
}

/// Owns the naming state.
#[derive(Default)]
pub(super) struct Desk {
    /// `None` before the loop starts and after it ends.
    state: Mutex<Option<State>>,
    /// Wakes the loop when an inline step has created an earlier deadline.
    sooner: Notify,
}

pub(super) struct State {
    pub(super) naming: Naming,
    pub(super) clock: Clock,
    pub(super) executors: Executors,
    pub(super) requests: mpsc::Receiver<Box<dyn Step>>,
    pub(super) committed: mpsc::Receiver<Committed>,
    /// The deadline that the loop is sleeping until.
    pub(super) until: Option<Millis>,
    /// When the wall-clock time was last updated; once per millisecond is enough.
    pub(super) dated: Option<Millis>,
}

impl State {
    fn apply(&mut self, committed: Committed) {
        let now = self.clock.now();
        for change in committed.changes {
            self.naming.committed(now, change);
        }
    }

    /// Runs `work` and the due timers, and executes their effects.
    pub(super) fn turn(&mut self, work: impl FnOnce(&mut Naming, Millis)) {
        // A request must see every write that was acknowledged before it.
        while let Ok(committed) = self.committed.try_recv() {
            self.apply(committed);
        }
        let now = self.clock.now();
        if self.dated.replace(now) != Some(now) {
            self.naming.set_date(now, self.clock.date());
        }
        work(&mut self.naming, now);
        // Run timers even if the node is never idle.
        if self.naming.next_deadline().is_some_and(|due| due <= now) {
            self.naming.tick(now);
        }
        self.executors.carry_out(self.naming.effects(now));
    }
}

impl Desk {
    pub(super) fn open(&self, state: State) -> Result<(), TaskError> {
        *self.lock()? = Some(state);
        Ok(())
    }

    /// A poisoned lock is fatal, because the panic may have left the state inconsistent.
    fn lock(&self) -> Result<MutexGuard<'_, Option<State>>, TaskError> {
        self.state.lock().map_err(|_| "a step panicked in the naming state".into())
    }

    /// Runs `work` inline, unless the state is locked.
    fn run(&self, work: &mut dyn Work) -> bool {
        let Ok(mut state) = self.state.try_lock() else { return false };
        let Some(state) = &mut *state else { return false };
        state.turn(|naming, now| work.run(naming, now));
        let due = state.naming.next_deadline();
        if due.is_some_and(|due| state.until.is_none_or(|until| due < until)) {
            state.until = due;
            self.sooner.notify_one();
        }
        true
    }

    /// Returns and records the deadline for the loop's next sleep.
    pub(super) fn until(&self) -> Result<Option<Millis>, TaskError> {
        let mut state = self.lock()?;
        let Some(state) = &mut *state else { return Ok(None) };
        state.until = state.naming.next_deadline();
        Ok(state.until)
    }

    /// Polls for steps and committed writes and runs one iteration. Returns `false` once the queue is closed.
    pub(super) fn poll(&self, cx: &mut Context<'_>) -> Poll<Result<bool, TaskError>> {
        let mut state = self.lock()?;
        let Some(state) = &mut *state else { return Poll::Ready(Ok(false)) };
        let mut batch = Vec::new();
        if let Poll::Ready(Some(committed)) = state.committed.poll_recv(cx) {
            state.apply(committed);
        } else if ready!(state.requests.poll_recv_many(cx, &mut batch, BATCH)) == 0 {
            return Poll::Ready(Ok(false));
        }
        state.turn(|naming, now| batch.iter_mut().for_each(|step| step.run(naming, now)));
        batch.into_iter().for_each(Step::answer);
        Poll::Ready(Ok(true))
    }

    /// Runs the due timers.
    pub(super) fn tick(&self) -> Result<(), TaskError> {
        if let Some(state) = &mut *self.lock()? {
            state.turn(|_, _| ());
        }
        Ok(())
    }

    /// Waits until the loop must wake earlier than it planned.
    pub(super) async fn sooner(&self) {
        self.sooner.notified().await;
    }

    /// Closes the queue, and returns whether it is empty.
    pub(super) fn close(&self) -> Result<bool, TaskError> {
        let mut state = self.lock()?;
        let Some(state) = &mut *state else { return Ok(true) };
        state.requests.close();
        Ok(state.requests.is_empty())
    }

    /// Drops the state, also after a panic, which fails all queued steps.
    pub(super) fn end(&self) {
        let state = self.state.lock().unwrap_or_else(PoisonError::into_inner).take();
        drop(state);
    }
}

/// Sends steps to the naming state; see [`NamingHandle::new`](super::NamingHandle::new).
#[derive(Clone)]
pub struct Requests {
    pub(super) queue: mpsc::Sender<Box<dyn Step>>,
    pub(super) desk: Arc<Desk>,
}

impl std::fmt::Debug for Requests {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Requests").finish_non_exhaustive()
    }
}

impl Requests {
    /// Runs `work` inline, unless the state is locked or other steps are queued.
    pub(super) fn run(&self, work: &mut dyn Work) -> bool {
        self.queue.capacity() == QUEUE && !self.queue.is_closed() && self.desk.run(work)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agreed::Agreed;
    use crate::naming::{Published, queues, start};
    use muster_base::tasks::Tasks;
    use muster_core::persist::{Change, Row, RowKey};
    use muster_core::service::ServiceMetadata;
    use muster_core::{ClientId, Instance, ServiceKey};
    use std::panic::{AssertUnwindSafe, catch_unwind};

    struct Does<F>(F);

    impl<F: FnMut(&mut Naming, Millis) + Send> Work for Does<F> {
        fn run(&mut self, naming: &mut Naming, now: Millis) {
            (self.0)(naming, now);
        }
    }

    impl<F: FnMut(&mut Naming, Millis) + Send> Step for Does<F> {
        fn answer(self: Box<Self>) {}
    }

    fn executors(published: &Arc<Published>) -> Executors {
        Executors {
            published: published.clone(),
            switches: Arc::default(),
            agreed: Agreed::default(),
            grants: None,
            pushers: Vec::new(),
            probes: mpsc::channel(1).0,
            links: None,
            asks: mpsc::channel(1).0,
            proposals: mpsc::channel(1).0,
        }
    }

    #[tokio::test]
    async fn a_step_is_done_at_once_where_nobody_is_at_the_state() {
        let (requests, commit, inbox) = queues();
        let (tasks, published) = (Tasks::new(), Arc::new(Published::default()));
        assert!(!requests.run(&mut Does(|_: &mut _, _| ())), "before the state is there");
        let rows = Vec::new().into();
        start(&tasks, Clock::system(), Naming::default(), rows, inbox, executors(&published)).await.unwrap();
        while !requests.run(&mut Does(|_: &mut _, _| ())) {
            tokio::task::yield_now().await;
        }

        let service = ServiceKey::new("public", "G", "orders");
        let client = ClientId::address("127.0.0.1", 80, true);
        let others = requests.clone();
        let mut was_free = true;
        let register = |naming: &mut Naming, now| {
            was_free = others.run(&mut Does(|_: &mut _, _| ()));
            naming.register(now, &client, &service, Instance::new("127.0.0.1", 80)).unwrap();
        };
        assert!(requests.run(&mut Does(register)));
        assert!(!was_free, "the state was locked");
        assert_eq!(published.get(&service).unwrap().snapshot.instances.len(), 1);

        // An inline step sees earlier commits even if the loop has not run since.
        let stored = ServiceKey::new("public", "G", "stored");
        let row = Some(Row::Service(ServiceMetadata::default()));
        let changes = vec![Change { key: RowKey::Service(stored.clone()), row }];
        commit.try_send(Committed { index: 1, changes }).unwrap();
        let mut is_seen = false;
        assert!(requests.run(&mut Does(|naming: &mut Naming, _| is_seen = naming.service_exists(&stored))));
        assert!(is_seen && published.get(&stored).is_some());

        tasks.drain(tokio::time::Instant::now() + std::time::Duration::from_secs(5)).await.unwrap();
        assert!(!requests.run(&mut Does(|_: &mut _, _| ())), "after its end");
    }

    #[tokio::test]
    async fn a_step_that_breaks_off_ends_the_node_and_nobody_waits_for_the_state() {
        let (requests, _commit, inbox) = queues();
        let (tasks, published) = (Tasks::new(), Arc::new(Published::default()));
        let rows = Vec::new().into();
        start(&tasks, Clock::system(), Naming::default(), rows, inbox, executors(&published)).await.unwrap();
        while !requests.run(&mut Does(|_: &mut _, _| ())) {
            tokio::task::yield_now().await;
        }
        let service = ServiceKey::new("public", "G", "none");
        let mut breaks = Does(|naming: &mut Naming, _| assert!(naming.service_exists(&service)));
        assert!(catch_unwind(AssertUnwindSafe(|| requests.run(&mut breaks))).is_err());

        assert!(requests.queue.try_send(Box::new(Does(|_: &mut Naming, _: Millis| ()))).is_ok());
        let ended = async { tokio::join!(requests.queue.closed(), tasks.failed()) };
        tokio::time::timeout(std::time::Duration::from_secs(5), ended).await.unwrap();
        assert!(tasks.take_failure().unwrap().to_string().contains("a step panicked"));
    }
}
