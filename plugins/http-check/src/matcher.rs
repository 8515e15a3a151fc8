//! Conditions on the response body.
//!
//! Messages never quote the body: a client that can set a check could otherwise read any page that the
//! node can reach.

use muster_sdk::health_check::*;
use regex_lite::{Regex, RegexBuilder};
use serde_json::Value;

/// A search costs up to the size of the compiled expression times the length of the text.
/// These limits keep it within the plugin's CPU limit.
const MAX_REGEX_BYTES: usize = 16 << 10;
const MAX_SEARCHED_BYTES: usize = 8 << 10;

/// The conditions that are set. All must hold.
pub(crate) struct BodyMatcher<'a> {
    text: Option<&'a str>,
    regex: Option<Regex>,
    pointer: Option<&'a str>,
    value: Option<&'a str>,
}

impl<'a> BodyMatcher<'a> {
    /// Returns `None` if there is no condition, so that the body need not be read.
    pub(crate) fn from_settings(settings: &'a Settings) -> Result<Option<Self>, Problem> {
        let get = |key| settings.get(key).filter(|value| !value.is_empty());
        let text = get("expect");
        let pointer = get("expect-json");
        let value = get("expect-value");
        let regex = get("expect-regex").map(compile).transpose()?;
        if pointer.is_some_and(|pointer| !pointer.starts_with('/')) {
            return Err(Problem::new("expect-json", "must be a JSON pointer such as /db/status"));
        }
        if value.is_some() && pointer.is_none() {
            return Err(Problem::new("expect-value", "requires expect-json"));
        }
        let is_set = text.is_some() || regex.is_some() || pointer.is_some();
        Ok(is_set.then_some(Self { text, regex, pointer, value }))
    }

    pub(crate) fn verdict(&self, response: &Response) -> Verdict {
        let body = String::from_utf8_lossy(&response.body);
        let body = body.trim_start_matches('\u{feff}');
        let searched = &body[..body.floor_char_boundary(MAX_SEARCHED_BYTES)];
        let (reason, is_partial) = if self.text.is_some_and(|text| !body.contains(text)) {
            ("the body does not contain the expected text", response.cut)
        } else if self.regex.as_ref().is_some_and(|regex| !regex.is_match(searched)) {
            ("the body does not match the regular expression", searched.len() < body.len())
        } else if let Some(reason) = self.pointer.and_then(|pointer| self.json_mismatch(pointer, body)) {
            (reason, response.cut)
        } else {
            return Verdict::passed();
        };
        if let Some(compression) = compression(response) {
            let message = format!("the body is compressed with {compression}, so it cannot be searched");
            Verdict::failed("http.mismatch", message)
        } else if is_partial {
            Verdict::failed("http.body-too-large", format!("{reason}, as far as it can be searched"))
        } else {
            Verdict::failed("http.mismatch", reason)
        }
    }

    fn json_mismatch(&self, pointer: &str, body: &str) -> Option<&'static str> {
        let Ok(document) = serde_json::from_str::<Value>(body) else { return Some("the body is not JSON") };
        match (document.pointer(pointer), self.value) {
            (None, _) => Some("the body has no value at the JSON pointer"),
            (Some(found), Some(expected)) if !equals(found, expected) => {
                Some("the value at the JSON pointer is not the expected one")
            }
            _ => None,
        }
    }
}

/// Returns the compression of a body. Some servers apply one although the request did not ask for it.
fn compression(response: &Response) -> Option<&'static str> {
    let (_, value) =
        response.headers.iter().find(|(name, _)| name.eq_ignore_ascii_case("content-encoding"))?;
    let value = value.to_ascii_lowercase();
    ["gzip", "deflate", "br", "zstd"].into_iter().find(|name| value.contains(name))
}

fn compile(pattern: &str) -> Result<Regex, Problem> {
    let regex = RegexBuilder::new(pattern).size_limit(MAX_REGEX_BYTES).build();
    regex
        .map_err(|error| Problem::new("expect-regex", format!("must be a short regular expression: {error}")))
}

/// Compares with a setting, which holds a string without its quotes and any other value as JSON.
fn equals(found: &Value, expected: &str) -> bool {
    match found {
        Value::String(text) => text == expected,
        Value::Number(number) if number.is_f64() || expected.contains('.') => {
            number.as_f64() == expected.parse().ok()
        }
        _ => serde_json::from_str::<Value>(expected).is_ok_and(|expected| expected == *found),
    }
}
