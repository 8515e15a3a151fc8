//! Serialises access to the naming state.
//!
//! A caller that finds the state free runs its step inline, which saves two task wakeups. Otherwise the step
//! is queued for the loop, which runs steps in batches.

use super::EffectExecutors;
use muster_base::clock::Clock;
use muster_base::tasks::TaskError;
use muster_core::Millis;
use muster_core::naming::{JOB_IN_PROGRESS, Naming};
use muster_raft::CommittedChanges;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::sync::{Notify, mpsc};
use tokio::time::Instant;

/// Maximum number of queued steps. Further callers wait until their deadline.
pub(super) const QUEUE_CAPACITY: usize = 4_096;
/// Maximum number of steps in one iteration of the loop.
const MAX_BATCH_STEPS: usize = 256;
/// An iteration that holds the state for longer is counted as slow.
const SLOW_HOLD_MICROS: u64 = 10_000;

/// An operation on the naming state.
pub(super) trait NamingWork: Send {
    fn run(&mut self, naming: &mut Naming, now: Millis);
}

/// An operation queued for the loop.
pub(super) trait QueuedStep: NamingWork {
    /// Sends the result to the caller, after the effects were executed.
    fn respond(self: Box<Self>);
}

/// Owns the naming state.
#[derive(Default)]
pub(super) struct NamingExecutor {
    /// `None` before the loop starts and after it ends.
    state: Mutex<Option<ExecutorState>>,
    /// Wakes the loop when an inline step has created an earlier deadline.
    reschedule: Notify,
    /// The longest time for which an iteration held the state, in microseconds.
    longest_hold: AtomicU64,
    slow_holds: AtomicU64,
}

/// Who runs an iteration.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Runner {
    /// The loop, which yields after each batch of a long job.
    Loop,
    /// The task of a request. If each ran a batch, the node would serve nothing else until the job has ended.
    Caller,
}

pub(super) struct ExecutorState {
    pub(super) naming: Naming,
    pub(super) clock: Clock,
    pub(super) executors: EffectExecutors,
    pub(super) requests: mpsc::Receiver<Box<dyn QueuedStep>>,
    pub(super) committed: mpsc::Receiver<CommittedChanges>,
    /// The deadline that the loop is sleeping until.
    pub(super) sleep_until: Option<Millis>,
    /// When the wall-clock time was last updated; once per millisecond is enough.
    pub(super) wall_time_set_at: Option<Millis>,
}

impl ExecutorState {
    fn apply(&mut self, committed: CommittedChanges) {
        let now = self.clock.now();
        for change in committed.changes {
            self.naming.apply_committed(now, change);
        }
    }

    /// Runs `work` and the due timers, and executes their effects.
    pub(super) fn run_iteration(&mut self, runner: Runner, work: impl FnOnce(&mut Naming, Millis)) {
        // A request must see every write that was acknowledged before it.
        while let Ok(committed) = self.committed.try_recv() {
            self.apply(committed);
        }
        let now = self.clock.now();
        if self.wall_time_set_at.replace(now) != Some(now) {
            self.naming.set_wall_time(now, self.clock.gradual_date());
        }
        work(&mut self.naming, now);
        // Run timers even if the node is never idle.
        let due = self.naming.next_deadline().filter(|due| *due <= now);
        if due.is_some_and(|due| runner == Runner::Loop || due != JOB_IN_PROGRESS) {
            self.naming.tick(now);
        }
        self.executors.execute(self.naming.take_effects(now));
    }
}

impl NamingExecutor {
    pub(super) fn open(&self, state: ExecutorState) -> Result<(), TaskError> {
        *self.lock()? = Some(state);
        Ok(())
    }

