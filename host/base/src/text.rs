//! Decodes text with a byte-order mark, as Windows editors and shells write it in UTF-8 or UTF-16.

use encoding_rs::{Encoding, UTF_8};
use std::borrow::Cow;

/// Converts `bytes` to UTF-8 without a byte-order mark if they start with one. Other input, including
/// malformed UTF-16, is returned unchanged.
pub fn decode_bom(bytes: &[u8]) -> Cow<'_, [u8]> {
    match Encoding::for_bom(bytes) {
        None => Cow::Borrowed(bytes),
        Some((encoding, bom)) if encoding == UTF_8 => Cow::Borrowed(&bytes[bom..]),
        Some((encoding, bom)) => encoding
            .decode_without_bom_handling_and_without_replacement(&bytes[bom..])
            .map_or(Cow::Borrowed(bytes), |text| Cow::Owned(text.into_owned().into_bytes())),
    }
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
