//! Bounded table of unacknowledged packets.

use super::packet::Packet;
use muster_core::ServiceKey;
use muster_core::naming::Subscription;
use std::collections::{HashMap, VecDeque};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

type PacketId = (SocketAddr, u64);

#[derive(Debug)]
struct SentPacket {
    packet: Arc<Packet>,
    subscription: Arc<Subscription>,
    resent: bool,
}

/// Packets evicted by a new one.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Evictions {
    pub(super) replaced: u64,
    pub(super) dropped: u64,
}

/// The action for a packet whose timeout has passed.
#[derive(Debug)]
pub(super) enum TimeoutAction {
    Resend(SocketAddr, Arc<Packet>, Arc<Subscription>),
    /// The retransmission was not acknowledged either.
    Expired,
}

#[derive(Debug)]
pub(super) struct PendingPackets {
    capacity: usize,
    timeout: Duration,
    packets: HashMap<PacketId, SentPacket>,
    /// The latest packet for each receiver and service.
    newest: HashMap<(SocketAddr, ServiceKey), u64>,
    /// Deadlines in order, since all timeouts are equal. May hold stale entries.
    order: VecDeque<(Instant, PacketId)>,
}

impl PendingPackets {
    pub(super) fn new(capacity: usize, timeout: Duration) -> Self {
        Self { capacity, timeout, packets: HashMap::new(), newest: HashMap::new(), order: VecDeque::new() }
    }

    pub(super) fn len(&self) -> usize {
        self.packets.len()
    }

    /// Tracks a packet that is about to be sent. It replaces an older one for the same service and receiver,
    /// whose retransmission would be outdated.
    pub(super) fn packets(
        &mut self,
        now: Instant,
        to: SocketAddr,
        subscription: &Arc<Subscription>,
        packet: Arc<Packet>,
    ) -> Evictions {
        let mut evictions = Evictions::default();
        if let Some(older) = self.newest.insert((to, subscription.service.clone()), packet.key) {
            evictions.replaced = u64::from(self.packets.remove(&(to, older)).is_some());
        }
        while self.packets.len() >= self.capacity {
            let Some((_, id)) = self.order.pop_front() else { break };
            evictions.dropped += u64::from(self.remove(id.0, id.1));
        }
        let id = (to, packet.key);
        self.packets.insert(id, SentPacket { packet, subscription: subscription.clone(), resent: false });
        self.schedule(now, id);
        evictions
    }

    /// Removes a packet, and returns whether it was pending.
    pub(super) fn remove(&mut self, from: SocketAddr, key: u64) -> bool {
        let Some(sent) = self.packets.remove(&(from, key)) else { return false };
        let slot = (from, sent.subscription.service.clone());
        if self.newest.get(&slot) == Some(&key) {
            self.newest.remove(&slot);
        }
        true
    }

    /// Returns the earliest deadline, which may be stale.
    pub(super) fn next_due(&self) -> Option<Instant> {
        self.order.front().map(|(due, _)| *due)
    }

    /// Handles one packet whose timeout has passed.
    pub(super) fn due(&mut self, now: Instant) -> Option<TimeoutAction> {
        while self.order.front().is_some_and(|(due, _)| *due <= now) {
            let (_, id) = self.order.pop_front()?;
            match self.packets.get_mut(&id) {
                None => {} // Acknowledged or replaced.
                Some(sent) if sent.resent => {
                    self.remove(id.0, id.1);
                    return Some(TimeoutAction::Expired);
                }
                Some(sent) => {
                    sent.resent = true;
                    let resend = TimeoutAction::Resend(id.0, sent.packet.clone(), sent.subscription.clone());
                    self.schedule(now, id);
                    return Some(resend);
                }
            }
        }
        None
    }

    fn schedule(&mut self, now: Instant, id: PacketId) {
        self.order.push_back((now + self.timeout, id));
        // Keep stale entries proportional to the live ones.
        if self.order.len() > 64 + 2 * self.capacity.min(self.packets.len() * 2) {
            let sent = &self.packets;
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

    fn send(pending: &mut PendingPackets, now: Instant, port: u16, service: &str, key: u64) -> Evictions {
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
        pending.packets(now, to(port), &Arc::new(subscription), packet)
    }

    #[test]
    fn n200_unacknowledged_packet_is_resent_once() {
        let (mut pending, start) = (PendingPackets::new(10, TIMEOUT), Instant::now());
        send(&mut pending, start, 1, "s", 7);
        assert!(pending.due(start + Duration::from_millis(9_999)).is_none());
        let first = pending.due(start + TIMEOUT);
        assert!(
            matches!(first, Some(TimeoutAction::Resend(address, packet, _)) if address == to(1) && packet.key == 7)
        );
        assert!(pending.due(start + TIMEOUT).is_none());
        assert!(matches!(pending.due(start + 2 * TIMEOUT), Some(TimeoutAction::Expired)));
        assert!(pending.due(start + 10 * TIMEOUT).is_none() && pending.len() == 0);
    }

    #[test]
    fn n198_an_acknowledgement_counts_once_and_only_from_its_receiver() {
        let (mut pending, start) = (PendingPackets::new(10, TIMEOUT), Instant::now());
        send(&mut pending, start, 1, "s", 7);
        assert!(!pending.remove(to(2), 7) && !pending.remove(to(1), 8));
        assert!(pending.remove(to(1), 7) && !pending.remove(to(1), 7));
        assert!(pending.due(start + TIMEOUT).is_none());
    }

    #[test]
    fn newer_packet_replaces_an_unacknowledged_one() {
        let (mut pending, start) = (PendingPackets::new(10, TIMEOUT), Instant::now());
        send(&mut pending, start, 1, "s", 7);
        assert_eq!(send(&mut pending, start, 1, "other", 8), Evictions::default());
        assert_eq!(send(&mut pending, start, 1, "s", 9), Evictions { replaced: 1, dropped: 0 });
        let due: Vec<u64> = std::iter::from_fn(|| match pending.due(start + TIMEOUT)? {
            TimeoutAction::Resend(_, packet, _) => Some(packet.key),
            TimeoutAction::Expired => None,
        })
        .collect();
        assert_eq!(due, [8, 9]);
    }

    #[test]
    fn full_table_evicts_the_oldest_packet() {
        let (mut pending, start) = (PendingPackets::new(3, TIMEOUT), Instant::now());
        let evictions: Vec<u64> =
            (0..5).map(|port| send(&mut pending, start, port, "s", u64::from(port)).dropped).collect();
        assert_eq!((evictions, pending.len()), (vec![0, 0, 0, 1, 1], 3));
        for key in 10..10_000 {
            send(&mut pending, start, 1, "s", key);
        }
        assert!(pending.order.len() < 200 && pending.newest.len() <= 5, "{}", pending.order.len());
    }
}
