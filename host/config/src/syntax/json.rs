//! JSON as Spring Cloud Alibaba reads it: a byte order mark and comments are allowed, and whatever follows a top-level
//! object is ignored. Other top-level values, such as Sentinel's lists of rules, have to end the content.

use super::error::{ParseResult, fail};
use serde::Deserialize;
use serde::de::IgnoredAny;

pub(super) fn check(text: &str) -> ParseResult {
    let json = blank_comments(text);
    let mut parser = serde_json::Deserializer::from_slice(&json);
    let is_object = json.trim_ascii_start().starts_with(b"{");
    let parsed =
        IgnoredAny::deserialize(&mut parser).and_then(|_| if is_object { Ok(()) } else { parser.end() });
    let Err(error) = parsed else { return Ok(()) };

    let lines_before = json.split_inclusive(|byte| *byte == b'\n').take(error.line().saturating_sub(1));
    let offset = (lines_before.map(<[u8]>::len).sum::<usize>() + error.column()).saturating_sub(1);
    let (before, rest) = json.split_at(offset.min(json.len()));
    if matches!(rest, [b'}' | b']', ..]) && before.trim_ascii_end().ends_with(b",") && !error.is_eof() {
        return fail(offset, "trailing comma before this bracket");
    }
    if rest.starts_with(b"${") {
        return fail(offset, "a placeholder needs quotes, because clients parse before they resolve it");
    }
    let message = error.to_string();
    fail(offset, message.rsplit_once(" at line ").map_or(&*message, |(message, _)| message).to_owned())
}

/// Replaces comments and the byte order mark with spaces, so that offsets stay the same.
fn blank_comments(text: &str) -> Vec<u8> {
    let mut json = text.as_bytes().to_vec();
    let (mut at, mut is_in_string) = (0, false);
    if text.starts_with('\u{feff}') {
        json[..3].fill(b' ');
    }
    loop {
        let length = match &text.as_bytes()[at..] {
            [] => return json,
            [b'\\', _, ..] if is_in_string => 2,
            [b'"', ..] => {
                is_in_string = !is_in_string;
                1
            }
            [b'/', kind @ (b'/' | b'*'), ..] if !is_in_string => {
                let body = &text[at + 2..];
                let length = match kind {
                    b'/' => body.find(['\n', '\r']).or(Some(body.len())),
                    _ => body.find("*/").map(|end| end + 2),
                };
                // The parser reports a comment that is not closed.
                let Some(length) = length else { return json };
                json[at..at + 2 + length].fill(b' ');
                2 + length
            }
            _ => 1,
        };
        at += length;
    }
}
