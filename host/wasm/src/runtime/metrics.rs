//! Per-plugin metrics: calls, outcomes and a duration histogram.

use crate::PluginError;
use muster_base::histogram::DurationHistogram;
use muster_core::verdicts::plugin::Outcome;
use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};

/// Number of duration buckets: four per doubling, from 1 us to over an hour.
const BUCKETS: u8 = 132;

/// Metrics of a plugin since it was loaded.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PluginCounters {
    /// Completed calls, regardless of outcome.
    pub calls: u64,
    /// Failed calls, by [`PluginError::code`].
    pub faults: BTreeMap<&'static str, u64>,
    /// Median call duration in microseconds. Overestimates by at most 19 %.
    pub p50_us: u64,
    /// 99th percentile of the call duration in microseconds. Overestimates by at most 19 %.
    pub p99_us: u64,
    /// Verdicts of a health check, by [`Outcome::as_str`].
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
pub struct PluginMeter {
    faults: [AtomicU64; PluginError::CODES.len()],
    durations: DurationHistogram,
    verdicts: [AtomicU64; OUTCOMES.len()],
    cpu_ms: AtomicU64,
    memory: AtomicU64,
}

impl std::fmt::Debug for PluginMeter {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.snapshot().fmt(f)
    }
}

impl Default for PluginMeter {
    fn default() -> Self {
        let bound = |bucket: u8| Duration::from_micros(1).mul_f64((f64::from(bucket) / 4.0).exp2());
        Self {
            faults: std::array::from_fn(|_| AtomicU64::new(0)),
            durations: DurationHistogram::new((0..BUCKETS).map(bound)),
            verdicts: std::array::from_fn(|_| AtomicU64::new(0)),
            cpu_ms: AtomicU64::new(0),
            memory: AtomicU64::new(0),
        }
    }
}

impl PluginMeter {
    /// Records a completed call.
    pub fn record_call(&self, took: Duration) {
        self.durations.observe(took);
    }

    pub(crate) fn record_failure(&self, error: &PluginError, took: Duration) {
        self.record_call(took);
        if let Some(index) = PluginError::CODES.iter().position(|code| *code == error.code()) {
            self.faults[index].fetch_add(1, Ordering::Relaxed);
        }
    }

    pub(crate) fn record_verdict(&self, outcome: Outcome) {
        if let Some(index) = OUTCOMES.iter().position(|entry| *entry == outcome) {
            self.verdicts[index].fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Records a call's CPU time in milliseconds and its memory in bytes.
    pub(crate) fn record_usage(&self, cpu_ms: u64, memory: u64) {
        if cpu_ms > 0 {
            self.cpu_ms.fetch_add(cpu_ms, Ordering::Relaxed);
        }
        if memory > self.memory.load(Ordering::Relaxed) {
            self.memory.fetch_max(memory, Ordering::Relaxed);
        }
    }

    /// Returns the current values.
    pub fn snapshot(&self) -> PluginCounters {
        let load = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        let verdicts =
            OUTCOMES.iter().zip(&self.verdicts).map(|(entry, count)| (entry.as_str(), load(count)));
        let faults = PluginError::CODES.iter().zip(&self.faults).map(|(code, count)| (*code, load(count)));
        let micros =
            |percent| u64::try_from(self.durations.percentile(percent).as_micros()).unwrap_or(u64::MAX);
        PluginCounters {
            calls: self.durations.count(),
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
    fn quantiles_overestimate_by_at_most_a_fifth() {
        let meter = PluginMeter::default();
        (1..=10_000).for_each(|us| meter.record_call(Duration::from_micros(us)));
        let counters = meter.snapshot();
        assert!((5000..=6000).contains(&counters.p50_us), "{counters:?}");
        assert!((9900..=11_880).contains(&counters.p99_us), "{counters:?}");
        assert_eq!(counters.calls, 10_000);
    }

    #[test]
    fn extreme_durations_are_counted() {
        let meter = PluginMeter::default();
        meter.record_call(Duration::ZERO);
        meter.record_call(Duration::from_secs(1 << 40));
        assert_eq!(meter.snapshot().calls, 2);
    }

    #[test]
    fn faults_are_counted_by_code() {
        let meter = PluginMeter::default();
        let trap = PluginError::Trap { plugin: "x".into(), text: String::new() };
        meter.record_failure(&trap, Duration::from_micros(3));
        meter.record_failure(&trap, Duration::from_micros(3));
        assert_eq!(meter.snapshot().faults, BTreeMap::from([("plugin.trap", 2)]));
    }

    #[test]
    fn verdicts_cpu_and_memory_are_recorded() {
        let meter = PluginMeter::default();
        meter.record_verdict(Outcome::Warning);
        meter.record_usage(3, 100);
        meter.record_usage(0, 50);
        let counters = meter.snapshot();
        assert_eq!(counters.verdicts, BTreeMap::from([("warning", 1)]));
        assert_eq!((counters.cpu_ms, counters.memory), (3, 100));
    }
}