    /// A poisoned lock is fatal, because the panic may have left the state inconsistent.
    fn lock(&self) -> Result<MutexGuard<'_, Option<ExecutorState>>, TaskError> {
        self.state.lock().map_err(|_| "a step panicked in the naming state".into())
    }

    /// Returns the longest time for which an iteration held the state.
    pub(super) fn longest_hold(&self) -> Duration {
        Duration::from_micros(self.longest_hold.load(Ordering::Relaxed))
    }

    /// Returns the number of iterations that held the state for over 10 ms.
    pub(super) fn slow_holds(&self) -> u64 {
        self.slow_holds.load(Ordering::Relaxed)
    }

    fn record_hold(&self, since: Instant) {
        let micros = u64::try_from(since.elapsed().as_micros()).unwrap_or(u64::MAX);
        self.longest_hold.fetch_max(micros, Ordering::Relaxed);
        if micros > SLOW_HOLD_MICROS {
            self.slow_holds.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Runs `work` inline, unless the state is locked.
    fn try_run(&self, work: &mut dyn NamingWork) -> bool {
        let Ok(mut state) = self.state.try_lock() else { return false };
        let Some(state) = &mut *state else { return false };
        let started = Instant::now();
        state.run_iteration(Runner::Caller, |naming, now| work.run(naming, now));
        self.record_hold(started);
        let due = state.naming.next_deadline();
        if due.is_some_and(|due| state.sleep_until.is_none_or(|until| due < until)) {
            state.sleep_until = due;
            self.reschedule.notify_one();
        }
        true
    }

    /// Returns and records the deadline for the loop's next sleep.
    pub(super) fn next_wakeup(&self) -> Result<Option<Millis>, TaskError> {
        let mut state = self.lock()?;
        let Some(state) = &mut *state else { return Ok(None) };
        state.sleep_until = state.naming.next_deadline();
        Ok(state.sleep_until)
    }

    /// Polls for steps and committed writes and runs one iteration. Returns `false` once the queue is closed.
    pub(super) fn poll(&self, cx: &mut Context<'_>) -> Poll<Result<bool, TaskError>> {
        let mut state = self.lock()?;
        let Some(state) = &mut *state else { return Poll::Ready(Ok(false)) };
        let mut batch = Vec::new();
        let started = Instant::now();
        if let Poll::Ready(Some(committed)) = state.committed.poll_recv(cx) {
            state.apply(committed);
        } else if ready!(state.requests.poll_recv_many(cx, &mut batch, MAX_BATCH_STEPS)) == 0 {
            return Poll::Ready(Ok(false));
        }
        state.run_iteration(Runner::Loop, |naming, now| {
            batch.iter_mut().for_each(|step| step.run(naming, now))
        });
        batch.into_iter().for_each(QueuedStep::respond);
        self.record_hold(started);
        Poll::Ready(Ok(true))
    }

    /// Runs the due timers.
    pub(super) fn tick(&self) -> Result<(), TaskError> {
        if let Some(state) = &mut *self.lock()? {
            let started = Instant::now();
            state.run_iteration(Runner::Loop, |_, _| ());
            self.record_hold(started);
        }
        Ok(())
    }

    /// Waits until the loop must wake earlier than it planned.
    pub(super) async fn reschedule(&self) {
        self.reschedule.notified().await;
    }

    /// Closes the queue, and returns whether it is empty.
    pub(super) fn close(&self) -> Result<bool, TaskError> {
        let mut state = self.lock()?;
        let Some(state) = &mut *state else { return Ok(true) };
        state.requests.close();
        Ok(state.requests.is_empty())
    }

    /// Drops the state, also after a panic, which fails all queued steps.
    pub(super) fn finish(&self) {
        let state = self.state.lock().unwrap_or_else(PoisonError::into_inner).take();
        drop(state);
    }
}

/// Sends steps to the naming state; see [`NamingHandle::new`](super::NamingHandle::new).
#[derive(Clone)]
pub struct NamingSender {
    pub(super) queue: mpsc::Sender<Box<dyn QueuedStep>>,
    pub(super) executor: Arc<NamingExecutor>,
}

impl std::fmt::Debug for NamingSender {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("NamingSender").finish_non_exhaustive()
    }
}

