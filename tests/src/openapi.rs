//! Checks responses against the OpenAPI document that a node serves. Some handlers encode their responses themselves,
//! so the compiler cannot.

use crate::http::{Http, Reply};
use serde_json::Value;

/// The document of a node.
#[derive(Debug)]
pub struct OpenApi(pub Value);

impl OpenApi {
    /// Fetches the document.
    #[track_caller]
    pub fn of(node: &Http) -> Self {
        Self(node.get("/nacos/v3/admin/muster/openapi.json").json())
    }

    /// Returns the `data` of a successful response to `target`.
    ///
    /// # Panics
    /// If the response does not match its schema, or has a key that the schema lacks.
    #[track_caller]
    pub fn data(&self, method: &str, target: &str, reply: &Reply) -> Value {
        let path = target.trim_start_matches("/nacos").split('?').next().unwrap_or_default();
        let operation = &self.0["paths"][path][method.to_lowercase()];
        let schema = &operation["responses"]["200"]["content"]["application/json"]["schema"];
        assert!(schema.is_object(), "{method} {path} is not described");
        assert_eq!(self.check(schema, &reply.json()), Ok(()), "{method} {target}: {}", reply.body);
        reply.data()
    }

    /// Returns what a `$ref` points to.
    pub fn resolve(&self, reference: &str) -> Option<&Value> {
        self.0.pointer(reference.strip_prefix('#')?)
    }

    fn check(&self, schema: &Value, value: &Value) -> Result<(), String> {
        if let Some(reference) = schema["$ref"].as_str() {
            return self.check(self.resolve(reference).ok_or(reference)?, value);
        }
        if let Some(choices) = schema["oneOf"].as_array().or(schema["anyOf"].as_array()) {
            // A flattened enum adds its choices to the properties beside it.
            let merged = |choice: &Value| {
                let mut choice = choice.clone();
                for (key, property) in schema["properties"].as_object().into_iter().flatten() {
                    choice["properties"][key] = property.clone();
                }
                choice
            };
            let results: Vec<_> = choices.iter().map(|choice| self.check(&merged(choice), value)).collect();
            return if results.iter().any(Result::is_ok) {
                Ok(())
            } else {
                Err(format!("none of {results:?}"))
            };
        }
        let types = schema["type"].as_array().cloned().unwrap_or_else(|| vec![schema["type"].clone()]);
        let is_listed = schema["enum"].as_array().is_none_or(|all| all.contains(value))
            && schema.get("const").is_none_or(|only| only == value);
        if !is_listed || !types.iter().any(|kind| has_type(value, kind)) {
            return Err(format!("{value} is not {schema}"));
        }
        match value {
            Value::Array(items) => items.iter().try_for_each(|item| self.check(&schema["items"], item)),
            Value::Object(fields) if !schema["type"].is_null() => {
                let mut required =
                    schema["required"].as_array().into_iter().flatten().filter_map(Value::as_str);
                if let Some(key) = required.find(|key| !fields.contains_key(*key)) {
                    return Err(format!("{key} is missing"));
                }
                fields.iter().try_for_each(|(key, field)| {
                    let described = schema["properties"].get(key).or(schema.get("additionalProperties"));
                    let described = described.ok_or_else(|| format!("{key} is not described"))?;
                    self.check(described, field).map_err(|error| format!("{key}: {error}"))
                })
            }
            _ => Ok(()),
        }
    }
}

fn has_type(value: &Value, kind: &Value) -> bool {
    match kind.as_str() {
        None => true,
        Some("null") => value.is_null(),
        Some("boolean") => value.is_boolean(),
        Some("integer") => value.is_i64() || value.is_u64(),
        Some("number") => value.is_number(),
        Some("string") => value.is_string(),
        Some("array") => value.is_array(),
        Some("object") => value.is_object(),
        Some(_) => false,
    }
}
