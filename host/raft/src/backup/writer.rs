//! Writes a backup.

use super::{
    BackupHeader, CHECK, CHECKPOINT_INTERVAL, END, FILE, FORMAT, FileChunk, HeaderLine, RunningDigest,
    encode_line,
};
use muster_core::persist::RowChange;
use serde::Serialize;
use std::io::{self, Write};

/// Writes a backup line by line. It is valid only after [`BackupWriter::finish`].
#[derive(Debug)]
pub struct BackupWriter<W> {
    out: W,
    digest: RunningDigest,
    bytes: u64,
    lines_since_checkpoint: u64,
    line: Vec<u8>,
}

/// Size of a finished backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BackupStats {
    /// Number of rows.
    pub rows: u64,
    /// Total size.
    pub bytes: u64,
}

#[derive(Serialize)]
struct Failed<'a> {
    kind: &'static str,
    #[serde(rename = "why")]
    reason: &'a str,
}

impl<W: Write> BackupWriter<W> {
    /// Writes the header.
    ///
    /// # Errors
    /// Returns the errors of `out`.
    pub fn new(out: W, header: &BackupHeader) -> io::Result<Self> {
        let mut writer = Self {
            out,
            digest: RunningDigest::default(),
            bytes: 0,
            lines_since_checkpoint: 0,
            line: Vec::new(),
        };
        let BackupHeader { version, created_at, node, group, index } = header.clone();
        let kind = "muster-backup".to_owned();
        serde_json::to_writer(
            &mut writer.line,
            &HeaderLine { kind, format: FORMAT, version, created_at, node, group, index },
        )?;
        writer.end_line()?;
        Ok(writer)
    }

    /// Writes the row of `change`. Deletions are skipped.
    ///
    /// # Errors
    /// See [`BackupWriter::new`].
    pub fn row(&mut self, change: &RowChange) -> io::Result<()> {
        let Some(line) = encode_line(change)? else { return Ok(()) };
        serde_json::to_writer(&mut self.line, &line)?;
        self.end_line()
    }

    /// Writes a file chunk.
    ///
    /// # Errors
    /// See [`BackupWriter::new`].
    pub fn file(&mut self, chunk: &FileChunk) -> io::Result<()> {
        serde_json::to_writer(&mut self.line, chunk)?;
        // Replace the opening brace with the prefix that holds the kind.
        self.line.splice(..1, FILE.iter().copied());
        self.end_line()
    }

    /// Writes the end marker and flushes.
    ///
    /// # Errors
    /// See [`BackupWriter::new`].
    pub fn finish(mut self) -> io::Result<BackupStats> {
        self.write_checkpoint(END)?;
        self.out.flush()?;
        Ok(BackupStats { rows: self.digest.rows, bytes: self.bytes })
    }

    /// Aborts the backup, recording the reason.
    ///
    /// # Errors
    /// See [`BackupWriter::new`].
    pub fn fail(mut self, reason: &str) -> io::Result<()> {
        serde_json::to_writer(&mut self.out, &Failed { kind: "failed", reason })?;
        self.out.write_all(b"\n")?;
        self.out.flush()
    }

    fn end_line(&mut self) -> io::Result<()> {
        self.line.push(b'\n');
        self.out.write_all(&self.line)?;
        self.digest.add(&self.line);
        self.bytes += self.line.len() as u64;
        self.line.clear();
        self.lines_since_checkpoint += 1;
        if self.lines_since_checkpoint == CHECKPOINT_INTERVAL { self.write_checkpoint(CHECK) } else { Ok(()) }
    }

    fn write_checkpoint(&mut self, prefix: &[u8]) -> io::Result<()> {
        let checkpoint = self.digest.checkpoint_line(prefix);
        self.out.write_all(&checkpoint)?;
        self.digest.add(&checkpoint);
        self.bytes += checkpoint.len() as u64;
        self.lines_since_checkpoint = 0;
        Ok(())
    }
}
