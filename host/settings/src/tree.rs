//! The settings as a tree that records the location of each value, with environment overrides.

use muster_base::toml_hint;
use muster_core::config::split_list;
use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;
use toml::Spanned;
use toml::de::{DeTable, DeValue};

/// Prefix of the variables that override the file. Section and key follow, joined by [`SEPARATOR`].
pub(super) const ENV_PREFIX: &str = "MUSTER_";
/// Separates section and key in a variable name. Names without it are ignored, because an orchestrator may
/// set `MUSTER_PORT` and the like.
const SEPARATOR: &str = "__";
/// Sets `log.level` and takes precedence over all other sources.
const LOG_VARIABLE: &str = "MUSTER_LOG";

/// Where a value was written.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SettingLocation {
    /// Line in the file, starting at 1.
    Line(usize),
    /// An environment variable.
    Variable(String),
}

impl fmt::Display for SettingLocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Line(line) => write!(f, "line {line}"),
            Self::Variable(name) => write!(f, "environment variable {name}"),
        }
    }
}

/// An error in the settings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InvalidSetting {
    /// Where the value was written, if it was.
    pub location: Option<SettingLocation>,
    /// The key with its path, such as `http.bind`.
    pub key: String,
    /// The error and the expected form.
    pub message: String,
}

impl fmt::Display for InvalidSetting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(location) = &self.location {
            write!(f, "{location}: ")?;
        }
        if !self.key.is_empty() {
            write!(f, "{}: ", self.key)?;
        }
        f.write_str(&self.message)
    }
}

/// A value and where it was written.
#[derive(Clone, Debug)]
pub(super) struct SettingEntry {
    pub(super) node: SettingValue,
    pub(super) location: SettingLocation,
}

/// A table of a settings file.
pub(super) type SettingTable = BTreeMap<String, SettingEntry>;

/// A value of a settings file.
#[derive(Clone, Debug)]
pub(super) enum SettingValue {
    Text(String),
    Integer(i64),
    Float(f64),
    Boolean(bool),
    List(Vec<SettingEntry>),
    Table(SettingTable),
    /// From the environment, where everything is text.
    Raw(String),
}

impl SettingValue {
    /// Describes the value for error messages.
    pub(super) fn describe(&self) -> String {
        match self {
            Self::Text(text) | Self::Raw(text) => format!("the string {text:?}"),
            Self::Integer(number) => format!("the number {number}"),
            Self::Float(number) => format!("the number {number}"),
            Self::Boolean(flag) => format!("{flag}"),
            Self::List(_) => "a list".into(),
            Self::Table(_) => "a table".into(),
        }
    }

    pub(super) fn text(&self) -> Option<&str> {
        match self {
            Self::Text(text) | Self::Raw(text) => Some(text),
            _ => None,
        }
    }

    /// Returns the items of a list of strings.
    pub(super) fn strings<C: FromIterator<String>>(&self) -> Option<C> {
        let Self::List(entries) = self else { return None };
        entries.iter().map(|entry| entry.node.text().map(str::to_owned)).collect()
    }

    /// Converts the text of a variable to a list: a TOML array, or else items separated by commas.
    ///
    /// # Errors
    /// The text begins like an array, but is none. The message omits it, since an item may be a key.
    pub(super) fn into_list(self, location: &SettingLocation) -> Result<Self, String> {
        let Self::Raw(text) = &self else { return Ok(self) };
        let text = text.trim();
        if !text.starts_with('[') {
            let item =
                |text: Box<str>| SettingEntry { node: Self::Text(text.into()), location: location.clone() };
            return Ok(Self::List(split_list(text).into_iter().map(item).collect()));
        }
        DeValue::parse(text).map(|array| convert_entry(&LineIndex::new(text), 0, &array).node).map_err(
            |error| format!("is not a valid TOML array: {}. Write [\"a\", \"b\"] or a,b", error.message()),
        )
    }

    pub(super) fn integer(&self) -> Option<i64> {
        match self {
            Self::Integer(number) => Some(*number),
            Self::Raw(text) => text.trim().parse().ok(),
            _ => None,
        }
    }

    pub(super) fn float(&self) -> Option<f64> {
        match self {
            Self::Float(number) => Some(*number),
            #[allow(clippy::cast_precision_loss, reason = "settings are small numbers")]
            Self::Integer(number) => Some(*number as f64),
            Self::Raw(text) => text.trim().parse().ok(),
            _ => None,
        }
    }

