//! Output formats: table, JSON and YAML.

use crate::columns::with_header;
use crate::{Failure, eprint_line, print_line};
use http::Uri;
use muster_base::date::format_utc;
use muster_core::Millis;
use saphyr::{LoadableYamlNode, Yaml, YamlEmitter};
use serde_json::Value;
use std::fmt::Display;
use std::io::{self, IsTerminal, Write};
use std::sync::Once;

/// Output format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum OutputFormat {
    Json,
    Yaml,
    Table,
}

/// Output format of a stream of changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum WatchFormat {
    Table,
    Json,
}

/// Selects the output format.
#[derive(Clone, Copy, Debug, Default, clap::Args)]
pub struct OutputArgs {
    /// Output format
    #[arg(long, short, value_enum, value_name = "FORMAT")]
    output: Option<OutputFormat>,
}

impl OutputArgs {
    /// Returns whether neither JSON nor YAML was requested.
    pub fn is_table(self) -> bool {
        matches!(self.output, Some(OutputFormat::Table) | None)
    }

    /// Prints `value` as JSON or YAML. Returns `false` without printing if neither was requested.
    pub fn print(self, value: &Value) -> Result<bool, Failure> {
        match self.output {
            Some(OutputFormat::Table) | None => return Ok(false),
            Some(OutputFormat::Yaml) => print_raw(&(yaml(value)? + "\n"))?,
            Some(OutputFormat::Json) => print_line(&format!("{value:#}")),
        }
        Ok(true)
    }

    /// Prints `value` as JSON or YAML if that was requested, and otherwise `text`.
    pub fn show(self, value: &Value, text: &str) -> Result<(), Failure> {
        if !self.print(value)? {
            print_line(text);
        }
        Ok(())
    }

    /// Like [`Self::show`], with a table as the text.
    pub fn table(
        self,
        value: &Value,
        header: &[&str],
        rows: impl Iterator<Item = Vec<String>>,
    ) -> Result<(), Failure> {
        self.show(value, &with_header(header, rows))
    }
}

/// Converts JSON to block-style YAML.
fn yaml(value: &Value) -> Result<String, Failure> {
    let documents = Yaml::load_from_str(&value.to_string()).map_err(Failure::failed)?;
    let mut text = String::new();
    let mut emitter = YamlEmitter::new(&mut text);
    documents.iter().try_for_each(|document| emitter.dump(document)).map_err(Failure::failed)?;
    Ok(text.trim_start_matches("---").trim_start().to_owned())
}

pub fn rows(header: &[&str], rows: impl Iterator<Item = Vec<String>>) {
    print_line(&with_header(header, rows));
}

/// Formats `1 change` or `2 changes`.
pub fn count(number: impl Display, noun: &str) -> String {
    let number = number.to_string();
    format!("{number} {noun}{}", if number == "1" { "" } else { "s" })
}

/// Formats pairs as `a=1 b=2`.
pub fn pairs<'a>(pairs: impl IntoIterator<Item = (&'a String, &'a String)>) -> String {
    pairs.into_iter().map(|(key, value)| format!("{key}={value}")).collect::<Vec<_>>().join(" ")
}

/// Marks an empty cell of a table.
pub fn or_dash(text: String) -> String {
    if text.is_empty() { "-".into() } else { text }
}

/// Names the node on standard error, once, so that a person notices a forgotten `--server`.
/// Scripts get nothing.
pub(crate) fn announce_server(url: &Uri) {
    static ANNOUNCED: Once = Once::new();
    if io::stderr().is_terminal() {
        ANNOUNCED.call_once(|| eprint_line(&format!("server: {url}")));
    }
}

/// Writes `text` byte for byte to a file or pipe, and with control characters escaped to a terminal.
pub fn print_raw(text: &str) -> Result<(), Failure> {
    let mut out = io::stdout();
    let text = if out.is_terminal() { muster_base::escape::lines(text) } else { text.into() };
    let written = crate::progress::suspend(|| out.write_all(text.as_bytes()).and_then(|()| out.flush()));
    written.map_err(|error| Failure::Failed(format!("cannot write: {error}")))
}

/// Formats milliseconds since the Unix epoch as `2026-01-31 23:59:59 UTC`.
pub fn date(millis: u64) -> String {
    format_utc(Millis(millis), "%F %T UTC")
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn yaml_output_is_equivalent_to_json() {
        let value = json!([{"name": "a: b", "yes": "true", "n": 1, "none": null, "text": "x\n\u{5f20}\u{1}", "list": []}]);
        let written = yaml(&value).unwrap();
        assert!(written.contains("\n  name: \"a: b\"\n"), "{written}");
        let read = Yaml::load_from_str(&written).unwrap();
        assert_eq!(read, Yaml::load_from_str(&value.to_string()).unwrap());
    }
}
