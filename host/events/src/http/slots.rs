//! Limits the number of open event streams.

use parking_lot::{Mutex, MutexGuard};
use std::net::IpAddr;
use std::sync::Arc;

pub(super) const MAX_STREAMS: usize = 256;
pub(super) const MAX_STREAMS_PER_ADDRESS: usize = 64;

/// The client address of each open stream. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct StreamSlots(Arc<Mutex<Vec<IpAddr>>>);

/// Counts as an open stream until it is dropped.
pub(super) struct StreamSlot(StreamSlots, IpAddr);

impl StreamSlots {
    /// Returns the number of open streams.
    pub fn open(&self) -> usize {
        self.lock().len()
    }

    pub(super) fn acquire(&self, address: IpAddr) -> Option<StreamSlot> {
        let mut open = self.lock();
        if open.len() >= MAX_STREAMS
            || open.iter().filter(|other| **other == address).count() >= MAX_STREAMS_PER_ADDRESS
        {
            return None;
        }
        open.push(address);
        Some(StreamSlot(self.clone(), address))
    }

    fn lock(&self) -> MutexGuard<'_, Vec<IpAddr>> {
        self.0.lock()
    }
}

impl Drop for StreamSlot {
    fn drop(&mut self) {
        let mut open = self.0.lock();
        if let Some(index) = open.iter().position(|address| *address == self.1) {
            open.swap_remove(index);
        }
    }
}
