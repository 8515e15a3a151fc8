//! Legacy transfer of large content, used while a voter's release lacks chunk support (see `upload`). Each
//! piece is a separate write, and the publishing command joins them into one row.

use super::{Command, Row, RowKey, Rows};
use crate::config::{ConfigKey, Pieces};

/// Reserved group for staged pieces. Clients cannot use this name.
const GROUP: &str = "\u{1}";

impl Pieces {
    fn key(&self, number: u32) -> RowKey {
        RowKey::ConfigText(ConfigKey::new("", GROUP, &self.place), number.to_string())
    }

    /// Returns the prefix of every piece of this upload.
    fn mark(&self) -> String {
        format!("{:016x}", self.nonce)
    }

    /// Returns the row keys of the pieces.
    pub(crate) fn keys(&self) -> impl Iterator<Item = RowKey> {
        (0..self.count).map(|number| self.key(number))
    }

    /// Returns a reference to the pieces and the commands that stage `chunks` in `slot`.
    pub fn of(place: String, nonce: u64, chunks: &[&str]) -> (Self, Vec<Command>) {
        let (mut pieces, mut commands) = (Self { place, nonce, count: 0 }, Vec::new());
        for piece in chunks {
            let (place, text) = (pieces.place.clone(), pieces.mark() + piece);
            commands.push(Command::Piece { place, number: pieces.count, text });
            pieces.count += 1;
        }
        (pieces, commands)
    }

    /// Returns the content, or `None` if a piece is missing or was overwritten.
    pub(crate) fn gathered<R: Rows>(&self, rows: &R) -> Result<Option<String>, R::Error> {
        let (mark, mut text) = (self.mark(), String::new());
        for key in self.keys() {
            match rows.get(&key)? {
                Some(Row::Text(piece)) if piece.starts_with(&mark) => text.push_str(&piece[mark.len()..]),
                _ => return Ok(None),
            }
        }
        Ok(Some(text))
    }
}

impl RowKey {
    /// Returns the lowest possible key of a piece. All pieces follow contiguously.
    pub fn first_piece() -> Self {
        Self::ConfigText(ConfigKey::new("", GROUP, ""), String::new())
    }

    /// Returns the slot and index if this is the key of a piece.
    pub fn as_piece(&self) -> Option<(&str, u32)> {
        match self {
            Self::ConfigText(key, number) if key.group() == GROUP => {
                Some((key.data_id(), number.parse().ok()?))
            }
            _ => None,
        }
    }
}

/// Returns the row key of a piece.
pub(super) fn row(place: &str, number: u32) -> RowKey {
    Pieces { place: place.to_owned(), nonce: 0, count: 0 }.key(number)
}
