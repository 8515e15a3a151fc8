//! Turns the parsed items into nodes: expands aliases and merge keys, resolves scalars, and
//! nests dotted keys.

use crate::Format;
use crate::budget::Budget;
use crate::error::ContentSyntaxError;
use crate::merge::sort;
use crate::name::{Spelling, canonical, elements};
use crate::node::{Node, Value};
use crate::scalar;
use crate::tree::{ItemId, Kind, Tree};
use std::borrow::Cow;
use std::collections::BTreeSet;

/// Maximum nesting of a document, which bounds all recursion.
pub const MAX_DEPTH: usize = 100;
/// Maximum length of a full name that Spring binds. It bounds the cost of working with such names.
const MAX_NAME_BYTES: usize = 4 << 10;
/// Approximate memory of all documents: room for 250,000 values.
const MAX_BYTES: usize = 40 << 20;

type Result<T> = std::result::Result<T, ContentSyntaxError>;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Style {
    Plain,
    /// The entries of a map stay in their order, and keys may repeat until they are merged.
    Spring,
}

/// Returns the documents of the `tree` that was parsed from `text`.
pub(crate) fn documents(tree: &Tree, text: &str, format: Format, style: Style) -> Result<Vec<Node>> {
    let bytes = text.as_bytes();
    let is_line_end =
        |at: &usize| bytes[*at] == b'\n' || (bytes[*at] == b'\r' && bytes.get(at + 1) != Some(&b'\n'));
    let line_ends = (0..bytes.len()).filter(is_line_end).collect();
    let budget = Budget::new(MAX_BYTES, "the content, with its aliases expanded, has too many values");
    let mut expansion = Expansion { tree, format, style, line_ends, budget, document: 0 };
    let mut documents = Vec::new();
    for &root in &tree.stack {
        expansion.document = documents.len();
        documents.push(expansion.node(root, expansion.line(root), Spelling::ROOT, 0)?);
    }
    Ok(documents)
}

struct Expansion<'a> {
    tree: &'a Tree,
    format: Format,
    style: Style,
    line_ends: Vec<usize>,
    budget: Budget,
    document: usize,
}

/// An entry of a map.
struct Entry<'a> {
    name: Cow<'a, str>,
    line: usize,
    value: ItemId,
}

impl<'a> Expansion<'a> {
    fn line(&self, id: ItemId) -> usize {
        self.line_ends.partition_point(|end| *end < self.tree.items[id].offset) + 1
    }

    fn enter(&mut self, line: usize, depth: usize, text_bytes: usize) -> Result<()> {
        if depth > MAX_DEPTH {
            return Err(ContentSyntaxError::at_line(line, "the nesting is deeper than 100 levels"));
        }
        self.budget.spend(line, text_bytes)
    }

    fn node(&mut self, id: ItemId, line: usize, spelling: Spelling, depth: usize) -> Result<Node> {
        let kind = &self.tree.items[id].kind;
        self.enter(
            line,
            depth,
            if let Kind::Text(text) | Kind::Literal(text) = kind { text.len() } else { 0 },
        )?;
        let mut node = Node { line, document: self.document, spelling: spelling.hash, ..Node::default() };
        node.value = match kind {
            Kind::Recursion => {
                return Err(ContentSyntaxError::at_line(line, "an alias refers to its own parent"));
            }
            Kind::Text(text) => Value::Text(text.clone()),
            Kind::Literal(text) if self.style == Style::Plain => scalar::core(text),
            Kind::Literal(text) if scalar::is_null(text) => {
                if self.format == Format::Json {
                    Value::Null
                } else {
                    Value::Text(String::new())
                }
            }
            Kind::Literal(text) => {
                let resolved = scalar::java_text(text);
                node.is_typed = resolved.is_some();
                node.written =
                    resolved.as_ref().filter(|resolved| *resolved != text).map(|_| text.as_str().into());
                Value::Text(resolved.unwrap_or_else(|| text.clone()))
            }
            Kind::List(items) => Value::List(self.items(items, spelling, depth)?),
            Kind::Map(pairs) => Value::Map(self.map(pairs, spelling, depth)?),
        };
        Ok(node)
    }

