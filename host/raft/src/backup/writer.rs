//! Writes a backup.

use super::{CHECK, CHECK_EVERY, END, FILE, FORMAT, HEAD, Head, HeadLine, Piece, Seal, line_of};
use muster_core::persist::Change;
use serde::Serialize;
use std::io::{self, Write};

/// Writes a backup line by line. It is valid only after [`Writer::finish`].
#[derive(Debug)]
pub struct Writer<W> {
    out: W,
    seal: Seal,
    bytes: u64,
    /// Lines since the last check.
    unchecked: u64,
    line: Vec<u8>,
}

/// Size of a finished backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Written {
    /// Number of rows.
    pub rows: u64,
    /// Total size.
    pub bytes: u64,
}

#[derive(Serialize)]
struct Failed<'a> {
    kind: &'static str,
    why: &'a str,
}

impl<W: Write> Writer<W> {
    /// Writes the header.
    ///
    /// # Errors
    /// Returns the errors of `out`.
    pub fn new(out: W, head: &Head) -> io::Result<Self> {
        let mut new = Self { out, seal: Seal::default(), bytes: 0, unchecked: 0, line: Vec::new() };
        let Head { version, taken, node, group, index } = head.clone();
        let kind = "muster-backup".to_owned();
        serde_json::to_writer(
            &mut new.line,
            &HeadLine { kind, format: FORMAT, version, taken, node, group, index },
        )?;
        debug_assert!(new.line.starts_with(HEAD), "readers detect the header by its prefix");
        new.end_line()?;
        Ok(new)
    }

    /// Writes the row of `change`. Deletions are skipped.
    ///
    /// # Errors
    /// See [`Writer::new`].
    pub fn row(&mut self, change: &Change) -> io::Result<()> {
        let Some(line) = line_of(change)? else { return Ok(()) };
        serde_json::to_writer(&mut self.line, &line)?;
        self.end_line()
    }

    /// Writes a file chunk.
    ///
    /// # Errors
    /// See [`Writer::new`].
    pub fn file(&mut self, piece: &Piece) -> io::Result<()> {
        serde_json::to_writer(&mut self.line, piece)?;
        // the kind in front of its fields
        self.line.splice(..1, FILE.iter().copied());
        self.end_line()
    }

    /// Writes the end marker and flushes.
    ///
    /// # Errors
    /// See [`Writer::new`].
    pub fn finish(mut self) -> io::Result<Written> {
        self.mark(END)?;
        self.out.flush()?;
        Ok(Written { rows: self.seal.rows, bytes: self.bytes })
    }

    /// Aborts the backup, recording the reason.
    ///
    /// # Errors
    /// See [`Writer::new`].
    pub fn fail(mut self, why: &str) -> io::Result<()> {
        serde_json::to_writer(&mut self.out, &Failed { kind: "failed", why })?;
        self.out.write_all(b"\n")?;
        self.out.flush()
    }

    fn end_line(&mut self) -> io::Result<()> {
        self.line.push(b'\n');
        self.out.write_all(&self.line)?;
        self.seal.add(&self.line);
        self.bytes += self.line.len() as u64;
        self.line.clear();
        self.unchecked += 1;
        if self.unchecked == CHECK_EVERY { self.mark(CHECK) } else { Ok(()) }
    }

    fn mark(&mut self, beginning: &[u8]) -> io::Result<()> {
        let mark = self.seal.mark(beginning);
        self.out.write_all(&mark)?;
        self.seal.add(&mark);
        self.bytes += mark.len() as u64;
        self.unchecked = 0;
        Ok(())
    }
}
