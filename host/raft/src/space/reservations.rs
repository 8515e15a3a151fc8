//! Reserves disk space for writes in flight.

use parking_lot::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::time::Instant;

/// The time for which the disk counts as full after a write was rejected, unless that write would fit again.
const REJECTION_TTL: Duration = Duration::from_secs(600);

/// Tracks the disk space reserved by writes.
#[derive(Debug, Default)]
pub(crate) struct SpaceReservations {
    /// Bytes reserved by writes in flight.
    reserved: AtomicU64,
    /// Cost and time of the last write that did not fit.
    last_rejection: Mutex<Option<(u64, Instant)>>,
}

/// Reserved disk space, released on drop.
pub(crate) struct SpaceReservation<'a> {
    reservations: &'a SpaceReservations,
    bytes: u64,
}

impl Drop for SpaceReservation<'_> {
    fn drop(&mut self) {
        self.reservations.reserved.fetch_sub(self.bytes, Ordering::AcqRel);
    }
}

impl SpaceReservations {
    /// Reserves `bytes` if they fit into `available` together with the other reservations.
    pub(crate) fn reserve(&self, bytes: u64, available: u64) -> Option<SpaceReservation<'_>> {
        let add = |reserved: u64| reserved.checked_add(bytes).filter(|total| *total <= available);
        let reserved = self.reserved.fetch_update(Ordering::AcqRel, Ordering::Acquire, add);
        reserved.ok().map(|_| SpaceReservation { reservations: self, bytes })
    }

    pub(crate) fn record_rejection(&self, bytes: u64) {
        *self.last_rejection.lock() = Some((bytes, Instant::now()));
    }

    /// Returns whether a recently rejected write still would not fit into `spare`.
    pub(crate) fn has_unmet_demand(&self, spare: u64) -> bool {
        let rejected = *self.last_rejection.lock();
        rejected.is_some_and(|(bytes, at)| bytes > spare && at.elapsed() < REJECTION_TTL)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn concurrent_writes_cannot_reserve_the_same_space() {
        let reservations = SpaceReservations::default();
        let first = reservations.reserve(60, 100).unwrap();
        assert!(reservations.reserve(60, 100).is_none() && reservations.reserve(40, 100).is_some());
        drop(first);
        assert!(reservations.reserve(100, 100).is_some());
    }
}
