//! Applies a compiled schema to a document.

use crate::node::{MAX_DEPTH, Node, Value, parse_number};
use crate::schema::{Bound, Measure, Rule, Schema, SchemaId};
use muster_sdk::config_validator::Finding;
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{Display, Write as _};

/// Maximum number of nested subschemas. Only a cycle of references reaches it.
const MAX_NESTED_SCHEMAS: usize = 5 * MAX_DEPTH;
/// Maximum length of a value in a message.
const MAX_QUOTED_CHARS: usize = 80;

/// Returns the errors in `document`. If `converts`, text becomes the type that the schema asks for, and text with a
/// placeholder is always valid.
pub(crate) fn evaluate(schema: &Schema<'_>, document: &Node, converts: bool) -> Result<Vec<Finding>, String> {
    let (path, findings) = (String::new(), Vec::new());
    let mut run =
        Evaluation { schema, converts, path, findings, placeholders: 0, depth: 0, has_cycle: false };
    run.check(0, document);
    if run.has_cycle { Err("a $ref refers to itself".to_owned()) } else { Ok(run.findings) }
}

struct Evaluation<'a> {
    schema: &'a Schema<'a>,
    converts: bool,
    path: String,
    findings: Vec<Finding>,
    /// Number of values that have passed because they are placeholders.
    placeholders: usize,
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

fn has_type(value: &Value, name: &str) -> bool {
    match value {
        Value::Null => name == "null",
        Value::Bool(_) => name == "boolean",
        Value::Number(number) => name == "number" || (name == "integer" && number.fract() == 0.0),
        Value::Text(_) => name == "string",
        Value::List(_) => name == "array",
        Value::Map(_) => name == "object",
    }
}

/// Converts text to a type as Spring does. Returns `None` for strings.
fn convert(text: &str, line: usize, name: &str) -> Option<Value> {
    let text = text.trim();
    let is_any = |words: [&str; 4]| words.iter().any(|word| text.eq_ignore_ascii_case(word));
    Some(match name {
        "integer" | "number" => Value::Number(parse_number(text)?),
        "boolean" if is_any(["true", "yes", "on", "1"]) => Value::Bool(true),
        "boolean" if is_any(["false", "no", "off", "0"]) => Value::Bool(false),
        "null" if text.is_empty() => Value::Null,
        "object" if text.is_empty() => Value::Map(BTreeMap::new()),
        "array" => {
            let item = |item: &str| Node { line, value: Value::Text(item.trim().to_owned()) };
            Value::List(text.split(',').filter(|_| !text.is_empty()).map(item).collect())
        }
        _ => return None,
    })
}

