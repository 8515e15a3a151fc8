//! Shares the slots of *busy* probes, which may need the CPU, between services. So a service whose probes
//! hang cannot delay the probes of the other services.

use crate::base::ids::{ServiceKey, ServiceMap};

/// Counts the probes that occupy one of [`ProbeLimits::busy`](super::ProbeLimits::busy) slots.
///
/// A probe whose target hangs may keep its slot until its timeout. Taking turns is not enough then: the slow
/// service would collect every slot that a quick one frees. So a service gets a slot only while it holds
/// fewer than are free (a dynamic threshold). One slow service ends up with half, two with a third each, and
/// so on.
#[derive(Debug)]
pub struct BusySlots {
    free: usize,
    /// No count is zero.
    held: ServiceMap<usize>,
}

impl BusySlots {
    /// Creates `limit` free slots.
    pub fn new(limit: usize) -> Self {
        Self { free: limit, held: ServiceMap::default() }
    }

    /// Returns whether any slot is free.
    pub const fn has_room(&self) -> bool {
        self.free > 0
    }

    /// Returns whether `service` may take another slot.
    pub fn has_room_for(&self, service: &ServiceKey) -> bool {
        self.held.get(service).copied().unwrap_or(0) < self.free
    }

    /// Takes a slot, which must be free.
    pub fn occupy(&mut self, service: &ServiceKey) {
        self.free = self.free.saturating_sub(1);
        *self.held.entry(service.clone()).or_default() += 1;
    }

    /// Frees one of the slots of `service`.
    pub fn release(&mut self, service: &ServiceKey) {
        let Some(held) = self.held.get_mut(service) else { return };
        self.free += 1;
        *held -= 1;
        if *held == 0 {
            self.held.remove(service);
        }
    }
}
