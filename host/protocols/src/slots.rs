//! Limits how many expensive requests run at a time, in total and for each caller, so that no caller can
//! hold all slots.

use crate::http::{ApiError, HttpCall};
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::{Arc, Weak};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// A fixed number of slots. A caller at its limit waits in its own queue, so it does not delay others.
#[derive(Debug)]
pub struct RequestSlots {
    shared: Arc<Semaphore>,
    total: usize,
    per_caller: usize,
    /// The callers that hold a slot or wait for one.
    callers: Mutex<HashMap<SlotOwner, Weak<Semaphore>>>,
}

/// An acquired slot, released on drop.
#[derive(Debug)]
pub struct RequestSlot {
    _caller: OwnedSemaphorePermit,
    _shared: OwnedSemaphorePermit,
}

/// The name of the caller that a slot counts against.
#[derive(Debug, PartialEq, Eq, Hash)]
pub struct SlotOwner(pub String);

/// The user or key of a request, or its address if there is no login.
impl<S> From<&HttpCall<'_, S>> for SlotOwner {
    fn from(call: &HttpCall<'_, S>) -> Self {
        Self(call.principal.name().map_or_else(|| call.client(), str::to_owned))
    }
}

impl RequestSlots {
    /// Creates `total` slots, of which one caller may hold `per_caller`.
    pub fn new(total: usize, per_caller: usize) -> Self {
        Self { shared: Arc::new(Semaphore::new(total)), total, per_caller, callers: Mutex::default() }
    }

    /// Returns the number of acquired slots.
    pub fn in_use(&self) -> usize {
        self.total - self.shared.available_permits()
    }

    /// Acquires a slot if one is free for `caller`.
    pub fn try_acquire(&self, caller: impl Into<SlotOwner>) -> Option<RequestSlot> {
        Some(RequestSlot {
            _caller: self.caller_semaphore(caller.into()).try_acquire_owned().ok()?,
            _shared: Arc::clone(&self.shared).try_acquire_owned().ok()?,
        })
    }

    /// Waits for a slot.
    ///
    /// # Errors
    /// Fails only if a semaphore is closed, which this type never does.
    pub async fn acquire(&self, caller: impl Into<SlotOwner>) -> Result<RequestSlot, ApiError> {
        let closed = |error| ApiError::server_error(&error);
        // The caller's permit comes first, so that its excess requests never queue ahead of another caller's.
        Ok(RequestSlot {
            _caller: self.caller_semaphore(caller.into()).acquire_owned().await.map_err(closed)?,
            _shared: Arc::clone(&self.shared).acquire_owned().await.map_err(closed)?,
        })
    }

    fn caller_semaphore(&self, caller: SlotOwner) -> Arc<Semaphore> {
        let mut callers = self.callers.lock();
        callers.get(&caller).and_then(Weak::upgrade).unwrap_or_else(|| {
            callers.retain(|_, slots| slots.strong_count() > 0);
            let slots = Arc::new(Semaphore::new(self.per_caller));
            callers.insert(caller, Arc::downgrade(&slots));
            slots
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt;

    #[tokio::test]
    async fn caller_at_its_limit_does_not_block_others() {
        let (slots, caller) = (RequestSlots::new(2, 1), |name: &str| SlotOwner(name.into()));
        let first = slots.acquire(caller("a")).await.unwrap();
        let mut second = Box::pin(slots.acquire(caller("a")));
        assert!((&mut second).now_or_never().is_none());
        let _other = slots.try_acquire(caller("b")).unwrap();
        assert!(slots.acquire(caller("c")).now_or_never().is_none(), "all are taken");
        assert_eq!(slots.in_use(), 2);
        drop(first);
        second.await.unwrap();
    }
}
