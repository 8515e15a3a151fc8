//! Checks a JSON Schema (draft 7 to 2020-12) and compiles it to rules.

use crate::rules::{Bound, Measure, Properties, Rule, SchemaId, Subschema, relaxed};
use crate::shape::{self, Shape};
use muster_spring::{Node, Value};
use regex_lite::Regex;
use std::collections::{BTreeMap, BinaryHeap};

const TYPES: [&str; 7] = ["integer", "number", "boolean", "null", "string", "array", "object"];

pub(crate) struct Schema<'a> {
    /// Whether it is applied to the values that Spring binds.
    pub(crate) is_spring: bool,
    pub(crate) subschemas: Vec<Subschema<'a>>,
    pub(crate) shapes: Vec<Shape>,
    root: &'a Node,
    /// The source of each subschema, by address and in order. Some may not be compiled yet.
    ids: BTreeMap<usize, SchemaId>,
    pub(crate) sources: Vec<&'a Node>,
}

fn invalid(node: &Node, problem: &str) -> String {
    format!("line {}: {problem}", node.line)
}

fn list(node: &Node) -> Result<&[Node], String> {
    if let Value::List(items) = &node.value { Ok(items) } else { Err(invalid(node, "expected an array")) }
}

fn map(node: &Node) -> Result<&[Node], String> {
    if let Value::Map(entries) = &node.value { Ok(entries) } else { Err(invalid(node, "expected an object")) }
}

fn text(node: &Node) -> Result<&str, String> {
    if let Value::Text(text) = &node.value { Ok(text) } else { Err(invalid(node, "expected a string")) }
}

fn number(node: &Node) -> Result<f64, String> {
    if let Value::Number(number) = node.value { Ok(number) } else { Err(invalid(node, "expected a number")) }
}

fn texts(node: &Node) -> Result<Vec<&str>, String> {
    list(node)?.iter().map(text).collect()
}

fn regex(node: &Node, pattern: &str) -> Result<Regex, String> {
    Regex::new(pattern).map_err(|error| invalid(node, &format!("unsupported pattern: {error}")))
}

