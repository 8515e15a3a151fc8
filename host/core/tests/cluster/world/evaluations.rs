//! Counts how often each invariant was judged, and how often an exemption applied instead.

use super::invariants::Invariant;
use std::cell::Cell;

const INVARIANTS: usize = Invariant::ALL.len();

/// The evaluations of one or more runs, by invariant. An evaluation under an exemption counts as exempt even
/// if the invariant holds, because that evaluation could not have failed.
#[derive(Clone)]
pub(crate) struct Evaluations {
    // Cells, because the oracle has only a shared reference to the world.
    judged: [Cell<u64>; INVARIANTS],
    exempt: [Cell<u64>; INVARIANTS],
}

impl Default for Evaluations {
    fn default() -> Self {
        Self { judged: [const { Cell::new(0) }; INVARIANTS], exempt: [const { Cell::new(0) }; INVARIANTS] }
    }
}

impl Evaluations {
    pub(super) fn record_judged(&self, invariant: Invariant) {
        self.judged[invariant as usize].update(|count| count + 1);
    }

    pub(super) fn record_exempt(&self, invariant: Invariant) {
        self.exempt[invariant as usize].update(|count| count + 1);
    }

    pub(crate) fn judged(&self, invariant: Invariant) -> u64 {
        self.judged[invariant as usize].get()
    }

    pub(crate) fn exempt(&self, invariant: Invariant) -> u64 {
        self.exempt[invariant as usize].get()
    }

    pub(crate) fn add(&mut self, other: &Self) {
        for index in 0..INVARIANTS {
            *self.judged[index].get_mut() += other.judged[index].get();
            *self.exempt[index].get_mut() += other.exempt[index].get();
        }
    }

    /// Returns a line with both counts, for example `OneOwner: 120 judged, 0 exempt`.
    pub(crate) fn describe(&self, invariant: Invariant) -> String {
        format!("{invariant:?}: {} judged, {} exempt", self.judged(invariant), self.exempt(invariant))
    }
}
