//! The flags that set the interval, timeout and thresholds of a check.

use crate::arguments::deadline;
use muster_core::checks::check_timing::{self, FALL, INTERVAL, RISE, TIMEOUT};

#[derive(Debug, clap::Args)]
pub(super) struct TimingArgs {
    /// Time between probes, from 1s to 1h
    #[arg(long, value_name = "DURATION", value_parser = |text: &str| millis(text, INTERVAL))]
    pub interval: Option<u32>,
    /// Timeout of a probe, from 10ms to 10s
    #[arg(long, value_name = "DURATION", value_parser = |text: &str| millis(text, TIMEOUT))]
    pub timeout: Option<u32>,
    /// Consecutive passes that make an instance healthy
    #[arg(long, value_name = "COUNT", value_parser = |text: &str| within(text.parse().ok(), RISE, ""))]
    pub rise: Option<u32>,
    /// Consecutive failures that make an instance unhealthy
    #[arg(long, value_name = "COUNT", value_parser = |text: &str| within(text.parse().ok(), FALL, ""))]
    pub fall: Option<u32>,
}

impl TimingArgs {
    /// Returns the values in the order of [`check_timing::KEYS`].
    pub(super) const fn values(&self) -> [Option<u32>; 4] {
        [self.interval, self.timeout, self.rise, self.fall]
    }
}

/// Returns the flags that set the values of [`check_timing::KEYS`].
pub(super) fn flags([interval, timeout, rise, fall]: [Option<u32>; 4]) -> [Option<String>; 4] {
    let duration = |millis: u32| match millis.is_multiple_of(1_000) {
        true => format!("{}s", millis / 1_000),
        false => format!("{millis}ms"),
    };
    [
        interval.map(|millis| format!("--interval {}", duration(millis))),
        timeout.map(|millis| format!("--timeout {}", duration(millis))),
        rise.map(|rise| format!("--rise {rise}")),
        fall.map(|fall| format!("--fall {fall}")),
    ]
}

fn millis(text: &str, key: check_timing::Key) -> Result<u32, String> {
    within(deadline(text)?.as_millis().try_into().ok(), key, "ms")
}

fn within(value: Option<u32>, (_, range): check_timing::Key, unit: &str) -> Result<u32, String> {
    let expected = || format!("must be from {}{unit} to {}{unit}", range.start(), range.end());
    value.filter(|value| range.contains(value)).ok_or_else(expected)
}
