//! Push scheduling with leading-edge throttling.
//!
//! A single change is pushed at once. Changes within the delay after it are batched into one push. Nacos
//! delays every change (`PushDelayTask`).

use crate::ids::{ClientId, ServiceKey};
use crate::naming::MAX_STEP_ITEMS;
use crate::time::Millis;
use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};

/// Minimum time between two pushes of a service to all subscribers. Source: Nacos `PushConfig`
/// (`pushTaskDelay`).
pub const PUSH_DELAY: Millis = Millis(500);
/// Delay before a failed push is retried. Source: Nacos `PushConfig` (`pushTaskRetryDelay`).
pub const PUSH_RETRY_DELAY: Millis = Millis(1_000);

#[derive(Debug, PartialEq, Eq)]
pub(in crate::naming) enum Recipients {
    All,
    Only(BTreeSet<ClientId>),
}

#[derive(Debug)]
pub(in crate::naming) struct PendingPush {
    due: Millis,
    /// Time of the earliest change in this push.
    pub(in crate::naming) since: Millis,
    pub(in crate::naming) to: Recipients,
}

#[derive(Debug, Default)]
pub(in crate::naming) struct PushScheduler {
    pending: HashMap<ServiceKey, PendingPush>,
    /// May hold stale entries; `pending` has the actual due time.
    by_time: BTreeMap<Millis, Vec<ServiceKey>>,
    /// Earliest time of the next push of each recently pushed service.
    throttled_until: HashMap<ServiceKey, Millis>,
    /// The same entries, in order of expiry.
    throttle_expiries: VecDeque<(Millis, ServiceKey)>,
}

impl PushScheduler {
    /// Schedules a push to all subscribers: at once, unless the last was less than `delay` ago.
    pub(in crate::naming) fn schedule_all(&mut self, now: Millis, delay: Millis, service: &ServiceKey) {
        let due = self.throttled_until.get(service).copied().unwrap_or(now).max(now).min(now + delay);
        self.merge(due, now, service, Recipients::All);
    }

    /// Schedules a push to all subscribers after `delay`, for a change that the next one may supersede.
    pub(in crate::naming) fn schedule_all_delayed(
        &mut self,
        now: Millis,
        delay: Millis,
        service: &ServiceKey,
    ) {
        self.merge(now + delay, now, service, Recipients::All);
        let Some(push) = self.pending.get_mut(service) else { return };
        // Also postpone a push that is already pending.
        if push.due < push.since + delay {
            push.due = push.since + delay;
            self.by_time.entry(push.due).or_default().push(service.clone());
        }
    }

    pub(in crate::naming) fn schedule_one(
        &mut self,
        now: Millis,
        delay: Millis,
        service: &ServiceKey,
        client: &ClientId,
    ) {
        self.merge(now + delay, now, service, Recipients::Only(BTreeSet::from([client.clone()])));
    }

    /// Keeps the earliest due time, so that a stream of changes cannot postpone a push forever (N261).
    fn merge(&mut self, due: Millis, since: Millis, service: &ServiceKey, recipients: Recipients) {
        let Some(push) = self.pending.get_mut(service) else {
            self.pending.insert(service.clone(), PendingPush { due, since, to: recipients });
            self.by_time.entry(due).or_default().push(service.clone());
            return;
        };
        if due < push.due {
            push.due = due;
            self.by_time.entry(due).or_default().push(service.clone());
        }
        match (&mut push.to, recipients) {
            (Recipients::All, _) => {}
            (to, Recipients::All) => *to = Recipients::All,
            (Recipients::Only(all), Recipients::Only(recipients)) => all.extend(recipients),
        }
    }

    /// Returns the number of services whose push is not due yet.
    pub(in crate::naming) fn pending(&self) -> usize {
        self.pending.len()
    }

    pub(in crate::naming) fn next_deadline(&self) -> Option<Millis> {
        self.by_time.keys().next().copied()
    }

