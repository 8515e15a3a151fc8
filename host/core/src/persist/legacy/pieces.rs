//! Large content in the logs of earlier releases; `upload` has replaced it.
//! Each piece is a separate write, and the publishing command joins them into one row.

use crate::config::{ConfigKey, StagedPieces};
use crate::persist::{Row, RowKey, Rows};

/// Reserved group for staged pieces. Clients cannot use this name.
const STAGING_GROUP: &str = "\u{1}";

impl StagedPieces {
    /// Returns the row keys of the pieces.
    pub(crate) fn keys(&self) -> impl Iterator<Item = RowKey> {
        (0..self.count).map(|number| RowKey::piece(&self.slot, number))
    }

    /// Returns the content, or `None` if a piece is missing or was overwritten.
    pub(crate) fn join<R: Rows>(&self, rows: &R) -> Result<Option<String>, R::Error> {
        let nonce_prefix = format!("{:016x}", self.nonce);
        let mut text = String::new();
        for key in self.keys() {
            match rows.get(&key)? {
                Some(Row::Text(piece)) if piece.starts_with(&nonce_prefix) => {
                    text.push_str(&piece[nonce_prefix.len()..])
                }
                _ => return Ok(None),
            }
        }
        Ok(Some(text))
    }
}

impl RowKey {
    /// Returns the key of a piece.
    pub(in crate::persist) fn piece(slot: &str, number: u32) -> Self {
        Self::ConfigContent(ConfigKey::new("", STAGING_GROUP, slot), number.to_string())
    }

    /// Returns the lowest possible key of a piece. All pieces follow contiguously.
    pub fn first_piece() -> Self {
        Self::ConfigContent(ConfigKey::new("", STAGING_GROUP, ""), String::new())
    }

    /// Returns the slot and index if this is the key of a piece.
    pub fn as_piece(&self) -> Option<(&str, u32)> {
        match self {
            Self::ConfigContent(key, number) if key.group() == STAGING_GROUP => {
                Some((key.data_id(), number.parse().ok()?))
            }
            _ => None,
        }
    }
}
