//! Large content is uploaded in chunks, each a write of its own, and stays in them.
//!
//! Other writes go between the chunks, and each chunk fills one page of the data file. Publishing, replacing or deleting the content
//! then writes only a reference to them, [`ChunksRef`], so that the history costs no second copy.
//!
//! One row owns the chunks: first the content row of the configuration, then the history record that is written when that content
//! is replaced or deleted. The record of a configuration's creation only shares them. It is older than that of the owner, and
//! records are removed oldest first, so no reference outlives its chunks.

use super::{Reply, Row, RowChange, RowKey, Rows, pieces, put, remove};
use serde::{Deserialize, Serialize};

/// Bytes of the largest content that is stored in one row.
pub const MAX_INLINE: usize = 128 << 10;
/// Bytes of the page that a chunk is made to fit, as a row and as a log entry. Pages of the data file are powers of two.
pub const CHUNK_PAGE: usize = 128 << 10;
/// Bytes of a chunk as JSON. The rest of its page is for keys, checksums, and small neighbours that fill up to 4 KiB.
const MAX_CHUNK_JSON: usize = CHUNK_PAGE - (5 << 10);

/// A step of an upload. [`Act::CommitUpload`](crate::config::Act::Commit) ends one that has succeeded.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum UploadOp {
    /// Announces content of more than [`MAX_INLINE`] bytes.
    Begin {
        /// Random upload id.
        id: u64,
        /// How many chunks follow.
        chunks: u32,
        /// Bytes of the content.
        bytes: u64,
    },
    /// Stores a chunk; [`Reply::IncompleteUpload`] if the upload is over.
    Chunk {
        /// Upload id.
        id: u64,
        /// Zero-based index.
        number: u32,
        /// Its part of the content.
        text: String,
    },
    /// Removes an upload that was not committed, with its chunks.
    Abort {
        /// Upload id.
        id: u64,
    },
    /// Removes what a [`Command::Piece`](super::Command::Piece) has left.
    DropPiece {
        /// Staging slot.
        #[serde(rename = "place")]
        slot: String,
        /// Index of the piece.
        number: u32,
    },
}

/// An upload that is neither committed nor aborted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingUpload {
    /// How many chunks were announced.
    pub chunks: u32,
    /// Number of chunks received.
    pub received: u32,
    /// Bytes of the content.
    pub bytes: u64,
}

/// A reference to content in chunks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChunksRef {
    /// Id of the upload that wrote them.
    pub upload: u64,
    /// Number of chunks.
    pub count: u32,
    /// Whether another row owns them.
    pub shared: bool,
}

impl ChunksRef {
    /// Returns the content, or none if a chunk is missing. `get` reads a row.
    ///
    /// # Errors
    /// Those of `get`.
    pub fn join<E>(self, get: impl Fn(&RowKey) -> Result<Option<Row>, E>) -> Result<Option<String>, E> {
        let mut content = String::new();
        for number in 0..self.count {
            let Some(Row::Text(chunk)) = get(&RowKey::Chunk(self.upload, number))? else { return Ok(None) };
            content.push_str(&chunk);
        }
        Ok(Some(content))
    }

    fn removal(self) -> impl Iterator<Item = RowChange> {
        (0..self.count).map(move |number| remove(RowKey::Chunk(self.upload, number)))
    }
}

impl PendingUpload {
    /// The reference to its chunks, for their owner.
    pub(super) const fn reference(self, id: u64) -> ChunksRef {
        ChunksRef { upload: id, count: self.chunks, shared: false }
    }
}

/// Splits `content` into chunks that fit their pages, however much of it JSON escapes.
pub fn split(content: &str) -> Vec<&str> {
    let (mut chunks, mut rest) = (Vec::new(), content);
    while !rest.is_empty() {
        let mut json = 0;
        let overflow = rest.bytes().position(|byte| {
            json += match byte {
                b'"' | b'\\' | b'\n' | b'\r' | b'\t' => 2,
                ..b' ' => 6,
                _ => 1,
            };
            json > MAX_CHUNK_JSON
        });
        let (chunk, after) = rest.split_at(overflow.map_or(rest.len(), |at| rest.floor_char_boundary(at)));
        chunks.push(chunk);
        rest = after;
    }
    chunks
}

/// Computes the reply and the row changes for `act`.
pub(super) fn run<R: Rows>(rows: &R, act: &UploadOp) -> Result<(Reply, Vec<RowChange>), R::Error> {
    Ok(match *act {
        UploadOp::Begin { id, chunks, bytes } => {
            let is_used = pending(rows, id)?.is_some() || rows.get(&RowKey::Chunk(id, 0))?.is_some();
            if is_used || bytes <= MAX_INLINE as u64 {
                return Ok((Reply::IncompleteUpload, Vec::new()));
            }
            (
                Reply::Done,
                vec![put(RowKey::Upload(id), Row::Upload(PendingUpload { chunks, received: 0, bytes }))],
            )
        }
        UploadOp::Chunk { id, number, ref text } => {
            let Some(mut upload) = pending(rows, id)?.filter(|upload| number < upload.chunks) else {
                return Ok((Reply::IncompleteUpload, Vec::new()));
            };
            let key = RowKey::Chunk(id, number);
            upload.received += u32::from(rows.get(&key)?.is_none());
            (
                Reply::Done,
                vec![put(key, Row::Text(text.clone())), put(RowKey::Upload(id), Row::Upload(upload))],
            )
        }
        UploadOp::Abort { id } => {
            (Reply::Done, pending(rows, id)?.map(|upload| abort(id, upload)).unwrap_or_default())
        }
        UploadOp::DropPiece { ref slot, number } => {
            let key = pieces::row(slot, number);
            (Reply::Done, rows.get(&key)?.map(|_| remove(key)).into_iter().collect())
        }
    })
}

pub(super) fn pending<R: Rows>(rows: &R, id: u64) -> Result<Option<PendingUpload>, R::Error> {
    Ok(match rows.get(&RowKey::Upload(id))? {
        Some(Row::Upload(upload)) => Some(upload),
        _ => None,
    })
}

/// The changes that remove an upload with its chunks.
pub(super) fn abort(id: u64, upload: PendingUpload) -> Vec<RowChange> {
    upload.reference(id).removal().chain([remove(RowKey::Upload(id))]).collect()
}

/// The changes that remove the content row `key`, of `bytes` bytes, with the chunks that it owns.
pub(super) fn remove_content<R: Rows>(rows: &R, key: RowKey, bytes: u64) -> Result<Vec<RowChange>, R::Error> {
    let mut changes = Vec::new();
    if bytes > MAX_INLINE as u64
        && let Some(Row::Chunked(chunks)) = rows.get(&key)?
        && !chunks.shared
    {
        changes.extend(chunks.removal());
    }
    changes.push(remove(key));
    Ok(changes)
}

#[cfg(test)]
mod tests;
