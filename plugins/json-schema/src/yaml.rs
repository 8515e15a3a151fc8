//! Reads YAML with line numbers, expanding aliases and merge keys.

use crate::node::{MAX_DEPTH, Node, SyntaxError, Value, parse_number};
use saphyr_parser::{Event, Parser, ScalarStyle, StrInput};
use std::collections::BTreeMap;

/// Approximate memory that aliases may add to the documents, in bytes.
const MAX_ALIAS_BYTES: usize = 16 << 20;
/// Approximate memory of a node without its text.
const NODE_BYTES: usize = 128;

/// Parses all documents. Unless `is_typed`, every scalar is text.
pub(crate) fn parse(text: &str, is_typed: bool) -> Result<Vec<Node>, SyntaxError> {
    let parser = Parser::new_from_str(text);
    let mut reader = Reader { parser, is_typed, anchors: Vec::new(), size: 0, aliased: 0 };
    let mut documents = Vec::new();
    while let Some(document) = reader.node(0, is_typed)? {
        documents.push(document);
    }
    if documents.is_empty() {
        documents.push(Node::empty_map(1));
    }
    Ok(documents)
}

struct Reader<'a> {
    parser: Parser<'a, StrInput<'a>>,
    is_typed: bool,
    /// The anchored nodes by the id of their anchor, each with its size.
    anchors: Vec<Option<(Node, usize)>>,
    /// Size of all nodes so far, and the part of it that was copied.
    size: usize,
    aliased: usize,
}

impl Reader<'_> {
    /// Reads the next node. Returns `None` at the end of the enclosing collection or stream.
    fn node(&mut self, depth: usize, is_typed: bool) -> Result<Option<Node>, SyntaxError> {
        let start = self.size;
        let (line, value, anchor) = loop {
            let Some(next) = self.parser.next_event() else { return Ok(None) };
            let (event, span) =
                next.map_err(|error| SyntaxError::new(error.marker().line(), error.info()))?;
            let line = span.start.line();
            break match event {
                Event::Nothing | Event::StreamStart | Event::DocumentStart(_) | Event::DocumentEnd => {
                    continue;
                }
                Event::StreamEnd | Event::SequenceEnd | Event::MappingEnd => return Ok(None),
                _ if depth > MAX_DEPTH => return Err(SyntaxError::too_deep(line)),
                Event::Alias(anchor) => (line, self.expand(anchor, line)?, 0),
                Event::Scalar(text, style, anchor, tag) => {
                    self.size += text.len();
                    let is_plain = style == ScalarStyle::Plain && tag.is_none_or(|tag| tag.suffix != "str");
                    (line, scalar(text.into_owned(), is_plain, is_typed), anchor)
                }
                Event::SequenceStart(anchor, _) => (line, self.sequence(depth + 1)?, anchor),
                Event::MappingStart(anchor, _) => (line, self.mapping(depth + 1)?, anchor),
            };
        };
        self.size += NODE_BYTES;
        let node = Node { line, value };
        if anchor != 0 {
            self.anchors.resize(self.anchors.len().max(anchor + 1), None);
            self.anchors[anchor] = Some((node.clone(), self.size - start));
        }
        Ok(Some(node))
    }

    fn expand(&mut self, anchor: usize, line: usize) -> Result<Value, SyntaxError> {
        let found = self.anchors.get(anchor).and_then(Option::as_ref);
        let (node, size) =
            found.ok_or_else(|| SyntaxError::new(line, "an alias refers to its own parent"))?;
        (self.size, self.aliased) = (self.size + size, self.aliased + size);
        if self.aliased > MAX_ALIAS_BYTES {
            return Err(SyntaxError::new(line, "the aliases expand to too many values"));
        }
        Ok(node.value.clone())
    }

    fn sequence(&mut self, depth: usize) -> Result<Value, SyntaxError> {
        let mut items = Vec::new();
        while let Some(item) = self.node(depth, self.is_typed)? {
            items.push(item);
        }
        Ok(Value::List(items))
    }

    fn mapping(&mut self, depth: usize) -> Result<Value, SyntaxError> {
        let (mut entries, mut merged) = (BTreeMap::new(), Vec::new());
        while let Some(Node { line, value: key }) = self.node(depth, false)? {
            let Some(Node { value, .. }) = self.node(depth, self.is_typed)? else { break };
            match (key, value) {
                (Value::Text(key), Value::List(items)) if key == "<<" => merged.extend(items),
                (Value::Text(key), value) if key == "<<" => merged.push(Node { line, value }),
                (Value::Text(key), value) => drop(entries.insert(key, Node { line, value })),
                (key, value) => drop(entries.insert(key.to_string(), Node { line, value })),
            }
        }
        for Node { line, value } in merged {
            let Value::Map(defaults) = value else {
                return Err(SyntaxError::new(line, "<< needs a mapping"));
            };
            for (key, node) in defaults {
                entries.entry(key).or_insert(node);
            }
        }
        Ok(Value::Map(entries))
    }
}

/// Resolves a scalar by YAML's core schema.
fn scalar(text: String, is_plain: bool, is_typed: bool) -> Value {
    match text.as_str() {
        _ if !is_plain => Value::Text(text),
        "" | "~" | "null" | "Null" | "NULL" if is_typed => Value::Null,
        "~" | "null" | "Null" | "NULL" => Value::Text(String::new()),
        _ if !is_typed => Value::Text(text),
        "true" | "True" | "TRUE" => Value::Bool(true),
        "false" | "False" | "FALSE" => Value::Bool(false),
        _ => parse_number(&text).map_or(Value::Text(text), Value::Number),
    }
}
