//! Limits the total memory of requests, from their arrival until their response.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// The current and maximum number of buffered request bytes.
#[derive(Debug)]
pub(crate) struct BufferBudget {
    bytes: AtomicUsize,
    limit: usize,
}

impl BufferBudget {
    pub(crate) fn new(limit: usize) -> Self {
        Self { bytes: AtomicUsize::new(0), limit }
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes.load(Ordering::Relaxed)
    }

    /// Returns whether `bytes` more would fit now.
    pub(crate) fn has_capacity(&self, bytes: usize) -> bool {
        self.bytes().saturating_add(bytes) <= self.limit
    }
}

/// The bytes reserved by one request or stream message. Released when the last clone is dropped.
#[derive(Clone, Debug)]
pub(crate) struct BufferReservation(Arc<ReservationInner>);

#[derive(Debug)]
struct ReservationInner {
    budget: Arc<BufferBudget>,
    bytes: AtomicUsize,
}

impl BufferReservation {
    pub(crate) fn new(budget: &Arc<BufferBudget>) -> Self {
        Self(Arc::new(ReservationInner { budget: budget.clone(), bytes: AtomicUsize::new(0) }))
    }

    /// Reserves `bytes`. Returns `false` if that exceeds the limit; they are counted either way.
    pub(crate) fn reserve(&self, bytes: usize) -> bool {
        let ReservationInner { budget, bytes: reserved } = &*self.0;
        reserved.fetch_add(bytes, Ordering::Relaxed);
        budget.bytes.fetch_add(bytes, Ordering::Relaxed).saturating_add(bytes) <= budget.limit
    }

    /// Releases all reserved bytes, after a stream message has been handled.
    pub(crate) fn release(&self) {
        let bytes = self.0.bytes.swap(0, Ordering::Relaxed);
        self.0.budget.bytes.fetch_sub(bytes, Ordering::Relaxed);
    }
}

impl Drop for ReservationInner {
    fn drop(&mut self) {
        self.budget.bytes.fetch_sub(*self.bytes.get_mut(), Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reservations_are_limited_and_released() {
        let budget = Arc::new(BufferBudget::new(10));
        let (first, second) = (BufferReservation::new(&budget), BufferReservation::new(&budget));
        assert!(first.reserve(6) && second.reserve(4) && !second.reserve(1));
        drop(second);
        assert_eq!(budget.bytes(), 6);
        let clone = first.clone();
        first.release();
        assert!(clone.reserve(10));
        drop((first, clone));
        assert_eq!(budget.bytes(), 0);
    }
}
