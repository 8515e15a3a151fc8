//! Maps groups and data ids to the parts of entry names, and back.
//!
//! A name that would escape its directory, or that an import would misinterpret, has its first character
//! percent-encoded. No group or data id contains `%`, so this is reversible.

use super::entries::IGNORED_NAMES;
use super::{LEGACY_METADATA, METADATA};
use percent_encoding::{percent_decode_str, percent_encode_byte};

/// Returns the name of the entry for a configuration.
pub(super) fn entry_name(group: &str, data_id: &str) -> String {
    let is_drive = matches!(group.as_bytes(), [letter, b':', ..] if letter.is_ascii_alphabetic());
    format!("{}/{}", encode(group, is_drive || is_special(group)), encode(data_id, is_special(data_id)))
}

fn is_special(name: &str) -> bool {
    [".", "..", METADATA, LEGACY_METADATA].contains(&name) || IGNORED_NAMES.contains(&name)
}

/// Percent-encodes separators, and the first character of a special name, which is always ASCII.
fn encode(name: &str, is_special: bool) -> String {
    let mut encoded = String::new();
    for (at, character) in name.char_indices() {
        // Other scripts stay as they are, because Nacos does not decode entry names.
        match u8::try_from(character) {
            Ok(byte) if (is_special && at == 0) || byte.is_ascii_control() || b"/\\%".contains(&byte) => {
                encoded.push_str(percent_encode_byte(byte));
            }
            _ => encoded.push(character),
        }
    }
    encoded
}

/// Decodes a part of an entry name to a group or data id.
pub(super) fn decode(part: &str) -> String {
    percent_decode_str(part).decode_utf8_lossy().into_owned()
}