fn percent_decode(text: &str) -> String {
    let mut parts = text.split('%');
    let mut bytes = Vec::from(parts.next().unwrap_or_default());
    for part in parts {
        let byte = part.get(..2).and_then(|digits| u8::from_str_radix(digits, 16).ok());
        bytes.push(byte.unwrap_or(b'%'));
        bytes.extend_from_slice(&part.as_bytes()[if byte.is_some() { 2 } else { 0 }..]);
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

fn types(node: &Node) -> Result<Vec<&'static str>, String> {
    let names = text(node).map(|name| vec![name]).or_else(|_| texts(node))?;
    if names.is_empty() || names.iter().any(|name| !TYPES.contains(name)) {
        return Err(invalid(node, &format!("type must be one of {}", TYPES.join(", "))));
    }
    Ok(TYPES.into_iter().filter(|name| names.contains(name)).collect())
}

fn limit(keyword: &str) -> Option<(Measure, Bound)> {
    Some(match keyword {
        "minimum" => (Measure::Number, Bound::AtLeast),
        "maximum" => (Measure::Number, Bound::AtMost),
        "exclusiveMinimum" => (Measure::Number, Bound::Above),
        "exclusiveMaximum" => (Measure::Number, Bound::Below),
        "multipleOf" => (Measure::Number, Bound::MultipleOf),
        "minLength" => (Measure::Characters, Bound::AtLeast),
        "maxLength" => (Measure::Characters, Bound::AtMost),
        "minItems" => (Measure::Items, Bound::AtLeast),
        "maxItems" => (Measure::Items, Bound::AtMost),
        "minProperties" => (Measure::Keys, Bound::AtLeast),
        "maxProperties" => (Measure::Keys, Bound::AtMost),
        _ => return None,
    })
}

impl<'a> Schema<'a> {
    pub(crate) fn compile(root: &'a Node, is_spring: bool) -> Result<Self, String> {
        let subschemas = Vec::new();
        let shapes = Vec::new();
        let sources = Vec::new();
        let mut schema = Self { is_spring, subschemas, shapes, root, ids: BTreeMap::new(), sources };
        schema.id(root);
        while let Some(&source) = schema.sources.get(schema.subschemas.len()) {
            let compiled = schema.subschema(source)?;
            schema.subschemas.push(compiled);
        }
        schema.shapes = shape::infer(&schema.subschemas);
        Ok(schema)
    }

    /// Returns the id of a subschema, and queues it for compilation if it is new.
    fn id(&mut self, node: &'a Node) -> SchemaId {
        *self.ids.entry(std::ptr::from_ref(node).addr()).or_insert_with(|| {
            self.sources.push(node);
            self.sources.len() - 1
        })
    }

    fn ids(&mut self, node: &'a Node) -> Result<Vec<SchemaId>, String> {
        Ok(list(node)?.iter().map(|item| self.id(item)).collect())
    }

    fn child(&mut self, parent: &'a Node, keyword: &str) -> Option<SchemaId> {
        parent.get(keyword).map(|node| self.id(node))
    }

    fn subschema(&mut self, node: &'a Node) -> Result<Subschema<'a>, String> {
        let mut compiled = Subschema::default();
        if let Value::Bool(is_allowed) = node.value {
            compiled.rules.extend((!is_allowed).then_some(Rule::Never));
            return Ok(compiled);
        }
        for value @ Node { key: keyword, .. } in map(node)? {
            match keyword.as_str() {
                "type" => compiled.types = types(value)?,
                "dependencies" | "dependentRequired" | "dependentSchemas" => {
                    for dependent @ Node { key, .. } in map(value)? {
                        compiled.rules.push(match dependent.value {
                            Value::List(_) => Rule::Required { keys: texts(dependent)?, with: Some(key) },
                            _ => Rule::DependentSchema(key, self.id(dependent)),
                        });
                    }
                }
                _ => compiled.rules.extend(self.rule(node, keyword, value)?),
            }
        }
        compiled.rules.extend(self.items(node)?);
        compiled.rules.extend(self.properties(node)?);
        Ok(compiled)
    }

    fn rule(&mut self, parent: &'a Node, keyword: &str, value: &'a Node) -> Result<Option<Rule<'a>>, String> {
        if let Some((measure, bound)) = limit(keyword) {
            return Ok(Some(Rule::Limit(measure, bound, number(value)?)));
        }
        Ok(Some(match keyword {
            "enum" => Rule::Enum(list(value)?),
            "const" => Rule::Enum(std::slice::from_ref(value)),
            "pattern" => Rule::Pattern(regex(value, text(value)?)?),
            "uniqueItems" if matches!(value.value, Value::Bool(true)) => Rule::UniqueItems,
            "contains" => Rule::Contains {
                schema: self.id(value),
                min: parent.get("minContains").map_or(Ok(1.0), number)?,
                max: parent.get("maxContains").map_or(Ok(f64::MAX), number)?,
            },
            "propertyNames" => Rule::PropertyNames(self.id(value)),
            "required" => Rule::Required { keys: texts(value)?, with: None },
            "$ref" => Rule::AllOf(vec![self.id(self.resolve(value)?)]),
            "allOf" => Rule::AllOf(self.ids(value)?),
            "anyOf" | "oneOf" => Rule::AnyOf { schemas: self.ids(value)?, is_exclusive: keyword == "oneOf" },
            "not" => Rule::Not(self.id(value)),
            "if" => Rule::If {
                condition: self.id(value),
                then: self.child(parent, "then"),
                otherwise: self.child(parent, "else"),
            },
            // Ignoring these would accept content that the schema forbids.
            "unevaluatedProperties" | "unevaluatedItems" | "$dynamicRef" | "$recursiveRef" => {
                return Err(invalid(value, &format!("{keyword} is not supported")));
            }
            _ => return Ok(None),
        }))
    }

    fn items(&mut self, node: &'a Node) -> Result<Option<Rule<'a>>, String> {
        let (prefix, rest) = match node.get("items") {
            Some(items @ Node { value: Value::List(_), .. }) => {
                (Some(items), self.child(node, "additionalItems"))
            }
            _ => (node.get("prefixItems"), self.child(node, "items")),
        };
        let prefix = prefix.map(|prefix| self.ids(prefix)).transpose()?.unwrap_or_default();
        Ok((!prefix.is_empty() || rest.is_some()).then_some(Rule::Items { prefix, rest }))
    }

    fn properties(&mut self, node: &'a Node) -> Result<Option<Rule<'a>>, String> {
        let entries =
            |keyword| node.get(keyword).map(map).transpose().map(|entries| entries.into_iter().flatten());
        // A heap needs less code than a sort.
        let mut named = BinaryHeap::new();
        let mut patterns = Vec::new();
        for schema in entries("properties")? {
            let key = if self.is_spring { relaxed(&schema.key) } else { schema.key.clone() };
            named.push((key, self.id(schema)));
        }
        for schema in entries("patternProperties")? {
            patterns.push((regex(schema, &schema.key)?, self.id(schema)));
        }
        let rest = self.child(node, "additionalProperties");
        let is_empty = named.is_empty() && patterns.is_empty() && rest.is_none();
        Ok((!is_empty).then_some(Rule::Properties(Properties {
            named: named.into_sorted_vec(),
            patterns,
            rest,
        })))
    }

    /// Follows a JSON pointer within this schema.
    fn resolve(&self, reference: &Node) -> Result<&'a Node, String> {
        let pointer =
            text(reference)?.strip_prefix('#').filter(|rest| rest.is_empty() || rest.starts_with('/'));
        let pointer = pointer
            .ok_or_else(|| invalid(reference, "$ref must point into this schema, like #/$defs/port"))?;
        let step = |node: &'a Node, key: &str| node.get(&key.replace("~1", "/").replace("~0", "~"));
        let target = percent_decode(pointer).split('/').skip(1).try_fold(self.root, step);
        target.ok_or_else(|| invalid(reference, &format!("#{pointer} does not exist")))
    }
}
