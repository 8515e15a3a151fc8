//! Push scheduling with leading-edge throttling.
//!
//! A single change is pushed at once. Changes within the delay after it are batched into one push. Nacos
//! delays every change (`PushDelayTask`).

use crate::ids::{ClientId, ServiceKey};
use crate::time::Millis;
use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};

/// Minimum time between two pushes of a service to all subscribers. Source: Nacos `PushConfig`
/// (`pushTaskDelay`).
pub const PUSH_DELAY: Millis = Millis(500);
/// Delay before a failed push is retried. Source: Nacos `PushConfig` (`pushTaskRetryDelay`).
pub const PUSH_RETRY: Millis = Millis(1_000);

#[derive(Debug, PartialEq, Eq)]
pub(super) enum To {
    Everyone,
    These(BTreeSet<ClientId>),
}

#[derive(Debug)]
pub(super) struct Push {
    due: Millis,
    /// Time of the earliest change in this push.
    pub(super) since: Millis,
    pub(super) to: To,
}

#[derive(Debug, Default)]
pub(super) struct Pushes {
    pending: HashMap<ServiceKey, Push>,
    /// May hold stale entries; `pending` has the actual due time.
    by_time: BTreeMap<Millis, Vec<ServiceKey>>,
    /// Earliest time of the next push of each recently pushed service.
    paced: HashMap<ServiceKey, Millis>,
    /// The same entries, in order of expiry.
    paces: VecDeque<(Millis, ServiceKey)>,
}

impl Pushes {
    /// Schedules a push to all subscribers: at once, unless the last was less than `delay` ago.
    pub(super) fn everyone(&mut self, now: Millis, delay: Millis, service: &ServiceKey) {
        let due = self.paced.get(service).copied().unwrap_or(now).max(now).min(now + delay);
        self.merge(due, now, service, To::Everyone);
    }

    /// Schedules a push to all subscribers after `delay`, for a change that the next one may supersede.
    pub(super) fn everyone_later(&mut self, now: Millis, delay: Millis, service: &ServiceKey) {
        self.merge(now + delay, now, service, To::Everyone);
        let Some(push) = self.pending.get_mut(service) else { return };
        // Also postpone a push that is already pending.
        if push.due < push.since + delay {
            push.due = push.since + delay;
            self.by_time.entry(push.due).or_default().push(service.clone());
        }
    }

    pub(super) fn one(&mut self, now: Millis, delay: Millis, service: &ServiceKey, client: &ClientId) {
        self.merge(now + delay, now, service, To::These(BTreeSet::from([client.clone()])));
    }

    /// Keeps the earliest due time, so that a stream of changes cannot postpone a push forever (N261).
    fn merge(&mut self, due: Millis, since: Millis, service: &ServiceKey, more: To) {
        let Some(push) = self.pending.get_mut(service) else {
            self.pending.insert(service.clone(), Push { due, since, to: more });
            self.by_time.entry(due).or_default().push(service.clone());
            return;
        };
        if due < push.due {
            push.due = due;
            self.by_time.entry(due).or_default().push(service.clone());
        }
        match (&mut push.to, more) {
            (To::Everyone, _) => {}
            (to, To::Everyone) => *to = To::Everyone,
            (To::These(all), To::These(more)) => all.extend(more),
        }
    }

    pub(super) fn next_deadline(&self) -> Option<Millis> {
        self.by_time.keys().next().copied()
    }

    /// Removes the pushes that are due, and throttles their services for `delay`.
    pub(super) fn due(&mut self, now: Millis, delay: Millis) -> Vec<(ServiceKey, Push)> {
        let mut due = Vec::new();
        while let Some(entry) = self.by_time.first_entry().filter(|entry| *entry.key() <= now) {
            for service in entry.remove() {
                if self.pending.get(&service).is_none_or(|push| push.due > now) {
                    continue;
                }
                let Some(push) = self.pending.remove(&service) else { continue };
                if push.to == To::Everyone && delay > Millis(0) {
                    self.paced.insert(service.clone(), now + delay);
                    self.paces.push_back((now + delay, service.clone()));
                }
                due.push((service, push));
            }
        }
        while let Some((_, service)) = self.paces.pop_front_if(|(until, _)| *until <= now) {
            if self.paced.get(&service).is_some_and(|until| *until <= now) {
                self.paced.remove(&service);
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
    fn told(changes: &[u64]) -> Vec<(u64, u64)> {
        let (mut pushes, mut told) = (Pushes::default(), Vec::new());
        for now in 0..5_000 {
            if changes.contains(&now) {
                pushes.everyone(Millis(now), DELAY, &service());
            }
            told.extend(pushes.due(Millis(now), DELAY).iter().map(|(_, push)| (now, push.since.0)));
        }
        assert!(pushes.paced.is_empty() && pushes.paces.is_empty() && pushes.pending.is_empty());
        told
    }

    #[test]
    fn n259_n260_a_change_that_comes_alone_does_not_wait_and_those_that_follow_go_together() {
        assert_eq!(told(&[1_000]), [(1_000, 1_000)]);
        assert_eq!(told(&[1_000, 1_001, 1_200, 1_499]), [(1_000, 1_000), (1_500, 1_001)]);
        assert_eq!(told(&[1_000, 1_500, 3_000]), [(1_000, 1_000), (1_500, 1_500), (3_000, 3_000)]);
    }

    #[test]
    fn a_subscriber_that_waits_is_told_with_everybody() {
        let (mut pushes, client) = (Pushes::default(), ClientId::address("127.0.0.1", 80, true));
        pushes.one(Millis(0), DELAY, &service(), &client);
        pushes.everyone(Millis(100), DELAY, &service());
        let due = pushes.due(Millis(100), DELAY);
        assert_eq!((due.len(), &due[0].1.to, due[0].1.since), (1, &To::Everyone, Millis(0)));
        assert_eq!(pushes.due(Millis(1_000), DELAY).len(), 0);
    }

    #[test]
    fn what_may_be_outdated_soon_waits_and_is_outdated() {
        let mut pushes = Pushes::default();
        pushes.everyone_later(Millis(0), DELAY, &service());
        assert_eq!(pushes.due(Millis(499), DELAY).len(), 0);
        pushes.everyone(Millis(499), DELAY, &service());
        assert_eq!((pushes.due(Millis(499), DELAY).len(), pushes.due(Millis(2_000), DELAY).len()), (1, 0));
        pushes.everyone(Millis(3_000), DELAY, &service());
        pushes.everyone_later(Millis(3_000), DELAY, &service());
        assert_eq!((pushes.due(Millis(3_499), DELAY).len(), pushes.due(Millis(3_500), DELAY).len()), (0, 1));
    }
}
