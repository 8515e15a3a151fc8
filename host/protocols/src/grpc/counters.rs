//! Connection and push metrics.

use crate::request_stats::RequestStatsSnapshot;
use muster_base::histogram::DurationHistogram;
use muster_core::Millis;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// Histogram bucket bounds for the time from a change to its acknowledgement, in milliseconds. The push delay
/// accounts for 500 ms of it.
const LATENCY_BOUNDS: [u64; 10] = [10, 50, 200, 500, 600, 750, 1_000, 2_000, 5_000, 10_000];

/// Snapshot of the connection and push metrics.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GrpcCounters {
    /// Open connections.
    pub connections: u64,
    /// Acknowledged pushes.
    pub acknowledged: u64,
    /// Pushes that failed or timed out. Each was retried.
    pub failed: u64,
    /// Connections rejected by a limit.
    pub refused: u64,
    /// Failed TLS handshakes.
    pub handshakes_failed: u64,
    /// Clients that were asked to reconnect to another member.
    pub resets: u64,
    /// Bytes of requests currently being received or handled.
    pub buffered_bytes: u64,
}

/// Metric labels of request outcomes.
pub const OUTCOMES: [&str; 3] = ["answered", "refused", "failed"];

/// Statistics for one type of unary request, by [`OUTCOMES`].
pub type GrpcRequestStats = RequestStatsSnapshot<{ OUTCOMES.len() }>;

/// Live connection and push counters.
#[derive(Debug)]
pub struct GrpcMetrics {
    failed: AtomicU64,
    pub(super) refused: AtomicU64,
    pub(super) handshakes_failed: AtomicU64,
    pub(super) resets: AtomicU64,
    latency: DurationHistogram,
    max_latency: AtomicU64,
}

impl Default for GrpcMetrics {
    fn default() -> Self {
        Self {
            failed: AtomicU64::default(),
            refused: AtomicU64::default(),
            handshakes_failed: AtomicU64::default(),
            resets: AtomicU64::default(),
            latency: DurationHistogram::new(LATENCY_BOUNDS.map(Duration::from_millis)),
            max_latency: AtomicU64::default(),
        }
    }
}

impl GrpcMetrics {
    /// Records a failed push, which is retried.
    pub fn failed(&self) {
        increment(&self.failed);
    }

    /// Records an acknowledged push and the time since its change.
    pub fn record_ack(&self, latency: Millis) {
        self.latency.observe(Duration::from_millis(latency.0));
        if latency.0 > self.max_latency.load(Ordering::Relaxed) {
            self.max_latency.fetch_max(latency.0, Ordering::Relaxed);
        }
    }

    /// Returns the longest latency since the previous call.
    pub fn take_max_latency(&self) -> Millis {
        Millis(self.max_latency.swap(0, Ordering::Relaxed))
    }

    /// Returns the times from a change to the acknowledgement of its push.
    pub fn latency(&self) -> &DurationHistogram {
        &self.latency
    }

    pub(super) fn snapshot(&self) -> GrpcCounters {
        let read = |count: &AtomicU64| count.load(Ordering::Relaxed);
        GrpcCounters {
            acknowledged: self.latency.count(),
            failed: read(&self.failed),
            refused: read(&self.refused),
            handshakes_failed: read(&self.handshakes_failed),
            resets: read(&self.resets),
            ..GrpcCounters::default()
        }
    }
}

pub(super) fn increment(count: &AtomicU64) {
    count.fetch_add(1, Ordering::Relaxed);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn acknowledgements_are_recorded_with_their_latency() {
        let metrics = GrpcMetrics::default();
        [10, 11, 20_000].into_iter().for_each(|latency| metrics.record_ack(Millis(latency)));
        assert_eq!(metrics.snapshot().acknowledged, 3);
        assert_eq!(metrics.latency().percentile(50), Duration::from_millis(50));
        assert_eq!([metrics.take_max_latency(), metrics.take_max_latency()], [Millis(20_000), Millis(0)]);
    }
}
