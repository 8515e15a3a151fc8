//! Decides when the push of a service's list is due, with leading-edge throttling.
//!
//! Nacos delays every change (`PushDelayTask`). Here, the first change after a quiet time is pushed at once,
//! and the changes in the interval after that push are batched. For example, with the default delay of
//! 500 ms, changes at 1.0 s, 1.1 s and 1.2 s cause pushes at 1.0 s and 1.5 s.
//!
//! The interval is longer for a service with many instances and subscribers, up to 2 s. That applies only to
//! an *update*. A *loss*, which takes calls away from an instance, waits only for the push delay. A *single*
//! push is for one client: the first push after it subscribes, or a retry.
//!
//! `change.rs` tells losses from updates. `naming/clients/pushes.rs` schedules the pushes and turns those
//! that are due into effects, and `host/registry/src/push_queue.rs` queues them for sending.

use super::change::ListChange;
use crate::base::ids::{ClientId, ServiceKey, ServiceMap};
use crate::base::time::Millis;
use crate::naming::MAX_STEP_ITEMS;
use arcstr::ArcStr;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// Default minimum time between two pushes of a service's changes. Source: Nacos `PushConfig`
/// (`pushTaskDelay`).
pub const PUSH_DELAY: Millis = Millis(500);
/// Delay before a failed push is retried. Source: Nacos `PushConfig` (`pushTaskRetryDelay`).
pub const PUSH_RETRY_DELAY: Millis = Millis(1_000);
/// The size, in instances times recipients, up to which an update follows the previous push after the push
/// delay.
///
/// The interval grows in proportion for larger pushes. For example, 20 instances with 1,000 subscribers are
/// pushed once a second.
const CHEAP_PUSH_ENTRIES: u64 = 10_000;
/// Maximum interval after a large push, unless the push delay itself is longer.
const MAX_PUSH_INTERVAL: Millis = Millis::from_secs(2);

/// The subscribers that a push is for.
#[derive(Debug, Default, PartialEq, Eq)]
pub(in crate::naming) struct Recipients {
    /// Whether the push is for every subscriber of the service.
    all: bool,
    /// The push is for the subscribers with these values of the parameter `clusters`, compared as they wrote
    /// them.
    clusters: BTreeSet<ArcStr>,
    /// The clients that get a single push.
    pub(in crate::naming) clients: BTreeSet<ClientId>,
}

impl Recipients {
    /// Returns whether the push is for `client`, which has subscribed with `clusters`.
    pub(in crate::naming) fn contains(&self, client: &ClientId, clusters: &str) -> bool {
        self.covers(clusters) || self.clients.contains(client)
    }

    /// Returns whether the push reports a change of the list, rather than being only for single clients.
    pub(in crate::naming) fn is_for_change(&self) -> bool {
        self.all || !self.clusters.is_empty()
    }

    fn covers(&self, clusters: &str) -> bool {
        self.all || self.clusters.contains(clusters)
    }
}

/// A scheduled push of one service. It has no list, because the latest snapshot is sent when the push is due.
#[derive(Debug)]
pub(in crate::naming) struct PendingPush {
    due: Millis,
    /// When the earliest change or request in this push was scheduled.
    pub(in crate::naming) since: Millis,
    pub(in crate::naming) to: Recipients,
}

/// The pending pushes, at most one for each service, with an index by due time.
#[derive(Debug, Default)]
struct Timetable {
    pending: ServiceMap<PendingPush>,
    /// An entry stays when its push is moved or taken, so only `pending` has the actual due time.
    by_time: BTreeMap<Millis, Vec<ServiceKey>>,
}

impl Timetable {
    /// Schedules a push for `due`, or joins the service's pending push. Returns the recipients, for the
    /// caller to extend.
    ///
    /// The earlier due time wins, so that a stream of changes cannot postpone a push forever (N261).
    fn merge(&mut self, now: Millis, due: Millis, service: &ServiceKey) -> &mut Recipients {
        let unscheduled = || PendingPush { due: Millis(u64::MAX), since: now, to: Recipients::default() };
        let push = self.pending.entry(service.clone()).or_insert_with(unscheduled);
        if due < push.due {
            push.due = due;
            self.by_time.entry(due).or_default().push(service.clone());
        }
        &mut push.to
    }

