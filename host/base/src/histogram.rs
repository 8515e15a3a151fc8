//! A Prometheus histogram of durations that can be read in any unit.

use prometheus::core::Metric;
use prometheus::{Histogram, HistogramOpts, proto};
use std::time::Duration;

/// A histogram of durations. Clones share their counts.
///
/// Values are stored in nanoseconds, so that sums are exact and one histogram can be exported in seconds and
/// in milliseconds.
#[derive(Clone, Debug)]
pub struct DurationHistogram(Histogram);

impl DurationHistogram {
    /// Creates a histogram with the given inclusive upper bounds.
    ///
    /// # Panics
    /// Panics if `bounds` is not strictly increasing. Callers pass constants.
    pub fn new(bounds: impl IntoIterator<Item = Duration>) -> Self {
        // The exporter supplies the real name and labels.
        let options = HistogramOpts::new("duration", "duration");
        let options = options.buckets(bounds.into_iter().map(nanos).collect());
        Self(Histogram::with_opts(options).expect("histogram bounds are strictly increasing"))
    }

    /// Records one duration.
    pub fn observe(&self, duration: Duration) {
        self.0.observe(nanos(duration));
    }

    /// Returns the number of recorded durations.
    pub fn count(&self) -> u64 {
        self.0.get_sample_count()
    }

    /// Returns the current counts, with the bounds and the sum in multiples of `unit`.
    pub fn snapshot(&self, unit: Duration) -> proto::Histogram {
        let mut histogram = self.0.metric().get_histogram().clone();
        let mut buckets = histogram.get_bucket().to_vec();
        for bucket in &mut buckets {
            bucket.set_upper_bound(bucket.upper_bound() / nanos(unit));
        }
        histogram.set_bucket(buckets);
        histogram.set_sample_sum(histogram.get_sample_sum() / nanos(unit));
        histogram
    }

    /// Returns the upper bound of the bucket that holds the given percentile: zero without samples, and the
    /// last bound if the percentile lies above it.
    pub fn percentile(&self, percent: u64) -> Duration {
        let metric = self.0.metric();
        let buckets = metric.get_histogram().get_bucket();
        let count = metric.get_histogram().get_sample_count();
        if count == 0 {
            return Duration::ZERO;
        }
        let rank = count.saturating_mul(percent).div_ceil(100);
        let bucket = buckets.iter().find(|bucket| bucket.cumulative_count() >= rank).or(buckets.last());
        Duration::from_nanos(bucket.map_or(0, |bucket| bucket.upper_bound() as u64))
    }
}

fn nanos(duration: Duration) -> f64 {
    duration.as_nanos() as f64
}

#[cfg(test)]
mod tests {
    use super::*;

    fn histogram(millis: &[u64]) -> DurationHistogram {
        let histogram = DurationHistogram::new([10, 600].map(Duration::from_millis));
        millis.iter().for_each(|millis| histogram.observe(Duration::from_millis(*millis)));
        histogram
    }

    #[test]
    fn a_snapshot_is_cumulative_and_in_the_requested_unit() {
        let histogram = histogram(&[10, 11, 20_000]);
        let read = |unit| {
            let snapshot = histogram.snapshot(unit);
            let buckets =
                snapshot.get_bucket().iter().map(|bucket| (bucket.upper_bound(), bucket.cumulative_count()));
            (buckets.collect::<Vec<_>>(), snapshot.get_sample_sum(), snapshot.get_sample_count())
        };
        assert_eq!(read(Duration::from_millis(1)), (vec![(10.0, 1), (600.0, 2)], 20_021.0, 3));
        assert_eq!(read(Duration::from_secs(1)), (vec![(0.01, 1), (0.6, 2)], 20.021, 3));
    }

    #[test]
    fn a_percentile_is_the_bound_of_its_bucket() {
        assert_eq!(histogram(&[]).percentile(50), Duration::ZERO);
        let histogram = histogram(&[1, 1, 11, 20_000]);
        assert_eq!([50, 75, 99].map(|percent| histogram.percentile(percent).as_millis()), [10, 600, 600]);
    }
}
