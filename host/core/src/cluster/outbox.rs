//! Per-member queue of unacknowledged publications.
//!
//! It holds only keys, so a slow member costs memory per publication and always gets the latest version. One
//! sync is in flight at a time.
//!
//! Keys leave in the order in which they were queued. Otherwise the removal of a client's previous connection
//! could overtake its new registration, and the other member would push a list that has neither.

use super::message::MAX_RECORDS;
use super::record::PublicationKey;
use crate::base::hash::HashSet;
use crate::base::time::Millis;
use std::collections::VecDeque;

/// Delay before an unacknowledged sync is retried. Source: Nacos
/// `nacos.core.protocol.distro.data.sync.retryDelayMs`.
pub const SYNC_RETRY_DELAY: Millis = Millis::from_secs(3);
/// Maximum number of keys queued for one member. Beyond it they are dropped, and anti-entropy repairs the
/// difference.
pub const MAX_PENDING_KEYS: usize = 200_000;

#[derive(Debug)]
struct InFlightSync {
    seq: u64,
    keys: Vec<PublicationKey>,
    retry_at: Millis,
}

/// The keys that one member has not acknowledged.
#[derive(Debug, Default)]
pub struct Outbox {
    pending: VecDeque<PublicationKey>,
    /// The keys in `pending`.
    queued: HashSet<PublicationKey>,
    in_flight: Option<InFlightSync>,
    seq: u64,
    /// Number of retried syncs.
    pub retries: u64,
}

impl Outbox {
    /// Queues `key` to be sent in its latest version.
    pub fn add(&mut self, key: PublicationKey) {
        if self.pending.len() >= MAX_PENDING_KEYS {
            self.pending.clear();
            self.queued.clear();
        }
        if self.queued.insert(key.clone()) {
            self.pending.push_back(key);
        }
    }

    /// Returns whether everything was acknowledged.
    pub fn is_empty(&self) -> bool {
        self.pending.is_empty() && self.in_flight.is_none()
    }

    /// Returns the number of unacknowledged keys.
    pub fn len(&self) -> usize {
        self.pending.len() + self.in_flight.as_ref().map_or(0, |sent| sent.keys.len())
    }

    /// Returns the next keys to send and their sequence number, unless a sync is in flight. `take` returns
    /// `false` when a key no longer fits in the message.
    pub fn next_batch(
        &mut self,
        now: Millis,
        mut take: impl FnMut(&PublicationKey) -> bool,
    ) -> Option<(u64, &[PublicationKey])> {
        if self.in_flight.is_some() || self.pending.is_empty() {
            return None;
        }
        let mut keys = Vec::new();
        while let Some(key) = self.pending.pop_front() {
            if !take(&key) && !keys.is_empty() {
                self.pending.push_front(key);
                break;
            }
            self.queued.remove(&key);
            keys.push(key);
        }
        if self.pending.is_empty() {
            self.pending.shrink_to(MAX_RECORDS);
            self.queued.shrink_to(MAX_RECORDS);
        }
        self.seq += 1;
        let sent =
            self.in_flight.insert(InFlightSync { seq: self.seq, keys, retry_at: now + SYNC_RETRY_DELAY });
        Some((sent.seq, &sent.keys))
    }

    /// Records an acknowledgement. Returns `false` if it is stale.
    pub fn acknowledge(&mut self, seq: u64) -> bool {
        let current = self.in_flight.as_ref().is_some_and(|sent| sent.seq == seq);
        if current {
            self.in_flight = None;
        }
        current
    }

    /// Requeues the sync in flight if it has timed out.
    pub fn tick(&mut self, now: Millis) {
        if self.in_flight.as_ref().is_some_and(|sent| sent.retry_at <= now) {
            self.requeue();
        }
    }

    /// Requeues the sync in flight, for example after a reconnect.
    pub fn requeue(&mut self) {
        if let Some(sent) = self.in_flight.take() {
            self.retries += 1;
            let repeated: HashSet<_> = sent.keys.iter().filter(|key| self.queued.contains(key)).collect();
            if !repeated.is_empty() {
                self.pending.retain(|key| !repeated.contains(key));
            }
            for key in sent.keys.into_iter().rev() {
                self.queued.insert(key.clone());
                self.pending.push_front(key);
            }
        }
    }

    /// Returns when [`Outbox::tick`] is next due.
    pub fn next_deadline(&self) -> Option<Millis> {
        self.in_flight.as_ref().map(|sent| sent.retry_at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::ids::{ClientId, ServiceKey};

    fn key(port: u16) -> PublicationKey {
        PublicationKey::new(&ClientId::address("10.0.0.5", port, true), &ServiceKey::new("", "", "orders"))
    }

    #[test]
    fn changes_are_coalesced_while_a_sync_is_in_flight() {
        let mut outbox = Outbox::default();
        outbox.add(key(1));
        let (seq, keys) = outbox.next_batch(Millis(0), |_| true).unwrap();
        assert_eq!(keys, [key(1)]);
        for _ in 0..5 {
            outbox.add(key(1));
            outbox.add(key(2));
        }
        assert_eq!(outbox.next_batch(Millis(0), |_| true), None);
        assert!(outbox.acknowledge(seq) && !outbox.acknowledge(seq));
        assert_eq!(outbox.next_batch(Millis(1), |_| true).unwrap().1, [key(1), key(2)]);
    }

    #[test]
    fn keys_keep_their_order_through_a_retry() {
        let mut outbox = Outbox::default();
        [4, 3].into_iter().for_each(|port| outbox.add(key(port)));
        outbox.next_batch(Millis(0), |_| true).unwrap();
        [2, 4, 1, 2].into_iter().for_each(|port| outbox.add(key(port)));
        outbox.requeue();
        assert_eq!(outbox.next_batch(Millis(0), |_| true).unwrap().1, [4, 3, 2, 1].map(key));
    }

    #[test]
    fn n344_unacknowledged_sync_is_retried_after_three_seconds() {
        let mut outbox = Outbox::default();
        outbox.add(key(1));
        let (first, _) = outbox.next_batch(Millis(0), |_| true).unwrap();
        assert_eq!(outbox.next_deadline(), Some(SYNC_RETRY_DELAY));
        outbox.tick(Millis(2_999));
        assert_eq!(outbox.next_batch(Millis(2_999), |_| true), None);
        outbox.tick(SYNC_RETRY_DELAY);
        let (second, keys) = outbox.next_batch(SYNC_RETRY_DELAY, |_| true).unwrap();
        assert_eq!(keys, [key(1)]);
        assert!(!outbox.acknowledge(first) && outbox.acknowledge(second) && outbox.is_empty());
    }

    #[test]
    fn full_message_defers_the_rest_and_large_key_is_sent_alone() {
        let mut outbox = Outbox::default();
        (0..5).for_each(|port| outbox.add(key(port)));
        let mut capacity = 2;
        let mut take = |_: &PublicationKey| {
            capacity -= 1;
            capacity >= 0
        };
        assert_eq!(outbox.next_batch(Millis(0), &mut take).unwrap().1.len(), 2);
        outbox.acknowledge(1);
        assert_eq!(outbox.next_batch(Millis(0), |_| false).unwrap().1, [key(2)]);
    }

    #[test]
    fn outbox_of_unresponsive_member_is_bounded() {
        let mut outbox = Outbox::default();
        for n in 0..=MAX_PENDING_KEYS {
            outbox.add(PublicationKey::new(
                &ClientId::address(&format!("h{n}"), 1, true),
                &ServiceKey::new("", "", "s"),
            ));
        }
        assert_eq!(outbox.len(), 1);
    }
}
