//! Decodes text with a byte-order mark, as Windows editors and shells write it in UTF-8 or UTF-16.

use std::borrow::Cow;

/// Converts `bytes` to UTF-8 without a byte-order mark if they start with one. Other input, including
/// malformed UTF-16, is returned unchanged.
pub fn decode_bom(bytes: &[u8]) -> Cow<'_, [u8]> {
    let utf16 = |rest: &[u8], unit: fn([u8; 2]) -> u16| {
        let (pairs, []) = rest.as_chunks() else { return None };
        let text: Result<String, _> = char::decode_utf16(pairs.iter().copied().map(unit)).collect();
        text.ok().map(String::into_bytes)
    };
    let decoded = match bytes {
        [0xEF, 0xBB, 0xBF, rest @ ..] => return Cow::Borrowed(rest),
        [0xFF, 0xFE, rest @ ..] => utf16(rest, u16::from_le_bytes),
        [0xFE, 0xFF, rest @ ..] => utf16(rest, u16::from_be_bytes),
        _ => None,
    };
    decoded.map_or(Cow::Borrowed(bytes), Cow::Owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_with_bom_is_decoded_and_other_input_is_unchanged() {
        let units = |unit: fn(u16) -> [u8; 2]| {
            "\u{feff}a=\u{5f20}\u{1f600}".encode_utf16().flat_map(unit).collect::<Vec<u8>>()
        };
        let text = "a=\u{5f20}\u{1f600}".as_bytes();
        for marked in
            [&["\u{feff}".as_bytes(), text].concat(), &units(u16::to_le_bytes), &units(u16::to_be_bytes)]
        {
            assert_eq!(*decode_bom(marked), *text);
        }
        for other in [text, b"", b"\xEF\xBB", b"\xFF\xFEa", b"\xFF\xFE\x00\xD8a\x00", b"\xD5\xC5"] {
            assert_eq!(*decode_bom(other), *other);
        }
    }
}
