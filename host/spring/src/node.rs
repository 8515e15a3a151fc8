//! The values of a document.

use crate::name::{canonical, elements};
use std::cmp::Ordering;
use std::fmt::{self, Write as _};

/// A value with its key.
#[derive(Clone, Debug, Default)]
pub struct Node {
    /// The line of its key, or else its own, from 1.
    pub line: usize,
    /// The key by which it is found: in [canonical] form if Spring binds it, and the index of an item.
    pub key: String,
    /// The key as written, such as `poolSize`, `[com.example]` or `[0]`.
    pub name: String,
    /// The value.
    pub value: Value,
    /// Whether the text stands for a number or a boolean of YAML or JSON, which Spring converts
    /// by other rules.
    pub is_typed: bool,
    /// The spelling of such a value if it differs from the text, as `off` does from `false`.
    pub written: Option<Box<str>>,
    /// Index of its document. A later one overrides an earlier one.
    pub(crate) document: usize,
    /// Hash of its full name as written.
    pub(crate) spelling: u64,
}

/// The value of a [`Node`]. Of the scalars, Spring binds only text and JSON's `null`.
#[derive(Clone, Debug, Default)]
pub enum Value {
    /// No value.
    #[default]
    Null,
    /// A boolean.
    Bool(bool),
    /// A number.
    Number(f64),
    /// Text.
    Text(String),
    /// Items in order.
    List(Vec<Node>),
    /// Entries in the order of their keys.
    /// Spring allows a key both a value and children; that value has the empty key.
    Map(Vec<Node>),
    /// Text with a placeholder that only the application can resolve.
    Unknown(String),
    /// The values of several spellings of one key. Which one Spring binds depends on the application.
    Either(Vec<Node>),
}

/// Orders keys by length first, which puts indices in numerical order.
pub(crate) fn compare_keys(a: &str, b: &str) -> Ordering {
    (a.len(), a).cmp(&(b.len(), b))
}

impl Node {
    /// Creates a node without a key.
    pub fn new(line: usize, value: Value) -> Self {
        Self { line, value, ..Self::default() }
    }

    /// Returns a node with the key and position of this one, and another value.
    pub fn with_value(&self, value: Value) -> Self {
        Self { key: self.key.clone(), name: self.name.clone(), written: self.written.clone(), value, ..*self }
    }

    /// Returns the items or entries.
    pub fn children(&self) -> &[Self] {
        if let Value::List(children) | Value::Map(children) = &self.value { children } else { &[] }
    }

    /// Returns the child with exactly this key.
    pub fn get(&self, key: &str) -> Option<&Self> {
        let children = self.children();
        children.binary_search_by(|child| compare_keys(&child.key, key)).ok().map(|index| &children[index])
    }

    /// Follows a name such as `db.hosts[0]`, in any spelling, as far as it exists.
    /// Returns the last node, and whether it has the whole name.
    pub fn follow(&self, name: &str) -> (&Self, bool) {
        let mut node = self;
        for element in elements(name) {
            let Some(child) = node.get(&canonical(element)) else { return (node, false) };
            node = child;
        }
        (node, true)
    }

    /// Returns the descendant with a name such as `db.hosts[0]`, in any spelling.
    pub fn find(&self, name: &str) -> Option<&Self> {
        let (node, is_found) = self.follow(name);
        is_found.then_some(node)
    }

    /// Returns whether the key is a number, as that of an item is.
    pub fn has_index(&self) -> bool {
        !self.key.is_empty() && self.key.bytes().all(|byte| byte.is_ascii_digit())
    }

    /// Returns the first index that is missing among the children.
    pub fn first_gap(&self) -> Option<usize> {
        self.children().iter().enumerate().position(|(index, child)| child.key != index.to_string())
    }

    /// Returns whether the value is null or empty text.
    pub fn is_blank(&self) -> bool {
        matches!(&self.value, Value::Null) || matches!(&self.value, Value::Text(text) if text.is_empty())
    }
}

fn write_string(f: &mut fmt::Formatter<'_>, text: &str) -> fmt::Result {
    f.write_char('"')?;
    for c in text.chars() {
        match c {
            '"' | '\\' => write!(f, "\\{c}")?,
            '\n' => f.write_str("\\n")?,
            ..' ' => write!(f, "\\u{:04x}", u32::from(c))?,
            _ => f.write_char(c)?,
        }
    }
    f.write_char('"')
}

/// Formats the value like JSON. Equal values give equal text.
impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (children, [open, separator, close]) = match self {
            Self::Null => return f.write_str("null"),
            Self::Bool(value) => return write!(f, "{value}"),
            Self::Number(value) => return write!(f, "{}", value + 0.0),
            Self::Text(text) | Self::Unknown(text) => return write_string(f, text),
            Self::List(items) => (items, ["[", ", ", "]"]),
            Self::Map(entries) => (entries, ["{", ", ", "}"]),
            Self::Either(values) => (values, ["", " or ", ""]),
        };
        f.write_str(open)?;
        for (index, child) in children.iter().enumerate() {
            f.write_str(if index == 0 { "" } else { separator })?;
            if let Self::Map(_) = self {
                write_string(f, &child.name)?;
                f.write_str(": ")?;
            }
            child.value.fmt(f)?;
        }
        f.write_str(close)
    }
}
