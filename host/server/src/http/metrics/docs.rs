//! Checks the metrics reference, the example alerts and the dashboard against the metric definitions.

use super::all::{CURRENT, NACOS};
use super::text::{Metric, MetricKind};
use std::collections::BTreeSet;
use std::path::Path;

const BEGIN: &str = "<!-- test:metrics -->\n";
const END: &str = "<!-- /test:metrics -->";

fn read(path: &str) -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(path);
    std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

fn table() -> String {
    let row = |metric: &&Metric| {
        let labels: Vec<String> = metric.labels.iter().map(|label| format!("`{label}`")).collect();
        let kind = format!("{:?}", metric.kind).to_lowercase();
        format!("| `{}` | {kind} | {} | {} |\n", metric.name, labels.join(" "), metric.help)
    };
    let rows: String = CURRENT.iter().map(row).collect();
    format!("| metric | type | labels | description |\n|---|---|---|---|\n{rows}")
}

/// Returns the metric names that occur in `text`.
fn names(text: &str) -> BTreeSet<&str> {
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
    words.filter(|word| word.starts_with("muster_") || word.starts_with("process_")).collect()
}

#[test]
fn metrics_reference_is_up_to_date() {
    let page = read("host/docs/reference/metrics.md");
    let found = page.split_once(BEGIN).and_then(|(_, rest)| rest.split_once(END)).map(|(table, _)| table);
    let table = table();
    assert_eq!(
        found,
        Some(&*table),
        "host/docs/reference/metrics.md should have this table between its markers:\n{table}"
    );
    assert!(NACOS.iter().all(|metric| page.contains(metric.name)), "the page must also list Nacos's names");
}

#[test]
fn example_alerts_and_dashboard_use_existing_metrics() {
    let rules = read("examples/prometheus/alerts.yml") + &read("examples/prometheus/dashboard.json");
    let used = names(&rules);
    assert!(used.len() > 5, "{used:?}");
    for name in used {
        let defines = |metric: &&&Metric| match metric.kind {
            MetricKind::Histogram => name.strip_prefix(metric.name).is_some_and(|suffix| suffix == "_bucket"),
            MetricKind::Counter | MetricKind::Gauge | MetricKind::Summary => name == metric.name,
        };
        assert!(CURRENT.iter().any(|metric| defines(&metric)), "{name} is not a current metric name");
    }
}

#[test]
fn metric_names_are_unique_and_conventional() {
    let all: Vec<&Metric> = CURRENT.iter().chain(NACOS).copied().collect();
    let names: BTreeSet<&str> = all.iter().map(|metric| metric.name).collect();
    assert_eq!(names.len(), all.len());
    for metric in all {
        assert_eq!(metric.name.ends_with("_total"), metric.kind == MetricKind::Counter, "{}", metric.name);
        assert!(!metric.help.is_empty() && !metric.help.contains(['\n', '\\', '|']), "{}", metric.name);
    }
}
