//! Splices a large, pre-encoded JSON value into a response without copying it.

use bytes::Bytes;
use serde::Serialize;
use serde::ser::Error as _;

/// Serializes `frame` with the JSON `value` in place of the first `field` that is an empty string. Returns
/// the prefix, the value and the suffix.
///
/// # Errors
/// Fails if `frame` cannot be serialized or has no such field.
pub(crate) fn splice(frame: &impl Serialize, field: &str, value: Bytes) -> serde_json::Result<[Bytes; 3]> {
    // This cannot match inside a string, where the quotes would be escaped.
    let json = serde_json::to_string(frame)?;
    let blank = format!(r#""{field}":"""#);
    let at = json
        .find(&blank)
        .ok_or_else(|| serde_json::Error::custom(format!("placeholder {blank} not found")))?;
    let json = Bytes::from(json);
    let end = at + blank.len();
    Ok([json.slice(..end - 2), value, json.slice(end..)])
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    #[test]
    fn value_replaces_its_field_regardless_of_other_strings() {
        for other in [r#""content":"""#, r#"x"content"#, "content", "\\"] {
            let frame = |content| json!({"a": other, "b": "", "data": {"content": content, "z": other}});
            let pieces = splice(&frame(""), "content", r#""long\n""#.into()).unwrap();
            assert_eq!(serde_json::from_slice::<Value>(&pieces.concat()).unwrap(), frame("long\n"));
        }
        assert!(splice(&json!({"content": null}), "content", "1".into()).is_err());
    }
}
