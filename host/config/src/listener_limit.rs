//! Limits the listeners of one address, over all its long polls and gRPC connections.

use parking_lot::{Mutex, MutexGuard};
use std::collections::HashMap;
use std::sync::Arc;

#[derive(Debug, thiserror::Error)]
#[error(
    "too many configuration listeners from this address: the limit is {0}. Remove listeners, or raise \
     config.max-listeners-per-client"
)]
pub(crate) struct TooManyListeners(usize);

pub(crate) struct ListenerLimit {
    max: usize,
    by_address: Mutex<HashMap<Arc<str>, usize>>,
}

impl ListenerLimit {
    pub(crate) fn new(max: usize) -> Self {
        Self { max, by_address: Mutex::default() }
    }

    /// Counts `count` listeners at `address` until the lease is dropped.
    pub(crate) fn lease(
        self: &Arc<Self>,
        address: &str,
        count: usize,
    ) -> Result<ListenerLease, TooManyListeners> {
        let mut by_address = self.by_address();
        let existing = by_address.get_key_value(address);
        let (address, used) =
            existing.map_or_else(|| (address.into(), 0), |(existing, used)| (existing.clone(), *used));
        if used + count > self.max {
            return Err(TooManyListeners(self.max));
        }
        by_address.insert(address.clone(), used + count);
        Ok(ListenerLease { limit: Arc::clone(self), address, count })
    }

    fn by_address(&self) -> MutexGuard<'_, HashMap<Arc<str>, usize>> {
        self.by_address.lock()
    }
}

pub(crate) struct ListenerLease {
    limit: Arc<ListenerLimit>,
    address: Arc<str>,
    count: usize,
}

impl Drop for ListenerLease {
    fn drop(&mut self) {
        let mut by_address = self.limit.by_address();
        match by_address.get_mut(&self.address) {
            Some(used) if *used > self.count => *used -= self.count,
            _ => drop(by_address.remove(&self.address)),
        }
    }
}
