//! Linter for the Prometheus text format. Applies the rules of `promtool check metrics` and a few that it
//! leaves to the scraper.

use std::collections::{BTreeMap, BTreeSet};

/// Name segments that are non-base or abbreviated units.
const NON_BASE_UNITS: [&str; 18] = [
    "ms",
    "us",
    "ns",
    "s",
    "sec",
    "b",
    "kb",
    "mb",
    "gb",
    "milliseconds",
    "microseconds",
    "nanoseconds",
    "minutes",
    "hours",
    "days",
    "kilobytes",
    "megabytes",
    "bits",
];

type Labels = Vec<(String, String)>;
/// Name, ordered labels and value.
type Sample<'a> = (&'a str, Labels, f64);

/// Metadata and samples of one metric.
#[derive(Debug, Default)]
struct MetricFamily<'a> {
    help: Option<&'a str>,
    kind: Option<&'a str>,
    samples: Vec<Sample<'a>>,
}

/// Returns one line for each problem in `text`.
pub fn lint(text: &str) -> Vec<String> {
    let mut metrics: BTreeMap<&str, MetricFamily<'_>> = BTreeMap::new();
    let (mut current, mut problems) = ("", Vec::new());
    for line in text.lines() {
        if let Some((keyword, name, rest)) = parse_comment(line) {
            if name != current && metrics.contains_key(name) {
                problems.push(format!("{name}: its lines are not together"));
            }
            current = name;
            let metric = metrics.entry(name).or_default();
            let slot = if keyword == "HELP" { &mut metric.help } else { &mut metric.kind };
            if slot.replace(rest).is_some() {
                problems.push(format!("{name}: a second {keyword}"));
            }
            continue;
        }
        match parse_sample(line) {
            None => problems.push(format!("not understood: {line}")),
            Some(sample) => {
                let metric = metrics.entry(current).or_default();
                let suffixes =
                    if metric.kind == Some("histogram") { &["_bucket", "_sum", "_count"][..] } else { &[""] };
                if !suffixes.iter().any(|suffix| sample.0.strip_prefix(current) == Some(suffix)) {
                    problems.push(format!("{}: a sample among those of {current}", sample.0));
                }
                metric.samples.push(sample);
            }
        }
    }
    if !text.ends_with('\n') {
        problems.push("the last line does not end".into());
    }
    for (name, metric) in &metrics {
        problems.extend(lint_metric(name, metric).into_iter().map(|problem| format!("{name}: {problem}")));
    }
    problems
}

/// `# HELP name text` or `# TYPE name kind`.
fn parse_comment(line: &str) -> Option<(&str, &str, &str)> {
    let (keyword, rest) = line.strip_prefix("# ")?.split_once(' ')?;
    let (name, rest) = rest.split_once(' ')?;
    ["HELP", "TYPE"].contains(&keyword).then_some((keyword, name, rest))
}

fn parse_sample(line: &str) -> Option<Sample<'_>> {
    let end = line.find(['{', ' '])?;
    let (name, mut rest) = line.split_at(end);
    let mut labels = Vec::new();
    if let Some(mut inner) = rest.strip_prefix('{') {
        rest = loop {
            let (label, value) = inner.split_once("=\"")?;
            let (value, after) = parse_quoted(value)?;
            labels.push((label.to_owned(), value));
            match after.strip_prefix(',') {
                Some(more) => inner = more,
                None => break after.strip_prefix('}')?,
            }
        };
    }
    Some((name, labels, rest.strip_prefix(' ')?.parse().ok()?))
}

/// Returns the unescaped text before the closing quote, and the remainder.
fn parse_quoted(text: &str) -> Option<(String, &str)> {
    let (mut value, mut chars) = (String::new(), text.char_indices());
    while let Some((offset, character)) = chars.next() {
        match character {
            '"' => return Some((value, &text[offset + 1..])),
            '\\' => value.push(match chars.next()?.1 {
                'n' => '\n',
                same @ ('\\' | '"') => same,
                _ => return None,
            }),
            other => value.push(other),
        }
    }
    None
}