impl NamingSender {
    /// Runs `work` inline, unless the state is locked or other steps are queued.
    pub(super) fn try_run(&self, work: &mut dyn NamingWork) -> bool {
        self.queue.capacity() == QUEUE_CAPACITY && !self.queue.is_closed() && self.executor.try_run(work)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::naming::{PublishedServices, queues, start};
    use muster_base::tasks::Tasks;
    use muster_core::cluster::NodeId;
    use muster_core::model::service::ServiceMetadata;
    use muster_core::naming::NamingOptions;
    use muster_core::persist::{Row, RowChange, RowKey};
    use muster_core::{ClientId, Instance, ServiceKey};
    use muster_rollout::desired_state::DesiredPlugins;
    use std::panic::{AssertUnwindSafe, catch_unwind};

    struct TestStep<F>(F);

    impl<F: FnMut(&mut Naming, Millis) + Send> NamingWork for TestStep<F> {
        fn run(&mut self, naming: &mut Naming, now: Millis) {
            (self.0)(naming, now);
        }
    }

    impl<F: FnMut(&mut Naming, Millis) + Send> QueuedStep for TestStep<F> {
        fn respond(self: Box<Self>) {}
    }

    fn executors(published: &Arc<PublishedServices>) -> EffectExecutors {
        EffectExecutors {
            published: published.clone(),
            switches: Arc::default(),
            desired: DesiredPlugins::default(),
            grants: None,
            pushers: Vec::new(),
            probes: mpsc::channel(1).0,
            links: None,
            opinion_requests: mpsc::channel(1).0,
            writes: Default::default(),
        }
    }

    #[tokio::test]
    async fn step_runs_inline_when_the_state_is_free() {
        let (requests, commit, inbox) = queues();
        let (tasks, published) = (Tasks::new(), Arc::new(PublishedServices::default()));
        assert!(!requests.try_run(&mut TestStep(|_: &mut _, _| ())), "the executor has not started");
        let rows = Vec::new().into();
        start(&tasks, Clock::system(), Naming::default(), rows, inbox, executors(&published)).await.unwrap();
        while !requests.try_run(&mut TestStep(|_: &mut _, _| ())) {
            tokio::task::yield_now().await;
        }

        let service = ServiceKey::new("public", "G", "orders");
        let client = ClientId::address("127.0.0.1", 80, true);
        let second_sender = requests.clone();
        let mut was_free = true;
        let register = |naming: &mut Naming, now| {
            was_free = second_sender.try_run(&mut TestStep(|_: &mut _, _| ()));
            naming.register(now, &client, &service, Instance::new("127.0.0.1", 80)).unwrap();
        };
        assert!(requests.try_run(&mut TestStep(register)));
        assert!(!was_free, "the state was locked");
        assert!(requests.executor.longest_hold() > Duration::ZERO);
        assert_eq!(published.get(&service).unwrap().snapshot.instances.len(), 1);

        // An inline step sees earlier commits even if the loop has not run since.
        let stored = ServiceKey::new("public", "G", "stored");
        let row = Some(Row::Service(ServiceMetadata::default()));
        let changes = vec![RowChange { key: RowKey::Service(stored.clone()), row }];
        commit.try_send(CommittedChanges { index: 1, changes }).unwrap();
        let mut is_seen = false;
        assert!(
            requests
                .try_run(&mut TestStep(|naming: &mut Naming, _| is_seen = naming.service_exists(&stored)))
        );
        assert!(is_seen && published.get(&stored).is_some());

        tasks.drain(Instant::now() + Duration::from_secs(60)).await.unwrap();
        assert!(!requests.try_run(&mut TestStep(|_: &mut _, _| ())), "the executor has stopped");
    }

    #[test]
    fn a_hold_of_over_ten_milliseconds_is_counted() {
        let executor = NamingExecutor::default();
        executor.record_hold(Instant::now() + Duration::from_secs(60));
        executor.record_hold(Instant::now() - Duration::from_millis(11));
        assert_eq!(executor.slow_holds(), 1);
    }

    #[tokio::test]
    async fn only_the_loop_continues_a_long_job() {
        let (requests, _commit, inbox) = queues();
        let (tasks, published, clock) =
            (Tasks::new(), Arc::new(PublishedServices::default()), Clock::system());
        let mut naming = Naming::new(NamingOptions { started: clock.now(), ..NamingOptions::default() });
        naming.join(NodeId(1));
        start(&tasks, clock, naming, Vec::new().into(), inbox, executors(&published)).await.unwrap();
        let start_job = |naming: &mut Naming, now| {
            let client = "1_127.0.0.1_1".parse().unwrap();
            for index in 0..3_000 {
                let service = ServiceKey::new("public", "G", &index.to_string());
                naming.register(now, &client, &service, Instance::new("127.0.0.1", 80)).unwrap();
            }
            naming.handle_member_shutdown(now, NodeId(1));
        };
        while !requests.try_run(&mut TestStep(start_job)) {
            tokio::task::yield_now().await;
        }
        let is_in_progress = || {
            let mut deadline = None;
            assert!(
                requests.try_run(&mut TestStep(|naming: &mut Naming, _| deadline = naming.next_deadline()))
            );
            deadline == Some(JOB_IN_PROGRESS)
        };
        assert!((0..10).all(|_| is_in_progress()));
        for _ in 0..100 {
            tokio::task::yield_now().await;
        }
        assert!(!is_in_progress());
    }

    #[tokio::test]
    async fn panic_in_a_step_stops_the_node_and_releases_waiters() {
        let (requests, _commit, inbox) = queues();
        let (tasks, published) = (Tasks::new(), Arc::new(PublishedServices::default()));
        let rows = Vec::new().into();
        start(&tasks, Clock::system(), Naming::default(), rows, inbox, executors(&published)).await.unwrap();
        while !requests.try_run(&mut TestStep(|_: &mut _, _| ())) {
            tokio::task::yield_now().await;
        }
        let service = ServiceKey::new("public", "G", "none");
        let mut panics = TestStep(|naming: &mut Naming, _| assert!(naming.service_exists(&service)));
        assert!(catch_unwind(AssertUnwindSafe(|| requests.try_run(&mut panics))).is_err());

        assert!(requests.queue.try_send(Box::new(TestStep(|_: &mut Naming, _: Millis| ()))).is_ok());
        let ended = async { tokio::join!(requests.queue.closed(), tasks.failed()) };
        tokio::time::timeout(Duration::from_secs(60), ended).await.unwrap();
        assert!(tasks.take_failure().unwrap().to_string().contains("a step panicked"));
    }
}
