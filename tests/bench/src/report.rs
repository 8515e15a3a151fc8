//! The tables of results, printed row by row as Markdown.

use crate::page::Section;
use crate::stats::{Round, median, quartiles};
use crate::tables::{Setup, Table};
use std::io::{self, Write};

const HEADER: &str =
    "| measurement | Muster | compared with | its result | ratio (quartiles) |\n|---|--:|---|--:|--:|";

/// The samples of one side, one per round.
#[derive(Debug)]
pub(crate) struct Series {
    values: Vec<f64>,
    summary: String,
}

impl Series {
    pub(crate) fn new(values: Vec<f64>, unit: &str) -> Self {
        Self { summary: quantity(median(values.iter().copied()), unit), values }
    }

    /// Compares by CPU time per operation.
    pub(crate) fn cpu(rounds: &[Round]) -> Self {
        Self::new(rounds.iter().map(|round| round.cpu_us).collect(), "µs CPU")
    }

    /// Compares by rate, and also shows the CPU time per operation.
    pub(crate) fn rates(rounds: &[Round]) -> Self {
        let values: Vec<f64> = rounds.iter().map(|round| round.rate).collect();
        let (rate, cpu) = (median(values.iter().copied()), median(rounds.iter().map(|round| round.cpu_us)));
        Self { values, summary: format!("{}/s, {} µs CPU", number(rate), number(cpu)) }
    }
}

/// The results of one benchmark.
#[derive(Debug, Default)]
pub(crate) struct Report {
    table: Table,
    /// Present for a benchmark of independent cases. The page then has this instead of `table`.
    summary: Option<Table>,
    /// Present if the page is to be updated.
    section: Option<Section>,
}

impl Report {
    pub(crate) fn start(title: &str, setup: Setup, section: Option<Section>) -> anyhow::Result<Self> {
        print(&format!("\n### {title}\n\n{setup}\n\n{HEADER}"))?;
        Ok(Self { table: Table { setup, header: HEADER.into(), rows: Vec::new() }, summary: None, section })
    }

    /// Adds a row for each of `others`, or one row without a comparison if there are none.
    pub(crate) fn compare(
        &mut self,
        name: &str,
        muster: &Series,
        others: &[(&str, Series)],
    ) -> anyhow::Result<()> {
        for series in others.iter().map(|(_, series)| series).chain([muster]) {
            let is_valid = !series.values.is_empty() && series.values.iter().all(|value| value.is_finite());
            anyhow::ensure!(is_valid, "{name}: invalid samples {:?}", series.values);
        }
        if others.is_empty() {
            return self.add_row(format!("| {name} | {} | | | |", muster.summary));
        }
        for (other, series) in others {
            let (ours, theirs) = (&muster.summary, &series.summary);
            self.add_row(format!("| {name} | {ours} | {other} | {theirs} | {} |", ratio(muster, series)))?;
        }
        Ok(())
    }

    /// Adds a row for a single measurement.
    pub(crate) fn add(&mut self, name: &str, value: f64, unit: &str) -> anyhow::Result<()> {
        self.compare(name, &Series::new(vec![value], unit), &[])
    }

    /// Adds the rows of a complete case to the summary, and at once to the page.
    pub(crate) fn summarise_case(&mut self, header: String, rows: Vec<String>) -> anyhow::Result<()> {
        let case = Table { setup: self.table.setup.clone(), header, rows };
        match &mut self.summary {
            Some(summary) => summary.rows.extend_from_slice(&case.rows),
            None => self.summary = Some(case.clone()),
        }
        self.section.as_ref().map_or(Ok(()), |section| section.update(|tables| tables.replace_rows(case)))
    }

    /// Puts the table on the page if it is complete, or else prints why rows are missing.
    pub(crate) fn finish(&self, outcome: anyhow::Result<()>) -> anyhow::Result<()> {
        if let Some(Table { header, rows, .. }) = &self.summary {
            print(&format!("\n{header}\n{}", rows.join("\n")))?;
        }
        match (outcome, &self.section) {
            (Err(error), _) => print(&format!("\n**This benchmark failed:** `{error:#}`")),
            (Ok(()), Some(section)) if self.summary.is_none() => {
                section.update(|tables| tables.replace(self.table.clone()))
            }
            (Ok(()), _) => Ok(()),
        }
    }

