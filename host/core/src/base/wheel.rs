//! A hashed timing wheel with constant cost per timer.
//!
//! Timers cannot be cancelled; the owner ignores obsolete ones when they fire. A timer fires up to
//! [`SLOT_MS`] late, never early.

use crate::base::time::Millis;

/// Timer resolution in milliseconds.
pub const SLOT_MS: u64 = 10;
/// Slots per rotation: 4096 × 10 ms = 41 s. Later timers stay in their slot for further rotations.
const SLOTS: u64 = 4096;
/// Size of the occupancy bitmap, with one bit per slot.
const BITMAP_WORDS: usize = (SLOTS / 64) as usize;

/// Timers carrying a `T` each.
#[derive(Debug)]
pub struct TimerWheel<T> {
    slots: Vec<Vec<(u64, T)>>,
    occupied: [u64; BITMAP_WORDS],
    /// The next slot to fire.
    cursor: u64,
    /// Whether `advance` has been called. Until then the cursor follows the earliest timer.
    advanced: bool,
    len: usize,
    /// The next occupied slot, cached because every request reads it.
    next: Option<u64>,
}

impl<T> Default for TimerWheel<T> {
    fn default() -> Self {
        let slots = (0..SLOTS).map(|_| Vec::new()).collect();
        Self { slots, occupied: [0; BITMAP_WORDS], cursor: 0, advanced: false, len: 0, next: None }
    }
}

impl<T> TimerWheel<T> {
    /// Returns the number of pending timers.
    pub fn len(&self) -> usize {
        self.len
    }

    /// Returns whether no timer is pending.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Schedules `item` to fire at `at`, or at the next [`TimerWheel::advance`] if `at` is in the past.
    pub fn insert(&mut self, at: Millis, item: T) {
        let requested = at.0.div_ceil(SLOT_MS);
        let slot = if self.advanced { requested.max(self.cursor) } else { requested };
        if !self.advanced {
            self.cursor = if self.len == 0 { slot } else { self.cursor.min(slot) };
        }
        let index = (slot % SLOTS) as usize;
        self.slots[index].push((slot, item));
        self.occupied[index / 64] |= 1 << (index % 64);
        self.len += 1;
        self.next = self.next_slot();
    }

    /// Returns when to call [`TimerWheel::advance`] next. May be early by whole rotations for distant timers.
    pub fn next_deadline(&self) -> Option<Millis> {
        self.next.map(|slot| Millis(slot * SLOT_MS))
    }

    fn next_slot(&self) -> Option<u64> {
        Some(self.cursor + self.next_occupied((self.cursor % SLOTS) as usize)?)
    }

    /// Fires all due timers, oldest slot first.
    pub fn advance(&mut self, now: Millis, mut fire: impl FnMut(T)) {
        let last = now.0 / SLOT_MS;
        while let Some(slot) = self.next_slot().filter(|slot| *slot <= last) {
            self.fire_slot(slot, &mut fire);
            self.cursor = slot + 1;
        }
        self.cursor = last + 1;
        self.advanced = true;
        self.next = self.next_slot();
    }

    fn fire_slot(&mut self, slot: u64, fire: &mut impl FnMut(T)) {
        let index = (slot % SLOTS) as usize;
        let entries = std::mem::take(&mut self.slots[index]);
        let (due, later): (Vec<_>, Vec<_>) = entries.into_iter().partition(|(at, _)| *at <= slot);
        if later.is_empty() {
            self.occupied[index / 64] &= !(1 << (index % 64));
        }
        self.slots[index] = later;
        self.len -= due.len();
        due.into_iter().for_each(|(_, item)| fire(item));
    }

    /// Returns the distance from slot `from` to the next occupied one, within one rotation.
    fn next_occupied(&self, from: usize) -> Option<u64> {
        if self.len == 0 {
            return None;
        }
        for step in 0..=BITMAP_WORDS {
            let word = (from / 64 + step) % BITMAP_WORDS;
            let mut bits = self.occupied[word];
            if step == 0 {
                bits &= u64::MAX << (from % 64);
            } else if step == BITMAP_WORDS {
                bits &= !(u64::MAX << (from % 64));
            }
            if bits != 0 {
                let index = word * 64 + bits.trailing_zeros() as usize;
                return Some(((index + SLOTS as usize - from) % SLOTS as usize) as u64);
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn fired(wheel: &mut TimerWheel<u32>, now: u64) -> Vec<u32> {
        let mut out = Vec::new();
        wheel.advance(Millis(now), |item| out.push(item));
        out
    }

    #[test]
    fn distant_first_timer_does_not_delay_later_ones() {
        let mut wheel = TimerWheel::default();
        wheel.insert(Millis(30_000), 1);
        assert!(fired(&mut wheel, 100).is_empty());
        wheel.insert(Millis(500), 2);
        assert_eq!(fired(&mut wheel, 500), [2]);
        assert_eq!(fired(&mut wheel, 30_000), [1]);
    }

    #[test]
    fn a_timer_fires_at_its_time_and_not_before() {
        let mut wheel = TimerWheel::default();
        wheel.insert(Millis(500), 1);
        assert_eq!(wheel.next_deadline(), Some(Millis(500)));
        assert!(fired(&mut wheel, 499).is_empty());
        assert_eq!(fired(&mut wheel, 500), [1]);
        assert_eq!(wheel.next_deadline(), None);
    }

    #[test]
    fn timers_in_the_past_fire_at_the_next_advance() {
        let mut wheel = TimerWheel::default();
        fired(&mut wheel, 10_000);
        wheel.insert(Millis(1), 1);
        assert_eq!(fired(&mut wheel, 10_010), [1]);
    }

    #[test]
    fn timer_beyond_one_rotation_does_not_fire_early() {
        let mut wheel = TimerWheel::default();
        wheel.insert(Millis(0), 0);
        wheel.insert(Millis(100_000), 1);
        assert_eq!(fired(&mut wheel, 99_999), [0]);
        assert_eq!(fired(&mut wheel, 100_000), [1]);
    }

    proptest! {
        #[test]
        fn every_timer_fires_once_and_within_a_slot(
            times in proptest::collection::vec(0u64..200_000, 1..60),
            steps in proptest::collection::vec(1u64..30_000, 1..40),
        ) {
            let base = 1_700_000_000_000;
            let mut wheel = TimerWheel::default();
            for (index, at) in times.iter().enumerate() {
                wheel.insert(Millis(base + at), index);
            }
            let mut now = base;
            let mut seen = vec![0; times.len()];
            for step in steps.into_iter().chain([200_000]) {
                let before = now;
                now += step;
                wheel.advance(Millis(now), |index| {
                    seen[index] += 1;
                    let at = base + times[index];
                    assert!(at <= now && at + SLOT_MS > before, "{at} fired between {before} and {now}");
                });
                if let Some(next) = wheel.next_deadline() {
                    assert!(next.0 > now, "{next:?} is not after {now}");
                }
            }
            prop_assert!(seen.iter().all(|count| *count == 1));
        }
    }
}
