//! Limits the total memory of requests, from their arrival until their response.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// The current and maximum number of buffered request bytes.
#[derive(Debug)]
pub(crate) struct Held {
    bytes: AtomicUsize,
    most: usize,
}

impl Held {
    pub(crate) fn up_to(most: usize) -> Self {
        Self { bytes: AtomicUsize::new(0), most }
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes.load(Ordering::Relaxed)
    }

    /// Returns whether `bytes` more would fit now.
    pub(crate) fn has_room(&self, bytes: usize) -> bool {
        self.bytes().saturating_add(bytes) <= self.most
    }
}

/// The bytes reserved by one request or stream message. Released when the last clone is dropped.
#[derive(Clone, Debug)]
pub(crate) struct Share(Arc<Taken>);

#[derive(Debug)]
struct Taken {
    of: Arc<Held>,
    bytes: AtomicUsize,
}

impl Share {
    pub(crate) fn of(held: &Arc<Held>) -> Self {
        Self(Arc::new(Taken { of: held.clone(), bytes: AtomicUsize::new(0) }))
    }

    /// Reserves `bytes`. Returns `false` if that exceeds the limit; they are counted either way.
    pub(crate) fn take(&self, bytes: usize) -> bool {
        let Taken { of, bytes: taken } = &*self.0;
        taken.fetch_add(bytes, Ordering::Relaxed);
        of.bytes.fetch_add(bytes, Ordering::Relaxed).saturating_add(bytes) <= of.most
    }

    /// Releases all reserved bytes, after a stream message has been handled.
    pub(crate) fn give_back(&self) {
        let bytes = self.0.bytes.swap(0, Ordering::Relaxed);
        self.0.of.bytes.fetch_sub(bytes, Ordering::Relaxed);
    }
}

impl Drop for Taken {
    fn drop(&mut self) {
        self.of.bytes.fetch_sub(*self.bytes.get_mut(), Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_held_is_limited_and_given_back() {
        let held = Arc::new(Held::up_to(10));
        let (one, two) = (Share::of(&held), Share::of(&held));
        assert!(one.take(6) && two.take(4) && !two.take(1));
        drop(two);
        assert_eq!(held.bytes(), 6);
        let clone = one.clone();
        one.give_back();
        assert!(clone.take(10));
        drop((one, clone));
        assert_eq!(held.bytes(), 0);
    }
}
