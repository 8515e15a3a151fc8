//! Where the naming state is worked on. Who has a step to do and finds the state free does it there and then, which spares two
//! tasks that wake each other; otherwise the step waits for the loop, which does many in one turn.

use super::Executors;
use muster_base::clock::Clock;
use muster_base::tasks::TaskError;
use muster_core::Millis;
use muster_core::naming::Naming;
use muster_raft::Committed;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, ready};
use tokio::sync::{Notify, mpsc};

/// Steps that may wait for the loop. Past it callers wait, up to their deadline.
pub(super) const QUEUE: usize = 4_096;
/// Steps of one turn.
const BATCH: usize = 256;

/// Something to do with the state.
pub(super) trait Work: Send {
    /// Does it.
    fn run(&mut self, naming: &mut Naming, now: Millis);
}

/// Work that waits for the loop.
pub(super) trait Step: Work {
    /// Tells the caller, after the effects were carried out.
    fn answer(self: Box<Self>);
}

/// See the module.
#[derive(Default)]
pub(super) struct Desk {
    /// none before the loop starts and after it has ended
    state: Mutex<Option<State>>,
    /// the loop sleeps for too long
    sooner: Notify,
}

/// What a turn takes.
pub(super) struct State {
    pub(super) naming: Naming,
    pub(super) clock: Clock,
    pub(super) executors: Executors,
    pub(super) requests: mpsc::Receiver<Box<dyn Step>>,
    pub(super) committed: mpsc::Receiver<Committed>,
    /// how long the loop sleeps
    pub(super) until: Option<Millis>,
    /// when the rules were last told the date: once in a millisecond is enough
    pub(super) dated: Option<Millis>,
}

impl State {
    fn apply(&mut self, committed: Committed) {
        let now = self.clock.now();
        for change in committed.changes {
            self.naming.committed(now, change);
        }
    }

    /// Does `work`, and everything that is due. What it leads to is carried out before this returns.
    pub(super) fn turn(&mut self, work: impl FnOnce(&mut Naming, Millis)) {
        // A write that was acknowledged before a request was made is seen by that request.
        while let Ok(committed) = self.committed.try_recv() {
            self.apply(committed);
        }
        let now = self.clock.now();
        if self.dated.replace(now) != Some(now) {
            self.naming.set_date(now, self.clock.date());
        }
        work(&mut self.naming, now);
        // Also in a node that is never idle.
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

    /// A panic in a turn may have left the state half changed: the node ends then.
    fn lock(&self) -> Result<MutexGuard<'_, Option<State>>, TaskError> {
        self.state.lock().map_err(|_| "a step broke off in the naming state".into())
    }

    /// Does `work`, unless somebody is at it.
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

    /// How long the loop may sleep from now on.
    pub(super) fn until(&self) -> Result<Option<Millis>, TaskError> {
        let mut state = self.lock()?;
        let Some(state) = &mut *state else { return Ok(None) };
        state.until = state.naming.next_deadline();
        Ok(state.until)
    }

    /// Waits for steps and committed writes, and does a turn with them. Answers whether more may come.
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

    /// Does what is due.
    pub(super) fn tick(&self) -> Result<(), TaskError> {
        if let Some(state) = &mut *self.lock()? {
            state.turn(|_, _| ());
        }
        Ok(())
    }

    /// Waits until the loop sleeps for too long.
    pub(super) async fn sooner(&self) {
        self.sooner.notified().await;
    }

    /// Takes no more steps. Answers whether none is waiting.
    pub(super) fn close(&self) -> Result<bool, TaskError> {
        let mut state = self.lock()?;
        let Some(state) = &mut *state else { return Ok(true) };
        state.requests.close();
        Ok(state.requests.is_empty())
    }

    /// Gives everything back, also after a panic: who waits in the queue is told that way.
    pub(super) fn end(&self) {
        let state = self.state.lock().unwrap_or_else(PoisonError::into_inner).take();
        drop(state);
    }
}

/// Reaches the naming state, for [`NamingHandle::new`](super::NamingHandle::new).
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
    /// Does `work` here and now, unless somebody else is at the state, or waits for it.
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

    /// What a test does with the state.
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
        assert!(!was_free, "somebody was at it");
        assert_eq!(published.get(&service).unwrap().snapshot.instances.len(), 1);

        // What was committed before is seen, also where the loop did not run since.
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
        assert!(tasks.take_failure().unwrap().to_string().contains("broke off"));
    }
}
