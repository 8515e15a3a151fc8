//! Converts values to the type that the schema asks for, as Spring does.

use muster_spring::{Node, Value, parse_number};

pub(crate) fn has_type(value: &Value, name: &str) -> bool {
    match value {
        Value::Null => name == "null",
        Value::Bool(_) => name == "boolean",
        Value::Number(number) => name == "number" || (name == "integer" && number.fract() == 0.0),
        Value::Text(_) | Value::Unknown(_) | Value::Either(_) => name == "string",
        Value::List(_) => name == "array",
        Value::Map(_) => name == "object",
    }
}

/// Returns the value of `node` as the type `name`, if it has another type and Spring can convert it.
pub(crate) fn convert(node: &Node, name: &str) -> Option<Value> {
    let text = match &node.value {
        Value::Text(text) => text.trim_ascii(),
        // `hosts.0`
        Value::Map(items) if name == "array" && node.first_gap().is_none() => {
            return Some(Value::List(items.clone()));
        }
        _ => return None,
    };
    let is_any = |words: [&str; 4]| {
        let accepted = if node.is_typed { &words[..1] } else { &words };
        accepted.iter().any(|word| text.eq_ignore_ascii_case(word))
    };
    Some(match name {
        "integer" if node.is_typed => {
            Value::Number(parse_number(text).filter(|number| number.fract() == 0.0)?)
        }
        "integer" => Value::Number(parse_integer(text)?),
        "number" => Value::Number(parse_integer(text).or_else(|| parse_number(text))?),
        "boolean" if is_any(["true", "yes", "on", "1"]) => Value::Bool(true),
        "boolean" if is_any(["false", "no", "off", "0"]) => Value::Bool(false),
        "null" if text.is_empty() => Value::Null,
        "object" if text.is_empty() => Value::Map(Vec::new()),
        "array" => {
            let item = |(index, item): (usize, &str)| {
                let mut item = Node::new(node.line, Value::Text(item.trim_ascii().to_owned()));
                item.key = index.to_string();
                item.is_typed = node.is_typed;
                item
            };
            Value::List(text.split(',').filter(|_| !text.is_empty()).enumerate().map(item).collect())
        }
        _ => return None,
    })
}

/// Parses like Spring's `NumberUtils`, which skips white space.
/// Java also reads the full-width digits of Chinese input methods.
fn parse_integer(text: &str) -> Option<f64> {
    let to_ascii =
        |c| if let '０'..='９' = c { char::from(b'0' + (c as u32 - '０' as u32) as u8) } else { c };
    let text: String = text.chars().filter(|c| !c.is_whitespace()).map(to_ascii).collect();
    let unsigned = text.strip_prefix('-').unwrap_or(&text);
    let hexadecimal = ["0x", "0X", "#"].into_iter().find_map(|prefix| unsigned.strip_prefix(prefix));
    match hexadecimal {
        Some(digits) => {
            let magnitude = u64::from_str_radix(digits, 16).ok().filter(|_| !digits.starts_with('+'))? as f64;
            Some(if text.starts_with('-') { -magnitude } else { magnitude })
        }
        None if text.contains(['.', 'e', 'E']) => None,
        None => parse_number(&text),
    }
}
