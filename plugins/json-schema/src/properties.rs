//! Reads properties as `java.util.Properties.load` does, with line numbers.

use crate::json::unescape;
use crate::node::{Node, SyntaxError, Value};
use std::collections::BTreeMap;

const BLANKS: [char; 3] = [' ', '\t', '\u{c}'];

/// Parses flat maps of text. If `has_documents`, a line `#---` starts another one, as in Spring Boot.
pub(crate) fn parse(text: &str, has_documents: bool) -> Result<Vec<Node>, SyntaxError> {
    let text = text.replace("\r\n", "\n");
    let mut lines = text.split(['\n', '\r']).zip(1..);
    let (mut documents, mut entries) = (Vec::new(), BTreeMap::new());
    while let Some((first, line)) = lines.next() {
        if has_documents && matches!(first.trim_end(), "#---" | "!---") && !entries.is_empty() {
            documents.push(std::mem::take(&mut entries));
        }
        let mut part = first.trim_start_matches(BLANKS);
        if part.is_empty() || part.starts_with(['#', '!']) {
            continue;
        }
        let mut joined = String::new();
        while (part.len() - part.trim_end_matches('\\').len()) % 2 == 1 {
            joined.push_str(&part[..part.len() - 1]);
            part = lines.next().map_or("", |(next, _)| next.trim_start_matches(BLANKS));
        }
        joined.push_str(part);
        let (key, value) = split(&joined);
        let (key, value) = unescape(key, |_| true)
            .zip(unescape(value, |_| true))
            .ok_or_else(|| SyntaxError::new(line, "\\u needs four hexadecimal digits"))?;
        entries.insert(key, Node { line, value: Value::Text(value) });
    }
    documents.push(entries);
    Ok(documents.into_iter().map(|entries| Node { line: 1, value: Value::Map(entries) }).collect())
}

fn split(line: &str) -> (&str, &str) {
    let mut is_escaped = false;
    let end = line.bytes().position(|byte| {
        let is_end = !is_escaped && matches!(byte, b'=' | b':' | b' ' | b'\t' | 0xc);
        is_escaped = byte == b'\\' && !is_escaped;
        is_end
    });
    let (key, rest) = line.split_at(end.unwrap_or(line.len()));
    let rest = rest.trim_start_matches(BLANKS);
    (key, rest.strip_prefix(['=', ':']).unwrap_or(rest).trim_start_matches(BLANKS))
}