    /// Removes and returns a push that is due, and discards the outdated entries of `by_time` on the way.
    fn pop_due(&mut self, now: Millis) -> Option<(ServiceKey, PendingPush)> {
        loop {
            let mut entry = self.by_time.first_entry().filter(|entry| *entry.key() <= now)?;
            let service = entry.get_mut().pop();
            if entry.get().is_empty() {
                entry.remove();
            }
            if let Some(service) = service
                && self.pending.get(&service).is_some_and(|push| push.due <= now)
            {
                return self.pending.remove_entry(&service);
            }
        }
    }
}

/// The earliest times at which a service may be pushed again, for a loss and for an update.
#[derive(Clone, Copy, Debug)]
struct Throttle {
    loss: Millis,
    update: Millis,
}

/// The pending pushes of all services, and the throttles of the services that were pushed recently.
#[derive(Debug)]
pub(in crate::naming) struct PushScheduler {
    /// The setting `naming.push-delay`.
    delay: Millis,
    changes: Timetable,
    /// The single pushes: first pushes and retries. They are kept apart from `changes`, where the earlier due
    /// time wins, or every new subscriber would cut the interval short for all subscribers.
    singles: Timetable,
    throttles: ServiceMap<Throttle>,
    /// When to look whether a service's throttle has expired and can be dropped, in order of time.
    throttle_expiries: VecDeque<(Millis, ServiceKey)>,
}

impl PushScheduler {
    pub(in crate::naming) fn new(delay: Millis) -> Self {
        Self {
            delay,
            changes: Timetable::default(),
            singles: Timetable::default(),
            throttles: ServiceMap::default(),
            throttle_expiries: VecDeque::new(),
        }
    }

    /// Returns when `change` may be pushed: now, or when the service's throttle allows.
    fn due(&self, now: Millis, service: &ServiceKey, change: ListChange) -> Millis {
        let earliest = self.throttles.get(service).map(|throttle| match change {
            ListChange::Loss => throttle.loss,
            ListChange::Update => throttle.update,
        });
        earliest.unwrap_or(now).max(now)
    }

    /// Schedules the push of `change` to the subscribers that have subscribed with `clusters`.
    pub(in crate::naming) fn schedule_change(
        &mut self,
        now: Millis,
        service: &ServiceKey,
        clusters: &ArcStr,
        change: ListChange,
    ) {
        self.changes.merge(now, self.due(now, service, change), service).clusters.insert(clusters.clone());
    }

    /// Returns whether the subscribers of `clusters` already get a push as early as a loss would be pushed. A
    /// further change then needs no comparison of their lists.
    pub(in crate::naming) fn is_scheduled(&self, now: Millis, service: &ServiceKey, clusters: &str) -> bool {
        let pending = self.changes.pending.get(service).filter(|push| push.to.covers(clusters));
        pending.is_some_and(|push| push.due <= self.due(now, service, ListChange::Loss))
    }

    /// Schedules a push to all subscribers, as early as for a loss.
    pub(in crate::naming) fn schedule_all(&mut self, now: Millis, service: &ServiceKey) {
        self.changes.merge(now, self.due(now, service, ListChange::Loss), service).all = true;
    }

