//! Queue of pushes that keeps only the latest state of each service.
//!
//! It drops nothing, because an unchanged list is not pushed again. Its size is bounded by the subscriptions.
//!
//! Each service gets a turn for [`FILTER_BATCH_SIZE`] recipients, and then lets all other tasks run. So a
//! push to thousands of subscribers does not hold up requests.

use crate::filters::FILTER_BATCH_SIZE;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use muster_core::naming::{ServiceSnapshot, Subscription};
use muster_core::{ClientId, Millis, ServiceKey};
use parking_lot::{Mutex, MutexGuard};
use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

/// Maximum number of services pushed concurrently. They take turns, so that a slow filter or a large
/// audience delays only its own service.
const MAX_CONCURRENT_SERVICES: usize = 16;

/// A multi-producer push queue with one consumer task.
#[derive(Default)]
pub(crate) struct PushQueue {
    state: Mutex<QueueState>,
    work: Notify,
}

impl PushQueue {
    /// Queues a push, or merges it into the one that waits.
    pub(crate) fn put(
        &self,
        since: Millis,
        snapshot: Arc<ServiceSnapshot>,
        to: impl IntoIterator<Item = Arc<Subscription>>,
    ) {
        let mut to = to.into_iter().peekable();
        if to.peek().is_some() {
            self.state().put(since, snapshot, to);
            self.work.notify_one();
        }
    }

    /// Returns since when a push to this subscriber has been queued or in progress.
    pub(crate) fn waiting_since(
        &self,
        Subscription { service, client, .. }: &Subscription,
    ) -> Option<Millis> {
        let state = self.state();
        let pushes = state.running.get(service).map(Arc::as_ref).into_iter().chain(state.queued.get(service));
        pushes.filter(|push| push.to.contains_key(client)).map(|push| push.since).min()
    }

    /// Calls `push` for each batch until stopped, then drains the queue. Batches of one service run in
    /// sequence, so that an older state is never sent last.
    pub(crate) async fn run<F: Future<Output = ()>>(
        &self,
        stop: CancellationToken,
        push: impl Fn(Arc<PushBatch>) -> F,
    ) {
        let mut running = FuturesUnordered::new();
        loop {
            while running.len() < MAX_CONCURRENT_SERVICES
                && let Some(batch) = self.state().take()
            {
                let service = batch.snapshot.key.clone();
                let pushed = push(batch);
                running.push(async move {
                    pushed.await;
                    service
                });
            }
            tokio::select! {
                Some(service) = running.next() => self.state().done(&service),
                () = self.work.notified() => {}
                () = stop.cancelled(), if running.is_empty() => {
                    if self.state().order.is_empty() {
                        return;
                    }
                }
            }
        }
    }

    fn state(&self) -> MutexGuard<'_, QueueState> {
        self.state.lock()
    }
}

/// One service's push.
pub(crate) struct PushBatch {
    /// Time of the earliest change in this push.
    pub(crate) since: Millis,
    pub(crate) snapshot: Arc<ServiceSnapshot>,
    to: HashMap<ClientId, Arc<Subscription>>,
}

impl PushBatch {
    pub(crate) fn turns(&self) -> Turns<'_> {
        Turns(self.to.values())
    }
}

/// Hands out the recipients of a batch, a few at a time.
pub(crate) struct Turns<'a>(std::collections::hash_map::Values<'a, ClientId, Arc<Subscription>>);

impl<'a> Turns<'a> {
    /// Waits until the tasks that are ready have run, and returns the next recipients.
    ///
    /// So requests and messages from other members never queue behind more than one turn of each service.
    /// The busier the node is, the longer pushes wait, and the more of them merge.
    pub(crate) async fn next(&mut self) -> Option<Vec<&'a Arc<Subscription>>> {
        tokio::task::yield_now().await;
        Some(self.0.by_ref().take(FILTER_BATCH_SIZE).collect::<Vec<_>>()).filter(|turn| !turn.is_empty())
    }
}

