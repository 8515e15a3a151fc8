//! Verifies the integrity of a backup line by line, without decoding rows.

use super::{BackupHeader, CHECK, END, FAILED, FILE, FORMAT, HEADER, HeaderLine, RunningDigest};
use serde::Deserialize;
use std::collections::BTreeSet;
use std::io;

/// Maximum line length. A row is about as large as the request that wrote it.
pub(super) const MAX_LINE_BYTES: usize = 64 << 20;

/// Precedes the fingerprint of a secret's key.
/// No string in a row contains it, since its quotes are not escaped.
const SEAL_KEY: &[u8] = br#""seal":{"key":""#;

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
    #[error("line {line}: {reason}")]
    Line {
        /// Line number.
        line: u64,
        /// The cause.
        reason: String,
    },
    /// A checksum does not match.
    #[error("is damaged: checksum mismatch in lines {from} to {to}")]
    Corrupt {
        /// The first line that may be damaged.
        from: u64,
        /// The last line that may be damaged.
        to: u64,
    },
    /// The end is missing.
    #[error("is not complete: it ends with line {line}, and its end mark is missing")]
    Truncated {
        /// Last line read.
        line: u64,
    },
    /// The node aborted the backup.
    #[error("is not complete: the node failed after line {line}: {reason}")]
    Failed {
        /// Last line before the failure.
        line: u64,
        /// The node's error.
        reason: String,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LineKind {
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
pub(super) struct LineVerifier {
    digest: RunningDigest,
    state: State,
    /// Last line read.
    pub(super) line: u64,
    /// Last line covered by a checksum.
    verified: u64,
    pub(super) header: Option<BackupHeader>,
    /// Fingerprints of the keys that the secrets need.
    pub(super) keys: BTreeSet<String>,
    /// Names of the files.
    files: BTreeSet<String>,
}

impl LineVerifier {
    /// Verifies the next line, including its line feed.
    pub(super) fn feed(&mut self, line: &[u8]) -> Result<LineKind, ReadError> {
        if self.state == State::Begin {
            self.state = if line.starts_with(HEADER) { State::Backup } else { State::Export };
            if line.starts_with(&[0x1f, 0x8b]) {
                return Err(ReadError::Compressed);
            }
        }
        if self.state != State::Export && !line.ends_with(b"\n") {
            return Err(ReadError::Truncated { line: self.line });
        }
        self.line += 1;
        for at in memchr::memmem::find_iter(line, SEAL_KEY) {
            let digits = line[at + SEAL_KEY.len()..].iter().take_while(|byte| byte.is_ascii_hexdigit());
            self.keys.insert(digits.map(|byte| char::from(*byte)).collect());
        }
        match self.state {
            State::Export => return Ok(LineKind::Content),
            State::End => return Err(self.line_error("unexpected data follows the end mark")),
            State::Backup | State::Begin => {}
        }
        let kind = if line.starts_with(HEADER) {
            self.read_header(line)?;
            LineKind::Frame
        } else if line.starts_with(FAILED) {
            return Err(self.failed(line));
        } else if let Some(prefix) = [CHECK, END].into_iter().find(|candidate| line.starts_with(candidate)) {
            if *line != *self.digest.checkpoint_line(prefix) {
                return Err(ReadError::Corrupt { from: self.verified + 1, to: self.line });
            }
            self.verified = self.line;
            if prefix == END {
                self.state = State::End;
            }
            LineKind::Frame
        } else {
            if let Some(rest) = line.strip_prefix(FILE).and_then(|rest| rest.strip_prefix(br#""name":""#)) {
                let name = rest.iter().take_while(|byte| **byte != b'"');
                self.files.insert(name.map(|byte| char::from(*byte)).collect());
            }
            LineKind::Content
        };
        self.digest.add(line);
        Ok(kind)
    }

    /// Checks that the input may end here.
    pub(super) fn finish(&self) -> Result<(), ReadError> {
        match self.state {
            State::Begin => Err(ReadError::Empty),
            State::Backup => Err(ReadError::Truncated { line: self.line }),
            State::Export | State::End => Ok(()),
        }
    }

    pub(super) fn line_error(&self, reason: impl ToString) -> ReadError {
        ReadError::Line { line: self.line, reason: reason.to_string() }
    }

    fn read_header(&mut self, line: &[u8]) -> Result<(), ReadError> {
        /// Fields present in every format.
        #[derive(Deserialize)]
        struct CommonHeader {
            format: u32,
            version: String,
        }
        if self.header.is_some() {
            return Err(self.line_error("unexpected second backup header"));
        }
        let CommonHeader { format, version } =
            serde_json::from_slice(line).map_err(|error| self.line_error(error))?;
        if format > FORMAT {
            return Err(ReadError::Newer { found: format, version });
        }
        let HeaderLine { version, created_at, node, group, index, .. } =
            serde_json::from_slice(line).map_err(|error| self.line_error(error))?;
        self.header = Some(BackupHeader { version, created_at, node, group, index });
        Ok(())
    }

    fn failed(&self, line: &[u8]) -> ReadError {
        #[derive(Deserialize)]
        struct Failed {
            #[serde(rename = "why")]
            reason: String,
        }
        match serde_json::from_slice(line) {
            Ok(Failed { reason }) => ReadError::Failed { line: self.line - 1, reason },
            Err(error) => self.line_error(error),
        }
    }
}

/// Verifies a backup that arrives in chunks of any size.
#[derive(Debug, Default)]
pub struct BackupVerifier {
    verifier: LineVerifier,
    bytes: u64,
    /// An incomplete line.
    partial: Vec<u8>,
}

/// Summary of a complete and intact backup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VerifiedBackup {
    /// Its header.
    pub header: BackupHeader,
    /// Number of rows.
    pub rows: u64,
    /// Total size.
    pub bytes: u64,
    /// Fingerprints of the keys that its secrets need.
    pub keys: BTreeSet<String>,
    /// Names of its files.
    pub files: BTreeSet<String>,
}

impl BackupVerifier {
    /// Verifies the next chunk.
    ///
    /// # Errors
    /// Returns [`ReadError`] if the backup is invalid.
    pub fn feed(&mut self, batch: &[u8]) -> Result<(), ReadError> {
        self.bytes += batch.len() as u64;
        for part in batch.split_inclusive(|byte| *byte == b'\n') {
            if self.partial.is_empty() && part.ends_with(b"\n") {
                self.verifier.feed(part)?;
                continue;
            }
            self.partial.extend_from_slice(part);
            if part.ends_with(b"\n") {
                self.verifier.feed(&self.partial)?;
                self.partial.clear();
            } else if self.partial.len() > MAX_LINE_BYTES {
                return Err(too_long(self.verifier.line + 1));
            }
        }
        Ok(())
    }

    /// Checks that the backup is complete.
    ///
    /// # Errors
    /// Returns [`ReadError`] if it is not, or if it is an export, which has no checksums.
    pub fn finish(self) -> Result<VerifiedBackup, ReadError> {
        let Self { mut verifier, bytes, partial } = self;
        if !partial.is_empty() {
            verifier.feed(&partial)?;
        }
        verifier.finish()?;
        let rows = verifier.digest.rows;
        let header = verifier
            .header
            .ok_or_else(|| ReadError::Line { line: 1, reason: "missing backup header".into() })?;
        Ok(VerifiedBackup { header, rows, bytes, keys: verifier.keys, files: verifier.files })
    }
}

pub(super) fn too_long(line: u64) -> ReadError {
    ReadError::Line { line, reason: format!("is longer than {} MiB", MAX_LINE_BYTES >> 20) }
}
