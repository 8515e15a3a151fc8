//! Bytes of requests, counted while they arrive and until they are answered, so that what all clients together make the node hold
//! has a limit.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// How many bytes of requests the node holds, and may hold.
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

    /// Whether so many more would fit now.
    pub(crate) fn has_room(&self, bytes: usize) -> bool {
        self.bytes().saturating_add(bytes) <= self.most
    }
}

/// What one request, or the message a stream is receiving, adds to it. Given back when the last clone goes.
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

    /// False where that is more than may be held; it counts all the same.
    pub(crate) fn take(&self, bytes: usize) -> bool {
        let Taken { of, bytes: taken } = &*self.0;
        taken.fetch_add(bytes, Ordering::Relaxed);
        of.bytes.fetch_add(bytes, Ordering::Relaxed).saturating_add(bytes) <= of.most
    }

    /// Gives back what was taken so far: a stream has handed its message on.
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