    /// Removes the pushes that are due, as many as one step handles, and throttles their
    /// services for `delay`.
    pub(in crate::naming) fn take_due(
        &mut self,
        now: Millis,
        delay: Millis,
    ) -> Vec<(ServiceKey, PendingPush)> {
        let mut due = Vec::new();
        while due.len() < MAX_STEP_ITEMS
            && let Some(mut entry) = self.by_time.first_entry().filter(|entry| *entry.key() <= now)
        {
            let rest = entry.get().len().saturating_sub(MAX_STEP_ITEMS - due.len());
            for service in if rest > 0 { entry.get_mut().split_off(rest) } else { entry.remove() } {
                if self.pending.get(&service).is_none_or(|push| push.due > now) {
                    continue;
                }
                let Some(push) = self.pending.remove(&service) else { continue };
                if push.to == Recipients::All && delay > Millis(0) {
                    self.throttled_until.insert(service.clone(), now + delay);
                    self.throttle_expiries.push_back((now + delay, service.clone()));
                }
                due.push((service, push));
            }
        }
        while let Some((_, service)) = self.throttle_expiries.pop_front_if(|(until, _)| *until <= now) {
            if self.throttled_until.get(&service).is_some_and(|until| *until <= now) {
                self.throttled_until.remove(&service);
            }
        }
        due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DELAY: Millis = Millis(500);

    fn service() -> ServiceKey {
        ServiceKey::new("", "", "orders")
    }

    /// Returns the time of each push and of its earliest change, for changes at these times.
    fn push_times(changes: &[u64]) -> Vec<(u64, u64)> {
        let (mut pushes, mut times) = (PushScheduler::default(), Vec::new());
        for now in 0..5_000 {
            if changes.contains(&now) {
                pushes.schedule_all(Millis(now), DELAY, &service());
            }
            times.extend(pushes.take_due(Millis(now), DELAY).iter().map(|(_, push)| (now, push.since.0)));
        }
        assert!(
            pushes.throttled_until.is_empty()
                && pushes.throttle_expiries.is_empty()
                && pushes.pending.is_empty()
        );
        times
    }

    #[test]
    fn n259_n260_single_change_is_pushed_at_once_and_later_ones_are_batched() {
        assert_eq!(push_times(&[1_000]), [(1_000, 1_000)]);
        assert_eq!(push_times(&[1_000, 1_001, 1_200, 1_499]), [(1_000, 1_000), (1_500, 1_001)]);
        assert_eq!(push_times(&[1_000, 1_500, 3_000]), [(1_000, 1_000), (1_500, 1_500), (3_000, 3_000)]);
    }

    #[test]
    fn pushes_of_many_services_take_several_steps() {
        let mut pushes = PushScheduler::default();
        for index in 0..=2 * MAX_STEP_ITEMS {
            pushes.schedule_all(Millis(0), DELAY, &ServiceKey::new("", "", &index.to_string()));
        }
        let steps = [(); 3].map(|()| pushes.take_due(Millis(0), DELAY).len());
        assert_eq!((steps, pushes.next_deadline()), ([MAX_STEP_ITEMS, MAX_STEP_ITEMS, 1], None));
    }

    #[test]
    fn pending_single_push_merges_into_push_to_all() {
        let (mut pushes, client) = (PushScheduler::default(), ClientId::address("127.0.0.1", 80, true));
        pushes.schedule_one(Millis(0), DELAY, &service(), &client);
        pushes.schedule_all(Millis(100), DELAY, &service());
        let due = pushes.take_due(Millis(100), DELAY);
        assert_eq!((due.len(), &due[0].1.to, due[0].1.since), (1, &Recipients::All, Millis(0)));
        assert_eq!(pushes.take_due(Millis(1_000), DELAY).len(), 0);
    }

    #[test]
    fn delayed_push_is_superseded_by_the_next_change() {
        let mut pushes = PushScheduler::default();
        pushes.schedule_all_delayed(Millis(0), DELAY, &service());
        assert_eq!(pushes.take_due(Millis(499), DELAY).len(), 0);
        pushes.schedule_all(Millis(499), DELAY, &service());
        assert_eq!(
            (pushes.take_due(Millis(499), DELAY).len(), pushes.take_due(Millis(2_000), DELAY).len()),
            (1, 0)
        );
        pushes.schedule_all(Millis(3_000), DELAY, &service());
        pushes.schedule_all_delayed(Millis(3_000), DELAY, &service());
        assert_eq!(
            (pushes.take_due(Millis(3_499), DELAY).len(), pushes.take_due(Millis(3_500), DELAY).len()),
            (0, 1)
        );
    }
}
