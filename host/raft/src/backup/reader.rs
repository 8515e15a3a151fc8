//! Reads the rows of a backup or of an export, one at a time.

use super::row_format::decode_line;
use super::verify::{LineKind, LineVerifier, MAX_LINE_BYTES, too_long};
use super::{BackupHeader, FILE, FileChunk, ReadError};
use muster_core::persist::RowChange;
use std::io::{BufRead, Read};

/// An item of a backup.
#[derive(Clone, Debug, PartialEq)]
pub enum BackupItem {
    /// A row, as the change that writes it.
    Row(RowChange),
    /// Part of a file that rows refer to.
    File(FileChunk),
}

/// Streams a backup or an export, one line at a time.
#[derive(Debug)]
pub struct BackupReader<R> {
    input: R,
    verifier: LineVerifier,
    buffer: Vec<u8>,
}

impl<R: BufRead> BackupReader<R> {
    /// Reads `input`.
    pub fn new(input: R) -> Self {
        Self { input, verifier: LineVerifier::default(), buffer: Vec::new() }
    }

    /// Returns the header once it has been read. An export has none, and its completeness cannot be verified.
    pub fn header(&self) -> Option<&BackupHeader> {
        self.verifier.header.as_ref()
    }

    /// Returns the fingerprints of the keys that the secrets read so far need.
    pub fn keys(&self) -> &std::collections::BTreeSet<String> {
        &self.verifier.keys
    }

    /// Returns the number of the last line read, starting at 1.
    pub fn line(&self) -> u64 {
        self.verifier.line
    }

    fn read(&mut self) -> Result<Option<BackupItem>, ReadError> {
        loop {
            self.buffer.clear();
            let limit = MAX_LINE_BYTES as u64 + 1;
            let read = self.input.by_ref().take(limit).read_until(b'\n', &mut self.buffer);
            let length = read.map_err(|source| ReadError::Io { line: self.verifier.line, source })?;
            if length == 0 {
                return self.verifier.finish().map(|()| None);
            }
            if length > MAX_LINE_BYTES {
                return Err(too_long(self.verifier.line + 1));
            }
            if self.verifier.feed(&self.buffer)? == LineKind::Content {
                return self.item().map(Some).map_err(|reason| self.verifier.line_error(reason));
            }
        }
    }

    fn item(&self) -> Result<BackupItem, String> {
        match self.buffer.strip_prefix(FILE) {
            Some(rest) => {
                let chunk = serde_json::from_slice(&[b"{", rest].concat());
                chunk.map(BackupItem::File).map_err(|error| error.to_string())
            }
            None => decode_line(&self.buffer).map(BackupItem::Row),
        }
    }
}

/// Items are verified only once the iterator ends without an error. Stop at the first error.
impl<R: BufRead> Iterator for BackupReader<R> {
    type Item = Result<BackupItem, ReadError>;

    fn next(&mut self) -> Option<Self::Item> {
        self.read().transpose()
    }
}