impl Evaluation<'_> {
    fn fail(&mut self, node: &Node, message: String) {
        self.findings.push(Finding::error(&self.path, message).at_line(node.line));
    }

    fn reject(&mut self, node: &Node, expected: &str) {
        self.fail(node, format!("must {expected}, not {}", quote(&node.value)));
    }

    fn at_key(&mut self, key: &str, check: impl FnOnce(&mut Self)) {
        let length = self.path.len();
        self.path.extend([if length == 0 { "" } else { "." }, key]);
        check(self);
        self.path.truncate(length);
    }

    /// Returns whether `node` is valid, or `None` if that depends on a placeholder.
    fn is_valid(&mut self, id: SchemaId, node: &Node) -> Option<bool> {
        let (findings, placeholders) = (self.findings.len(), self.placeholders);
        self.check(id, node);
        let is_valid = self.findings.drain(findings..).count() == 0;
        (!is_valid || self.placeholders == placeholders).then_some(is_valid)
    }

    fn check(&mut self, id: SchemaId, node: &Node) {
        self.has_cycle |= self.depth > MAX_NESTED_SCHEMAS;
        let subschema = &self.schema.subschemas[id];
        if self.has_cycle {
            return;
        } else if let [Rule::Never] = subschema.rules[..] {
            return self.fail(node, "is not allowed by the schema".to_owned());
        }
        let mut node = Cow::Borrowed(node);
        if let (true, Value::Text(text)) = (self.converts, &node.value) {
            if text.split_once("${").is_some_and(|(_, rest)| rest.contains('}')) {
                self.placeholders += 1;
                return;
            }
            let names = subschema.types.iter().take_while(|name| **name != "string");
            let mut converted =
                names.filter_map(|name| convert(text, node.line, name).filter(|value| has_type(value, name)));
            if let Some(value) = converted.next() {
                node = Cow::Owned(Node { line: node.line, value });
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
            (Rule::Not(id), value) if self.is_valid(*id, node) == Some(true) => {
                self.fail(node, format!("must not be {}", quote(value)));
            }
            (&Rule::If { condition, then, otherwise }, _) => {
                let branch =
                    self.is_valid(condition, node).and_then(|holds| if holds { then } else { otherwise });
                branch.into_iter().for_each(|id| self.check(id, node));
            }
            (_, Value::List(items)) => self.apply_to_list(rule, node, items),
            (_, Value::Map(entries)) => self.apply_to_map(rule, node, entries),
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

    fn apply_to_map(&mut self, rule: &Rule<'_>, node: &Node, entries: &BTreeMap<String, Node>) {
        match rule {
            Rule::Properties { named, patterns, rest } => {
                for (key, child) in entries {
                    let matching =
                        patterns.iter().filter(|(pattern, _)| pattern.is_match(key)).map(|(_, id)| id);
                    let own = named
                        .binary_search_by_key(&key.as_str(), |(name, _)| name)
                        .ok()
                        .map(|at| &named[at].1);
                    let mut schemas = own.into_iter().chain(matching).peekable();
                    let rest = rest.as_ref().filter(|_| schemas.peek().is_none());
                    self.at_key(key, |run| schemas.chain(rest).for_each(|id| run.check(*id, child)));
                }
            }
            Rule::PropertyNames(id) => {
                for (key, child) in entries {
                    self.at_key(key, |run| {
                        run.check(*id, &Node { line: child.line, value: Value::Text(key.clone()) })
                    });
                }
            }
            Rule::Required { keys, with } if with.is_none_or(|with| entries.contains_key(with)) => {
                for key in keys.iter().filter(|key| !entries.contains_key(**key)) {
                    let message =
                        with.map_or("is required".to_owned(), |with| format!("is required with {with}"));
                    self.at_key(key, |run| run.fail(node, message));
                }
            }
            Rule::DependentSchema(key, id) if entries.contains_key(*key) => self.check(*id, node),
            _ => {}
        }
    }

    fn check_limit(&mut self, node: &Node, measure: Measure, bound: Bound, limit: f64) {
        let (actual, unit) = match (measure, &node.value) {
            (Measure::Number, Value::Number(number)) => (Some(*number), ""),
            (Measure::Number, Value::Text(text)) if self.converts => (parse_number(text.trim()), ""),
            (Measure::Characters, Value::Text(text)) => (Some(text.chars().count() as f64), " characters"),
            (Measure::Items, Value::List(items)) => (Some(items.len() as f64), " items"),
            (Measure::Keys, Value::Map(entries)) => (Some(entries.len() as f64), " keys"),
            _ => return,
        };
        let Some(actual) = actual else { return };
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
            self.fail(node, format!("must {verb} {relation} {limit}{unit}, not {actual}"));
        }
    }

    fn equals(&self, node: &Node, expected: &Value) -> bool {
        match (&node.value, expected) {
            (Value::Text(text), Value::Text(other)) => text == other,
            (Value::Text(text), _) if self.converts => {
                let name =
                    ["number", "boolean", "null", "array"].into_iter().find(|name| has_type(expected, name));
                let converted = name.and_then(|name| convert(text, node.line, name));
                converted.is_some_and(|value| self.equals(&Node { line: node.line, value }, expected))
            }
            (Value::List(items), Value::List(others)) => {
                items.len() == others.len() && items.iter().zip(others).all(|(a, b)| self.equals(a, &b.value))
            }
            (Value::Map(entries), Value::Map(others)) => {
                entries.keys().eq(others.keys())
                    && entries.values().zip(others.values()).all(|(a, b)| self.equals(a, &b.value))
            }
            (Value::Number(number), Value::Number(other)) => number == other,
            (Value::Bool(value), Value::Bool(other)) => value == other,
            (value, other) => matches!((value, other), (Value::Null, Value::Null)),
        }
    }
}
