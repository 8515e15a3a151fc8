//! Reads the rows of a backup or of an export, one at a time.

use super::row_format::row_of;
use super::verify::{Check, Is, LONGEST, too_long};
use super::{FILE, Head, Piece, ReadError};
use muster_core::persist::Change;
use std::io::{BufRead, Read};

/// An item of a backup.
#[derive(Clone, Debug, PartialEq)]
pub enum Item {
    /// A row, as the change that writes it.
    Row(Change),
    /// Part of a file that rows refer to.
    File(Piece),
}

/// Streams a backup or an export, one line at a time.
#[derive(Debug)]
pub struct Reader<R> {
    input: R,
    check: Check,
    text: Vec<u8>,
}

impl<R: BufRead> Reader<R> {
    /// Reads `input`.
    pub fn new(input: R) -> Self {
        Self { input, check: Check::default(), text: Vec::new() }
    }

    /// Returns the header once it has been read. An export has none, and its completeness cannot be verified.
    pub fn head(&self) -> Option<&Head> {
        self.check.head.as_ref()
    }

    /// The line that was read last, counted from 1.
    pub fn line(&self) -> u64 {
        self.check.line
    }

    fn read(&mut self) -> Result<Option<Item>, ReadError> {
        loop {
            self.text.clear();
            let most = LONGEST as u64 + 1;
            let read = self.input.by_ref().take(most).read_until(b'\n', &mut self.text);
            let length = read.map_err(|source| ReadError::Io { line: self.check.line, source })?;
            if length == 0 {
                return self.check.end().map(|()| None);
            }
            if length > LONGEST {
                return Err(too_long(self.check.line + 1));
            }
            if self.check.take(&self.text)? == Is::Content {
                return self.item().map(Some).map_err(|why| self.check.wrong(why));
            }
        }
    }

    fn item(&self) -> Result<Item, String> {
        match self.text.strip_prefix(FILE) {
            Some(rest) => {
                let piece = serde_json::from_slice(&[b"{", rest].concat());
                piece.map(Item::File).map_err(|error| error.to_string())
            }
            None => row_of(&self.text).map(Item::Row),
        }
    }
}

/// Items are verified only once the iterator ends without an error. Stop at the first error.
impl<R: BufRead> Iterator for Reader<R> {
    type Item = Result<Item, ReadError>;

    fn next(&mut self) -> Option<Self::Item> {
        self.read().transpose()
    }
}
