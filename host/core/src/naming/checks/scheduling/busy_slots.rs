//! Shares the slots of *busy* probes, which may need the CPU, first between check types and then between
//! services. So neither a plugin that loops nor a service that hangs can delay the other probes.
//!
//! A probe may keep its slot until its timeout. Taking turns is not enough then: the slow probes would
//! collect every slot that a quick probe frees. So each share is limited by what is still free (a dynamic
//! threshold). For example, a plugin that loops in 90 services ends up with nearly 192 of 256 slots, and
//! leaves 64 to the other check types. One slow service ends up with half of those 192, two with a third
//! each, and so on.

use super::fair_queue::FairQueue;
use crate::base::hash::HashMap;
use crate::base::ids::ServiceKey;
use crate::naming::checks::selection::CheckTypeId;
use std::collections::VecDeque;
use std::collections::hash_map::Entry;
use std::hash::Hash;

/// A check type may hold this many slots for each free slot.
const TYPE_SLOTS_PER_FREE_SLOT: usize = 3;

/// Counts the probes that occupy one of [`ProbeLimits::busy`](super::ProbeLimits::busy) slots.
#[derive(Debug)]
pub struct BusySlots {
    free: usize,
    /// No count in these maps is zero.
    by_type: HashMap<CheckTypeId, usize>,
    by_service: HashMap<(CheckTypeId, ServiceKey), usize>,
}

impl BusySlots {
    /// Creates `limit` free slots.
    pub fn new(limit: usize) -> Self {
        Self { free: limit, by_type: HashMap::default(), by_service: HashMap::default() }
    }

    /// Returns whether any slot is free.
    pub(super) const fn has_room(&self) -> bool {
        self.free > 0
    }

    /// Returns whether the probes of this type in `service` may take another slot.
    pub(super) fn has_room_for(&self, check_type: CheckTypeId, service: &ServiceKey) -> bool {
        self.by_service.get(&(check_type, service.clone())).copied().unwrap_or(0) < self.room(check_type)
    }

    /// Returns how many more slots a check type may take. Each also leaves one slot less free.
    fn room(&self, check_type: CheckTypeId) -> usize {
        let held = self.by_type.get(&check_type).copied().unwrap_or(0);
        (TYPE_SLOTS_PER_FREE_SLOT * self.free).saturating_sub(held).div_ceil(TYPE_SLOTS_PER_FREE_SLOT + 1)
    }

    /// Takes a slot, which must be free.
    pub fn occupy(&mut self, check_type: CheckTypeId, service: &ServiceKey) {
        self.free = self.free.saturating_sub(1);
        *self.by_type.entry(check_type).or_default() += 1;
        *self.by_service.entry((check_type, service.clone())).or_default() += 1;
    }

    /// Frees a slot that [`Self::occupy`] has taken.
    pub fn release(&mut self, check_type: CheckTypeId, service: &ServiceKey) {
        self.free += 1;
        decrement(&mut self.by_type, check_type);
        decrement(&mut self.by_service, (check_type, service.clone()));
    }
}

fn decrement<K: Eq + Hash>(counts: &mut HashMap<K, usize>, key: K) {
    if let Entry::Occupied(mut count) = counts.entry(key) {
        *count.get_mut() -= 1;
        if *count.get() == 0 {
            count.remove();
        }
    }
}

/// Probes that wait for [`BusySlots`]. Check types take turns, and within each type the services do.
#[derive(Debug)]
pub struct SlotQueue<T>(VecDeque<(CheckTypeId, FairQueue<T>)>);

impl<T> Default for SlotQueue<T> {
    fn default() -> Self {
        Self(VecDeque::new())
    }
}

impl<T> SlotQueue<T> {
    pub(super) fn len(&self) -> usize {
        self.0.iter().map(|(_, services)| services.len()).sum()
    }

    /// Appends `item` to the queue of this type in `service`.
    pub fn push(&mut self, check_type: CheckTypeId, service: &ServiceKey, item: T) {
        if let Some((_, services)) = self.0.iter_mut().find(|(queued, _)| *queued == check_type) {
            return services.push(service, item);
        }
        let mut services = FairQueue::default();
        services.push(service, item);
        self.0.push_back((check_type, services));
    }

    /// Removes the next item for which `slots` has room. The items that it skips keep their places.
    pub fn pop(&mut self, slots: &BusySlots) -> Option<T> {
        let types = self.0.iter_mut().enumerate();
        let (position, item) = types.filter(|(_, queue)| slots.room(queue.0) > 0).find_map(
            |(position, (check_type, services))| {
                Some((position, services.pop_eligible(|service| slots.has_room_for(*check_type, service))?))
            },
        )?;
        let served = self.0.remove(position);
        self.0.extend(served.filter(|(_, services)| services.len() > 0));
        Some(item)
    }
}
