//! Bounded table of unacknowledged packets.

use super::packet::Packet;
use muster_core::ServiceKey;
use muster_core::naming::Subscription;
use std::collections::{HashMap, VecDeque};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

type Id = (SocketAddr, u64);

#[derive(Debug)]
struct Sent {
    packet: Arc<Packet>,
    subscription: Arc<Subscription>,
    again: bool,
}

/// Packets evicted by a new one.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Noted {
    pub(super) replaced: u64,
    pub(super) given_up: u64,
}

/// What to do with a packet whose timeout has passed.
#[derive(Debug)]
pub(super) enum Due {
    Again(SocketAddr, Arc<Packet>, Arc<Subscription>),
    /// The retransmission was not acknowledged either.
    GivenUp,
}

#[derive(Debug)]
pub(super) struct Pending {
    most: usize,
    timeout: Duration,
    sent: HashMap<Id, Sent>,
    /// The latest packet for each receiver and service.
    newest: HashMap<(SocketAddr, ServiceKey), u64>,
    /// Deadlines in order, since all timeouts are equal. May hold stale entries.
    order: VecDeque<(Instant, Id)>,
}

impl Pending {
    pub(super) fn new(most: usize, timeout: Duration) -> Self {
        Self { most, timeout, sent: HashMap::new(), newest: HashMap::new(), order: VecDeque::new() }
    }

    pub(super) fn len(&self) -> usize {
        self.sent.len()
    }

    /// Tracks a packet that is about to be sent. It replaces an older one for the same service and receiver,
    /// whose retransmission would be outdated.
    pub(super) fn sent(
        &mut self,
        now: Instant,
        to: SocketAddr,
        subscription: &Arc<Subscription>,
        packet: Arc<Packet>,
    ) -> Noted {
        let mut noted = Noted::default();
        if let Some(older) = self.newest.insert((to, subscription.service.clone()), packet.key) {
            noted.replaced = u64::from(self.sent.remove(&(to, older)).is_some());
        }
        while self.sent.len() >= self.most {
            let Some((_, id)) = self.order.pop_front() else { break };
            noted.given_up += u64::from(self.remove(id.0, id.1));
        }
        let id = (to, packet.key);
        self.sent.insert(id, Sent { packet, subscription: subscription.clone(), again: false });
        self.line_up(now, id);
        noted
    }

    /// Removes a packet, and returns whether it was pending.
    pub(super) fn remove(&mut self, from: SocketAddr, key: u64) -> bool {
        let Some(sent) = self.sent.remove(&(from, key)) else { return false };
        let place = (from, sent.subscription.service.clone());
        if self.newest.get(&place) == Some(&key) {
            self.newest.remove(&place);
        }
        true
    }

    /// Returns the earliest deadline, which may be stale.
    pub(super) fn next_due(&self) -> Option<Instant> {
        self.order.front().map(|(due, _)| *due)
    }

    /// Handles one packet whose timeout has passed.
    pub(super) fn due(&mut self, now: Instant) -> Option<Due> {
        while self.order.front().is_some_and(|(due, _)| *due <= now) {
            let (_, id) = self.order.pop_front()?;
            match self.sent.get_mut(&id) {
                None => {} // Acknowledged or replaced.
                Some(sent) if sent.again => {
                    self.remove(id.0, id.1);
                    return Some(Due::GivenUp);
                }
                Some(sent) => {
                    sent.again = true;
                    let again = Due::Again(id.0, sent.packet.clone(), sent.subscription.clone());
                    self.line_up(now, id);
                    return Some(again);
                }
            }
        }
        None
    }

    fn line_up(&mut self, now: Instant, id: Id) {
        self.order.push_back((now + self.timeout, id));
        // Keep stale entries proportional to the live ones.
        if self.order.len() > 64 + 2 * self.most.min(self.sent.len() * 2) {
            let sent = &self.sent;
            self.order.retain(|(_, id)| sent.contains_key(id));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(10);

    fn to(port: u16) -> SocketAddr {
        ([10, 0, 0, 9], port).into()
    }

    fn send(pending: &mut Pending, now: Instant, port: u16, service: &str, key: u64) -> Noted {
        let packet = Arc::new(Packet::new(key, b"{}"));
        let subscription = Subscription {
            client: muster_core::ClientId::address("127.0.0.1", port, true),
            service: ServiceKey::new("", "", service),
            ip: "127.0.0.1".into(),
            port,
            clusters: "".into(),
            agent: "".into(),
            app: "".into(),
            login: None,
        };
        pending.sent(now, to(port), &Arc::new(subscription), packet)
    }

    #[test]
    fn n200_silence_is_answered_with_the_same_packet_once() {
        let (mut pending, start) = (Pending::new(10, TIMEOUT), Instant::now());
        send(&mut pending, start, 1, "s", 7);
        assert!(pending.due(start + Duration::from_millis(9_999)).is_none());
        let first = pending.due(start + TIMEOUT);
        assert!(matches!(first, Some(Due::Again(address, packet, _)) if address == to(1) && packet.key == 7));
        assert!(pending.due(start + TIMEOUT).is_none());
        assert!(matches!(pending.due(start + 2 * TIMEOUT), Some(Due::GivenUp)));
        assert!(pending.due(start + 10 * TIMEOUT).is_none() && pending.len() == 0);
    }

    #[test]
    fn n198_an_acknowledgement_counts_once_and_only_from_its_receiver() {
        let (mut pending, start) = (Pending::new(10, TIMEOUT), Instant::now());
        send(&mut pending, start, 1, "s", 7);
        assert!(!pending.remove(to(2), 7) && !pending.remove(to(1), 8));
        assert!(pending.remove(to(1), 7) && !pending.remove(to(1), 7));
        assert!(pending.due(start + TIMEOUT).is_none());
    }

    #[test]
    fn a_newer_state_replaces_an_unanswered_older_one() {
        let (mut pending, start) = (Pending::new(10, TIMEOUT), Instant::now());
        send(&mut pending, start, 1, "s", 7);
        assert_eq!(send(&mut pending, start, 1, "other", 8), Noted::default());
        assert_eq!(send(&mut pending, start, 1, "s", 9), Noted { replaced: 1, given_up: 0 });
        let due: Vec<u64> = std::iter::from_fn(|| match pending.due(start + TIMEOUT)? {
            Due::Again(_, packet, _) => Some(packet.key),
            Due::GivenUp => None,
        })
        .collect();
        assert_eq!(due, [8, 9]);
    }

    #[test]
    fn a_full_table_gives_up_the_oldest_and_stays_bounded() {
        let (mut pending, start) = (Pending::new(3, TIMEOUT), Instant::now());
        let noted: Vec<u64> =
            (0..5).map(|port| send(&mut pending, start, port, "s", u64::from(port)).given_up).collect();
        assert_eq!((noted, pending.len()), (vec![0, 0, 0, 1, 1], 3));
        for key in 10..10_000 {
            send(&mut pending, start, 1, "s", key);
        }
        assert!(pending.order.len() < 200 && pending.newest.len() <= 5, "{}", pending.order.len());
    }
}
