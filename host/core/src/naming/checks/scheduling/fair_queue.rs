//! A queue in which services take turns, so that a large service cannot starve the others.
//!
//! For example, with 1,000 queued probes of `orders` and then one of `payments`, that probe starts second.

use crate::base::ids::{ServiceKey, ServiceMap};
use std::collections::VecDeque;

/// One first-in, first-out queue for each service, served round-robin.
#[derive(Debug)]
pub(in crate::naming) struct FairQueue<T> {
    /// No queue is empty.
    queues: ServiceMap<VecDeque<T>>,
    /// The keys of `queues`, in the order in which they are served.
    turns: VecDeque<ServiceKey>,
    len: usize,
}

impl<T> Default for FairQueue<T> {
    fn default() -> Self {
        Self { queues: ServiceMap::default(), turns: VecDeque::new(), len: 0 }
    }
}

impl<T> FairQueue<T> {
    pub(crate) const fn len(&self) -> usize {
        self.len
    }

    /// Appends `item` to the queue of `service`.
    pub(crate) fn push(&mut self, service: &ServiceKey, item: T) {
        let queue = self.queues.entry(service.clone()).or_default();
        if queue.is_empty() {
            self.turns.push_back(service.clone());
        }
        queue.push_back(item);
        self.len += 1;
    }

    pub(crate) fn pop(&mut self) -> Option<T> {
        self.pop_eligible(|_| true)
    }

    /// Removes the next item of a service that `is_eligible`. The services that it skips keep their places.
    pub(crate) fn pop_eligible(&mut self, is_eligible: impl FnMut(&ServiceKey) -> bool) -> Option<T> {
        let position = self.turns.iter().position(is_eligible)?;
        let service = self.turns.remove(position)?;
        let queue = self.queues.get_mut(&service)?;
        let item = queue.pop_front();
        if queue.is_empty() {
            self.queues.remove(&service);
        } else {
            self.turns.push_back(service);
        }
        self.len -= 1;
        item
    }
}
