//! Limits the concurrent probes of one host, and queues the probes beyond that limit.
//!
//! For example, 10.0.0.2 has 500 instances and hangs. It gets 32 probes at a time, and the other hosts get
//! theirs without delay: a host at its limit is not visited until one of its probes ends, however long its
//! queue. The other hosts are served round-robin.

use crate::base::hash::HashMap;
use crate::naming::TargetId;
use arcstr::ArcStr;
use std::collections::VecDeque;

#[derive(Debug)]
pub(super) struct HostQueues {
    max_per_host: usize,
    /// Hosts with running or queued probes.
    hosts: HashMap<ArcStr, HostQueue>,
    /// Hosts with queued probes that may be below their limit, each at most once.
    ready: VecDeque<ArcStr>,
    waiting: usize,
}

#[derive(Debug, Default)]
struct HostQueue {
    running: usize,
    waiting: VecDeque<TargetId>,
    is_ready: bool,
}

impl HostQueues {
    pub(super) fn new(max_per_host: usize) -> Self {
        Self { max_per_host, hosts: HashMap::default(), ready: VecDeque::new(), waiting: 0 }
    }

    /// Returns the number of queued probes, including those of removed targets.
    pub(super) fn waiting(&self) -> usize {
        self.waiting
    }

    pub(super) fn is_full(&self, host: &str) -> bool {
        self.hosts.get(host).is_some_and(|queue| queue.running >= self.max_per_host)
    }

    pub(super) fn enqueue(&mut self, host: &ArcStr, id: TargetId) {
        self.hosts.entry(host.clone()).or_default().waiting.push_back(id);
        self.waiting += 1;
        self.ready(host);
    }

    /// Dequeues the next probe of a host below its limit. The caller must call `started`.
    pub(super) fn next(&mut self) -> Option<TargetId> {
        while let Some(host) = self.ready.pop_front() {
            let Some(queue) = self.hosts.get_mut(&host) else { continue };
            queue.is_ready = false;
            if queue.running >= self.max_per_host {
                continue;
            }
            let id = queue.waiting.pop_front();
            self.waiting -= usize::from(id.is_some());
            self.ready(&host);
            if id.is_some() {
                return id;
            }
        }
        None
    }

    pub(super) fn started(&mut self, host: ArcStr) {
        self.hosts.entry(host).or_default().running += 1;
    }

    pub(super) fn ended(&mut self, host: &ArcStr) {
        if let Some(queue) = self.hosts.get_mut(host) {
            queue.running = queue.running.saturating_sub(1);
        }
        self.ready(host);
    }

    /// Marks the host ready if it has queued probes and capacity, or removes it if it is idle.
    fn ready(&mut self, host: &ArcStr) {
        let Some(queue) = self.hosts.get_mut(host) else { return };
        if queue.waiting.is_empty() {
            if queue.running == 0 && !queue.is_ready {
                self.hosts.remove(host);
            }
        } else if queue.running < self.max_per_host && !queue.is_ready {
            queue.is_ready = true;
            self.ready.push_back(host.clone());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::num::NonZeroU32;

    fn target(index: u32) -> TargetId {
        TargetId { index, generation: NonZeroU32::MIN }
    }

    #[test]
    fn hosts_are_served_round_robin_and_full_ones_skipped() {
        let (slow, good): (ArcStr, ArcStr) = ("slow".into(), "good".into());
        let mut queues = HostQueues::new(2);
        queues.started(slow.clone());
        queues.started(slow.clone());
        assert!(queues.is_full("slow") && !queues.is_full("good"));
        (0..5).for_each(|index| queues.enqueue(&slow, target(index)));
        assert!(queues.ready.is_empty(), "a full host is not ready");
        queues.enqueue(&good, target(10));
        queues.enqueue(&good, target(11));
        assert_eq!(queues.next(), Some(target(10)));
        queues.started(good.clone());
        queues.ended(&slow);
        assert_eq!(queues.next(), Some(target(11)));
        queues.started(good.clone());
        assert_eq!(queues.next(), Some(target(0)));
        queues.started(slow.clone());
        assert_eq!((queues.next(), queues.waiting()), (None, 4));
    }

    #[test]
    fn idle_host_is_removed() {
        let host: ArcStr = "host".into();
        let mut queues = HostQueues::new(1);
        queues.enqueue(&host, target(1));
        assert_eq!(queues.next(), Some(target(1))); // The target was removed in the meantime.
        assert_eq!(queues.next(), None);
        queues.started(host.clone());
        queues.enqueue(&host, target(2));
        queues.ended(&host);
        assert_eq!(queues.next(), Some(target(2)));
        queues.started(host.clone());
        queues.ended(&host);
        assert!(queues.hosts.is_empty() && queues.ready.is_empty(), "{queues:?}");
    }
}
