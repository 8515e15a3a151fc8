//! Reserves disk space for writes in flight.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;
use tokio::time::Instant;

/// How long the disk counts as full after a write was rejected, unless that write would fit again.
const REJECTION_TTL: Duration = Duration::from_secs(600);

/// Tracks the disk space reserved by writes.
#[derive(Debug, Default)]
pub(crate) struct SpaceReservations {
    /// Bytes reserved by writes in flight.
    reserved: AtomicU64,
    /// Cost and time of the last write that did not fit.
    refused: Mutex<Option<(u64, Instant)>>,
}

/// Reserved disk space, released on drop.
pub(crate) struct SpaceReservation<'a> {
    demand: &'a SpaceReservations,
    bytes: u64,
}

impl Drop for SpaceReservation<'_> {
    fn drop(&mut self) {
        self.demand.reserved.fetch_sub(self.bytes, Ordering::AcqRel);
    }
}

impl SpaceReservations {
    /// Reserves `bytes` if they fit into `available` together with the other reservations.
    pub(crate) fn reserve(&self, bytes: u64, available: u64) -> Option<SpaceReservation<'_>> {
        let add = |reserved: u64| reserved.checked_add(bytes).filter(|total| *total <= available);
        let reserved = self.reserved.fetch_update(Ordering::AcqRel, Ordering::Acquire, add);
        reserved.ok().map(|_| SpaceReservation { demand: self, bytes })
    }

    pub(crate) fn record_rejection(&self, bytes: u64) {
        *self.refused.lock().unwrap_or_else(PoisonError::into_inner) = Some((bytes, Instant::now()));
    }

    /// Returns whether a recently rejected write still would not fit into `spare`.
    pub(crate) fn is_unmet(&self, spare: u64) -> bool {
        let rejected = *self.refused.lock().unwrap_or_else(PoisonError::into_inner);
        rejected.is_some_and(|(bytes, at)| bytes > spare && at.elapsed() < REJECTION_TTL)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writes_under_way_cannot_count_on_the_same_space() {
        let demand = SpaceReservations::default();
        let first = demand.reserve(60, 100).unwrap();
        assert!(demand.reserve(60, 100).is_none() && demand.reserve(40, 100).is_some());
        drop(first);
        assert!(demand.reserve(100, 100).is_some());
    }
}
