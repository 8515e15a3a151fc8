//! Applies a compiled schema to a document.

mod keys;

use crate::convert::{convert, has_type};
use crate::rules::{Bound, Measure, Rule, SchemaId};
use crate::schema::Schema;
use crate::shape::Shape;
use muster_sdk::config_validator::Finding;
use muster_spring::{MAX_DEPTH, Node, Value};
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::fmt::{Display, Write as _};

/// Maximum number of nested subschemas. Only a cycle of references reaches it.
const MAX_NESTED_SCHEMAS: usize = 5 * MAX_DEPTH;
/// Maximum length of a value in a message.
const MAX_QUOTED_CHARS: usize = 80;

/// Returns the errors in `document`. If it `is_partial`, a missing key is none.
pub(crate) fn evaluate(
    schema: &Schema<'_>,
    document: &Node,
    is_partial: bool,
) -> Result<Vec<Finding>, String> {
    let mut run = Evaluation {
        schema,
        converts: schema.is_spring,
        is_partial,
        path: String::new(),
        findings: Vec::new(),
        unset: BTreeSet::new(),
        unknowns: 0,
        depth: 0,
        has_cycle: false,
    };
    run.check(0, document);
    if !run.unset.is_empty() {
        // Only now does every `required` know which keys count as missing.
        run.findings.clear();
        run.check(0, document);
    }
    if run.has_cycle { Err("a $ref refers to itself".to_owned()) } else { Ok(run.findings) }
}

struct Evaluation<'a> {
    schema: &'a Schema<'a>,
    /// Whether values become the type that the schema asks for.
    converts: bool,
    is_partial: bool,
    path: String,
    findings: Vec<Finding>,
    /// The lines and names of the empty entries that Spring does not bind.
    unset: BTreeSet<(usize, String)>,
    /// Number of checks that have passed because a value is not known.
    unknowns: usize,
    depth: usize,
    has_cycle: bool,
}

fn quote(value: &impl Display) -> String {
    let mut text = value.to_string();
    if let Some((end, _)) = text.char_indices().nth(MAX_QUOTED_CHARS) {
        text.replace_range(end.., "...");
    }
    text
}

/// Explains a value that YAML has changed.
fn origin(node: &Node) -> String {
    node.written.as_ref().map(|written| format!(" (written as {})", quote(written))).unwrap_or_default()
}

