//! Output formats: table, JSON and YAML.

use crate::columns::table;
use crate::{Failure, eprint_line, print_line};
use http::Uri;
use muster_base::date::format_utc;
use muster_core::Millis;
use saphyr::{LoadableYamlNode, Yaml, YamlEmitter};
use serde_json::Value;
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
    /// Same as --output json
    #[arg(long, hide = true)]
    json: bool,
}

impl OutputArgs {
    /// Returns whether neither JSON nor YAML was requested.
    pub fn is_table(self) -> bool {
        !self.json && matches!(self.output, Some(OutputFormat::Table) | None)
    }

    /// Returns whether JSON or YAML was requested.
    pub fn is_structured(self) -> bool {
        !self.is_table()
    }

    /// Formats `value` as YAML if that was requested, and as JSON otherwise.
    pub fn format(self, value: &Value) -> String {
        let is_yaml = !self.json && self.output == Some(OutputFormat::Yaml);
        // JSON is valid YAML, so it also serves for a value that the emitter rejects.
        is_yaml.then(|| yaml(value).ok()).flatten().unwrap_or_else(|| format!("{value:#}"))
    }

    /// Prints `value` as JSON or YAML. Returns `false` without printing if neither was requested.
    pub fn print(self, value: &Value) -> Result<bool, Failure> {
        match self.output {
            _ if self.json => print_line(&format!("{value:#}")),
            Some(OutputFormat::Json) => print_line(&format!("{value:#}")),
            Some(OutputFormat::Yaml) => print_raw(&(yaml(value)? + "\n"))?,
            Some(OutputFormat::Table) | None => return Ok(false),
        }
        Ok(true)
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

pub fn rows<const N: usize>(header: [&str; N], rows: impl Iterator<Item = Vec<String>>) {
    let header = header.map(str::to_owned).to_vec();
    print_line(&table(&std::iter::once(header).chain(rows).collect::<Vec<_>>()));
}

/// Names the node on standard error, once, so that a person notices a forgotten `--server`. Scripts get nothing.
pub fn announce_server(url: &Uri) {
    static ANNOUNCED: Once = Once::new();
    if io::stderr().is_terminal() {
        ANNOUNCED.call_once(|| eprint_line(&format!("server: {url}")));
    }
}

/// Writes `text` byte for byte to a file or pipe, and with control characters escaped to a terminal.
pub fn print_raw(text: &str) -> Result<(), Failure> {
    let mut out = io::stdout().lock();
    let text = if out.is_terminal() { muster_base::escape::lines(text) } else { text.into() };
    let written = out.write_all(text.as_bytes()).and_then(|()| out.flush());
    written.map_err(|error| Failure::Failed(format!("cannot write: {error}")))
}

/// Formats milliseconds since the Unix epoch as a UTC date.
pub fn date(millis: u64) -> String {
    format_utc(Millis(millis), "%a, %d %b %Y %T GMT")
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
