//! TOML by its standard. Placeholders (`${…}`, `@…@`) may stand for keys and values.

use muster_core::base::text::truncate_chars;
use muster_spring::{ParseResult, fail};
use std::borrow::Cow;
use std::iter::{once, successors};
use toml::de::DeTable;

/// Maximum size of checked content. The parser builds a tree of 100 times the size of dense content, and more
/// for dotted keys.
const MAX_BYTES: usize = 256 << 10;

pub(super) fn check(text: &str) -> ParseResult {
    if text.len() > MAX_BYTES {
        let limit = MAX_BYTES >> 10;
        return fail(
            0,
            format!(
                "TOML above {limit} KiB cannot be checked; split it, or exempt it with a [[config.rule]]"
            ),
        );
    }
    if DeTable::parse(text).is_ok() {
        return Ok(());
    }
    // `DeTable` leaves numbers as text; the digits for a long placeholder would overflow an integer.
    let substituted = fill_placeholders(text);
    let Err(error) = DeTable::parse(&substituted) else { return Ok(()) };
    let error_offset = error.span().map_or(0, |span| span.start);
    let characters = substituted.char_indices().take_while(|(offset, _)| *offset < error_offset).count();
    fail(truncate_chars(text, characters).len(), error.message().to_owned())
}

/// The next segment of the input, with its length in bytes.
enum Segment {
    Placeholder(usize),
    Plain(usize),
}

/// Replaces placeholders with digits, preserving all positions. Each gets a distinct number, because keys
/// must be unique. Takes linear time.
fn fill_placeholders(text: &str) -> Cow<'_, str> {
    if !text.contains("${") && !text.contains('@') {
        return Cow::Borrowed(text);
    }
    let mut output = String::with_capacity(text.len());
    let mut rest = text;
    let mut count = 0_u32;
    while !rest.is_empty() {
        let length = match next_segment(rest) {
            Segment::Placeholder(length) => {
                count += 1;
                let digits = successors(Some(count), |left| Some(left / 10));
                let digits = digits.filter_map(|left| char::from_digit(left % 10, 10));
                // TOML forbids leading zeros.
                output.extend(once('1').chain(digits).take(rest[..length].chars().count()));
                length
            }
            Segment::Plain(length) => {
                output.push_str(&rest[..length]);
                length
            }
        };
        rest = &rest[length..];
    }
    Cow::Owned(output)
}

/// Returns the first segment of `text`, which must not be empty.
fn next_segment(text: &str) -> Segment {
    if let Some(rest) = text.strip_prefix('@') {
        let name =
            rest.bytes().take_while(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(byte)).count();
        let is_closed = name > 0 && rest[name..].starts_with('@');
        return if is_closed { Segment::Placeholder(name + 2) } else { Segment::Plain(1) };
    }
    if !text.starts_with("${") {
        let next = text.bytes().skip(1).position(|byte| matches!(byte, b'$' | b'@'));
        return Segment::Plain(next.map_or(text.len(), |at| at + 1));
    }
    let mut depth = 0_usize;
    for (at, byte) in text.bytes().enumerate() {
        match byte {
            b'{' => depth += 1,
            b'}' if depth == 1 => return Segment::Placeholder(at + 1),
            b'}' => depth -= 1,
            // Skip the rest of the line, so that it is not scanned again.
            b'\n' | b'\r' => return Segment::Plain(at),
            _ => {}
        }
    }
    Segment::Plain(text.len())
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn placeholders_become_numbers_and_nothing_else_changes() {
        assert_eq!(fill_placeholders("é${a:${é}} $5 @v.1@ a@b c@d"), "é110000000 $5 12000 a@b c@d");
        assert_eq!(fill_placeholders("${open\n${a}@@"), "${open\n1100@@");
    }

    /// Scanning to the end of the line for each piece would take hours.
    #[test]
    fn long_line_is_scanned_once() {
        for piece in ["a@b.c ", "${a}", "${", "$"] {
            let line = piece.repeat(1 << 19) + "@";
            assert_eq!(fill_placeholders(&line).len(), line.len());
        }
    }

    proptest! {
        #[test]
        fn substitution_preserves_positions(text in "[aé\n\r${}@ ]{0,40}") {
            let lines = |text: &str| text.split(['\n', '\r']).map(|line| line.chars().count()).collect::<Vec<_>>();
            prop_assert_eq!(lines(&fill_placeholders(&text)), lines(&text));
        }
    }
}
