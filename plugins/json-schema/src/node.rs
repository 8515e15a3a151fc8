//! The tree of a parsed document.

use std::collections::BTreeMap;
use std::fmt::{self, Write as _};

/// Maximum nesting of a document, which bounds all recursion.
pub(crate) const MAX_DEPTH: usize = 100;

/// A value with the line of its key, or else its own.
#[derive(Clone, Debug)]
pub(crate) struct Node {
    pub(crate) line: usize,
    pub(crate) value: Value,
}

#[derive(Clone, Debug)]
pub(crate) enum Value {
    Null,
    Bool(bool),
    Number(f64),
    Text(String),
    List(Vec<Node>),
    Map(BTreeMap<String, Node>),
}

#[derive(Debug)]
pub(crate) struct SyntaxError {
    pub(crate) line: usize,
    pub(crate) message: String,
}

impl SyntaxError {
    pub(crate) fn new(line: usize, message: &str) -> Self {
        Self { line, message: message.to_owned() }
    }

    pub(crate) fn too_deep(line: usize) -> Self {
        Self::new(line, "the nesting is deeper than 100 levels")
    }
}

impl Node {
    pub(crate) fn empty_map(line: usize) -> Self {
        Self { line, value: Value::Map(BTreeMap::new()) }
    }

    pub(crate) fn get(&self, key: &str) -> Option<&Self> {
        match &self.value {
            Value::Map(entries) => entries.get(key),
            Value::List(items) => items.get(key.parse::<usize>().ok()?),
            _ => None,
        }
    }
}

/// Parses a finite decimal or hexadecimal number.
pub(crate) fn parse_number(text: &str) -> Option<f64> {
    match text.strip_prefix("0x") {
        Some(digits) => u64::from_str_radix(digits, 16).ok().map(|number| number as f64),
        None => text.parse().ok().filter(|number: &f64| number.is_finite()),
    }
}

/// Formats the value like JSON. Equal values give equal text.
impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let separator = |index| if index == 0 { "" } else { ", " };
        match self {
            Self::Null => f.write_str("null"),
            Self::Bool(value) => write!(f, "{value}"),
            Self::Number(value) => write!(f, "{}", value + 0.0),
            Self::Text(text) => write!(f, "\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\"")),
            Self::List(items) => {
                f.write_char('[')?;
                for (index, item) in items.iter().enumerate() {
                    write!(f, "{}{}", separator(index), item.value)?;
                }
                f.write_char(']')
            }
            Self::Map(entries) => {
                f.write_char('{')?;
                for (index, (key, item)) in entries.iter().enumerate() {
                    write!(f, "{}\"{key}\": {}", separator(index), item.value)?;
                }
                f.write_char('}')
            }
        }
    }
}
