//! How connections and pushes went since the start.

use muster_base::histogram::DurationHistogram;
use muster_base::tally::Tallied;
use muster_core::Millis;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// Bounds of the buckets of the time from change to acknowledgement, in milliseconds. Half a second of it is the
/// push delay.
const LATENCY_BOUNDS: [u64; 10] = [10, 50, 200, 500, 600, 750, 1_000, 2_000, 5_000, 10_000];

/// How pushes to connections went since the start.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GrpcCounters {
    /// transports now
    pub connections: u64,
    /// pushes that were acknowledged
    pub acknowledged: u64,
    /// pushes that failed or were not acknowledged in time; each was made again
    pub failed: u64,
    /// pushes that were not made because too many waited
    pub dropped: u64,
    /// transports refused because of a limit
    pub refused: u64,
    /// transports on which no TLS could be agreed
    pub handshakes_failed: u64,
    /// clients that were asked to go elsewhere
    pub resets: u64,
    /// bytes of requests that are being received or answered now
    pub held_bytes: u64,
}

/// Outcomes, as metrics call them.
pub const OUTCOMES: [&str; 3] = ["answered", "refused", "failed"];

/// How unary requests of one type went, by [`OUTCOMES`].
pub type Requests = Tallied<{ OUTCOMES.len() }>;

/// How pushes went.
#[derive(Debug)]
pub struct Counts {
    failed: AtomicU64,
    dropped: AtomicU64,
    pub(super) refused: AtomicU64,
    pub(super) handshakes_failed: AtomicU64,
    pub(super) resets: AtomicU64,
    latency: DurationHistogram,
}

impl Default for Counts {
    fn default() -> Self {
        Self {
            failed: AtomicU64::default(),
            dropped: AtomicU64::default(),
            refused: AtomicU64::default(),
            handshakes_failed: AtomicU64::default(),
            resets: AtomicU64::default(),
            latency: DurationHistogram::new(LATENCY_BOUNDS.map(Duration::from_millis)),
        }
    }
}

impl Counts {
    /// A push was not taken, and is made again.
    pub fn failed(&self) {
        one_more(&self.failed);
    }

    /// So many pushes were not made because too many waited.
    pub fn dropped(&self, pushes: u64) {
        self.dropped.fetch_add(pushes, Ordering::Relaxed);
    }

    /// A push was acknowledged so long after the change.
    pub fn acknowledged(&self, after: Millis) {
        self.latency.observe(Duration::from_millis(after.0));
    }

    /// Returns the times from a change to the acknowledgement of its push.
    pub fn latency(&self) -> &DurationHistogram {
        &self.latency
    }

    pub(super) fn read(&self) -> GrpcCounters {
        let read = |count: &AtomicU64| count.load(Ordering::Relaxed);
        GrpcCounters {
            acknowledged: self.latency.count(),
            failed: read(&self.failed),
            dropped: read(&self.dropped),
            refused: read(&self.refused),
            handshakes_failed: read(&self.handshakes_failed),
            resets: read(&self.resets),
            ..GrpcCounters::default()
        }
    }
}

/// Adds one.
pub(super) fn one_more(count: &AtomicU64) {
    count.fetch_add(1, Ordering::Relaxed);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn acknowledgements_are_counted_by_how_long_they_took() {
        let counts = Counts::default();
        [10, 11, 20_000].into_iter().for_each(|after| counts.acknowledged(Millis(after)));
        assert_eq!(counts.read().acknowledged, 3);
        assert_eq!(counts.latency().percentile(50), Duration::from_millis(50));
    }
}
