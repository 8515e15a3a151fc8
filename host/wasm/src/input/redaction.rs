//! Detection and redaction of secrets.
//!
//! A plugin may send its secrets in unpredictable encodings (hashed, scrambled, compressed), so no outgoing
//! data is recorded if any setting holds a secret. Incoming data is recorded with all recognisable encodings
//! redacted.

use base64::{Engine as _, engine::general_purpose::STANDARD_NO_PAD};
use muster_core::verdicts::plugin::{Descriptor, Settings};
use std::collections::BTreeSet;

/// Minimum length of a secret that is redacted from responses and messages. Shorter ones would match too much
/// other text.
pub(super) const MIN_REDACTED_LEN: usize = 4;

/// Redacts the secrets of one call. Deliberately not `Debug`.
#[derive(Clone, Default)]
pub(crate) struct SecretRedactor {
    patterns: Vec<Vec<u8>>,
    withhold: bool,
}

impl SecretRedactor {
    pub(crate) fn new(values: impl IntoIterator<Item = String>) -> Self {
        let values: Vec<String> = values.into_iter().filter(|value| !value.is_empty()).collect();
        let mut patterns: Vec<_> = values.iter().flat_map(|value| encodings(value)).collect();
        // Longest first, because one pattern may contain another.
        patterns.sort_by_key(|pattern| std::cmp::Reverse(pattern.len()));
        Self { withhold: !values.is_empty(), patterns }
    }

    /// Creates a redactor for a replay, in which withheld data is not compared.
    pub(crate) fn withheld(withhold: bool) -> Self {
        Self { patterns: Vec::new(), withhold }
    }

    /// Returns whether outgoing data must be withheld.
    pub(crate) const fn withholds(&self) -> bool {
        self.withhold
    }

    /// Returns `text` with all secrets redacted.
    pub(crate) fn redact_text(&self, text: &str) -> String {
        String::from_utf8_lossy(&self.redact(text.as_bytes())).into_owned()
    }

    /// Returns `bytes` with all secrets redacted, preserving the length.
    pub(crate) fn redact(&self, bytes: &[u8]) -> Vec<u8> {
        let mut redacted = bytes.to_vec();
        for pattern in &self.patterns {
            let mut offset = 0;
            while let Some(found) = find(&redacted[offset..], pattern) {
                redacted[offset + found..offset + found + pattern.len()].fill(b'*');
                offset += found + pattern.len();
            }
        }
        redacted
    }

    /// Returns the length of the longest pattern, in bytes.
    pub(crate) fn max_pattern_len(&self) -> usize {
        self.patterns.first().map_or(0, Vec::len)
    }

    /// Returns whether `text` contains a secret in any known encoding.
    pub(crate) fn occurs_in(&self, text: &str) -> bool {
        self.patterns.iter().any(|pattern| find(text.as_bytes(), pattern).is_some())
    }
}

/// Redacts the secret settings in a plugin's message, which may quote a target that echoes them.
pub(crate) fn redact_message(descriptor: &Descriptor, settings: &Settings, message: &mut String) {
    let secrets = descriptor.secrets().filter_map(|key| settings.get(key));
    let mut secrets = secrets.filter(|secret| secret.len() >= MIN_REDACTED_LEN).peekable();
    if !message.is_empty() && secrets.peek().is_some() {
        *message = SecretRedactor::new(secrets.cloned()).redact_text(message);
    }
}

fn find(bytes: &[u8], pattern: &[u8]) -> Option<usize> {
    bytes.windows(pattern.len()).position(|window| window == pattern)
}