impl Evaluation<'_> {
    fn fail(&mut self, node: &Node, message: String) {
        self.findings.push(Finding::error(&self.path, message).at_line(node.line));
    }

    fn reject(&mut self, node: &Node, expected: &str) {
        self.fail(node, format!("must {expected}, not {}{}", quote(&node.value), origin(node)));
    }

    /// Returns whether `node` is valid, or `None` if that depends on an unknown value.
    fn is_valid(&mut self, id: SchemaId, node: &Node) -> Option<bool> {
        let findings = self.findings.len();
        let unknowns = self.unknowns;
        self.check(id, node);
        let is_valid = self.findings.drain(findings..).count() == 0;
        (!is_valid || self.unknowns == unknowns).then_some(is_valid)
    }

    fn check(&mut self, id: SchemaId, node: &Node) {
        self.has_cycle |= self.depth > MAX_NESTED_SCHEMAS;
        let subschema = &self.schema.subschemas[id];
        let shape = self.schema.shapes[id];
        if self.has_cycle {
            return;
        } else if subschema.is_never() {
            return self.fail(node, "is not allowed by the schema".to_owned());
        }
        let mut node = Cow::Borrowed(node);
        if self.converts {
            let types: &[&str] = match (&subschema.types[..], shape) {
                ([], Shape::List) => &["array"],
                ([], Shape::Map) => &["object"],
                (types, _) => types,
            };
            match (&node.value, node.get("")) {
                (Value::Unknown(_), _) => return self.unknowns += 1,
                (Value::Either(values), _) => return values.iter().for_each(|value| self.check(id, value)),
                (_, Some(value)) if !matches!(shape, Shape::Map | Shape::Any) => {
                    return self.check(id, value);
                }
                _ => {}
            }
            let keeps_type = |name: &str| matches!(name, "string" | "object") && has_type(&node.value, name);
            if let Some(value) =
                types.iter().take_while(|name| !keeps_type(name)).find_map(|name| convert(&node, name))
            {
                node = Cow::Owned(node.with_value(value));
            } else if shape == Shape::List
                && node.children().iter().all(Node::has_index)
                && let Some(index) = node.first_gap()
            {
                return self.fail(&node, format!("must have indices without gaps, but [{index}] is missing"));
            }
        }
        if !subschema.types.is_empty() && !subschema.types.iter().any(|name| has_type(&node.value, name)) {
            return self.reject(&node, &format!("be of type {}", subschema.types.join(" or ")));
        }
        self.depth += 1;
        subschema.rules.iter().for_each(|rule| self.apply(rule, &node));
        self.depth -= 1;
    }

    fn apply(&mut self, rule: &Rule<'_>, node: &Node) {
        match (rule, &node.value) {
            (Rule::Enum(allowed), _) if !allowed.iter().any(|other| self.equals(node, &other.value)) => {
                let choices: Vec<_> = allowed.iter().map(|other| other.value.to_string()).collect();
                self.reject(node, &format!("be {}", quote(&choices.join(" or "))));
            }
            (&Rule::Limit(measure, bound, limit), _) => self.check_limit(node, measure, bound, limit),
            (Rule::Pattern(pattern), Value::Text(text)) if !pattern.is_match(text) => {
                self.reject(node, &format!("match {}", quote(&pattern.as_str())));
            }
            (Rule::AllOf(schemas), _) => schemas.iter().for_each(|id| self.check(*id, node)),
            (Rule::AnyOf { schemas, is_exclusive }, value) => {
                let results: Vec<_> = schemas.iter().map(|id| self.is_valid(*id, node)).collect();
                let count = |result| results.iter().filter(|other| **other == Some(result)).count();
                // Text can be converted to several types.
                let is_ambiguous = self.converts && !matches!(value, Value::Map(_) | Value::List(_));
                if count(false) == results.len() {
                    self.reject(node, "match one of the schema's alternatives");
                } else if *is_exclusive && count(true) > 1 && !is_ambiguous {
                    self.reject(node, "match only one of the schema's alternatives");
                }
            }
            (Rule::Not(id), value) => {
                let is_excluded = self.is_valid(*id, node) == Some(true);
                if is_excluded {
                    self.fail(node, format!("must not be {}", quote(value)));
                }
            }
            (&Rule::If { condition, then, otherwise }, _) => {
                let branch =
                    self.is_valid(condition, node).and_then(|holds| if holds { then } else { otherwise });
                branch.into_iter().for_each(|id| self.check(id, node));
            }
            (_, Value::List(items)) => self.apply_to_list(rule, node, items),
            (_, Value::Map(_)) => self.apply_to_map(rule, node),
            _ => {}
        }
    }

    fn apply_to_list(&mut self, rule: &Rule<'_>, node: &Node, items: &[Node]) {
        match rule {
            Rule::Items { prefix, rest } => {
                let length = self.path.len();
                for (index, item) in items.iter().enumerate() {
                    let Some(id) = prefix.get(index).or(rest.as_ref()) else { break };
                    let _ = write!(self.path, "[{index}]");
                    self.check(*id, item);
                    self.path.truncate(length);
                }
            }
            &Rule::Contains { schema, min, max } => {
                let results: Vec<_> = items.iter().map(|item| self.is_valid(schema, item)).collect();
                let count = |result| results.iter().filter(|other| **other == result).count() as f64;
                if count(Some(true)) + count(None) < min {
                    self.reject(
                        node,
                        &format!("contain at least {min} of the items that the schema asks for"),
                    );
                } else if count(Some(true)) > max {
                    self.reject(node, &format!("contain at most {max} of the items that the schema limits"));
                }
            }
            Rule::UniqueItems => {
                let mut seen = BTreeSet::new();
                for item in items.iter().filter(|item| !seen.insert(item.value.to_string())) {
                    self.fail(item, format!("must not repeat {}", quote(&item.value)));
                }
            }
            _ => {}
        }
    }

    fn check_limit(&mut self, node: &Node, measure: Measure, bound: Bound, limit: f64) {
        let (actual, unit) = match (measure, &node.value) {
            (Measure::Number, Value::Number(number)) => (*number, ""),
            (Measure::Number, Value::Text(_)) if self.converts => match convert(node, "number") {
                Some(Value::Number(number)) => (number, ""),
                _ => return,
            },
            (Measure::Characters, Value::Text(text)) => (text.chars().count() as f64, " characters"),
            (Measure::Items, Value::List(items)) => (items.len() as f64, " items"),
            (Measure::Keys, Value::Map(_)) if self.is_partial && matches!(bound, Bound::AtLeast) => {
                return self.unknowns += 1;
            }
            (Measure::Keys, Value::Map(_)) => (self.entries(node).len() as f64, " keys"),
            _ => return,
        };
        let (holds, relation) = match bound {
            Bound::AtLeast => (actual >= limit, "at least"),
            Bound::AtMost => (actual <= limit, "at most"),
            Bound::Above => (actual > limit, "greater than"),
            Bound::Below => (actual < limit, "less than"),
            // The tolerance covers decimal fractions, which are inexact in binary.
            Bound::MultipleOf => ((actual / limit - (actual / limit).round()).abs() < 1e-9, "a multiple of"),
        };
        if !holds {
            let verb = if unit.is_empty() { "be" } else { "have" };
            self.fail(node, format!("must {verb} {relation} {limit}{unit}, not {actual}{}", origin(node)));
        }
    }

    fn equals(&self, node: &Node, expected: &Value) -> bool {
        match (&node.value, expected) {
            (Value::Text(text), Value::Text(other)) => text == other,
            (Value::Unknown(_), _) => true,
            (Value::Either(values), _) => values.iter().all(|value| self.equals(value, expected)),
            (Value::Text(_), _) if self.converts => {
                let name =
                    ["number", "boolean", "null", "array"].into_iter().find(|name| has_type(expected, name));
                let converted = name.and_then(|name| convert(node, name));
                converted.is_some_and(|value| self.equals(&node.with_value(value), expected))
            }
            (Value::List(items), Value::List(others)) => {
                items.len() == others.len() && items.iter().zip(others).all(|(a, b)| self.equals(a, &b.value))
            }
            (Value::Map(entries), Value::Map(others)) => {
                let has = |other: &Node| {
                    self.entry(node, &other.key).is_some_and(|own| self.equals(own, &other.value))
                };
                entries.len() == others.len() && others.iter().all(has)
            }
            (Value::Number(number), Value::Number(other)) => number == other,
            (Value::Bool(value), Value::Bool(other)) => value == other,
            (value, other) => matches!((value, other), (Value::Null, Value::Null)),
        }
    }
}
