//! Decodes the escapes of strings that a parser has accepted.

/// Decodes the `digits` hexadecimal digits at the start of `text`, and a second `\u` escape if they are half
/// of a surrogate pair. Returns the character and the rest.
pub(crate) fn code_point(text: &str, digits: usize) -> (char, &str) {
    fn hex(text: &str, digits: usize) -> Option<(u32, &str)> {
        let (digits, rest) = text.split_at_checked(digits)?;
        Some((u32::from_str_radix(digits, 16).ok()?, rest))
    }
    let (mut code, mut rest) = hex(text, digits).unwrap_or((u32::MAX, text));
    if (0xd800..0xdc00).contains(&code)
        && let Some((low @ 0xdc00..0xe000, after)) = rest.strip_prefix("\\u").and_then(|low| hex(low, 4))
    {
        code = 0x10000 + ((code - 0xd800) << 10) + (low - 0xdc00);
        rest = after;
    }
    (char::from_u32(code).unwrap_or(char::REPLACEMENT_CHARACTER), rest)
}

/// Replaces the escapes of JSON or of properties. Only JSON `has_backspace`.
pub(crate) fn unescape(mut rest: &str, has_backspace: bool) -> String {
    let mut text = String::with_capacity(rest.len());
    while let Some((before, after)) = rest.split_once('\\') {
        text.push_str(before);
        let mut chars = after.chars();
        let escaped = chars.next();
        rest = chars.as_str();
        text.extend(escaped.map(|escaped| match escaped {
            'n' => '\n',
            'r' => '\r',
            't' => '\t',
            'f' => '\u{c}',
            'b' if has_backspace => '\u{8}',
            'u' => {
                let decoded;
                (decoded, rest) = code_point(rest, 4);
                decoded
            }
            other => other,
        }));
    }
    text + rest
}