/// Returns the encodings in which a protocol is likely to echo `value`.
fn encodings(value: &str) -> Vec<Vec<u8>> {
    let bytes = value.as_bytes();
    let hex = hex::encode(bytes);
    let mut encodings = vec![bytes.to_vec(), hex.to_uppercase().into_bytes(), hex.into_bytes()];
    let percent: String = bytes
        .iter()
        .map(|byte| {
            if byte.is_ascii_alphanumeric() { char::from(*byte).to_string() } else { format!("%{byte:02X}") }
        })
        .collect();
    encodings.push(percent.into_bytes());
    // JSON as most libraries, Go, PHP and Python write it, also within JSON again; and HTML.
    let styles: [fn(char) -> bool; 4] = [
        |_| false,
        |letter| "&<>".contains(letter),
        |letter| letter == '/' || !letter.is_ascii(),
        |letter| !letter.is_ascii(),
    ];
    let mut escaped = BTreeSet::new();
    for style in styles {
        let json = json_escape(value, style);
        escaped.extend([json_escape(&json, style), json]);
    }
    escaped
        .insert(value.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;"));
    encodings.extend(escaped.into_iter().filter(|text| text != value).map(Vec::from));
    let reversed: Vec<u8> = bytes.iter().rev().copied().collect();
    encodings.push(reversed);
    encodings.extend((0..3).filter_map(|offset| base64_infix(bytes, offset)));
    encodings.dedup();
    encodings
}

/// Escapes quotes, backslashes and the characters that `is_escaped` selects.
fn json_escape(text: &str, is_escaped: fn(char) -> bool) -> String {
    let escape = |letter: char| match letter {
        '"' | '\\' => format!("\\{letter}"),
        _ if !is_escaped(letter) => letter.to_string(),
        '/' => r"\/".to_owned(),
        _ => letter.encode_utf16(&mut [0; 2]).iter().map(|unit| format!("\\u{unit:04x}")).collect(),
    };
    text.chars().map(escape).collect()
}

/// Returns the base64 encoding of `bytes` at `offset` in a longer input, without the digits that depend on
/// adjacent bytes.
fn base64_infix(bytes: &[u8], offset: usize) -> Option<Vec<u8>> {
    let padded: Vec<u8> = std::iter::repeat_n(0, offset).chain(bytes.iter().copied()).collect();
    let digits = STANDARD_NO_PAD.encode(&padded);
    let first = (offset * 8).div_ceil(6);
    let last = padded.len() * 8 / 6;
    let infix = digits.get(first..last)?;
    // A shorter pattern would match too much other text.
    (infix.len() >= 4).then(|| infix.as_bytes().to_vec())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escaped_secrets_are_redacted() {
        let redactor = SecretRedactor::new(["a&/\u{e4}\"b".to_owned()]);
        for echo in [
            r#"a&/\u00e4\"b"#,
            r#"a&/\\u00e4\\\"b"#,
            r#"a&\/\u00e4\"b"#,
            "a\\u0026/\u{e4}\\\"b",
            "a&amp;/\u{e4}&quot;b",
        ] {
            assert_eq!(redactor.redact_text(echo), "*".repeat(echo.len()), "{echo}");
        }
    }
    use base64::engine::general_purpose::STANDARD;

    #[test]
    fn secret_is_redacted_in_common_encodings() {
        let secrets = SecretRedactor::new(["p@ss wörd".to_owned()]);
        for encoded in [
            "p@ss wörd".to_owned(),
            "p%40ss%20w%C3%B6rd".to_owned(),
            "704073732077c3b67264".to_owned(),
            STANDARD.encode("p@ss wörd"),
            STANDARD.encode("user:p@ss wörd"),
            STANDARD.encode("me:p@ss wörd!"),
        ] {
            assert!(secrets.occurs_in(&encoded), "{encoded}");
            let redacted = secrets.redact_text(&format!("before {encoded} after"));
            assert!(redacted.contains("***") && !secrets.occurs_in(&redacted), "{encoded} became {redacted}");
            assert!(redacted.starts_with("before ") && redacted.ends_with(" after"), "{redacted}");
        }
        assert_eq!(secrets.redact(b"nothing to hide"), b"nothing to hide");
    }

    #[test]
    fn outgoing_data_is_withheld_only_when_there_is_a_secret() {
        assert!(!SecretRedactor::new([]).withholds() && !SecretRedactor::new([String::new()]).withholds());
        assert!(SecretRedactor::new(["s".to_owned()]).withholds());
    }
}
