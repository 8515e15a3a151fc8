//! Converts between the values of JSON and those of scripts.

use rhai::{Array, Dynamic, Map};
use serde_json::Value;

pub(crate) fn from_value(value: Value) -> Dynamic {
    match value {
        Value::Null => Dynamic::UNIT,
        Value::Bool(value) => value.into(),
        Value::Number(number) => {
            number.as_i64().map_or_else(|| number.as_f64().unwrap_or(f64::NAN).into(), Dynamic::from)
        }
        Value::String(text) => text.into(),
        Value::Array(items) => items.into_iter().map(from_value).collect::<Array>().into(),
        Value::Object(fields) => {
            fields.into_iter().map(|(key, value)| (key.into(), from_value(value))).collect::<Map>().into()
        }
    }
}

pub(crate) fn to_value(value: &Dynamic, text: fn(&str) -> String) -> Value {
    if let Ok(map) = value.as_map_ref() {
        return map.iter().map(|(key, value)| (key.to_string(), to_value(value, text))).collect();
    }
    if let Ok(items) = value.as_array_ref() {
        return items.iter().map(|item| to_value(item, text)).collect();
    }
    (value.as_unit().map(Value::from))
        .or_else(|_| value.as_bool().map(Value::from))
        .or_else(|_| value.as_int().map(Value::from))
        .or_else(|_| value.as_float().map(Value::from))
        .unwrap_or_else(|_| text(&value.to_string()).into())
}
