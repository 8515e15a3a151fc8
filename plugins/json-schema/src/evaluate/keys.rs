//! Applies the keywords for objects.
//! In the style `spring`, keys are relaxed, and a dotted key spans several levels.

use super::Evaluation;
use crate::rules::{Properties, Rule, SchemaId, relaxed};
use crate::shape::Shape;
use muster_spring::{Node, Value};

/// The way from an object to one of its descendants.
#[derive(Default)]
struct DottedKey {
    /// For `properties`.
    relaxed: String,
    /// For `patternProperties`.
    written: String,
    /// Whether the schema of an ancestor on the way is responsible for it, so that it is not
    /// an additional property.
    is_covered: bool,
}

fn join(prefix: &str, key: &str) -> String {
    [prefix, if prefix.is_empty() { "" } else { "." }, key].concat()
}

impl Evaluation<'_> {
    pub(super) fn apply_to_map(&mut self, rule: &Rule<'_>, node: &Node) {
        match rule {
            Rule::Properties(properties) => self.check_entries(properties, node, &DottedKey::default()),
            Rule::PropertyNames(id) => {
                for child in self.entries(node) {
                    let name = Node::new(child.line, Value::Text(self.name_of(child).to_owned()));
                    self.at_key(&child.name, |run| run.check(*id, &name));
                }
            }
            Rule::Required { keys, with } if with.is_none_or(|with| self.has_key(node, with)) => {
                for key in keys {
                    match self.has_key(node, key) {
                        true => {}
                        false if self.is_partial => self.unknowns += 1,
                        false => {
                            let message = with
                                .map_or("is required".to_owned(), |with| format!("is required with {with}"));
                            self.at_key(key, |run| run.fail(node, message));
                        }
                    }
                }
            }
            Rule::DependentSchema(key, id) if self.has_key(node, key) => self.check(*id, node),
            _ => {}
        }
    }

    /// Returns the children, without the value that Spring allows a key beside them.
    pub(super) fn entries<'n>(&self, node: &'n Node) -> &'n [Node] {
        &node.children()[usize::from(self.converts && node.get("").is_some())..]
    }

    pub(super) fn entry<'n>(&self, node: &'n Node, key: &str) -> Option<&'n Node> {
        node.get(key).or_else(|| node.find(key).filter(|_| self.converts))
    }

    fn has_key(&self, node: &Node, key: &str) -> bool {
        self.entry(node, key).is_some_and(|child| !child.is_blank() || !self.unset.contains(&position(child)))
    }

    /// Returns the key as an application's map has it.
    fn name_of<'n>(&self, node: &'n Node) -> &'n str {
        if node.name.starts_with('[') { &node.key } else { &node.name }
    }

    fn at_key(&mut self, key: &str, check: impl FnOnce(&mut Self)) {
        let length = self.path.len();
        self.path.extend([if length == 0 || key.starts_with('[') { "" } else { "." }, key]);
        check(self);
        self.path.truncate(length);
    }

    fn check_entries(&mut self, properties: &Properties, node: &Node, parent: &DottedKey) {
        for child in self.entries(node) {
            let name = self.name_of(child);
            let relaxed = if self.converts { join(&parent.relaxed, &relaxed(name)) } else { name.to_owned() };
            let key = DottedKey { relaxed, written: join(&parent.written, name), ..*parent };
            self.at_key(&child.name, |run| run.check_entry(properties, child, key));
        }
    }

    fn check_entry(&mut self, properties: &Properties, child: &Node, mut key: DottedKey) {
        let Properties { patterns, rest, .. } = properties;
        let is_branch = self.converts && !child.children().is_empty();
        let has_value = !is_branch || child.get("").is_some();
        let mut schemas: Vec<_> = properties.named(&key.relaxed).collect();
        let mut descends = is_branch && properties.has_keys_below(&key.relaxed);
        let mut unnamed: Vec<_> = patterns
            .iter()
            .filter(|(pattern, _)| pattern.is_match(&key.written))
            .map(|(_, id)| *id)
            .collect();
        if schemas.is_empty() && unnamed.is_empty() && !key.is_covered {
            let has_dotted_pattern = || patterns.iter().any(|(pattern, _)| pattern.as_str().contains("\\."));
            let takes_objects = rest.is_some_and(|id| self.schema.shapes[id] == Shape::Map);
            descends |= is_branch && !takes_objects && has_dotted_pattern();
            unnamed.extend(rest.filter(|_| has_value || !descends));
        }
        for id in unnamed {
            let has_longer_keys = is_branch && self.takes_dotted_keys(id, child);
            descends |= has_longer_keys;
            if has_value || !has_longer_keys {
                schemas.push(id);
            }
        }
        let takes_children = |id: &SchemaId| !has_value || !self.takes_dotted_keys(*id, child);
        key.is_covered |= schemas.iter().any(takes_children);
        schemas.into_iter().for_each(|id| self.check_property(id, child));
        if descends || (is_branch && has_value && !key.is_covered) {
            self.check_entries(properties, child, &key);
        }
    }

    /// Returns whether Spring would bind the children of `node` as longer keys of a map whose values have
    /// the schema `id`.
    fn takes_dotted_keys(&self, id: SchemaId, node: &Node) -> bool {
        let shape = self.schema.shapes[id];
        matches!(node.value, Value::Map(_))
            && (shape.is_scalar() || (shape == Shape::List && !node.children().iter().all(Node::has_index)))
    }

    /// Checks an entry, unless Spring leaves the property unset: for null, and for a number or boolean
    /// that is empty.
    fn check_property(&mut self, id: SchemaId, node: &Node) {
        let may_be_unset = match node.value {
            Value::Null => !self.schema.subschemas[id].is_never(),
            _ => node.is_blank() && self.schema.shapes[id] == Shape::Primitive,
        };
        if !self.converts || !may_be_unset {
            self.check(id, node);
        } else if self.is_valid(id, node) == Some(false) {
            self.unset.insert(position(node));
        }
    }
}

/// Identifies a node, also in a copy of its parent.
fn position(node: &Node) -> (usize, String) {
    (node.line, node.name.clone())
}
