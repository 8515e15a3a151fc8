//! How large content travels while a voter's release knows no chunks (see `upload`): in pieces, each a write of its own, which the
//! command that publishes it joins into one row.

use super::{Command, Row, RowKey, Rows};
use crate::config::{ConfigKey, Pieces};

/// The group that pieces wait in. No client can name it.
const GROUP: &str = "\u{1}";

impl Pieces {
    fn key(&self, number: u32) -> RowKey {
        RowKey::ConfigText(ConfigKey::new("", GROUP, &self.place), number.to_string())
    }

    /// With what each of them begins.
    fn mark(&self) -> String {
        format!("{:016x}", self.nonce)
    }

    /// The rows that they are in.
    pub(crate) fn keys(&self) -> impl Iterator<Item = RowKey> {
        (0..self.count).map(|number| self.key(number))
    }

    /// The commands that send `chunks` ahead to `place`, and what names them afterwards.
    pub fn of(place: String, nonce: u64, chunks: &[&str]) -> (Self, Vec<Command>) {
        let (mut pieces, mut commands) = (Self { place, nonce, count: 0 }, Vec::new());
        for piece in chunks {
            let (place, text) = (pieces.place.clone(), pieces.mark() + piece);
            commands.push(Command::Piece { place, number: pieces.count, text });
            pieces.count += 1;
        }
        (pieces, commands)
    }

    /// The text; none where a piece is another one's by now.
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
    /// The lowest key that a piece can have; all pieces follow it without a gap.
    pub fn first_piece() -> Self {
        Self::ConfigText(ConfigKey::new("", GROUP, ""), String::new())
    }

    /// Place and number, if this is the row of a piece.
    pub fn as_piece(&self) -> Option<(&str, u32)> {
        match self {
            Self::ConfigText(key, number) if key.group() == GROUP => {
                Some((key.data_id(), number.parse().ok()?))
            }
            _ => None,
        }
    }
}

/// The row that a piece is kept in.
pub(super) fn row(place: &str, number: u32) -> RowKey {
    Pieces { place: place.to_owned(), nonce: 0, count: 0 }.key(number)
}
