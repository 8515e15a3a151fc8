//! Decodes text files: UTF-8, or UTF-16 with a byte order mark, as Windows editors and shells write it.

use encoding_rs::UTF_8;
use std::borrow::Cow;
use std::io;
use std::path::Path;

/// Reads a text file, without its byte order mark.
///
/// # Errors
/// Fails if the file is unreadable, or malformed as for [`decode`].
pub fn read_text(path: impl AsRef<Path>) -> io::Result<String> {
    decode(&std::fs::read(path)?)
}

/// Returns the text of `bytes`, without its byte order mark.
///
/// # Errors
/// Returns [`io::ErrorKind::InvalidData`] if the text is malformed.
pub fn decode(bytes: &[u8]) -> io::Result<String> {
    match UTF_8.decode(bytes) {
        (text, _, false) => Ok(text.into_owned()),
        (_, encoding, true) => {
            let message = format!("not valid {}; save it as UTF-8", encoding.name());
            Err(io::Error::new(io::ErrorKind::InvalidData, message))
        }
    }
}

/// Like [`decode`], but replaces what is malformed. For formats whose comments may be in any encoding.
pub fn decode_lossy(bytes: &[u8]) -> Cow<'_, str> {
    UTF_8.decode(bytes).0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_byte_order_mark_selects_the_encoding_and_is_removed() {
        let text = "a=\u{5f20}\u{1f600}";
        let marked = format!("\u{feff}{text}");
        let utf16 = |unit: fn(u16) -> [u8; 2]| marked.encode_utf16().flat_map(unit).collect::<Vec<u8>>();
        for bytes in [text.as_bytes(), marked.as_bytes(), &utf16(u16::to_le_bytes), &utf16(u16::to_be_bytes)]
        {
            assert_eq!(decode(bytes).unwrap(), text);
        }
    }

    #[test]
    fn malformed_text_is_an_error() {
        for bytes in [&b"\xEF\xBB"[..], b"\xFF\xFEa", b"\xFF\xFE\x00\xD8a\x00", b"\xD5\xC5"] {
            assert_eq!(decode(bytes).unwrap_err().kind(), io::ErrorKind::InvalidData, "{bytes:?}");
        }
        assert_eq!(decode_lossy(b"# \xE9\na"), "# \u{fffd}\na");
    }
}
