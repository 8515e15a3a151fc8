//! The bounded queue of one hook.
//!
//! Events that another member delivers are kept for a short time. If that member goes down, it may not have
//! seen them, so they pass to the next one.

use crate::duty::Deliverers;
use muster_base::member::Member;
use muster_core::Millis;
use muster_core::cluster::NodeId;
use muster_core::events::Event;
use muster_settings::{HookSettings, millis};
use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};
use tokio::sync::Notify;

/// Time within which a member that died is no longer seen as up.
const FAILURE_DETECTION: Millis = Millis::from_secs(10);

/// An event with its sequence number.
pub(crate) type Numbered = (u64, Event);

/// The counters of a hook on this node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HookStats {
    /// Whether this member delivers the hook's events.
    pub is_active: bool,
    /// Events that are waiting or being delivered.
    pub queued: usize,
    /// Events that were delivered.
    pub delivered: u64,
    /// Events that were dropped because the queue was full.
    pub overflowed: u64,
    /// Events that the receiver rejected permanently.
    pub rejected: u64,
    /// Attempts that failed.
    pub failures: u64,
}

#[derive(Debug)]
pub(crate) struct HookQueue {
    pub(crate) settings: HookSettings,
    state: Mutex<QueueState>,
    has_events: Notify,
}

#[derive(Debug, Default)]
struct QueueState {
    waiting: VecDeque<Numbered>,
    /// Events that another member delivers.
    standby: VecDeque<(NodeId, Numbered)>,
    deliverers: Deliverers,
    /// `queued` counts only the batch that is being delivered.
    stats: HookStats,
}

impl HookQueue {
    pub(crate) fn new(settings: HookSettings) -> Self {
        Self { settings, state: Mutex::default(), has_events: Notify::new() }
    }

    /// Queues the event if the hook selects it. Never waits.
    pub(crate) fn offer(&self, number: u64, event: &Event) {
        if let Some(event) = self.settings.filter.select(event) {
            self.route(&mut self.lock(), (number, event));
        }
    }

    fn route(&self, state: &mut QueueState, numbered: Numbered) {
        let limit = self.settings.max_queued;
        if let Some(member) = state.deliverers.other_for(&numbered.1) {
            if state.standby.len() >= limit {
                state.standby.pop_front();
            }
            return state.standby.push_back((member, numbered));
        }
        if state.waiting.len() >= limit {
            state.waiting.pop_front();
            state.stats.overflowed += 1;
        }
        state.waiting.push_back(numbered);
        self.has_events.notify_one();
    }

    /// Applies the member list, and reassigns the recent events of members that have stopped serving.
    pub(crate) fn set_members(&self, now: Millis, members: &[Member]) {
        let state = &mut *self.lock();
        state.deliverers = Deliverers::new(&self.settings.name, members);
        let max_age = FAILURE_DETECTION + millis(self.settings.batch_delay);
        let deliverers = &state.deliverers;
        let is_delivered = |(member, (_, event)): &mut (NodeId, Numbered)| {
            deliverers.is_up(*member) && now.since(event.at) > max_age
        };
        while state.standby.pop_front_if(is_delivered).is_some() {}
        if state.standby.iter().all(|(member, _)| deliverers.contains(*member)) {
            return;
        }
        for (member, numbered) in std::mem::take(&mut state.standby) {
            if state.deliverers.contains(member) {
                state.standby.push_back((member, numbered));
            } else {
                self.route(state, numbered);
            }
        }
    }

    /// Waits until at least `count` events are waiting.
    pub(crate) async fn wait_for(&self, count: usize) {
        while self.lock().waiting.len() < count {
            self.has_events.notified().await;
        }
    }

    /// Removes the next batch. It counts as queued until [`Self::finish`].
    pub(crate) fn take(&self) -> Vec<Numbered> {
        let mut state = self.lock();
        let count = state.waiting.len().min(self.settings.max_batch);
        state.stats.queued = count;
        state.waiting.drain(..count).collect()
    }

    /// Counts the current batch as delivered or as rejected.
    pub(crate) fn finish(&self, is_delivered: bool) {
        let stats = &mut self.lock().stats;
        let count = std::mem::take(&mut stats.queued) as u64;
        *(if is_delivered { &mut stats.delivered } else { &mut stats.rejected }) += count;
    }

    pub(crate) fn count_failure(&self) {
        self.lock().stats.failures += 1;
    }

    pub(crate) fn stats(&self) -> HookStats {
        let state = self.lock();
        let queued = state.stats.queued + state.waiting.len();
        HookStats { is_active: state.deliverers.is_local_first(), queued, ..state.stats }
    }

    fn lock(&self) -> MutexGuard<'_, QueueState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use muster_base::member::{HOOKS_INFO, MemberState};
    use muster_core::events::{EventKind, Subject};
    use muster_settings::Settings;

    fn queue() -> HookQueue {
        let text = "[[hook]]\nplugin = \"webhook\"\nevents = [\"*\"]\nmax-queued = 3\nmax-batch = 2";
        HookQueue::new(Settings::parse("f", text, []).unwrap().hooks.remove(0))
    }

    fn event(at: u64) -> Event {
        Event { at: Millis(at), kind: EventKind::NamespaceChanged, subject: Subject::Namespace("a".into()) }
    }

    fn member(id: u16, state: MemberState) -> Member {
        let mut member = Member { id: Some(NodeId(id.into())), ..Member::new("127.0.0.1", id, state) };
        member.extend_info.insert(HOOKS_INFO.into(), ["webhook"].into());
        member
    }

    /// Returns the ids of the member that delivers, and of the other one.
    fn ranked() -> (u16, u16) {
        let is_first =
            Deliverers::new("webhook", &[1, 2].map(|id| member(id, MemberState::Up))).is_local_first();
        if is_first { (1, 2) } else { (2, 1) }
    }

    fn numbers(queue: &HookQueue) -> Vec<u64> {
        queue.take().iter().map(|(number, _)| *number).collect()
    }

    #[test]
    fn full_queue_drops_and_counts_the_oldest() {
        let queue = queue();
        (0..5).for_each(|number| queue.offer(number, &event(0)));
        assert_eq!(numbers(&queue), [2, 3]);
        assert_eq!((queue.stats().overflowed, queue.stats().queued), (2, 3));
        queue.finish(true);
        assert_eq!((queue.stats().delivered, queue.stats().queued), (2, 1));
    }

    #[test]
    fn standby_takes_over_the_events_that_a_dead_member_may_have_missed() {
        let ((first, second), queue) = (ranked(), queue());
        let see = |at, state| {
            queue.set_members(Millis(at), &[member(second, MemberState::Up), member(first, state)])
        };
        see(0, MemberState::Up);
        queue.offer(0, &event(0));
        queue.offer(1, &event(15_000));
        see(20_000, MemberState::Up);
        see(60_000, MemberState::Suspicious);
        assert_eq!(queue.stats().queued, 0);
        see(61_000, MemberState::Down);
        assert_eq!(numbers(&queue), [1]);
    }

    #[test]
    fn member_without_the_hook_or_that_is_the_subject_does_not_deliver() {
        let ((first, second), queue) = (ranked(), queue());
        let mut members = [second, first].map(|id| member(id, MemberState::Up));
        queue.set_members(Millis(0), &members);
        let subject = Subject::Member(members[1].address.as_str().into());
        queue.offer(0, &Event { kind: EventKind::MemberUp, subject, ..event(0) });
        members[1].extend_info.remove(HOOKS_INFO);
        queue.set_members(Millis(0), &members);
        queue.offer(1, &event(0));
        assert_eq!(numbers(&queue), [0, 1]);
    }
}
