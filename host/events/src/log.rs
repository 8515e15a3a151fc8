//! The events that a node retains for streams and for the list of recent events.

use muster_core::Millis;
use muster_core::events::{Event, MergedEvent, Subject};
use std::collections::VecDeque;
use std::sync::Arc;

/// A stream that is further behind, in events or in time, is reset.
const MAX_EVENTS: usize = 32_768;
const MAX_AGE: Millis = Millis::from_secs(300);
/// Length of the list of recent events.
pub(crate) const MAX_RECENT: usize = 1_000;
/// Recent events about a service's instances are merged within this time, and this many entries.
const MERGE_WINDOW: Millis = Millis::from_secs(10);
const MERGE_DISTANCE: usize = 16;

#[derive(Debug, Default)]
pub(crate) struct EventLog {
    events: VecDeque<Arc<Event>>,
    /// Sequence number of the next event.
    next: u64,
    recent: VecDeque<MergedEvent>,
}

impl EventLog {
    pub(crate) const fn next(&self) -> u64 {
        self.next
    }

    /// Appends an event and returns its sequence number.
    pub(crate) fn push(&mut self, event: Arc<Event>) -> u64 {
        if self.events.len() == MAX_EVENTS {
            self.events.pop_front();
        }
        self.events.push_back(event);
        self.next += 1;
        self.next - 1
    }

    /// Returns the events from sequence number `first` on, or `None` if some are no longer retained.
    pub(crate) fn since(&self, first: u64) -> Option<Vec<Arc<Event>>> {
        let count = usize::try_from(self.next.checked_sub(first)?).ok()?;
        Some(self.events.range(self.events.len().checked_sub(count)?..).cloned().collect())
    }

    pub(crate) fn expire(&mut self, now: Millis) {
        while self.events.pop_front_if(|event| now.since(event.at) > MAX_AGE).is_some() {}
        if self.events.is_empty() {
            self.events.shrink_to_fit();
        }
    }

    pub(crate) fn push_recent(&mut self, event: &Event) {
        let is_similar = |entry: &&mut MergedEvent| {
            let first = &entry.first;
            matches!(first.subject, Subject::Instance(_))
                && (first.kind, first.service()) == (event.kind, event.service())
                && event.at.since(first.at) < MERGE_WINDOW
        };
        if let Some(entry) = self.recent.iter_mut().take(MERGE_DISTANCE).find(is_similar) {
            return entry.add(event);
        }
        self.recent.truncate(MAX_RECENT - 1);
        self.recent.push_front(MergedEvent::new(event.clone()));
    }

    /// Returns the recent events, newest first.
    pub(crate) fn recent(&self) -> Vec<MergedEvent> {
        let mut recent: Vec<_> = self.recent.iter().cloned().collect();
        recent.sort_by_key(|entry| std::cmp::Reverse(entry.latest().at));
        recent
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use muster_core::events::EventKind;

    #[test]
    fn reader_learns_that_it_missed_events() {
        let event =
            Event { at: Millis(0), kind: EventKind::MemberUp, subject: Subject::Member("a:1".into()) };
        let mut log = EventLog::default();
        (0..=MAX_EVENTS).for_each(|_| _ = log.push(Arc::new(event.clone())));
        let count = |log: &EventLog, first| log.since(first).map(|events| events.len());
        assert_eq!(
            [0, 1, log.next(), log.next() + 1].map(|first| count(&log, first)),
            [None, Some(MAX_EVENTS), Some(0), None]
        );
        log.expire(MAX_AGE + Millis(1));
        assert_eq!([log.next() - 1, log.next()].map(|first| count(&log, first)), [None, Some(0)]);
    }
}
