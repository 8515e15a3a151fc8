//! Reads JSON with line numbers. Comments are allowed, as in Spring Cloud Alibaba.

use crate::node::{MAX_DEPTH, Node, SyntaxError, Value, parse_number};
use std::collections::BTreeMap;

/// Parses one document. Unless `is_typed`, every scalar is text.
pub(crate) fn parse(text: &str, is_typed: bool) -> Result<Vec<Node>, SyntaxError> {
    let mut reader = Reader { rest: text, line: 1, is_typed };
    let root = reader.node(0)?;
    reader.skip_space();
    if reader.rest.is_empty() { Ok(vec![root]) } else { Err(reader.error("expected the end of the content")) }
}

struct Reader<'a> {
    rest: &'a str,
    line: usize,
    is_typed: bool,
}

impl Reader<'_> {
    fn error(&self, message: &str) -> SyntaxError {
        SyntaxError::new(self.line, message)
    }

    fn skip_space(&mut self) {
        let mut rest = self.rest.trim_ascii_start();
        while rest.starts_with('/') {
            let line_comment = rest.strip_prefix("//").map(|text| text.split_once('\n').unwrap_or_default());
            let Some((_, after)) = line_comment.or_else(|| rest.strip_prefix("/*")?.split_once("*/")) else {
                break;
            };
            rest = after.trim_ascii_start();
        }
        let space = &self.rest[..self.rest.len() - rest.len()];
        self.line += space.bytes().filter(|byte| *byte == b'\n').count();
        self.rest = rest;
    }

    fn eat(&mut self, token: char) -> bool {
        self.skip_space();
        self.rest.strip_prefix(token).map(|rest| self.rest = rest).is_some()
    }

    /// Moves to the next element of a collection. Returns `false` at its end.
    fn has_element(&mut self, is_first: bool, end: char) -> Result<bool, SyntaxError> {
        if self.eat(end) {
            Ok(false)
        } else if is_first || self.eat(',') {
            Ok(true)
        } else {
            Err(self.error(&format!("expected , or {end}")))
        }
    }

    fn node(&mut self, depth: usize) -> Result<Node, SyntaxError> {
        self.skip_space();
        let line = self.line;
        let value = if depth > MAX_DEPTH {
            return Err(SyntaxError::too_deep(line));
        } else if self.eat('{') {
            let mut entries = BTreeMap::new();
            while self.has_element(entries.is_empty(), '}')? {
                let (key, line) = (self.string()?, self.line);
                if !self.eat(':') {
                    return Err(self.error("expected :"));
                }
                entries.insert(key, Node { line, ..self.node(depth + 1)? });
            }
            Value::Map(entries)
        } else if self.eat('[') {
            let mut items = Vec::new();
            while self.has_element(items.is_empty(), ']')? {
                items.push(self.node(depth + 1)?);
            }
            Value::List(items)
        } else if self.rest.starts_with('"') {
            Value::Text(self.string()?)
        } else {
            self.literal()?
        };
        Ok(Node { line, value })
    }

    fn literal(&mut self) -> Result<Value, SyntaxError> {
        let end = self.rest.find(|c: char| !c.is_ascii_alphanumeric() && !matches!(c, '+' | '-' | '.'));
        let (word, rest) = self.rest.split_at(end.unwrap_or(self.rest.len()));
        self.rest = rest;
        let (value, text) = match word {
            "null" => (Value::Null, ""),
            "true" | "false" => (Value::Bool(word == "true"), word),
            _ => (Value::Number(parse_number(word).ok_or_else(|| self.error("expected a value"))?), word),
        };
        Ok(if self.is_typed { value } else { Value::Text(text.to_owned()) })
    }

    fn string(&mut self) -> Result<String, SyntaxError> {
        if !self.eat('"') {
            return Err(self.error("expected a key in double quotes"));
        }
        let mut is_escaped = false;
        let end = self.rest.bytes().position(|byte| {
            let is_end = byte == b'\n' || (byte == b'"' && !is_escaped);
            is_escaped = byte == b'\\' && !is_escaped;
            is_end
        });
        let (raw, rest) = self.rest.split_at(end.unwrap_or(self.rest.len()));
        self.rest = rest.strip_prefix('"').ok_or_else(|| self.error("the string does not end"))?;
        let is_known = |c| matches!(c, '"' | '\\' | '/');
        unescape(raw, is_known).ok_or_else(|| self.error("invalid escape; write \\\\ for a backslash"))
    }
}

/// Replaces the escapes that JSON and properties share. A character that `is_literal` stands for itself.
pub(crate) fn unescape(raw: &str, is_literal: fn(char) -> bool) -> Option<String> {
    if !raw.contains('\\') {
        return Some(raw.to_owned());
    }
    let (mut units, mut chars) = (Vec::new(), raw.chars());
    while let Some(c) = chars.next() {
        let c = match if c == '\\' { Some(chars.next()?) } else { None } {
            None => c,
            Some('u') => {
                units.push(u16::from_str_radix(chars.as_str().get(..4)?, 16).ok()?);
                chars.nth(3);
                continue;
            }
            Some('n') => '\n',
            Some('r') => '\r',
            Some('t') => '\t',
            Some('f') => '\u{c}',
            Some(c) if is_literal(c) => c,
            Some('b') => '\u{8}',
            Some(_) => return None,
        };
        units.extend_from_slice(c.encode_utf16(&mut [0; 2]));
    }
    Some(String::from_utf16_lossy(&units))
}
