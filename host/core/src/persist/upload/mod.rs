//! Chunked upload and storage of large content. Each chunk is a separate write.
//!
//! Other writes can be interleaved with the chunks, and each chunk fills one page of the data file.
//! Publishing, replacing or deleting the content then writes only a reference to them, [`ChunksRef`], so that
//! the history needs no second copy.
//!
//! One row owns the chunks: first the content row of the configuration, then the history record that is
//! written when that content is replaced or deleted. The record of a configuration's creation only shares
//! them. It is older than the owner's record, and records are removed oldest first, so no reference outlives
//! its chunks.

use super::{Reply, Row, RowChange, RowKey, Rows, put, remove};
use serde::{Deserialize, Serialize};

/// Maximum size in bytes of content that is stored in one row.
pub const MAX_INLINE: usize = 128 << 10;
/// Size in bytes of the page that a chunk must fit, as a row and as a log entry. Page sizes of the data file
/// are powers of two.
pub const CHUNK_PAGE: usize = 128 << 10;
/// Maximum size in bytes of a chunk as JSON. The rest of its page is for keys, checksums, and up to 4 KiB of
/// small adjacent rows.
const MAX_CHUNK_JSON: usize = CHUNK_PAGE - (5 << 10);

/// A step of an upload. [`ConfigOp::CommitUpload`](crate::config::ConfigOp::CommitUpload) completes it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum UploadOp {
    /// Starts an upload of more than [`MAX_INLINE`] bytes.
    Begin {
        /// Random upload id.
        id: u64,
        /// Number of chunks that follow.
        chunks: u32,
        /// Content size in bytes.
        bytes: u64,
    },
    /// Stores a chunk; [`Reply::IncompleteUpload`] if the upload has ended.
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
    /// Removes a leftover [`Command::Piece`](super::Command::Piece).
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
    /// Number of chunks announced.
    pub chunks: u32,
    /// Number of chunks received.
    pub received: u32,
    /// Content size in bytes.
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
    /// Returns the content, or `None` if a chunk is missing. `get` reads a row.
    ///
    /// # Errors
    /// Fails if `get` fails.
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
    /// Returns the owning reference to its chunks.
    pub(super) const fn reference(self, id: u64) -> ChunksRef {
        ChunksRef { upload: id, count: self.chunks, shared: false }
    }
}

/// Splits `content` into chunks that fit their pages, however much of it JSON escapes.
pub fn split(content: &str) -> Vec<&str> {
    let mut chunks = Vec::new();
    let mut rest = content;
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

/// Computes the reply and the row changes for `op`.
pub(super) fn run<R: Rows>(rows: &R, op: &UploadOp) -> Result<(Reply, Vec<RowChange>), R::Error> {
    Ok(match *op {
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
            let key = RowKey::piece(slot, number);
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

/// Returns the changes that remove an upload with its chunks.
pub(super) fn abort(id: u64, upload: PendingUpload) -> Vec<RowChange> {
    upload.reference(id).removal().chain([remove(RowKey::Upload(id))]).collect()
}

/// Returns the changes that remove the content row `key`, of `bytes` bytes, with the chunks that it owns.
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