    pub(super) fn boolean(&self) -> Option<bool> {
        match self {
            Self::Boolean(flag) => Some(*flag),
            Self::Raw(text) => text.trim().parse().ok(),
            _ => None,
        }
    }

    /// Returns the value as a string for plugin settings. Non-string values are encoded as JSON.
    pub(super) fn flattened(&self) -> String {
        match self {
            Self::Text(text) | Self::Raw(text) => text.clone(),
            _ => self.json().to_string(),
        }
    }

    fn json(&self) -> serde_json::Value {
        match self {
            Self::Text(text) | Self::Raw(text) => text.as_str().into(),
            Self::Integer(number) => (*number).into(),
            Self::Float(number) => (*number).into(),
            Self::Boolean(flag) => (*flag).into(),
            Self::List(entries) => entries.iter().map(|entry| entry.node.json()).collect(),
            Self::Table(table) => table.iter().map(|(key, entry)| (key.clone(), entry.node.json())).collect(),
        }
    }
}

/// Parses a TOML document.
pub(super) fn parse(text: &str) -> Result<SettingTable, InvalidSetting> {
    let lines = LineIndex::new(text);
    let document = DeTable::parse(text).map_err(|error| {
        let line = error.span().map(|span| lines.number(span.start));
        let suggestion = line.and_then(|line| suggest_quotes(text, line));
        // The parser's errors have no kinds. Other spans are not quoted, because a value may be a secret.
        let duplicate =
            error.span().filter(|_| error.message() == "duplicate key").and_then(|span| text.get(span));
        let space = error.span().and_then(|span| toml_hint::unusual_space(text, span.start));
        let message = match (space, duplicate, suggestion) {
            (Some(space), ..) => format!("not valid TOML: {space}"),
            (None, Some(key), _) => {
                format!("not valid TOML: duplicate key `{key}`; merge it with the earlier one")
            }
            (None, None, Some(suggestion)) => {
                format!("not valid TOML: strings need quotes, write {suggestion}")
            }
            (None, None, None) => format!("not valid TOML: {}", error.message()),
        };
        InvalidSetting { location: line.map(SettingLocation::Line), key: String::new(), message }
    })?;
    Ok(convert_table(&lines, document.get_ref()))
}

/// Returns the longest run of lines from the start of `text` that is valid TOML.
pub(super) fn valid_prefix(mut text: &str) -> &str {
    while DeTable::parse(text).is_err() {
        text = text.rsplit_once('\n').map_or("", |(before, _)| before);
    }
    text
}

/// Returns the line with its value quoted, if that makes it valid. Users of `.properties` or YAML omit
/// quotes, and word processors insert curly ones.
fn suggest_quotes(text: &str, line: usize) -> Option<String> {
    let (key, rest) = text.lines().nth(line - 1)?.split_once('=')?;
    let value = rest.split_once(" #").map_or(rest, |(value, _)| value).trim();
    let value = value.trim_matches(['\u{201c}', '\u{201d}', '\u{201e}', '\u{2018}', '\u{2019}']);
    let is_list = value.starts_with(['[', '{']) && value.parse::<SocketAddr>().is_err();
    if value.is_empty() || value.contains(['"', '\'']) || is_list {
        return None;
    }
    let bare = format!("{key}={rest}");
    let quoted = format!("{} = \"{value}\"", key.trim());
    (DeTable::parse(&bare).is_err() && DeTable::parse(&quoted).is_ok()).then_some(quoted)
}

fn convert_table(lines: &LineIndex, table: &DeTable<'_>) -> SettingTable {
    table
        .iter()
        .map(|(key, value)| (key.get_ref().to_string(), convert_entry(lines, key.span().start, value)))
        .collect()
}

