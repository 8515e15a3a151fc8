//! Queue of pushes that keeps only the latest state of each service.

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use muster_core::naming::{ServiceSnapshot, Subscription};
use muster_core::{ClientId, Millis, ServiceKey};
use parking_lot::{Mutex, MutexGuard};
use std::collections::{HashMap, HashSet, VecDeque};
use std::sync::Arc;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

/// Maximum number of services pushed concurrently, so that a slow filter delays only its own services.
const MAX_CONCURRENT_SERVICES: usize = 16;

/// A multi-producer push queue with one consumer task.
pub(crate) struct PushQueue {
    state: Mutex<QueueState>,
    work: Notify,
}

impl PushQueue {
    /// Creates a queue for `capacity` subscribers over all services.
    pub(crate) fn new(capacity: usize) -> Self {
        Self { state: Mutex::new(QueueState::new(capacity)), work: Notify::new() }
    }

    /// Queues a push, and returns the number of subscribers dropped because the queue is full.
    pub(crate) fn put(
        &self,
        since: Millis,
        snapshot: Arc<ServiceSnapshot>,
        to: impl IntoIterator<Item = Arc<Subscription>>,
    ) -> u64 {
        let dropped = self.state().put(since, snapshot, to);
        self.work.notify_one();
        dropped
    }

    /// Calls `push` for each batch until stopped, then drains the queue. Batches of one service run in
    /// sequence, so that an older state is never sent last.
    pub(crate) async fn run<F: Future<Output = ()>>(
        &self,
        stop: CancellationToken,
        push: impl Fn(PushBatch) -> F,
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
                    if self.state().is_empty() {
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

struct QueuedService {
    since: Millis,
    snapshot: Arc<ServiceSnapshot>,
    to: HashMap<ClientId, Arc<Subscription>>,
}

/// One service's push.
pub(crate) struct PushBatch {
    /// Time of the earliest change in this push.
    pub(crate) since: Millis,
    pub(crate) snapshot: Arc<ServiceSnapshot>,
    pub(crate) to: Vec<Arc<Subscription>>,
}

struct QueueState {
    capacity: usize,
    services: HashMap<ServiceKey, QueuedService>,
    order: VecDeque<ServiceKey>,
    /// Services that are being pushed.
    busy: HashSet<ServiceKey>,
    subscribers: usize,
}

impl QueueState {
    fn new(capacity: usize) -> Self {
        Self {
            capacity,
            services: HashMap::new(),
            order: VecDeque::new(),
            busy: HashSet::new(),
            subscribers: 0,
        }
    }

    fn put(
        &mut self,
        since: Millis,
        snapshot: Arc<ServiceSnapshot>,
        to: impl IntoIterator<Item = Arc<Subscription>>,
    ) -> u64 {
        let mut to = to.into_iter().peekable();
        if to.peek().is_none() {
            return 0;
        }
        let key = snapshot.key.clone();
        let service = self.services.entry(key.clone()).or_insert_with(|| {
            self.order.push_back(key);
            QueuedService { since, snapshot: snapshot.clone(), to: HashMap::new() }
        });
        service.snapshot = snapshot;
        let mut dropped = 0;
        for to in to {
            if self.subscribers >= self.capacity && !service.to.contains_key(&to.client) {
                dropped += 1;
            } else if service.to.insert(to.client.clone(), to).is_none() {
                self.subscribers += 1;
            }
        }
        dropped
    }

    /// Dequeues the oldest service that is not being pushed.
    fn take(&mut self) -> Option<PushBatch> {
        let next = self.order.iter().position(|service| !self.busy.contains(service))?;
        let key = self.order.remove(next)?;
        let QueuedService { since, snapshot, to } = self.services.remove(&key)?;
        self.busy.insert(key);
        self.subscribers -= to.len();
        Some(PushBatch { since, snapshot, to: to.into_values().collect() })
    }

    fn done(&mut self, service: &ServiceKey) {
        self.busy.remove(service);
    }

    fn is_empty(&self) -> bool {
        self.order.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{snapshot, subscription};
    use super::*;

    #[test]
    fn pushes_are_coalesced_per_service_and_subscriber() {
        let mut queue = QueueState::new(65_536);
        queue.put(Millis(7), snapshot("a", 1), [subscription("a", 1), subscription("a", 2)]);
        queue.put(Millis(7), snapshot("b", 2), [subscription("b", 1)]);
        queue.put(Millis(7), snapshot("a", 3), [subscription("a", 2), subscription("a", 3)]);
        queue.put(Millis(7), snapshot("c", 3), []);
        let PushBatch { since, snapshot: first, to } = queue.take().unwrap();
        assert_eq!(since, Millis(7));
        assert_eq!((first.revision, to.len()), (3, 3));
        queue.put(Millis(8), snapshot("a", 4), [subscription("a", 1)]);
        assert_eq!(queue.take().unwrap().snapshot.revision, 2, "service a is still being pushed");
        assert!(queue.take().is_none() && !queue.is_empty());
        queue.done(&first.key);
        assert_eq!(queue.take().unwrap().snapshot.revision, 4);
        assert!(queue.take().is_none() && queue.is_empty() && queue.subscribers == 0);
    }

    #[test]
    fn full_queue_drops_only_new_subscribers() {
        let mut queue = QueueState::new(65_536);
        let all = |range: std::ops::Range<u32>| {
            range.map(|n| {
                let mut subscriber = Subscription::clone(&subscription("a", 1));
                subscriber.client = ClientId::Connection(n.to_string().into());
                Arc::new(subscriber)
            })
        };
        let capacity = 65_536_u32;
        assert_eq!(queue.put(Millis(7), snapshot("a", 1), all(0..capacity)), 0);
        assert_eq!(queue.put(Millis(7), snapshot("a", 2), all(capacity - 1..capacity + 2)), 2);
        assert_eq!(queue.take().unwrap().to.len(), 65_536);
    }
}
