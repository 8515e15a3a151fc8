//! Reserves disk space for writes in flight.

use std::sync::atomic::{AtomicU64, Ordering};

/// Tracks the disk space reserved by writes.
#[derive(Debug, Default)]
pub(crate) struct SpaceReservations {
    /// Bytes reserved by writes in flight.
    reserved: AtomicU64,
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
        let reserved = self.reserved.try_update(Ordering::AcqRel, Ordering::Acquire, add);
        reserved.ok().map(|_| SpaceReservation { reservations: self, bytes })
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
