//! Judges whether a member serves an older state of an object than it has served before.

use muster_tests::Stopwatch;
use muster_tests::wait::ensure;
use std::time::Duration;

/// The time for which a member must have served a state for it to survive a crash: the manual's second, and a slow sync.
pub(super) const SETTLING_TIME: Duration = Duration::from_secs(3);

/// The states of one object at one member. Newer states have higher numbers.
#[derive(Default)]
pub(super) struct ServedStates {
    settled: u16,
    /// The current state, and since when it is served.
    latest: Option<(u16, Stopwatch)>,
}

impl ServedStates {
    pub(super) fn observe(&mut self, state: u16) -> Result<(), String> {
        self.latest.take_if(|(latest, _)| *latest != state);
        let (_, since) = self.latest.get_or_insert_with(|| (state, Stopwatch::start()));
        if since.elapsed() >= SETTLING_TIME {
            self.settled = self.settled.max(state);
        }
        ensure(state >= self.settled, || format!("went back from state {} to {state}", self.settled))
    }
}
