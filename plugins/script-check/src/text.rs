//! JSON, regular expressions and encodings.

use crate::json::{from_value, to_value};
use crate::secrets::{self, conceal, reveal, reveal_text};
use crate::{ScriptResult, type_name, verdicts};
use base64::Engine as _;
use percent_encoding::{NON_ALPHANUMERIC, percent_encode};
use regex_lite::Regex;
use rhai::{Array, Blob, Dynamic, Engine, FuncRegistration, ImmutableString, Map};

pub(crate) const BYTE_ORDER_MARK: &str = "\u{feff}";

pub(crate) fn register(engine: &mut Engine) {
    engine
        .register_fn("secret", secrets::secret)
        .register_fn("parse_json", |text: &str| parse_json(text.as_bytes()))
        .register_fn("to_json", |map: Map| to_json(&map.into()))
        .register_fn("to_json", |array: Array| to_json(&array.into()))
        .register_fn("matches", |text: &str, pattern: &str| regex(pattern).map(|regex| regex.is_match(text)))
        .register_fn("capture", capture)
        .register_fn("base64", |data: Dynamic| {
            encode(data, |bytes| base64::engine::general_purpose::STANDARD.encode(bytes))
        })
        .register_fn("url_encode", |data: Dynamic| {
            encode(data, |bytes| percent_encode(bytes, NON_ALPHANUMERIC).to_string())
        })
        .register_fn("hex", |data: Dynamic| encode(data, |bytes| hex::encode(bytes)))
        .register_fn("from_hex", |text: &str| -> ScriptResult<Blob> {
            hex::decode(text.split_whitespace().collect::<String>())
                .map_err(|error| format!("from_hex: {error}").into())
        });
    FuncRegistration::new("trim").with_purity(false).register_into_engine(engine, trim);
}

/// Trims in place, as Rhai does, and also returns the text: `body.trim() != "DOWN"` would always be true.
fn trim(text: &mut ImmutableString) -> ImmutableString {
    *text = text.trim().into();
    text.clone()
}

/// Returns the bytes of a string or blob.
pub(crate) fn bytes(data: Dynamic) -> ScriptResult<Blob> {
    if data.is_blob() { data.into_blob() } else { data.into_string().map(String::into_bytes) }
        .map_err(|found| format!("expected a string or a blob, found {}", type_name(found)).into())
}

pub(crate) fn lossy(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// Encodes data. If it contains a secret, so does the result, and the script gets a placeholder.
fn encode(data: Dynamic, encoding: fn(&[u8]) -> String) -> ScriptResult<String> {
    let data = bytes(data)?;
    let revealed = reveal(&data);
    if revealed == data { Ok(encoding(&data)) } else { conceal(encoding(&revealed)) }
}

fn regex(pattern: &str) -> ScriptResult<Regex> {
    Regex::new(pattern).map_err(|error| format!("invalid regular expression: {error}").into())
}

/// Returns the first group of the first match, the whole match if there is no group, or `()`.
fn capture(text: &str, pattern: &str) -> ScriptResult<Dynamic> {
    let found = regex(pattern)?.captures(text).and_then(|groups| groups.get(1).or(groups.get(0)));
    Ok(found.map_or(Dynamic::UNIT, |found| found.as_str().into()))
}

/// Parses a response. If it is invalid, the target has failed.
pub(crate) fn parse_json(bytes: &[u8]) -> ScriptResult<Dynamic> {
    let invalid = |error| verdicts::bad_response(format!("the response is not JSON: {error}"));
    serde_json::from_slice(bytes.strip_prefix(BYTE_ORDER_MARK.as_bytes()).unwrap_or(bytes))
        .map(from_value)
        .map_err(invalid)
}

/// Serialises a value, with any secret in it properly escaped.
pub(crate) fn to_json(value: &Dynamic) -> ScriptResult<String> {
    let plain = to_value(value, str::to_owned);
    let revealed = to_value(value, reveal_text);
    if plain == revealed { Ok(plain.to_string()) } else { conceal(revealed.to_string()) }
}
