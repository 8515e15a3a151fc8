//! Escapes control characters, so that users' text can neither drive a terminal nor forge lines.
//!
//! The escapes are those of JSON strings, so escaping a JSON document does not change its meaning.

use std::borrow::Cow;

/// Escapes all control characters, for text that belongs on one line.
pub fn line(text: &str) -> Cow<'_, str> {
    escape(text, |_| false)
}

/// Escapes all control characters except tabs and line breaks (LF and CRLF).
pub fn lines(text: &str) -> Cow<'_, str> {
    escape(text, |rest| rest.starts_with(['\n', '\t']) || rest.starts_with("\r\n"))
}

/// Includes Unicode's line separators and the characters that reorder the text after them.
fn is_control(character: char) -> bool {
    character.is_control() || matches!(character, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// `is_allowed` gets the text from a control character onwards.
fn escape(text: &str, is_allowed: fn(&str) -> bool) -> Cow<'_, str> {
    if !text.contains(is_control) {
        return Cow::Borrowed(text);
    }
    let mut escaped = String::with_capacity(text.len());
    for (at, character) in text.char_indices() {
        match character {
            _ if !is_control(character) || is_allowed(&text[at..]) => escaped.push(character),
            '\n' | '\r' | '\t' => escaped.extend(character.escape_default()),
            _ => escaped.push_str(&format!("\\u{:04x}", u32::from(character))),
        }
    }
    Cow::Owned(escaped)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_are_escaped_and_other_text_is_unchanged() {
        let text = "é\\\u{1b}[2J\u{7f}\u{9b}\u{202e}\ra\tb\r\nc\n";
        assert_eq!(line(text), r"é\\u001b[2J\u007f\u009b\u202e\ra\tb\r\nc\n");
        assert_eq!(lines(text), "é\\\\u001b[2J\\u007f\\u009b\\u202e\\ra\tb\r\nc\n");
    }
}
