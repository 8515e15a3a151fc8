//! Decodes a file into the content of a configuration.

/// A file is not in an encoding that can be recognised.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the text is not UTF-8, nor UTF-16 with a byte order mark: save it as UTF-8, or convert it with iconv"
)]
pub struct UnknownEncoding;

/// Returns UTF-8 byte for byte, and converts UTF-16 that starts with a byte order mark.
///
/// # Errors
/// Returns [`UnknownEncoding`] for anything else. Legacy encodings such as GBK are never guessed.
pub fn decode(bytes: Vec<u8>) -> Result<String, UnknownEncoding> {
    let text = String::from_utf8(bytes)
        .or_else(|error| muster_base::text::decode(error.as_bytes()))
        .map_err(|_| UnknownEncoding)?;
    // ASCII in UTF-32, or in UTF-16 without a mark, passes as valid text in which every other byte is zero.
    let zeros = text.bytes().filter(|byte| *byte == 0).count();
    if zeros > text.len() / 4 { Err(UnknownEncoding) } else { Ok(text) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn utf8_is_preserved_utf16_is_converted_and_others_are_rejected() {
        let utf16 = |text: &str| text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<u8>>();
        assert_eq!(decode("\u{feff}a: 1\r\n".into()).as_deref(), Ok("\u{feff}a: 1\r\n"));
        assert_eq!(decode(utf16("\u{feff}a: \u{5f20}")).as_deref(), Ok("a: \u{5f20}"));
        let utf32 = "\u{feff}a: 1".chars().flat_map(|c| u32::from(c).to_le_bytes()).collect();
        for unknown in [b"a: \xD5\xC5".to_vec(), utf16("a: 1"), utf32] {
            assert_eq!(decode(unknown), Err(UnknownEncoding));
        }
    }
}