#[derive(Default)]
struct QueueState {
    queued: HashMap<ServiceKey, PushBatch>,
    order: VecDeque<ServiceKey>,
    running: HashMap<ServiceKey, Arc<PushBatch>>,
}

impl QueueState {
    fn put(
        &mut self,
        since: Millis,
        snapshot: Arc<ServiceSnapshot>,
        to: impl IntoIterator<Item = Arc<Subscription>>,
    ) {
        let key = snapshot.key.clone();
        let batch = self.queued.entry(key.clone()).or_insert_with(|| {
            self.order.push_back(key);
            PushBatch { since, snapshot: snapshot.clone(), to: HashMap::new() }
        });
        batch.snapshot = snapshot;
        batch.to.extend(to.into_iter().map(|to| (to.client.clone(), to)));
    }

    /// Dequeues the oldest service that is not being pushed.
    fn take(&mut self) -> Option<Arc<PushBatch>> {
        let next = self.order.iter().position(|service| !self.running.contains_key(service))?;
        let key = self.order.remove(next)?;
        let batch = Arc::new(self.queued.remove(&key)?);
        self.running.insert(key, batch.clone());
        Some(batch)
    }

    fn done(&mut self, service: &ServiceKey) {
        self.running.remove(service);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::udp::tests::{snapshot, subscription};

    #[test]
    fn pushes_are_coalesced_per_service_and_subscriber() {
        let queue = PushQueue::default();
        let take =
            || queue.state().take().map(|batch| (batch.since.0, batch.snapshot.revision, batch.to.len()));
        queue.put(Millis(7), snapshot("a", 1), [subscription("a", 1), subscription("a", 2)]);
        queue.put(Millis(7), snapshot("b", 2), [subscription("b", 1)]);
        queue.put(Millis(8), snapshot("a", 3), [subscription("a", 2), subscription("a", 3)]);
        queue.put(Millis(8), snapshot("c", 3), []);
        assert_eq!(take(), Some((7, 3, 3)));
        queue.put(Millis(9), snapshot("a", 4), [subscription("a", 1)]);
        assert_eq!([take(), take()], [Some((7, 2, 1)), None], "service a is still being pushed");
        let waiting = || [1, 2, 4].map(|port| queue.waiting_since(&subscription("a", port)).map(|at| at.0));
        assert_eq!(waiting(), [Some(7), Some(7), None]);
        queue.state().done(&snapshot("a", 1).key);
        assert_eq!(waiting(), [Some(9), None, None]);
        assert_eq!([take(), take()], [Some((9, 4, 1)), None]);
    }

    #[tokio::test]
    async fn large_push_lets_other_services_and_tasks_go_first() {
        let queue = PushQueue::default();
        let stop = CancellationToken::new();
        queue.put(Millis(0), snapshot("large", 1), (1..=1_000).map(|port| subscription("large", port)));
        queue.put(Millis(0), snapshot("small", 1), [subscription("small", 1)]);
        stop.cancel();
        let log = Arc::new(Mutex::new(Vec::new()));
        let requests = Mutex::new(tokio::task::JoinSet::new());
        let push = async |batch: Arc<PushBatch>| {
            let mut turns = batch.turns();
            while let Some(turn) = turns.next().await {
                log.lock().extend(turn.iter().map(|to| to.service.name().to_owned()));
                let log = log.clone();
                requests.lock().spawn(async move { log.lock().push("request".to_owned()) });
            }
        };
        queue.run(stop, push).await;
        let log = log.lock();
        let position = |name| log.iter().position(|entry| entry == name).unwrap();
        assert!(position("small").max(position("request")) <= 2 * FILTER_BATCH_SIZE + 1, "{log:?}");
        assert_eq!(log.iter().filter(|entry| *entry == "large").count(), 1_000);
    }
}
