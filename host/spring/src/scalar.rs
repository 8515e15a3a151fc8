//! Gives scalars without quotes their types.

use crate::node::Value;

/// SnakeYAML takes longer scalars for text.
const MAX_NUMBER_BYTES: usize = 1024;

/// Parses a finite decimal or hexadecimal number.
pub fn parse_number(text: &str) -> Option<f64> {
    match text.strip_prefix("0x") {
        Some(digits) => u64::from_str_radix(digits, 16).ok().map(|number| number as f64),
        None => text.parse().ok().filter(|number: &f64| number.is_finite()),
    }
}

pub(crate) fn is_null(text: &str) -> bool {
    matches!(text, "" | "~" | "null" | "Null" | "NULL")
}

/// Returns the boolean of YAML 1.1.
pub(crate) fn boolean(text: &str) -> Option<bool> {
    match text {
        "true" | "True" | "TRUE" | "yes" | "Yes" | "YES" | "on" | "On" | "ON" => Some(true),
        "false" | "False" | "FALSE" | "no" | "No" | "NO" | "off" | "Off" | "OFF" => Some(false),
        _ => None,
    }
}

/// Resolves a scalar by the core schema of YAML 1.2, which includes JSON.
pub(crate) fn core(text: &str) -> Value {
    match text {
        _ if is_null(text) => Value::Null,
        "true" | "True" | "TRUE" => Value::Bool(true),
        "false" | "False" | "FALSE" => Value::Bool(false),
        _ => parse_number(text).map_or_else(|| Value::Text(text.to_owned()), Value::Number),
    }
}

/// Returns Java's text for a boolean or number of YAML 1.1, which includes those of JSON. Spring does not
/// resolve dates.
pub(crate) fn java_text(text: &str) -> Option<String> {
    if let Some(value) = boolean(text) {
        return Some(value.to_string());
    }
    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
    if text.len() > MAX_NUMBER_BYTES || !unsigned.starts_with(|c: char| c.is_ascii_digit() || c == '.') {
        return None;
    }
    let magnitude = match unsigned {
        ".nan" | ".NaN" | ".NAN" if unsigned == text => "NaN".to_owned(),
        ".inf" | ".Inf" | ".INF" => "Infinity".to_owned(),
        _ => integer(unsigned).or_else(|| float(unsigned).map(double_to_string))?,
    };
    Some(if text.starts_with('-') && magnitude != "0" { format!("-{magnitude}") } else { magnitude })
}

/// Returns the digits without their underscores, unless there is another character.
fn digits(text: &str, radix: u32) -> Option<String> {
    text.chars().filter(|c| *c != '_').map(|c| c.is_digit(radix).then_some(c)).collect()
}

fn integer(text: &str) -> Option<String> {
    let (rest, radix) = match text.as_bytes() {
        [b'0'] => return Some(text.to_owned()),
        [b'0', b'b', ..] => (&text[2..], 2),
        [b'0', b'x', ..] => (&text[2..], 16),
        [b'0', ..] => (&text[1..], 8),
        // SnakeYAML computes it in 32 bits.
        _ if text.contains(':') => return sexagesimal(text).map(|number| (number as i64 as i32).to_string()),
        _ => return digits(text, 10),
    };
    u128::from_str_radix(&digits(rest, radix)?, radix).ok().map(|number| number.to_string())
}

/// Parses `1:30` as 90.
fn sexagesimal(text: &str) -> Option<f64> {
    let mut parts = text.split(':');
    let first = digits(parts.next()?, 10)?.parse().ok()?;
    parts.try_fold(first, |sum: f64, part| match part.as_bytes() {
        [b'0'..=b'9'] | [b'0'..=b'5', b'0'..=b'9'] => Some(sum * 60.0 + part.parse::<f64>().ok()?),
        _ => None,
    })
}

fn float(text: &str) -> Option<f64> {
    if text.contains(':') {
        let (whole, fraction) = text.split_once('.')?;
        return Some(sexagesimal(whole)? + format!("0.{}", digits(fraction, 10)?).parse::<f64>().ok()?);
    }
    let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, ""));
    let is_float = (mantissa.contains('.') || !exponent.is_empty()) && !exponent.contains('_');
    text.replace('_', "").parse().ok().filter(|_| is_float)
}

/// Formats a number that is not negative like `Double.toString`.
fn double_to_string(number: f64) -> String {
    if number.is_infinite() {
        return "Infinity".to_owned();
    }
    let text = if number == 0.0 || (1e-3..1e7).contains(&number) {
        number.to_string()
    } else {
        format!("{number:E}")
    };
    let (mantissa, exponent) = text.split_at(text.find('E').unwrap_or(text.len()));
    format!("{mantissa}{}{exponent}", if mantissa.contains('.') { "" } else { ".0" })
}
