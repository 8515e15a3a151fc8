//! Gives documents the shape in which Spring binds them: dotted and indexed keys nest, and each later document
//! overrides the first.
//!
//! While a tree is built, a list is a map with keys such as `[0]`, and a key that has both a value and children
//! holds the value under the empty key.

use crate::node::{MAX_DEPTH, Node, SyntaxError, Value};
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::mem;

/// Returns the first document, and each later one merged over it.
pub(crate) fn profiles(documents: Vec<Node>) -> Result<impl Iterator<Item = Node>, SyntaxError> {
    let mut nested = Vec::new();
    for document in documents {
        if !matches!(&document.value, Value::Text(text) if text.is_empty()) {
            nested.push(nest(document, 0)?);
        }
    }
    let mut nested = nested.into_iter();
    let first = nested.next().unwrap_or(Node::empty_map(1));
    let base = if nested.len() > 0 { first.clone() } else { Node::empty_map(1) };
    let later = nested.map(move |document| {
        let mut merged = base.clone();
        merge(&mut merged, document, true);
        merged
    });
    Ok([first].into_iter().chain(later).map(finish))
}

fn index_of(key: &str) -> Option<usize> {
    key.strip_prefix('[')?.strip_suffix(']')?.parse().ok()
}

fn is_list(node: &Node) -> bool {
    match &node.value {
        Value::List(_) => true,
        Value::Map(entries) => !entries.is_empty() && entries.keys().all(|key| index_of(key).is_some()),
        _ => false,
    }
}

/// Splits `a.b[0][c.d]` into `a`, `b`, `[0]` and `c.d`.
fn segments(mut key: &str) -> Vec<&str> {
    let mut segments = Vec::new();
    while !key.is_empty() {
        let (segment, rest) = match key.find(']').filter(|_| key.starts_with('[')) {
            Some(end) if index_of(&key[..=end]).is_some() => key.split_at(end + 1),
            Some(end) => (&key[1..end], &key[end + 1..]),
            None => {
                let is_end = |&(at, c): &(usize, char)| c == '.' || (c == '[' && at > 0);
                key.split_at(key.char_indices().find(is_end).map_or(key.len(), |(at, _)| at))
            }
        };
        segments.extend(Some(segment).filter(|segment| !segment.is_empty()));
        key = rest.strip_prefix('.').unwrap_or(rest);
    }
    segments
}

fn nest(Node { line, value }: Node, depth: usize) -> Result<Node, SyntaxError> {
    if depth > MAX_DEPTH {
        return Err(SyntaxError::too_deep(line));
    }
    let mut entries = BTreeMap::new();
    match value {
        Value::List(items) if !items.is_empty() => {
            for (index, item) in items.into_iter().enumerate() {
                entries.insert(format!("[{index}]"), nest(item, depth + 1)?);
            }
        }
        Value::Map(written) => {
            for (key, child) in written {
                if !key.contains(['.', '[']) {
                    insert(&mut entries, key, nest(child, depth + 1)?, false);
                    continue;
                }
                let segments = segments(&key);
                let (first, rest) = segments.split_first().unwrap_or((&"", &[]));
                let mut child = nest(child, depth + segments.len())?;
                for segment in rest.iter().rev() {
                    let (line, mut parent) = (child.line, BTreeMap::new());
                    parent.insert((*segment).to_owned(), child);
                    child = Node { line, value: Value::Map(parent) };
                }
                insert(&mut entries, (*first).to_owned(), child, false);
            }
        }
        value => return Ok(Node { line, value }),
    }
    Ok(Node { line, value: Value::Map(entries) })
}

fn insert(entries: &mut BTreeMap<String, Node>, key: String, node: Node, replaces_lists: bool) {
    match entries.entry(key) {
        Entry::Vacant(vacant) => _ = vacant.insert(node),
        Entry::Occupied(known) => merge(known.into_mut(), node, replaces_lists),
    }
}

fn merge(known: &mut Node, new: Node, replaces_lists: bool) {
    if replaces_lists && (is_list(known) || is_list(&new)) {
        *known = new;
        return;
    }
    match (&mut known.value, new.value) {
        (Value::Map(entries), Value::Map(added)) => {
            known.line = known.line.min(new.line);
            added.into_iter().for_each(|(key, node)| insert(entries, key, node, replaces_lists));
        }
        // A key without a value adds nothing to its children.
        (Value::Map(_), Value::Text(text)) if text.is_empty() => {}
        (Value::Map(entries), value) => insert(entries, String::new(), Node { line: new.line, value }, false),
        (_, value @ Value::Map(_)) => {
            let own = mem::replace(known, Node { line: new.line, value });
            if known.get("").is_none() {
                merge(known, own, false);
            }
        }
        // Of two spellings of one key, the later line wins.
        (_, value) if new.line >= known.line => *known = Node { line: new.line, value },
        _ => {}
    }
}

/// Turns indexed keys into lists. The children of a key that also has a value stay beside it, as dotted keys.
fn finish(node: Node) -> Node {
    let (is_list, Node { line, value }) = (is_list(&node), node);
    let value = match value {
        Value::Map(entries) if is_list => {
            let mut items = vec![None; entries.len()];
            for (key, item) in entries {
                // Items after a gap in the indices go last.
                match index_of(&key).and_then(|index| items.get_mut(index)) {
                    Some(slot @ None) => *slot = Some(finish(item)),
                    _ => items.push(Some(finish(item))),
                }
            }
            Value::List(items.into_iter().flatten().collect())
        }
        Value::Map(entries) => {
            let mut finished = BTreeMap::new();
            entries.into_iter().for_each(|(key, child)| add_finished(&mut finished, key, child));
            Value::Map(finished)
        }
        value => value,
    };
    Node { line, value }
}

fn add_finished(finished: &mut BTreeMap<String, Node>, key: String, node: Node) {
    match node.value {
        Value::Map(entries) if entries.contains_key("") => {
            for (name, child) in entries {
                add_finished(
                    finished,
                    if name.is_empty() { key.clone() } else { format!("{key}.{name}") },
                    child,
                );
            }
        }
        _ => _ = finished.insert(key, finish(node)),
    }
}
