//! Queue of pushes that keeps only the latest state of each service.

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use muster_core::naming::{ServiceSnapshot, Subscription};
use muster_core::{ClientId, Millis, ServiceKey};
use std::collections::{HashMap, HashSet, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

/// Maximum number of services pushed concurrently, so that a slow filter delays only its own services.
const AT_ONCE: usize = 16;

/// A multi-producer push queue with one consumer task.
pub(crate) struct Turns {
    waiting: Mutex<Waiting>,
    work: Notify,
}

impl Turns {
    /// Creates a queue for `capacity` subscribers over all services.
    pub(crate) fn new(most: usize) -> Self {
        Self { waiting: Mutex::new(Waiting::new(most)), work: Notify::new() }
    }

    /// Queues a push, and returns the number of subscribers dropped because the queue is full.
    pub(crate) fn put(
        &self,
        since: Millis,
        snapshot: Arc<ServiceSnapshot>,
        to: impl IntoIterator<Item = Arc<Subscription>>,
    ) -> u64 {
        let turned_away = self.waiting().put(since, snapshot, to);
        self.work.notify_one();
        turned_away
    }

    /// Calls `push` for each batch until stopped, then drains the queue. Batches of one service run in
    /// sequence, so that an older state is never sent last.
    pub(crate) async fn each<F: Future<Output = ()>>(
        &self,
        stop: CancellationToken,
        push: impl Fn(Turn) -> F,
    ) {
        let mut running = FuturesUnordered::new();
        loop {
            while running.len() < AT_ONCE
                && let Some(turn) = self.waiting().take()
            {
                let service = turn.snapshot.key.clone();
                let pushed = push(turn);
                running.push(async move {
                    pushed.await;
                    service
                });
            }
            tokio::select! {
                Some(service) = running.next() => self.waiting().done(&service),
                () = self.work.notified() => {}
                () = stop.cancelled(), if running.is_empty() => {
                    if self.waiting().is_empty() {
                        return;
                    }
                }
            }
        }
    }

    fn waiting(&self) -> MutexGuard<'_, Waiting> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

struct Service {
    since: Millis,
    snapshot: Arc<ServiceSnapshot>,
    to: HashMap<ClientId, Arc<Subscription>>,
}

/// One service's push.
pub(crate) struct Turn {
    /// Time of the earliest change in this push.
    pub(crate) since: Millis,
    pub(crate) snapshot: Arc<ServiceSnapshot>,
    pub(crate) to: Vec<Arc<Subscription>>,
}

struct Waiting {
    most: usize,
    services: HashMap<ServiceKey, Service>,
    order: VecDeque<ServiceKey>,
    /// Services that are being pushed.
    busy: HashSet<ServiceKey>,
    subscribers: usize,
}

impl Waiting {
    fn new(most: usize) -> Self {
        Self { most, services: HashMap::new(), order: VecDeque::new(), busy: HashSet::new(), subscribers: 0 }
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
            Service { since, snapshot: snapshot.clone(), to: HashMap::new() }
        });
        service.snapshot = snapshot;
        let mut turned_away = 0;
        for to in to {
            if self.subscribers >= self.most && !service.to.contains_key(&to.client) {
                turned_away += 1;
            } else if service.to.insert(to.client.clone(), to).is_none() {
                self.subscribers += 1;
            }
        }
        turned_away
    }

    /// Dequeues the oldest service that is not being pushed.
    fn take(&mut self) -> Option<Turn> {
        let next = self.order.iter().position(|service| !self.busy.contains(service))?;
        let key = self.order.remove(next)?;
        let Service { since, snapshot, to } = self.services.remove(&key)?;
        self.busy.insert(key);
        self.subscribers -= to.len();
        Some(Turn { since, snapshot, to: to.into_values().collect() })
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
    fn the_newest_state_waits_once_for_every_subscriber() {
        let mut waiting = Waiting::new(65_536);
        waiting.put(Millis(7), snapshot("a", 1), [subscription("a", 1), subscription("a", 2)]);
        waiting.put(Millis(7), snapshot("b", 2), [subscription("b", 1)]);
        waiting.put(Millis(7), snapshot("a", 3), [subscription("a", 2), subscription("a", 3)]);
        waiting.put(Millis(7), snapshot("c", 3), []);
        let Turn { since, snapshot: first, to } = waiting.take().unwrap();
        assert_eq!(since, Millis(7));
        assert_eq!((first.revision, to.len()), (3, 3));
        waiting.put(Millis(8), snapshot("a", 4), [subscription("a", 1)]);
        assert_eq!(waiting.take().unwrap().snapshot.revision, 2, "the turn of the other one is not over");
        assert!(waiting.take().is_none() && !waiting.is_empty());
        waiting.done(&first.key);
        assert_eq!(waiting.take().unwrap().snapshot.revision, 4);
        assert!(waiting.take().is_none() && waiting.is_empty() && waiting.subscribers == 0);
    }

    #[test]
    fn too_many_subscribers_are_turned_away_and_known_ones_are_not() {
        let mut waiting = Waiting::new(65_536);
        let all = |range: std::ops::Range<u32>| {
            range.map(|n| {
                let mut one = Subscription::clone(&subscription("a", 1));
                one.client = ClientId::Connection(n.to_string().into());
                Arc::new(one)
            })
        };
        let most = 65_536_u32;
        assert_eq!(waiting.put(Millis(7), snapshot("a", 1), all(0..most)), 0);
        assert_eq!(waiting.put(Millis(7), snapshot("a", 2), all(most - 1..most + 2)), 2);
        assert_eq!(waiting.take().unwrap().to.len(), 65_536);
    }
}
