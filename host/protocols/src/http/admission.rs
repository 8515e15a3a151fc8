//! Admission control for HTTP connections when `http.max-connections` is reached.
//!
//! There is no limit per address, because one address may be a load balancer with thousands of clients.
//! Instead, a connection of the address with the most is evicted. If none can be, the new connection goes
//! into a small reserve, which serves only requests that need no waiting. So liveness probes are answered
//! even if they come from that same address.

use crate::by_address::{ConnectionTicket, ConnectionsByAddress};
use parking_lot::Mutex;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

/// Time without a request after which a connection is idle. Before that, a request is probably in transit.
const IDLE_AFTER: Duration = Duration::from_secs(1);
/// Minimum time between two warnings that the limit is reached.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// The requests of one connection.
pub(super) struct ConnectionActivity {
    /// Number of requests started.
    pub(super) started: AtomicU64,
    /// Number of requests awaiting a response. Those handled synchronously are not counted.
    pub(super) in_flight: AtomicU64,
    last_used: Mutex<Instant>,
    /// Cancelled when the connection is evicted.
    pub(super) evicted: CancellationToken,
}

impl Default for ConnectionActivity {
    fn default() -> Self {
        let last_used = Mutex::new(Instant::now());
        Self { started: 0.into(), in_flight: 0.into(), last_used, evicted: CancellationToken::new() }
    }
}

impl ConnectionActivity {
    /// Records that a request begins or ends.
    pub(super) fn touch(&self) {
        *self.last_used.lock() = Instant::now();
    }

    fn is_idle(&self, now: Instant) -> bool {
        self.in_flight.load(Ordering::Relaxed) == 0
            && now.duration_since(*self.last_used.lock()) >= IDLE_AFTER
    }
}

type Pool = Arc<Mutex<ConnectionsByAddress<Arc<ConnectionActivity>>>>;

/// The connections of the HTTP port.
pub(super) struct ConnectionAdmission {
    limit: usize,
    reserve_limit: usize,
    regular: Pool,
    reserve: Pool,
    last_warning: Option<Instant>,
}

/// Counts a connection against its limit until dropped.
pub(super) struct AdmissionPermit {
    pub(super) activity: Arc<ConnectionActivity>,
    /// Whether the connection is beyond the limit.
    pub(super) is_reserve: bool,
    pool: Pool,
    ticket: ConnectionTicket,
}

impl Drop for AdmissionPermit {
    fn drop(&mut self) {
        self.pool.lock().remove(self.ticket);
    }
}

impl ConnectionAdmission {
    pub(super) fn new(limit: usize, reserve_limit: usize) -> Self {
        Self { limit, reserve_limit, regular: Pool::default(), reserve: Pool::default(), last_warning: None }
    }

    /// Admits a connection from `address`, evicting another one if necessary.
    pub(super) fn admit(&mut self, address: IpAddr, now: Instant) -> AdmissionPermit {
        let is_full = self.regular.lock().len() >= self.limit;
        let is_reserve = is_full && !self.try_evict(address, now);
        let pool = if is_reserve { &self.reserve } else { &self.regular };
        let mut connections = pool.lock();
        if is_reserve && connections.len() >= self.reserve_limit {
            let oldest = connections.heaviest().next().map(|(ticket, _)| ticket);
            evict(&mut connections, oldest);
        }
        let activity = Arc::new(ConnectionActivity::default());
        let ticket = connections.insert(address, activity.clone());
        AdmissionPermit { activity, is_reserve, pool: pool.clone(), ticket }
    }

    /// Evicts a connection of the heaviest address: an idle one, or the oldest if `address` has less
    /// than its share.
    fn try_evict(&mut self, address: IpAddr, now: Instant) -> bool {
        if self.last_warning.is_none_or(|last| now.duration_since(last) >= WARNING_INTERVAL) {
            self.last_warning = Some(now);
            tracing::warn!(
                limit = self.limit,
                "http.max-connections is reached; closing connections of the address that has the most"
            );
        }
        let mut connections = self.regular.lock();
        let idle = connections.heaviest().find(|(_, activity)| activity.is_idle(now));
        let victim =
            idle.or_else(|| connections.heaviest().next().filter(|_| connections.is_below_share(address)));
        let victim = victim.map(|(ticket, _)| ticket);
        evict(&mut connections, victim);
        connections.len() < self.limit
    }
}

fn evict(connections: &mut ConnectionsByAddress<Arc<ConnectionActivity>>, victim: Option<ConnectionTicket>) {
    if let Some(activity) = victim.and_then(|ticket| connections.remove(ticket)) {
        activity.evicted.cancel();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Admits a connection at a time when none is idle yet.
    fn admit(admission: &mut ConnectionAdmission, host: u8) -> AdmissionPermit {
        static START: std::sync::LazyLock<Instant> = std::sync::LazyLock::new(Instant::now);
        admission.admit([10, 0, 0, host].into(), *START)
    }

    fn evicted(permits: &[AdmissionPermit]) -> Vec<usize> {
        (0..permits.len()).filter(|at| permits[*at].activity.evicted.is_cancelled()).collect()
    }

    #[test]
    fn idle_connection_of_the_heaviest_address_is_evicted_first() {
        let mut admission = ConnectionAdmission::new(4, 256);
        let permits = [2, 1, 1, 1].map(|host| admit(&mut admission, host));
        permits[1].activity.in_flight.fetch_add(1, Ordering::Relaxed);
        let later = Instant::now() + IDLE_AFTER;
        *permits[2].activity.last_used.lock() = later;
        assert!(!admission.admit([10, 0, 0, 1].into(), later).is_reserve);
        assert_eq!(evicted(&permits), [3]);
    }

    #[test]
    fn busy_connections_are_evicted_only_for_an_address_below_its_share() {
        let mut admission = ConnectionAdmission::new(4, 256);
        let permits = [1; 4].map(|host| admit(&mut admission, host));
        let later = [1, 2, 2, 2].map(|host| admit(&mut admission, host));
        assert_eq!(later.each_ref().map(|permit| permit.is_reserve), [true, false, false, true]);
        assert_eq!(evicted(&permits), [0, 1]);
    }

    #[test]
    fn one_address_may_use_the_whole_limit_and_the_reserve_is_bounded() {
        let mut admission = ConnectionAdmission::new(5_000, 256);
        let permits: Vec<_> = (0..5_002 + 256).map(|_| admit(&mut admission, 1)).collect();
        assert_eq!(permits.iter().position(|permit| permit.is_reserve), Some(5_000));
        assert_eq!(evicted(&permits), [5_000, 5_001]);
        drop(permits);
        assert_eq!(admission.regular.lock().len() + admission.reserve.lock().len(), 0);
    }
}
