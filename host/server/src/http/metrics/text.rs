//! Collects the samples of one scrape for the Prometheus text encoder.

use muster_base::histogram::DurationHistogram;
use muster_protocols::request_stats::RequestTotals;
use prometheus::TextEncoder;
use prometheus::proto::{self, MetricFamily, MetricType};
use std::time::Duration;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MetricKind {
    Counter,
    Gauge,
    Histogram,
    /// A count and a sum, without quantiles.
    Summary,
}

/// The definition of a metric.
#[derive(Debug)]
pub(super) struct Metric {
    pub(super) name: &'static str,
    pub(super) kind: MetricKind,
    /// Label names, in the order in which values are passed.
    pub(super) labels: &'static [&'static str],
    /// One line, with the unit if the name has none.
    pub(super) help: &'static str,
}

/// A number that can be the value of a sample.
pub(super) trait SampleValue: Copy {
    fn to_f64(self) -> f64;
}

macro_rules! numbers {
    ($($type:ty),*) => {
        $(impl SampleValue for $type {
            fn to_f64(self) -> f64 {
                self as f64
            }
        })*
    };
}

numbers!(u8, i32, u32, u64, usize, f64);

impl<N: SampleValue> SampleValue for &N {
    fn to_f64(self) -> f64 {
        (*self).to_f64()
    }
}

/// The metrics of one scrape.
#[derive(Default)]
pub(super) struct Scrape {
    families: Vec<MetricFamily>,
}

impl Scrape {
    /// Encodes every metric that has a sample.
    pub(super) fn finish(mut self) -> prometheus::Result<String> {
        self.families.retain(|family| !family.get_metric().is_empty());
        TextEncoder::new().encode_to_string(&self.families)
    }

    /// Adds a metric without labels.
    pub(super) fn add_single(&mut self, metric: &'static Metric, value: impl SampleValue) {
        self.metric(metric).add(&[], value);
    }

    /// Adds a metric without labels, if its value is known.
    pub(super) fn add_if_known(&mut self, metric: &'static Metric, value: Option<impl SampleValue>) {
        if let Some(value) = value {
            self.add_single(metric, value);
        }
    }

    /// Starts a metric; add its samples to the result.
    pub(super) fn metric(&mut self, metric: &'static Metric) -> Samples<'_> {
        let mut family = MetricFamily::default();
        family.set_name(metric.name.into());
        family.set_help(metric.help.into());
        family.set_field_type(match metric.kind {
            MetricKind::Counter => MetricType::COUNTER,
            MetricKind::Gauge => MetricType::GAUGE,
            MetricKind::Histogram => MetricType::HISTOGRAM,
            MetricKind::Summary => MetricType::SUMMARY,
        });
        Samples { family: self.families.push_mut(family), metric }
    }
}

/// Samples of one metric. Each takes one value for every label of the metric.
pub(super) struct Samples<'a> {
    family: &'a mut MetricFamily,
    metric: &'static Metric,
}

impl Samples<'_> {
    /// Adds a sample of a counter or gauge.
    pub(super) fn add(&mut self, labels: &[&str], value: impl SampleValue) {
        let mut sample = proto::Metric::default();
        if self.metric.kind == MetricKind::Counter {
            let mut counter = proto::Counter::default();
            counter.set_value(value.to_f64());
            sample.set_counter(counter);
        } else {
            let mut gauge = proto::Gauge::default();
            gauge.set_value(value.to_f64());
            sample.set_gauge(gauge);
        }
        self.push(labels, sample);
    }

    /// Adds a histogram, in seconds.
    pub(super) fn histogram(&mut self, labels: &[&str], histogram: &DurationHistogram) {
        let mut sample = proto::Metric::default();
        sample.set_histogram(histogram.snapshot(Duration::from_secs(1)));
        self.push(labels, sample);
    }

    /// Adds a summary, in seconds.
    pub(super) fn summary(&mut self, labels: &[&str], totals: RequestTotals) {
        let mut summary = proto::Summary::default();
        summary.set_sample_count(totals.count);
        summary.set_sample_sum(totals.time.as_secs_f64());
        let mut sample = proto::Metric::default();
        sample.set_summary(summary);
        self.push(labels, sample);
    }

    fn push(&mut self, labels: &[&str], mut sample: proto::Metric) {
        let pair = |(name, value): (&&str, &&str)| {
            let mut pair = proto::LabelPair::default();
            pair.set_name((*name).into());
            pair.set_value((*value).into());
            pair
        };
        sample.set_label(self.metric.labels.iter().zip(labels).map(pair).collect());
        self.family.mut_metric().push(sample);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CALLS: Metric =
        Metric { name: "calls_total", kind: MetricKind::Counter, labels: &["plugin"], help: "Calls" };

    #[test]
    fn samples_follow_their_header_and_labels_are_escaped() {
        let mut text = Scrape::default();
        text.metric(&CALLS).add(&["a\"b\\c\nd é\t"], 3);
        let expected = "# HELP calls_total Calls\n# TYPE calls_total counter\n\
                      calls_total{plugin=\"a\\\"b\\\\c\\nd é\t\"} 3\n";
        assert_eq!(text.finish().unwrap(), expected);
    }

    #[test]
    fn histograms_are_in_seconds() {
        const LATENCY: Metric =
            Metric { name: "latency_seconds", kind: MetricKind::Histogram, labels: &[], help: "Latency" };
        let latency = DurationHistogram::new([10, 600].map(Duration::from_millis));
        [5, 550, 550, 19_895].into_iter().for_each(|millis| latency.observe(Duration::from_millis(millis)));
        let mut text = Scrape::default();
        text.metric(&LATENCY).histogram(&[], &latency);
        let text = text.finish().unwrap();
        for line in [
            "latency_seconds_bucket{le=\"0.01\"} 1",
            "latency_seconds_bucket{le=\"0.6\"} 3",
            "latency_seconds_bucket{le=\"+Inf\"} 4",
            "latency_seconds_sum 21",
        ] {
            assert!(text.lines().any(|found| found == line), "{line}\nin\n{text}");
        }
    }
}
