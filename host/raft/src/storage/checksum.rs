//! Checksums of rows and log entries.
//!
//! A stored value is [`TAG`], the CRC-32 of its key and payload (little-endian), and the JSON payload. redb
//! computes a new checksum for every page that it rewrites, whatever the page held; this one is computed once
//! and stays with the value.
//!
//! Formats 1 and 2 stored the payload alone. Such values are accepted, because offline tools read old files
//! as they are and a migration may be postponed. They start with `{"`, which differs from [`TAG`] in both
//! bytes.

use crate::storage::db_error::TxnError;

/// Never occurs in UTF-8.
const TAG: [u8; 2] = [0xFF, 0xFE];
const LEGACY_PREFIX: &[u8] = b"{\"";

/// Returns the stored form of `payload`.
pub(crate) fn attach(key: &[u8], payload: &[u8]) -> Vec<u8> {
    [&TAG[..], &compute(key, payload), payload].concat()
}

/// Whether `stored` carries a checksum.
pub(crate) fn is_attached(stored: &[u8]) -> bool {
    stored.starts_with(&TAG)
}

/// Returns the payload of `stored` if its checksum matches. `describe` names the value in the error.
pub(crate) fn verify<'a>(
    key: &[u8],
    stored: &'a [u8],
    describe: impl FnOnce() -> String,
) -> Result<&'a [u8], TxnError> {
    match stored.strip_prefix(&TAG).and_then(<[u8]>::split_first_chunk::<4>) {
        Some((sum, payload)) if *sum == compute(key, payload) => Ok(payload),
        None if stored.starts_with(LEGACY_PREFIX) => Ok(stored),
        _ => Err(TxnError::Corrupt(format!("{} does not match its checksum", describe()))),
    }
}

fn compute(key: &[u8], payload: &[u8]) -> [u8; 4] {
    let mut sum = crc32fast::Hasher::new();
    sum.update(&(key.len() as u64).to_le_bytes());
    sum.update(key);
    sum.update(payload);
    sum.finalize().to_le_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;

    const PAYLOAD: &[u8] = br#"{"Text":"a: 1"}"#;

    #[test]
    fn every_changed_byte_of_key_or_value_is_detected() {
        let (key, stored) = (b"key".to_vec(), attach(b"key", PAYLOAD));
        assert_eq!(verify(&key, &stored, String::new).unwrap(), PAYLOAD);
        for mask in 1..=u8::MAX {
            for at in 0..key.len() + stored.len() {
                let mut both = [&key[..], &stored[..]].concat();
                both[at] ^= mask;
                let (key, stored) = both.split_at(key.len());
                assert!(verify(key, stored, String::new).is_err(), "byte {at}, mask {mask:#x}");
            }
        }
        assert!((0..stored.len()).all(|end| verify(&key, &stored[..end], String::new).is_err()));
    }

    #[test]
    fn values_of_older_formats_are_read_as_they_are() {
        assert_eq!(verify(b"key", PAYLOAD, String::new).unwrap(), PAYLOAD);
        assert!(!is_attached(PAYLOAD));
    }
}