fn lint_metric(name: &str, metric: &MetricFamily<'_>) -> Vec<String> {
    let mut problems = Vec::new();
    let mut report_if = |condition: bool, text: &str| problems.extend(condition.then(|| text.to_owned()));
    let MetricFamily { help, kind, samples } = metric;
    report_if(help.is_none_or(|help| help.trim().is_empty()), "no help");
    let counter = *kind == Some("counter");
    report_if(!matches!(kind, Some("counter" | "gauge" | "histogram")), "no type");
    report_if(counter != name.ends_with("_total"), "a counter ends in _total, and nothing else does");
    let reserved = ["_bucket", "_sum", "_count"].iter().any(|suffix| name.ends_with(suffix));
    report_if(reserved, "an ending of histograms");
    let plain = name.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'_');
    report_if(!plain, "not in snake case");
    report_if(
        name.split('_').any(|part| NON_BASE_UNITS.contains(&part)),
        "not in a base unit, or a short word for one",
    );
    let mut seen = BTreeSet::new();
    for (sample_name, labels, number) in samples {
        report_if(!seen.insert((sample_name, labels)), "a series that is there twice");
        report_if(!number.is_finite(), "no number");
        report_if(counter && *number < 0.0, "a counter below 0");
        report_if(
            labels.iter().any(|(label, _)| label == "le") != sample_name.ends_with("_bucket"),
            "le belongs to buckets",
        );
    }
    if *kind == Some("histogram") {
        problems.extend(lint_histogram(samples));
    }
    problems
}

/// The bucket and count values of one histogram, in order, and the name suffixes seen.
type HistogramSeries<'a> = (Vec<f64>, BTreeSet<&'a str>);

/// Checks that the buckets of each histogram are cumulative and end at its count.
fn lint_histogram(samples: &[Sample<'_>]) -> Vec<String> {
    let mut all: BTreeMap<Vec<&(String, String)>, HistogramSeries<'_>> = BTreeMap::new();
    for (name, labels, number) in samples {
        let key = labels.iter().filter(|(label, _)| label != "le").collect();
        let (counts, suffixes) = all.entry(key).or_default();
        suffixes.insert(&name[name.rfind('_').unwrap_or_default()..]);
        if !name.ends_with("_sum") {
            counts.push(*number);
        }
    }
    let is_valid = |(counts, suffixes): &HistogramSeries<'_>| {
        let same = matches!(counts[..], [.., all, count] if (all - count).abs() < 0.5);
        suffixes.len() == 3 && counts.is_sorted() && same
    };
    let broken = all.values().filter(|series| !is_valid(series));
    broken.map(|(counts, _)| format!("not a whole histogram: {counts:?}")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn valid_exposition_passes() {
        let text = "# HELP a_total Calls\n# TYPE a_total counter\na_total{x=\"q\\\"}\",y=\"\"} 3\n\
                    # HELP took_seconds Time\n# TYPE took_seconds histogram\ntook_seconds_bucket{le=\"0.5\"} 1\n\
                    took_seconds_bucket{le=\"+Inf\"} 2\ntook_seconds_sum 1.5\ntook_seconds_count 2\n";
        assert_eq!(lint(text), [""; 0]);
    }

    #[test]
    fn each_rule_violation_is_reported() {
        for (text, expected) in [
            ("# TYPE a gauge\na 1\n", "a: no help"),
            ("# HELP a A\na 1\n", "a: no type"),
            ("# HELP a A\n# TYPE a counter\na 1\n", "a: a counter ends in _total"),
            ("# HELP a_total A\n# TYPE a_total gauge\na_total 1\n", "a_total: a counter ends"),
            ("# HELP a_ms A\n# TYPE a_ms gauge\na_ms 1\n", "a_ms: not in a base unit"),
            ("# HELP a_bucket A\n# TYPE a_bucket gauge\na_bucket 1\n", "a_bucket: an ending"),
            ("# HELP a A\n# TYPE a gauge\na 1\na 2\n", "a: a series that is there twice"),
            ("# HELP a A\n# TYPE a gauge\nb 2\n", "b: a sample among those of a"),
            ("# HELP a A\n# TYPE a gauge\na{x=\"\\t\"} 2\n", "not understood"),
            ("# HELP a A\n# TYPE a gauge\na NaN\n", "a: no number"),
            (
                "# HELP a A\n# TYPE a histogram\na_bucket{le=\"+Inf\"} 2\na_count 2\n",
                "a: not a whole histogram",
            ),
        ] {
            let found = lint(text);
            assert!(found.iter().any(|problem| problem.starts_with(expected)), "{expected}: {found:?}");
        }
    }
}
