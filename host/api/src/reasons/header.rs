//! Encodes a reason as the value of a header.

use super::ErrorReason;
use serde_json::Value;

/// Maximum length of the value. By default, nginx fails a response whose headers exceed 4 KiB together.
const MAX_HEADER_BYTES: usize = 1 << 10;

impl ErrorReason {
    /// Returns JSON in printable ASCII, of at most 1 KiB. Arguments are cut to fit, and then end with `…`.
    pub fn to_header(&self) -> Option<String> {
        let mut json = serde_json::to_value(self).ok()?;
        let mut max_chars = MAX_HEADER_BYTES;
        while max_chars > 0 {
            shorten(&mut json, max_chars);
            let header = escape_to_ascii(&json.to_string());
            if header.len() <= MAX_HEADER_BYTES {
                return Some(header);
            }
            max_chars /= 2;
        }
        None
    }

    /// Returns `None` if the value is malformed.
    pub fn from_header(value: &[u8]) -> Option<Self> {
        serde_json::from_slice(value).ok()
    }
}

fn shorten(json: &mut Value, max_chars: usize) {
    match json {
        Value::String(text) => {
            if let Some((end, _)) = text.char_indices().nth(max_chars) {
                text.replace_range(end.., "…");
            }
        }
        Value::Object(fields) => {
            let arguments = fields.iter_mut().filter(|(name, _)| *name != "code");
            arguments.for_each(|(_, argument)| shorten(argument, max_chars));
        }
        _ => {}
    }
}

fn escape_to_ascii(json: &str) -> String {
    let mut ascii = String::with_capacity(json.len());
    for unit in json.encode_utf16() {
        match u8::try_from(unit) {
            Ok(byte @ b' '..=b'~') => ascii.push(byte.into()),
            _ => ascii.push_str(&format!("\\u{unit:04x}")),
        }
    }
    ascii
}

#[cfg(test)]
mod tests {
    use super::*;

    fn round_trip(reason: &ErrorReason) -> ErrorReason {
        let header = reason.to_header().unwrap();
        assert!(header.len() <= 1024, "{header}");
        assert!(header.bytes().all(|byte| matches!(byte, b' '..=b'~')), "{header}");
        ErrorReason::from_header(header.as_bytes()).unwrap()
    }

    #[test]
    fn arguments_that_fit_are_unchanged() {
        for service in ["", "a\r\nb: c\0\u{7f}", "\"\\u0041", "é订单😀", &"s".repeat(642)] {
            let reason = ErrorReason::ServiceExists { service: service.into() };
            assert_eq!(round_trip(&reason), reason);
        }
    }

    #[test]
    fn long_arguments_are_cut_at_every_level_and_codes_are_kept() {
        let with = |text: &str| ErrorReason::EditRefused {
            config: text.into(),
            cause: Box::new(ErrorReason::EncryptionKeyNotShared {
                fingerprint: text.into(),
                members: text.into(),
            }),
        };
        assert_eq!(round_trip(&with(&"😀".repeat(10_000))), with(&format!("{}…", "😀".repeat(16))));
    }

    #[test]
    fn later_releases_may_add_reasons_and_arguments() {
        assert_eq!(ErrorReason::from_header(br#"{"code":"later","n":1}"#), Some(ErrorReason::Unknown));
        assert_eq!(ErrorReason::from_header(br#"{"code":"no-leader","n":1}"#), Some(ErrorReason::NoLeader));
        assert_eq!(ErrorReason::from_header(b"no-leader"), None);
    }
}