    /// Schedules a push to all subscribers, and delays it even if the service is not throttled.
    ///
    /// This is for a list that has become empty. A client that registers again first deregisters, and if it
    /// is back before the push, subscribers never see the empty list.
    ///
    /// The push delay counts from the earliest pending change, so the client may have less than the whole
    /// delay. For example, with a delay of 500 ms and a change pending since 1.0 s, a list that becomes empty
    /// at 1.4 s can be pushed at 1.5 s. A later change can also bring the push forward.
    pub(in crate::naming) fn schedule_all_delayed(&mut self, now: Millis, service: &ServiceKey) {
        self.changes.merge(now, now + self.delay, service).all = true;
        let Some(push) = self.changes.pending.get_mut(service) else { return };
        // A push that is already pending would send the empty list too, so postpone it as well. The delay
        // counts from its earliest change, so that repeated calls cannot postpone it forever.
        if push.due < push.since + self.delay {
            push.due = push.since + self.delay;
            self.changes.by_time.entry(push.due).or_default().push(service.clone());
        }
    }

    /// Schedules a single push to `client`, at most `delay` from now. It neither waits for the throttle nor
    /// starts one.
    pub(in crate::naming) fn schedule_one(
        &mut self,
        now: Millis,
        delay: Millis,
        service: &ServiceKey,
        client: &ClientId,
    ) {
        self.singles.merge(now, now + delay, service).clients.insert(client.clone());
    }

    /// Returns the number of services that have a pending push.
    pub(in crate::naming) fn pending(&self) -> usize {
        let singles = self.singles.pending.keys().filter(|key| !self.changes.pending.contains_key(*key));
        self.changes.pending.len() + singles.count()
    }

    /// Returns the pending pushes of `service`: at most one for its changes, and one for single clients.
    pub(in crate::naming) fn pending_of(&self, service: &ServiceKey) -> impl Iterator<Item = &PendingPush> {
        self.changes.pending.get(service).into_iter().chain(self.singles.pending.get(service))
    }

    pub(in crate::naming) fn next_deadline(&self) -> Option<Millis> {
        [&self.changes, &self.singles].iter().filter_map(|table| table.by_time.keys().next()).min().copied()
    }

    /// Removes and returns the pushes that are due, at most [`MAX_STEP_ITEMS`].
    ///
    /// The push of a change also serves the clients that wait for a single push of that service, so they get
    /// the list only once.
    pub(in crate::naming) fn take_due(&mut self, now: Millis) -> Vec<(ServiceKey, PendingPush)> {
        while let Some((_, service)) = self.throttle_expiries.pop_front_if(|(at, _)| *at <= now) {
            if self.throttles.get(&service).is_some_and(|throttle| throttle.update <= now) {
                self.throttles.remove(&service);
            }
        }
        let next = || {
            let Some((service, mut push)) = self.changes.pop_due(now) else {
                return self.singles.pop_due(now);
            };
            if let Some(singles) = self.singles.pending.remove(&service) {
                push.since = push.since.min(singles.since);
                push.to.clients = singles.to.clients;
            }
            Some((service, push))
        };
        std::iter::from_fn(next).take(MAX_STEP_ITEMS).collect()
    }

    /// Starts the interval that follows the push of a change. `entries` is the size of that push: its
    /// instances times its recipients.
    pub(in crate::naming) fn throttle(&mut self, now: Millis, service: &ServiceKey, entries: usize) {
        let longest = MAX_PUSH_INTERVAL.max(self.delay);
        let interval = Millis(self.delay.0.saturating_mul(entries as u64) / CHEAP_PUSH_ENTRIES);
        let throttle = Throttle { loss: now + self.delay, update: now + interval.clamp(self.delay, longest) };
        self.throttles.insert(service.clone(), throttle);
        self.throttle_expiries.push_back((now + longest, service.clone()));
    }
}

#[cfg(test)]
mod tests {
    use super::ListChange::{Loss, Update};
    use super::*;

    const DELAY: Millis = Millis(500);

    fn service() -> ServiceKey {
        ServiceKey::new("", "", "orders")
    }

    /// Returns the time of each push and of its earliest change, for these changes of a service.
    fn push_times(entries: usize, changes: &[(u64, ListChange)]) -> Vec<(u64, u64)> {
        let mut pushes = PushScheduler::new(DELAY);
        let mut times = Vec::new();
        for now in (0..8_000).map(Millis) {
            for (_, change) in changes.iter().filter(|(at, _)| *at == now.0) {
                pushes.schedule_change(now, &service(), &ArcStr::new(), *change);
            }
            for (service, push) in pushes.take_due(now) {
                pushes.throttle(now, &service, entries);
                times.push((now.0, push.since.0));
            }
        }
        assert!(pushes.throttles.is_empty() && pushes.throttle_expiries.is_empty() && pushes.pending() == 0);
        times
    }

