//! Per-host concurrency limit and queue for probes.
//!
//! A host at its limit is not visited until one of its probes ends, however long its queue. The others are
//! served round-robin.

use super::effect::TargetId;
use arcstr::ArcStr;
use std::collections::{HashMap, VecDeque};

#[derive(Debug)]
pub(super) struct Lines {
    places: usize,
    /// Hosts with running or queued probes.
    hosts: HashMap<ArcStr, Line>,
    /// Hosts with queued probes that may be below their limit, each at most once.
    open: VecDeque<ArcStr>,
    waiting: usize,
}

#[derive(Debug, Default)]
struct Line {
    running: usize,
    waiting: VecDeque<TargetId>,
    is_open: bool,
}

impl Lines {
    pub(super) fn new(places: usize) -> Self {
        Self { places, hosts: HashMap::new(), open: VecDeque::new(), waiting: 0 }
    }

    /// Returns the number of queued probes, including those of removed targets.
    pub(super) fn waiting(&self) -> usize {
        self.waiting
    }

    pub(super) fn is_full(&self, host: &str) -> bool {
        self.hosts.get(host).is_some_and(|line| line.running >= self.places)
    }

    pub(super) fn wait(&mut self, host: &ArcStr, id: TargetId) {
        self.hosts.entry(host.clone()).or_default().waiting.push_back(id);
        self.waiting += 1;
        self.open(host);
    }

    /// Dequeues the next probe of a host below its limit. The caller must call `started`.
    pub(super) fn next(&mut self) -> Option<TargetId> {
        while let Some(host) = self.open.pop_front() {
            let Some(line) = self.hosts.get_mut(&host) else { continue };
            line.is_open = false;
            if line.running >= self.places {
                continue;
            }
            let id = line.waiting.pop_front();
            self.waiting -= usize::from(id.is_some());
            self.open(&host);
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
        if let Some(line) = self.hosts.get_mut(host) {
            line.running = line.running.saturating_sub(1);
        }
        self.open(host);
    }

    /// Marks the host ready if it has queued probes and capacity, or removes it if it is idle.
    fn open(&mut self, host: &ArcStr) {
        let Some(line) = self.hosts.get_mut(host) else { return };
        if line.waiting.is_empty() {
            if line.running == 0 && !line.is_open {
                self.hosts.remove(host);
            }
        } else if line.running < self.places && !line.is_open {
            line.is_open = true;
            self.open.push_back(host.clone());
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
    fn hosts_take_turns_and_a_full_one_is_not_looked_at() {
        let (dark, good): (ArcStr, ArcStr) = ("dark".into(), "good".into());
        let mut lines = Lines::new(2);
        lines.started(dark.clone());
        lines.started(dark.clone());
        assert!(lines.is_full("dark") && !lines.is_full("good"));
        (0..5).for_each(|index| lines.wait(&dark, target(index)));
        assert!(lines.open.is_empty(), "nothing to look at");
        lines.wait(&good, target(10));
        lines.wait(&good, target(11));
        assert_eq!(lines.next(), Some(target(10)));
        lines.started(good.clone());
        lines.ended(&dark);
        assert_eq!(lines.next(), Some(target(11)));
        lines.started(good.clone());
        assert_eq!(lines.next(), Some(target(0)));
        lines.started(dark.clone());
        assert_eq!((lines.next(), lines.waiting()), (None, 4));
    }

    #[test]
    fn a_host_that_nobody_needs_is_forgotten() {
        let host: ArcStr = "host".into();
        let mut lines = Lines::new(1);
        lines.wait(&host, target(1));
        assert_eq!(lines.next(), Some(target(1))); // The target was removed in the meantime.
        assert_eq!(lines.next(), None);
        lines.started(host.clone());
        lines.wait(&host, target(2));
        lines.ended(&host);
        assert_eq!(lines.next(), Some(target(2)));
        lines.started(host.clone());
        lines.ended(&host);
        assert!(lines.hosts.is_empty() && lines.open.is_empty(), "{lines:?}");
    }
}