fn convert_entry(lines: &LineIndex, start: usize, value: &Spanned<DeValue<'_>>) -> SettingEntry {
    let node = match value.get_ref() {
        DeValue::String(string) => SettingValue::Text(string.to_string()),
        DeValue::Integer(number) => match i64::from_str_radix(number.as_str(), number.radix()) {
            Ok(number) => SettingValue::Integer(number),
            Err(_) => SettingValue::Text(number.to_string()), // Too large: rejected when read as a number.
        },
        DeValue::Float(number) => number
            .as_str()
            .parse()
            .map_or_else(|_| SettingValue::Text(number.to_string()), SettingValue::Float),
        DeValue::Boolean(flag) => SettingValue::Boolean(*flag),
        DeValue::Datetime(date) => SettingValue::Text(date.to_string()),
        DeValue::Array(array) => SettingValue::List(
            array.iter().map(|item| convert_entry(lines, item.span().start, item)).collect(),
        ),
        DeValue::Table(table) => SettingValue::Table(convert_table(lines, table)),
    };
    SettingEntry { node, location: SettingLocation::Line(lines.number(start)) }
}

/// The offsets of the line breaks in a text. Counting them for each value would take quadratic time.
struct LineIndex(Vec<usize>);

impl LineIndex {
    fn new(text: &str) -> Self {
        Self(text.match_indices('\n').map(|(offset, _)| offset).collect())
    }

    fn number(&self, offset: usize) -> usize {
        self.0.partition_point(|end| *end < offset) + 1
    }
}

/// Applies environment overrides: `MUSTER_HTTP__BIND` sets `http.bind`.
pub(super) fn overlay(tree: &mut SettingTable, variables: &[(String, String)]) -> Vec<InvalidSetting> {
    let mut problems = Vec::new();
    let sections = variables.iter().filter_map(|(name, value)| {
        let path = name.strip_prefix(ENV_PREFIX).filter(|path| path.contains(SEPARATOR))?;
        let keys = path.split(SEPARATOR).map(|part| part.to_lowercase().replace('_', "-"));
        Some((name, value, keys.collect::<Vec<_>>()))
    });
    // Shells and orchestrators write `MUSTER_LOG=` to mean unset.
    let log = variables.iter().filter(|(name, value)| name == LOG_VARIABLE && !value.trim().is_empty());
    let log = log.map(|(name, value)| (name, value, vec!["log".to_owned(), "level".to_owned()]));
    for (name, value, keys) in sections.chain(log) {
        let location = SettingLocation::Variable(name.clone());
        if let Err(message) = put(tree, &keys, value, &location) {
            problems.push(InvalidSetting { location: Some(location), key: keys.join("."), message });
        }
    }
    problems
}

/// Returns the value of a key such as `http.bind`.
pub(super) fn get<'t>(table: &'t SettingTable, key: &str) -> Option<&'t SettingValue> {
    let Some((first, rest)) = key.split_once('.') else { return table.get(key).map(|entry| &entry.node) };
    match &table.get(first)?.node {
        SettingValue::Table(inner) => get(inner, rest),
        _ => None,
    }
}

/// Sets `key` from `variable`, unless it is set already.
pub(super) fn set_default(table: &mut SettingTable, key: &str, value: &str, variable: &str) {
    if get(table, key).is_none() {
        let keys: Vec<String> = key.split('.').map(str::to_owned).collect();
        // Fails if the section is not a table, which its reader reports.
        let _ = put(table, &keys, value, &SettingLocation::Variable(variable.to_owned()));
    }
}

/// Returns the variable for a `known` key that differs from `name` only by doubled underscores.
pub(super) fn intended_variable<'k>(
    name: &str,
    known: impl IntoIterator<Item = &'k String>,
) -> Option<String> {
    let variables = known.into_iter().filter(|key| key.contains('.')).map(|key| {
        let path = key.to_uppercase().replace('.', SEPARATOR).replace('-', "_");
        format!("{ENV_PREFIX}{path}")
    });
    let mut matches =
        variables.filter(|variable| variable != name && variable.replace(SEPARATOR, "_") == name);
    matches.next()
}

fn put(
    table: &mut SettingTable,
    keys: &[String],
    value: &str,
    location: &SettingLocation,
) -> Result<(), String> {
    match keys {
        [] => Ok(()),
        [last] => {
            table.insert(
                last.clone(),
                SettingEntry { node: SettingValue::Raw(value.to_owned()), location: location.clone() },
            );
            Ok(())
        }
        [first, rest @ ..] => {
            let empty = || SettingEntry {
                node: SettingValue::Table(SettingTable::new()),
                location: location.clone(),
            };
            match &mut table.entry(first.clone()).or_insert_with(empty).node {
                SettingValue::Table(inner) => put(inner, rest, value, location),
                _ => Err(format!("{first} is not a section, so it has no keys that could be overridden")),
            }
        }
    }
}