    fn items(&mut self, items: &[ItemId], spelling: Spelling, depth: usize) -> Result<Vec<Node>> {
        let mut nodes = Vec::with_capacity(items.len());
        for (index, &item) in items.iter().enumerate() {
            let name = format!("[{index}]");
            let node = self.node(item, self.line(item), spelling.join(&name), depth + 1)?;
            nodes.push(Node { key: index.to_string(), name, ..node });
        }
        Ok(nodes)
    }

    fn map(&mut self, pairs: &'a [ItemId], spelling: Spelling, depth: usize) -> Result<Vec<Node>> {
        let mut entries = Vec::new();
        self.add_entries(pairs, &mut entries, &mut BTreeSet::new(), depth)?;
        let mut nodes = Vec::with_capacity(entries.len());
        for entry in entries.into_iter().rev() {
            nodes.push(match self.style {
                Style::Spring => self.nest(&entry, spelling, depth)?,
                Style::Plain => {
                    let node = self.node(entry.value, entry.line, spelling, depth + 1)?;
                    Node { key: entry.name.to_string(), name: entry.name.into_owned(), ..node }
                }
            });
        }
        if self.style == Style::Plain {
            sort(&mut nodes);
        }
        Ok(nodes)
    }

    /// Adds the entries whose names are new, from the last to the first, and then those that `<<` merges.
    fn add_entries(
        &mut self,
        pairs: &'a [ItemId],
        entries: &mut Vec<Entry<'a>>,
        names: &mut BTreeSet<Cow<'a, str>>,
        depth: usize,
    ) -> Result<()> {
        let items = &self.tree.items;
        let mut merged = Vec::new();
        for &[key, value] in pairs.as_chunks().0.iter().rev() {
            let line = self.line(key);
            let name = match &items[key].kind {
                Kind::Literal(text) if text == "<<" => {
                    merged.push((line, value));
                    continue;
                }
                Kind::Literal(text) if self.style == Style::Spring => typed_key(text),
                Kind::Literal(text) | Kind::Text(text) => Cow::Borrowed(text.as_str()),
                _ => format!("[{}]", self.node(key, line, Spelling::ROOT, depth + 1)?.value).into(),
            };
            if names.insert(name.clone()) {
                self.budget.spend_text(line, 2 * name.len())?;
                entries.push(Entry { name, line, value });
            } else {
                self.budget.spend(line, name.len())?;
            }
        }
        for (line, value) in merged.into_iter().rev() {
            let single = [value];
            self.enter(line, depth + 1, 0)?;
            for &source in if let Kind::List(sources) = &items[value].kind { &sources[..] } else { &single } {
                let Kind::Map(pairs) = &items[source].kind else {
                    return Err(ContentSyntaxError::at_line(line, "'<<' needs a mapping, such as *name"));
                };
                self.enter(line, depth + 1, 0)?;
                self.add_entries(pairs, entries, names, depth + 1)?;
            }
        }
        Ok(())
    }

    /// Returns the entry `a.b: value` as `a: {b: value}`.
    fn nest(
        &mut self,
        &Entry { ref name, line, value }: &Entry<'_>,
        parent: Spelling,
        depth: usize,
    ) -> Result<Node> {
        // `hosts[]=a,b` is a list in properties, and so is the text `a,b`.
        let name = name.strip_suffix("[]").filter(|_| self.format == Format::Properties).unwrap_or(name);
        let spelling = parent.join(name);
        let elements = Vec::from_iter(elements(name).take(MAX_DEPTH + 1));
        let mut node = self.node(value, line, spelling, depth + elements.len().max(1))?;
        if spelling.length > MAX_NAME_BYTES {
            return Err(ContentSyntaxError::at_line(line, "the full name of a key is longer than 4 KiB"));
        }
        for (index, element) in elements.into_iter().enumerate().rev() {
            node.key = canonical(element);
            node.name = element.to_owned();
            if index > 0 {
                self.budget.spend(line, 0)?;
                node = Node { document: self.document, ..Node::new(line, Value::Map(vec![node])) };
            }
        }
        Ok(node)
    }
}

/// Returns the name of a key without quotes.
/// Spring resolves it like a value, so `on` is `true`, and `1.5` does not nest.
fn typed_key(text: &str) -> Cow<'_, str> {
    match scalar::java_text(text) {
        Some(resolved) if resolved.contains(['.', '-']) => format!("[{resolved}]").into(),
        Some(resolved) => resolved.into(),
        None => text.into(),
    }
}
