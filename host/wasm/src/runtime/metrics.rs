//! Per-plugin metrics: calls, outcomes and a duration histogram.

use crate::PluginError;
use muster_base::histogram::DurationHistogram;
use muster_core::plugin::Outcome;
use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};

/// Number of duration buckets: four per doubling, from 1 us to over an hour.
const BUCKETS: u8 = 132;

/// Metrics of a plugin since it was loaded.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Counters {
    /// Completed calls, regardless of outcome.
    pub calls: u64,
    /// Failed calls, by [`PluginError::code`].
    pub faults: BTreeMap<&'static str, u64>,
    /// Median call duration in microseconds. Overestimates by at most 19 %.
    pub p50_us: u64,
    /// 99th percentile of the call duration in microseconds. Overestimates by at most 19 %.
    pub p99_us: u64,
    /// Verdicts of a health check, by [`Outcome::word`].
    pub verdicts: BTreeMap<&'static str, u64>,
    /// Total CPU time in milliseconds. Sampled: a call is charged for each 1 ms tick that occurs while it
    /// runs.
    pub cpu_ms: u64,
    /// Peak linear memory of an instance, in bytes.
    pub memory: u64,
}

/// All outcomes, in counter order.
const OUTCOMES: [Outcome; 5] =
    [Outcome::Passed, Outcome::Warning, Outcome::Failed, Outcome::FailedNow, Outcome::Inconclusive];

/// The live counters of one plugin version.
pub struct Meter {
    faults: [AtomicU64; PluginError::CODES.len()],
    times: DurationHistogram,
    verdicts: [AtomicU64; OUTCOMES.len()],
    cpu_ms: AtomicU64,
    memory: AtomicU64,
}

impl std::fmt::Debug for Meter {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.read().fmt(f)
    }
}

impl Default for Meter {
    fn default() -> Self {
        let bound = |bucket: u8| Duration::from_micros(1).mul_f64((f64::from(bucket) / 4.0).exp2());
        Self {
            faults: std::array::from_fn(|_| AtomicU64::new(0)),
            times: DurationHistogram::new((0..BUCKETS).map(bound)),
            verdicts: std::array::from_fn(|_| AtomicU64::new(0)),
            cpu_ms: AtomicU64::new(0),
            memory: AtomicU64::new(0),
        }
    }
}

impl Meter {
    /// Records a completed call.
    pub fn answered(&self, took: Duration) {
        self.times.observe(took);
    }

    pub(crate) fn failed(&self, error: &PluginError, took: Duration) {
        self.answered(took);
        if let Some(at) = PluginError::CODES.iter().position(|code| *code == error.code()) {
            self.faults[at].fetch_add(1, Ordering::Relaxed);
        }
    }

    pub(crate) fn judged(&self, outcome: Outcome) {
        if let Some(at) = OUTCOMES.iter().position(|one| *one == outcome) {
            self.verdicts[at].fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Records a call's CPU time in milliseconds and its memory in bytes.
    pub(crate) fn used(&self, cpu_ms: u64, memory: u64) {
        if cpu_ms > 0 {
            self.cpu_ms.fetch_add(cpu_ms, Ordering::Relaxed);
        }
        if memory > self.memory.load(Ordering::Relaxed) {
            self.memory.fetch_max(memory, Ordering::Relaxed);
        }
    }

    /// Returns the current values.
    pub fn read(&self) -> Counters {
        let load = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        let verdicts = OUTCOMES.iter().zip(&self.verdicts).map(|(one, count)| (one.word(), load(count)));
        let faults = PluginError::CODES.iter().zip(&self.faults).map(|(code, count)| (*code, load(count)));
        let micros = |percent| u64::try_from(self.times.percentile(percent).as_micros()).unwrap_or(u64::MAX);
        Counters {
            calls: self.times.count(),
            faults: faults.filter(|(_, count)| *count > 0).collect(),
            p50_us: micros(50),
            p99_us: micros(99),
            verdicts: verdicts.filter(|(_, count)| *count > 0).collect(),
            cpu_ms: load(&self.cpu_ms),
            memory: load(&self.memory),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantiles_are_at_most_a_fifth_above_the_truth() {
        let meter = Meter::default();
        (1..=10_000).for_each(|us| meter.answered(Duration::from_micros(us)));
        let counters = meter.read();
        assert!((5000..=6000).contains(&counters.p50_us), "{counters:?}");
        assert!((9900..=11_880).contains(&counters.p99_us), "{counters:?}");
        assert_eq!(counters.calls, 10_000);
    }

    #[test]
    fn the_longest_and_the_shortest_times_have_a_bucket() {
        let meter = Meter::default();
        meter.answered(Duration::ZERO);
        meter.answered(Duration::from_secs(1 << 40));
        assert_eq!(meter.read().calls, 2);
    }

    #[test]
    fn ends_are_counted_by_their_word() {
        let meter = Meter::default();
        let trap = PluginError::Trap { plugin: "x".into(), text: String::new() };
        meter.failed(&trap, Duration::from_micros(3));
        meter.failed(&trap, Duration::from_micros(3));
        assert_eq!(meter.read().faults, BTreeMap::from([("plugin.trap", 2)]));
    }

    #[test]
    fn verdicts_cpu_and_memory_are_kept() {
        let meter = Meter::default();
        meter.judged(Outcome::Warning);
        meter.used(3, 100);
        meter.used(0, 50);
        let counters = meter.read();
        assert_eq!(counters.verdicts, BTreeMap::from([("warning", 1)]));
        assert_eq!((counters.cpu_ms, counters.memory), (3, 100));
    }
}
