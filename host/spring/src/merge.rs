//! Merges the nodes that have the same key, within a document and across documents, as Spring's binder does.

use crate::budget::Budget;
use crate::error::ContentSyntaxError;
use crate::node::{Node, Value, compare_keys};
use std::borrow::Borrow;
use std::collections::BTreeSet;

/// Sorts nodes by their keys, and keeps the order of equal ones.
pub(crate) fn sort(nodes: &mut [impl Borrow<Node>]) {
    nodes.sort_by(|a, b| compare_keys(&a.borrow().key, &b.borrow().key));
}

/// Returns one map with the last entry for each key in `maps`.
pub(crate) fn concatenate(maps: Vec<Node>) -> Node {
    let entries = |map: Node| if let Value::Map(entries) = map.value { entries } else { Vec::new() };
    let mut entries: Vec<_> = maps.into_iter().rev().flat_map(entries).collect();
    sort(&mut entries);
    entries.dedup_by(|a, b| a.key == b.key);
    Node::new(1, Value::Map(entries))
}

fn is_collection(node: &Node) -> bool {
    matches!(node.value, Value::List(_) | Value::Map(_))
}

/// Returns the nodes of the last document among `nodes`.
fn of_last_document<'a, 'n>(nodes: &'a [&'n Node]) -> &'a [&'n Node] {
    nodes.chunk_by(|a, b| a.document == b.document).next_back().unwrap_or_default()
}

/// Returns whether the nodes make a list, which a later document replaces as a whole.
fn is_list(nodes: &[&Node]) -> bool {
    let starts_list =
        |node: &&Node| !is_collection(node) || node.children().iter().any(|item| item.key == "0");
    let mut children = nodes.iter().flat_map(|node| node.children());
    children.all(Node::has_index) && nodes.iter().any(starts_list)
}

/// Merges `nodes`, which are in the order of the content.
pub(crate) fn merge(nodes: &[&Node], budget: &mut Budget) -> Result<Node, ContentSyntaxError> {
    let last = of_last_document(nodes);
    let Some(&first) = last.first() else { return Ok(Node::new(1, Value::Map(Vec::new()))) };
    for node in nodes {
        let text_bytes = if let Value::Text(text) = &node.value { text.len() } else { 0 };
        budget.spend(node.line, 2 * node.name.len() + text_bytes)?;
    }
    if nodes.len() == 1 && !is_collection(first) {
        return Ok(first.clone());
    }
    // Spring finds no property in `{}`, so that overrides nothing.
    let is_empty_map = |node: &&Node| matches!(&node.value, Value::Map(entries) if entries.is_empty());
    let nodes = if is_list(nodes) && !last.iter().all(is_empty_map) { last } else { nodes };
    let mut children: Vec<_> = nodes.iter().flat_map(|node| node.children()).collect();
    let mut entries = Vec::new();
    match own_value(nodes) {
        Some(value) if children.is_empty() => return Ok(value),
        Some(value) if !value.is_blank() => {
            entries.push(Node { key: String::new(), name: String::new(), ..value })
        }
        _ => {}
    }
    sort(&mut children);
    entries.reserve_exact(children.chunk_by(|a, b| a.key == b.key).count());
    for group in children.chunk_by(|a, b| a.key == b.key) {
        if entries.is_empty() || !group[0].key.is_empty() {
            entries.push(merge(group, budget)?);
        }
    }
    let is_indexed = match &entries[..] {
        [] => matches!(first.value, Value::List(_)),
        entries => entries.iter().all(|entry| entry.name.starts_with('[')),
    };
    let mut node = Node { written: None, is_typed: false, ..first.with_value(Value::Map(entries)) };
    if is_indexed
        && node.first_gap().is_none()
        && let Value::Map(items) = node.value
    {
        node.value = Value::List(items);
    }
    Ok(node)
}

/// Returns the scalar among `nodes` that counts: in the last document that has one, the last
/// of each spelling.
fn own_value(nodes: &[&Node]) -> Option<Node> {
    let scalars: Vec<_> = nodes.iter().copied().filter(|node| !is_collection(node)).collect();
    let mut spellings = BTreeSet::new();
    let latest = of_last_document(&scalars).iter().rev().filter(|node| spellings.insert(node.spelling));
    let mut values: Vec<_> = latest.map(|node| (*node).clone()).collect();
    match &values[..] {
        [first, _, ..] => {
            let node = first.with_value(Value::Null);
            Some(Node { value: Value::Either(values), ..node })
        }
        _ => values.pop(),
    }
}