    fn add_row(&mut self, row: String) -> anyhow::Result<()> {
        print(&row)?;
        self.table.rows.push(row);
        Ok(())
    }
}

pub(crate) fn print(line: &str) -> anyhow::Result<()> {
    Ok(writeln!(io::stdout(), "{line}")?)
}

/// Formats the median of the rounds' ratios, and their quartiles if there are several. Zero gives no ratio.
fn ratio(ours: &Series, theirs: &Series) -> String {
    if theirs.values.contains(&0.0) {
        return String::new();
    }
    let ratios = ours.values.iter().zip(&theirs.values).map(|(ours, theirs)| ours / theirs);
    let [low, ratio, high] = quartiles(ratios).map(number);
    if ours.values.len() == 1 { format!("**{ratio}**") } else { format!("**{ratio}** ({low}–{high})") }
}

pub(crate) fn mib(bytes: u64) -> f64 {
    bytes as f64 / f64::from(1 << 20)
}

/// Formats a count with thousands separators.
pub(crate) fn grouped(count: usize) -> String {
    if count < 1_000 { count.to_string() } else { format!("{},{:03}", grouped(count / 1_000), count % 1_000) }
}

/// Formats a measurement with its unit. A count is exact.
pub(crate) fn quantity(value: f64, unit: &str) -> String {
    if !matches!(unit, "times" | "instances" | "requests") {
        return format!("{} {unit}", number(value));
    }
    let count = value.round() as usize;
    format!("{} {}", grouped(count), if count == 1 { unit.trim_end_matches('s') } else { unit })
}

/// Formats a measurement with at most three significant digits.
fn number(value: f64) -> String {
    match value {
        ..0.0 => format!("-{}", number(-value)),
        0.0 => "0".into(),
        ..0.1 => format!("{value:.3}"),
        ..10.0 => format!("{value:.2}"),
        ..100.0 => format!("{value:.1}"),
        _ => {
            let step = 10_f64.powf(value.log10().floor() - 2.0);
            grouped(((value / step).round() * step).round() as usize)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ratios_are_taken_round_by_round() {
        let mut report = Report::default();
        let [ours, theirs] =
            [[50.0, 9.0, 16.0], [100.0, 10.0, 20.0]].map(|all| Series::new(all.into(), "ms"));
        report.compare("push", &ours, &[("peer", theirs)]).unwrap();
        report.add("heap", 23_649.0, "bytes").unwrap();
        let expected =
            "| push | 16.0 ms | peer | 20.0 ms | **0.80** (0.65–0.85) |\n| heap | 23,600 bytes | | | |";
        assert_eq!(report.table.rows.join("\n"), expected);
    }

    #[test]
    fn one_round_has_no_quartiles_and_zero_no_ratio() {
        let [zero, one, two] = [0.0, 1.0, 2.0].map(|value| Series::new(vec![value], "times"));
        assert_eq!([ratio(&one, &two), ratio(&one, &zero)], ["**0.50**", ""]);
    }

    #[test]
    fn missing_and_infinite_samples_are_errors() {
        let mut report = Report::default();
        assert!(report.add("heap", f64::NAN, "bytes").is_err());
        for samples in [vec![], vec![1.0, f64::INFINITY]] {
            let theirs = [("peer", Series::new(samples, "ms"))];
            assert!(report.compare("push", &Series::new(vec![1.0], "ms"), &theirs).is_err());
        }
    }

    #[test]
    fn numbers_are_rounded_and_grouped() {
        let formatted = [-61.44, 0.0712, 3.456, 45.67, 459.4, 1_004_999.0].map(number);
        assert_eq!(formatted, ["-61.4", "0.071", "3.46", "45.7", "459", "1,000,000"]);
    }
}
