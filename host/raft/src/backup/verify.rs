//! Verifies the integrity of a backup line by line, without decoding rows.

use super::{CHECK, END, FAILED, FORMAT, HEAD, Head, HeadLine, Seal};
use serde::Deserialize;
use std::io;

/// A row is about as large as the request that wrote it.
pub(super) const LONGEST: usize = 64 << 20;

/// Error reading a backup. Line numbers start at 1.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// Reading failed.
    #[error("cannot be read beyond line {line}: {source}")]
    Io {
        /// Last line read.
        line: u64,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// The input is empty.
    #[error("is empty")]
    Empty,
    /// The input is gzip-compressed.
    #[error("is compressed: unpack it first, such as with `gunzip -c FILE | muster restore - …`")]
    Compressed,
    /// A newer release wrote it.
    #[error(
        "has format {found}, but this release supports up to {FORMAT}: use release {version}, which wrote it"
    )]
    Newer {
        /// Format of the backup.
        found: u32,
        /// The release that wrote it.
        version: String,
    },
    /// A line is invalid.
    #[error("line {line}: {why}")]
    Line {
        /// Line number.
        line: u64,
        /// The cause.
        why: String,
    },
    /// A checksum does not match.
    #[error("is damaged: checksum mismatch in lines {from} to {to}")]
    Changed {
        /// The first line that may be damaged.
        from: u64,
        /// The last line that may be damaged.
        to: u64,
    },
    /// The end is missing.
    #[error("is not complete: it ends with line {line}, and its end mark is missing")]
    Cut {
        /// Last line read.
        line: u64,
    },
    /// The node aborted the backup.
    #[error("is not complete: the node failed after line {line}: {why}")]
    Failed {
        /// Last line before the failure.
        line: u64,
        /// The node's error.
        why: String,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Is {
    /// A row or a part of a file.
    Content,
    /// Header, checkpoint or end marker.
    Frame,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum State {
    #[default]
    Begin,
    Backup,
    /// Within an export: rows without a frame.
    Export,
    End,
}

#[derive(Debug, Default)]
pub(super) struct Check {
    seal: Seal,
    state: State,
    /// Last line read.
    pub(super) line: u64,
    /// Last line covered by a checksum.
    proved: u64,
    pub(super) head: Option<Head>,
}

impl Check {
    /// Verifies the next line, including its line feed.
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
            State::End => return Err(self.wrong("unexpected data follows the end mark")),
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

    /// Checks that the input may end here.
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
        /// Fields present in every format.
        #[derive(Deserialize)]
        struct Any {
            format: u32,
            version: String,
        }
        if self.head.is_some() {
            return Err(self.wrong("unexpected second backup header"));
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

/// Verifies a backup that arrives in chunks of any size.
#[derive(Debug, Default)]
pub struct Follower {
    check: Check,
    bytes: u64,
    /// An incomplete line.
    partial: Vec<u8>,
}

/// Summary of a complete and intact backup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Proof {
    /// Its header.
    pub head: Head,
    /// Number of rows.
    pub rows: u64,
    /// Total size.
    pub bytes: u64,
}

impl Follower {
    /// Verifies the next chunk.
    ///
    /// # Errors
    /// Returns [`ReadError`] if the backup is invalid.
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

    /// Checks that the backup is complete.
    ///
    /// # Errors
    /// Returns [`ReadError`] if it is not, or if it is an export, which has no checksums.
    pub fn end(self) -> Result<Proof, ReadError> {
        let Self { mut check, bytes, partial } = self;
        if !partial.is_empty() {
            check.take(&partial)?;
        }
        check.end()?;
        let rows = check.seal.rows;
        let head = check
            .head
            .ok_or_else(|| ReadError::Line { line: 1, why: "missing backup header".into() })?;
        Ok(Proof { head, rows, bytes })
    }
}

pub(super) fn too_long(line: u64) -> ReadError {
    ReadError::Line { line, why: format!("is longer than {} MiB", LONGEST >> 20) }
}
