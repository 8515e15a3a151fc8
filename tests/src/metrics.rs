//! Linter for the Prometheus text format. Applies the rules of `promtool check metrics` and a few that it
//! leaves to the scraper.

use std::collections::{BTreeMap, BTreeSet};

/// Name segments that are non-base or abbreviated units.
const UNITS: [&str; 18] = [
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
struct Metric<'a> {
    help: Option<&'a str>,
    kind: Option<&'a str>,
    samples: Vec<Sample<'a>>,
}

/// Returns one line for each problem in `text`.
pub fn problems(text: &str) -> Vec<String> {
    let mut metrics: BTreeMap<&str, Metric<'_>> = BTreeMap::new();
    let (mut current, mut problems) = ("", Vec::new());
    for line in text.lines() {
        if let Some((what, name, rest)) = comment(line) {
            if name != current && metrics.contains_key(name) {
                problems.push(format!("{name}: its lines are not together"));
            }
            current = name;
            let metric = metrics.entry(name).or_default();
            let said = if what == "HELP" { &mut metric.help } else { &mut metric.kind };
            if said.replace(rest).is_some() {
                problems.push(format!("{name}: a second {what}"));
            }
            continue;
        }
        match sample(line) {
            None => problems.push(format!("not understood: {line}")),
            Some(sample) => {
                let metric = metrics.entry(current).or_default();
                let ends =
                    if metric.kind == Some("histogram") { &["_bucket", "_sum", "_count"][..] } else { &[""] };
                if !ends.iter().any(|end| sample.0.strip_prefix(current) == Some(end)) {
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
        problems.extend(of(name, metric).into_iter().map(|problem| format!("{name}: {problem}")));
    }
    problems
}

/// `# HELP name text` or `# TYPE name kind`.
fn comment(line: &str) -> Option<(&str, &str, &str)> {
    let (what, rest) = line.strip_prefix("# ")?.split_once(' ')?;
    let (name, rest) = rest.split_once(' ')?;
    ["HELP", "TYPE"].contains(&what).then_some((what, name, rest))
}

fn sample(line: &str) -> Option<Sample<'_>> {
    let end = line.find(['{', ' '])?;
    let (name, mut rest) = line.split_at(end);
    let mut labels = Vec::new();
    if let Some(mut inner) = rest.strip_prefix('{') {
        rest = loop {
            let (label, value) = inner.split_once("=\"")?;
            let (value, after) = quoted(value)?;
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
fn quoted(text: &str) -> Option<(String, &str)> {
    let (mut value, mut all) = (String::new(), text.char_indices());
    while let Some((at, one)) = all.next() {
        match one {
            '"' => return Some((value, &text[at + 1..])),
            '\\' => value.push(match all.next()?.1 {
                'n' => '\n',
                same @ ('\\' | '"') => same,
                _ => return None,
            }),
            other => value.push(other),
        }
    }
    None
}

fn of(name: &str, metric: &Metric<'_>) -> Vec<String> {
    let mut problems = Vec::new();
    let mut wrong = |is: bool, text: &str| problems.extend(is.then(|| text.to_owned()));
    let Metric { help, kind, samples } = metric;
    wrong(help.is_none_or(|help| help.trim().is_empty()), "no help");
    let counter = *kind == Some("counter");
    wrong(!matches!(kind, Some("counter" | "gauge" | "histogram")), "no type");
    wrong(counter != name.ends_with("_total"), "a counter ends in _total, and nothing else does");
    let reserved = ["_bucket", "_sum", "_count"].iter().any(|end| name.ends_with(end));
    wrong(reserved, "an ending of histograms");
    let plain = name.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'_');
    wrong(!plain, "not in snake case");
    wrong(name.split('_').any(|part| UNITS.contains(&part)), "not in a base unit, or a short word for one");
    let mut seen = BTreeSet::new();
    for (sample, labels, number) in samples {
        wrong(!seen.insert((sample, labels)), "a series that is there twice");
        wrong(!number.is_finite(), "no number");
        wrong(counter && *number < 0.0, "a counter below 0");
        wrong(
            labels.iter().any(|(label, _)| label == "le") != sample.ends_with("_bucket"),
            "le belongs to buckets",
        );
    }
    if *kind == Some("histogram") {
        problems.extend(histogram(samples));
    }
    problems
}

/// The bucket and count values of one histogram, in order, and the name suffixes seen.
type Rising<'a> = (Vec<f64>, BTreeSet<&'a str>);

/// Checks that the buckets of each histogram are cumulative and end at its count.
fn histogram(samples: &[Sample<'_>]) -> Vec<String> {
    let mut all: BTreeMap<Vec<&(String, String)>, Rising<'_>> = BTreeMap::new();
    for (name, labels, number) in samples {
        let key = labels.iter().filter(|(label, _)| label != "le").collect();
        let (rising, ends) = all.entry(key).or_default();
        ends.insert(&name[name.rfind('_').unwrap_or_default()..]);
        if !name.ends_with("_sum") {
            rising.push(*number);
        }
    }
    let is_whole = |(rising, ends): &Rising<'_>| {
        let same = matches!(rising[..], [.., all, count] if (all - count).abs() < 0.5);
        ends.len() == 3 && rising.is_sorted() && same
    };
    let broken = all.values().filter(|one| !is_whole(one));
    broken.map(|(rising, _)| format!("not a whole histogram: {rising:?}")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_that_follows_the_rules_has_no_problems() {
        let text = "# HELP a_total Calls\n# TYPE a_total counter\na_total{x=\"q\\\"}\",y=\"\"} 3\n\
                    # HELP took_seconds Time\n# TYPE took_seconds histogram\ntook_seconds_bucket{le=\"0.5\"} 1\n\
                    took_seconds_bucket{le=\"+Inf\"} 2\ntook_seconds_sum 1.5\ntook_seconds_count 2\n";
        assert_eq!(problems(text), [""; 0]);
    }

    #[test]
    fn what_breaks_a_rule_is_found() {
        for (text, wanted) in [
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
            let found = problems(text);
            assert!(found.iter().any(|problem| problem.starts_with(wanted)), "{wanted}: {found:?}");
        }
    }
}
