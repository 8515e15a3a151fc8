//! Limits how many expensive requests run at a time, in total and for each caller, so that no caller can hold all slots.

use super::Call;
use muster_protocols::http::ApiError;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::{Arc, Weak};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

pub(super) struct RequestSlots {
    total: Arc<Semaphore>,
    per_caller: usize,
    /// The callers that hold a slot or wait for one.
    callers: Mutex<HashMap<String, Weak<Semaphore>>>,
}

/// Frees its slot when dropped.
pub(super) struct RequestSlot {
    _caller: OwnedSemaphorePermit,
    _shared: OwnedSemaphorePermit,
}

impl RequestSlots {
    pub(super) fn new(total: usize, per_caller: usize) -> Self {
        Self { total: Arc::new(Semaphore::new(total)), per_caller, callers: Mutex::default() }
    }

    pub(super) fn try_acquire(&self, call: &Call<'_>) -> Option<RequestSlot> {
        let caller_permit = self.caller_semaphore(call).try_acquire_owned().ok()?;
        Some(RequestSlot {
            _caller: caller_permit,
            _shared: Arc::clone(&self.total).try_acquire_owned().ok()?,
        })
    }

    /// Acquires the caller's permit first, so that its excess requests never queue ahead of another caller's.
    pub(super) async fn acquire(&self, call: &Call<'_>) -> Result<RequestSlot, ApiError> {
        let closed = |error| ApiError::server_error(&error);
        let caller_permit = self.caller_semaphore(call).acquire_owned().await.map_err(closed)?;
        Ok(RequestSlot {
            _caller: caller_permit,
            _shared: Arc::clone(&self.total).acquire_owned().await.map_err(closed)?,
        })
    }

    /// Returns the caller's semaphore. A caller is a user or a key, or an address if there is no login.
    fn caller_semaphore(&self, call: &Call<'_>) -> Arc<Semaphore> {
        let caller = call.principal.name().map_or_else(|| call.client(), str::to_owned);
        let mut callers = self.callers.lock();
        callers.get(&caller).and_then(Weak::upgrade).unwrap_or_else(|| {
            callers.retain(|_, slots| slots.strong_count() > 0);
            let slots = Arc::new(Semaphore::new(self.per_caller));
            callers.insert(caller, Arc::downgrade(&slots));
            slots
        })
    }
}
