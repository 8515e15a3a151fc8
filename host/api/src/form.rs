//! Converts a request to parameters.

use serde::Serialize;
use serde_json::Value;

/// Returns the names and values of the parameters of `request`.
/// `None` is left out, and a list repeats its name.
///
/// # Errors
/// Fails if `request` cannot be serialized.
pub fn parameters(request: &impl Serialize) -> serde_json::Result<Vec<(String, String)>> {
    serde_json::to_value(request).map(flatten)
}

fn flatten(request: Value) -> Vec<(String, String)> {
    let Value::Object(fields) = request else { return Vec::new() };
    let mut pairs = Vec::new();
    for (name, value) in fields {
        let values = if let Value::Array(items) = value { items } else { vec![value] };
        pairs.extend(values.into_iter().filter_map(|value| match value {
            Value::Null => None,
            Value::String(text) => Some((name.clone(), text)),
            other => Some((name.clone(), other.to_string())),
        }));
    }
    pairs
}
