//! Text that is valid, but that Spring almost certainly reads otherwise than its author meant.
//!
//! Such text comes from chats, wikis and input methods. The warnings never quote it.

use crate::scalar;

const UNUSUAL_SPACE: &str =
    "a no-break or full-width space is part of the key or value; use an ordinary space";
const FULL_WIDTH_COLON: &str = "this is one text and no key, because its colon is full-width; write ': '";
const NO_SPACE: &str = "this is one text and no key; write a space after ':', or quote it";
const SPACE_AFTER_BACKSLASH: &str = "the value does not continue, because a space follows the backslash";
const WINDOWS_PATH: &str = "a backslash in a path starts an escape; write \\\\ or /";
const LEADING_ZERO: &str = "a leading zero makes this an octal number; quote it to keep its digits";
const SEXAGESIMAL: &str = "a colon makes this a number in base 60; quote it to keep the text";
const BOOLEAN_KEY: &str = "this key is read as true or false; quote it";
const CONFLICT_MARKER: &str = "this is a marker of a merge conflict, and the last of both versions applies";
/// The warning about an anchor that no value follows.
pub(crate) const EMPTY_ANCHOR: &str = "'&' starts an anchor, so the value is empty; quote it";

/// Values that start with these and a colon are addresses, although no `//` follows.
const SCHEMES: [&str; 5] = ["classpath", "file", "jdbc", "optional", "r2dbc"];

/// Returns whether `c` looks like a space, but neither indents nor separates.
fn is_unusual_space(c: char) -> bool {
    matches!(c, '\u{a0}' | '\u{2007}' | '\u{202f}' | '\u{3000}')
}

/// Splits `text` after the characters that the name of a property has.
fn split_name(text: &str) -> (&str, &str) {
    let is_name = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_');
    text.split_at(text.find(|c| !is_name(c)).unwrap_or(text.len()))
}

/// Checks a YAML scalar without quotes.
pub(crate) fn in_plain_scalar(text: &str) -> Option<&'static str> {
    (text.starts_with(is_unusual_space) || text.ends_with(is_unusual_space)).then_some(UNUSUAL_SPACE)
}

/// Checks the type that YAML 1.1 gives a scalar without quotes and without a tag.
pub(crate) fn in_untagged_scalar(text: &str, is_key: bool) -> Option<&'static str> {
    let is_changed = || scalar::java_text(text).is_some_and(|read| !read.eq_ignore_ascii_case(text));
    match text.trim_start_matches(['+', '-']).as_bytes() {
        [b'0', b'0'..=b'9' | b'_', ..] => (!text.contains('.') && is_changed()).then_some(LEADING_ZERO),
        [b'1'..=b'9', ..] => (text.contains(':') && is_changed()).then_some(SEXAGESIMAL),
        _ => (is_key && scalar::boolean(text).is_some() && is_changed()).then_some(BOOLEAN_KEY),
    }
}

/// Checks a YAML value that stands where a mapping could. `rest` is the content from its start.
pub(crate) fn in_block_value(rest: &str) -> Option<&'static str> {
    let (name, rest) = split_name(rest);
    if !name.starts_with(|c: char| c.is_ascii_alphabetic()) {
        return None;
    }
    let rest = rest.trim_start_matches(' ');
    let is_address = rest.starts_with("://") || SCHEMES.contains(&name);
    match rest.strip_prefix(':') {
        Some(value) if value.starts_with(is_unusual_space) => Some(UNUSUAL_SPACE),
        Some(_) => (!is_address).then_some(NO_SPACE),
        None => rest.starts_with('\u{ff1a}').then_some(FULL_WIDTH_COLON),
    }
}

/// Checks a line of properties that is no comment, without its indentation and its line end.
pub(crate) fn in_property_line(line: &str, is_continuation: bool) -> Option<&'static str> {
    let trimmed = line.trim_end();
    let backslashes = trimmed.len() - trimmed.trim_end_matches('\\').len();
    if line.starts_with("<<<<<<< ") || line.starts_with(">>>>>>> ") {
        Some(CONFLICT_MARKER)
    } else if !is_continuation && split_name(line).1.starts_with(is_unusual_space) {
        Some(UNUSUAL_SPACE)
    } else if backslashes % 2 == 1 && trimmed.len() < line.len() {
        Some(SPACE_AFTER_BACKSLASH)
    } else {
        has_windows_path(line).then_some(WINDOWS_PATH)
    }
}

/// Returns whether a value, or an item of one, starts with a drive letter and a single backslash.
fn has_windows_path(line: &str) -> bool {
    line.match_indices(":\\").any(|(at, separator)| {
        let before = line[..at].strip_suffix(|drive: char| drive.is_ascii_alphabetic());
        before.is_some_and(|before| before.trim_end().ends_with(['=', ':', ',', ';']))
            && line[at + separator.len()..].starts_with(|next| next != '\\')
    })
}
