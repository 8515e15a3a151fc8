//! Whether a backup is as it was written: followed line by line, without looking into its rows.

use super::{CHECK, END, FAILED, FORMAT, HEAD, Head, HeadLine, Seal};
use serde::Deserialize;
use std::io;

/// Bytes of the longest line. A row is what one request brought, or a little more.
pub(super) const LONGEST: usize = 64 << 20;

/// Why a backup cannot be read. Lines are counted from 1.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// The file or the connection failed.
    #[error("cannot be read beyond line {line}: {source}")]
    Io {
        /// the last one that was read
        line: u64,
        /// why
        #[source]
        source: io::Error,
    },
    /// There is nothing in it.
    #[error("is empty")]
    Empty,
    /// It is packed.
    #[error("is compressed: unpack it first, such as with `gunzip -c FILE | muster restore - …`")]
    Compressed,
    /// A newer release wrote it.
    #[error(
        "has format {found}, and this release reads up to {FORMAT}: use the release that wrote it, {version}"
    )]
    Newer {
        /// its format
        found: u32,
        /// the release that wrote it
        version: String,
    },
    /// A line cannot be used.
    #[error("line {line}: {why}")]
    Line {
        /// which one
        line: u64,
        /// what is wrong with it
        why: String,
    },
    /// Something is not as it was written.
    #[error("is damaged: something in lines {from} to {to} is missing or is not as it was written")]
    Changed {
        /// the first line that may be damaged
        from: u64,
        /// the last one
        to: u64,
    },
    /// The end is missing.
    #[error("is not complete: it ends with line {line}, and its end mark is missing")]
    Cut {
        /// the last one
        line: u64,
    },
    /// The node that wrote it said that it could not go on.
    #[error("is not complete: after line {line} the node could not go on: {why}")]
    Failed {
        /// the last one before
        line: u64,
        /// what it said
        why: String,
    },
}

/// What a line is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Is {
    /// a row or a part of a file
    Content,
    /// the first line, a check or the end
    Frame,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum State {
    /// nothing was read
    #[default]
    Begin,
    /// within a backup
    Backup,
    /// within an export: rows without a frame
    Export,
    /// behind the end mark
    End,
}

/// Follows a text line by line.
#[derive(Debug, Default)]
pub(super) struct Check {
    seal: Seal,
    state: State,
    /// the line that was read last
    pub(super) line: u64,
    /// the last line that is proved
    proved: u64,
    pub(super) head: Option<Head>,
}

impl Check {
    /// Takes the next line, with its line feed.
    pub(super) fn take(&mut self, line: &[u8]) -> Result<Is, ReadError> {
        if self.state == State::Begin {
            self.state = if line.starts_with(HEAD) { State::Backup } else { State::Export };
            if line.starts_with(&[0x1f, 0x8b]) {
                return Err(ReadError::Compressed);
            }
        }
        if self.state != State::Export && !line.ends_with(b"\n") {
            return Err(ReadError::Cut { line: self.line });
        }
        self.line += 1;
        match self.state {
            State::Export => return Ok(Is::Content),
            State::End => return Err(self.wrong("something follows the end mark")),
            State::Backup | State::Begin => {}
        }
        let is = if line.starts_with(HEAD) {
            self.begins(line)?;
            Is::Frame
        } else if line.starts_with(FAILED) {
            return Err(self.failed(line));
        } else if let Some(beginning) = [CHECK, END].into_iter().find(|mark| line.starts_with(mark)) {
            if *line != *self.seal.mark(beginning) {
                return Err(ReadError::Changed { from: self.proved + 1, to: self.line });
            }
            self.proved = self.line;
            if beginning == END {
                self.state = State::End;
            }
            Is::Frame
        } else {
            Is::Content
        };
        self.seal.add(line);
        Ok(is)
    }

    /// Nothing follows.
    pub(super) fn end(&self) -> Result<(), ReadError> {
        match self.state {
            State::Begin => Err(ReadError::Empty),
            State::Backup => Err(ReadError::Cut { line: self.line }),
            State::Export | State::End => Ok(()),
        }
    }

    pub(super) fn wrong(&self, why: impl ToString) -> ReadError {
        ReadError::Line { line: self.line, why: why.to_string() }
    }

    fn begins(&mut self, line: &[u8]) -> Result<(), ReadError> {
        /// What every format has.
        #[derive(Deserialize)]
        struct Any {
            format: u32,
            version: String,
        }
        if self.head.is_some() {
            return Err(self.wrong("another backup begins here"));
        }
        let Any { format, version } = serde_json::from_slice(line).map_err(|error| self.wrong(error))?;
        if format > FORMAT {
            return Err(ReadError::Newer { found: format, version });
        }
        let HeadLine { version, taken, node, group, index, .. } =
            serde_json::from_slice(line).map_err(|error| self.wrong(error))?;
        self.head = Some(Head { version, taken, node, group, index });
        Ok(())
    }

    fn failed(&self, line: &[u8]) -> ReadError {
        #[derive(Deserialize)]
        struct Failed {
            why: String,
        }
        match serde_json::from_slice(line) {
            Ok(Failed { why }) => ReadError::Failed { line: self.line - 1, why },
            Err(error) => self.wrong(error),
        }
    }
}

/// Follows a backup that arrives in portions of any size, and says in the end whether it is complete.
#[derive(Debug, Default)]
pub struct Follower {
    check: Check,
    bytes: u64,
    /// the beginning of a line
    partial: Vec<u8>,
}

/// A backup that is complete and as it was written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Proof {
    /// what it says of itself
    pub head: Head,
    /// how many rows there are
    pub rows: u64,
    /// how large it is
    pub bytes: u64,
}

impl Follower {
    /// Takes the next portion.
    ///
    /// # Errors
    /// [`ReadError`].
    pub fn take(&mut self, portion: &[u8]) -> Result<(), ReadError> {
        self.bytes += portion.len() as u64;
        for part in portion.split_inclusive(|byte| *byte == b'\n') {
            if self.partial.is_empty() && part.ends_with(b"\n") {
                self.check.take(part)?;
                continue;
            }
            self.partial.extend_from_slice(part);
            if part.ends_with(b"\n") {
                self.check.take(&self.partial)?;
                self.partial.clear();
            } else if self.partial.len() > LONGEST {
                return Err(too_long(self.check.line + 1));
            }
        }
        Ok(())
    }

    /// Nothing follows.
    ///
    /// # Errors
    /// [`ReadError`]; also for an export, which proves nothing.
    pub fn end(self) -> Result<Proof, ReadError> {
        let Self { mut check, bytes, partial } = self;
        if !partial.is_empty() {
            check.take(&partial)?;
        }
        check.end()?;
        let rows = check.seal.rows;
        let head = check
            .head
            .ok_or_else(|| ReadError::Line { line: 1, why: "is no beginning of a backup".into() })?;
        Ok(Proof { head, rows, bytes })
    }
}

pub(super) fn too_long(line: u64) -> ReadError {
    ReadError::Line { line, why: format!("is longer than {} MiB", LONGEST >> 20) }
}