    #[test]
    fn n259_n260_single_change_is_pushed_at_once_and_later_ones_are_batched() {
        let times = |changes: &[u64]| push_times(1, &Vec::from_iter(changes.iter().map(|at| (*at, Update))));
        assert_eq!(times(&[1_000]), [(1_000, 1_000)]);
        assert_eq!(times(&[1_000, 1_001, 1_200, 1_499]), [(1_000, 1_000), (1_500, 1_001)]);
        assert_eq!(times(&[1_000, 1_500, 3_000]), [(1_000, 1_000), (1_500, 1_500), (3_000, 3_000)]);
    }

    #[test]
    fn costly_service_is_pushed_less_often_unless_it_loses_an_instance() {
        let updates = [(0, Update), (1, Update)];
        for (entries, due) in [(10_000, 500), (20_000, 1_000), (usize::MAX, 2_000)] {
            assert_eq!(push_times(entries, &updates), [(0, 0), (due, 1)]);
        }
        assert_eq!(push_times(usize::MAX, &[(0, Update), (1, Update), (2, Loss)]), [(0, 0), (500, 1)]);
        assert_eq!(push_times(usize::MAX, &[(0, Update), (1, Update), (900, Loss)]), [(0, 0), (900, 1)]);
    }

    #[test]
    fn pushes_of_many_services_take_several_steps() {
        let mut pushes = PushScheduler::new(DELAY);
        for index in 0..=2 * MAX_STEP_ITEMS {
            pushes.schedule_all(Millis(0), &ServiceKey::new("", "", &index.to_string()));
        }
        let steps = [(); 3].map(|()| pushes.take_due(Millis(0)).len());
        assert_eq!((steps, pushes.next_deadline()), ([MAX_STEP_ITEMS, MAX_STEP_ITEMS, 1], None));
    }

    #[test]
    fn single_push_joins_a_change_but_does_not_hasten_it() {
        let mut pushes = PushScheduler::new(DELAY);
        let client = ClientId::address("127.0.0.1", 80, true);
        let take = |pushes: &mut PushScheduler, now| {
            let due = pushes.take_due(Millis(now)).into_iter();
            Vec::from_iter(
                due.map(|(_, push)| (push.to.is_for_change(), push.to.clients.len(), push.since.0)),
            )
        };
        pushes.schedule_one(Millis(0), DELAY, &service(), &client);
        pushes.schedule_all(Millis(100), &service());
        assert_eq!(take(&mut pushes, 100), [(true, 1, 0)]);

        pushes.throttle(Millis(100), &service(), usize::MAX);
        pushes.schedule_change(Millis(200), &service(), &ArcStr::new(), Update);
        pushes.schedule_one(Millis(300), DELAY, &service(), &client);
        assert_eq!(take(&mut pushes, 2_099), [(false, 1, 300)]);
        assert_eq!(take(&mut pushes, 2_100), [(true, 0, 200)]);
    }

    #[test]
    fn delayed_push_is_superseded_by_the_next_change() {
        let mut pushes = PushScheduler::new(DELAY);
        pushes.schedule_all_delayed(Millis(0), &service());
        assert_eq!(pushes.take_due(Millis(499)).len(), 0);
        pushes.schedule_all(Millis(499), &service());
        assert_eq!([499, 2_000].map(|now| pushes.take_due(Millis(now)).len()), [1, 0]);
        pushes.schedule_all(Millis(3_000), &service());
        pushes.schedule_all_delayed(Millis(3_000), &service());
        assert_eq!([3_499, 3_500].map(|now| pushes.take_due(Millis(now)).len()), [0, 1]);
    }
}
