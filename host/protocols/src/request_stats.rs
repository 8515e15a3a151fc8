//! Request counts by outcome, with a histogram of their durations.

use muster_base::histogram::DurationHistogram;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// Bucket bounds in microseconds: from a cached list to the request timeout.
const BOUNDS: [u64; 11] =
    [100, 500, 1_000, 5_000, 10_000, 50_000, 100_000, 500_000, 1_000_000, 5_000_000, 30_000_000];

/// Counts requests of one kind, which have `OUTCOMES` possible outcomes.
#[derive(Debug)]
pub struct RequestStats<const OUTCOMES: usize> {
    outcomes: [AtomicU64; OUTCOMES],
    micros: [AtomicU64; OUTCOMES],
    durations: DurationHistogram,
}

/// The counts of a [`RequestStats`].
#[derive(Clone, Debug)]
pub struct RequestStatsSnapshot<const OUTCOMES: usize> {
    /// Requests by outcome.
    pub outcomes: [u64; OUTCOMES],
    /// Total duration by outcome.
    pub times: [Duration; OUTCOMES],
    /// Durations of all requests.
    pub durations: DurationHistogram,
}

/// A number of requests and their total duration.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RequestTotals {
    /// The number of requests.
    pub count: u64,
    /// The sum of their durations.
    pub time: Duration,
}

impl std::ops::AddAssign for RequestTotals {
    fn add_assign(&mut self, other: Self) {
        self.count += other.count;
        self.time = self.time.saturating_add(other.time);
    }
}

impl<const OUTCOMES: usize> RequestStatsSnapshot<OUTCOMES> {
    /// Returns the totals of each outcome.
    pub fn totals(&self) -> [RequestTotals; OUTCOMES] {
        std::array::from_fn(|at| RequestTotals { count: self.outcomes[at], time: self.times[at] })
    }
}

impl<const OUTCOMES: usize> Default for RequestStats<OUTCOMES> {
    fn default() -> Self {
        Self {
            outcomes: std::array::from_fn(|_| AtomicU64::new(0)),
            micros: std::array::from_fn(|_| AtomicU64::new(0)),
            durations: DurationHistogram::new(BOUNDS.map(Duration::from_micros)),
        }
    }
}

impl<const OUTCOMES: usize> RequestStats<OUTCOMES> {
    /// Counts one request. An outcome past the last counts as the last.
    pub fn add(&self, outcome: usize, duration: Duration) {
        let outcome = outcome.min(OUTCOMES.saturating_sub(1));
        if let Some((count, micros)) = self.outcomes.get(outcome).zip(self.micros.get(outcome)) {
            count.fetch_add(1, Ordering::Relaxed);
            micros.fetch_add(duration.as_micros() as u64, Ordering::Relaxed);
        }
        self.durations.observe(duration);
    }

    /// Returns the current counts, or `None` before the first request.
    pub fn read(&self) -> Option<RequestStatsSnapshot<OUTCOMES>> {
        let outcomes = self.outcomes.each_ref().map(|count| count.load(Ordering::Relaxed));
        let times =
            self.micros.each_ref().map(|micros| Duration::from_micros(micros.load(Ordering::Relaxed)));
        outcomes.iter().any(|count| *count > 0).then(|| RequestStatsSnapshot {
            outcomes,
            times,
            durations: self.durations.clone(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_are_counted_by_outcome() {
        let stats = RequestStats::<2>::default();
        assert!(stats.read().is_none());
        [0, 0, 1, 7].into_iter().for_each(|outcome| stats.add(outcome, Duration::from_micros(100)));
        let read = stats.read().unwrap();
        assert_eq!((read.outcomes, read.durations.count()), ([2, 2], 4));
        assert_eq!(read.times, [Duration::from_micros(200); 2]);
    }
}
