//! Splits a stream of SQL into tokens, and collects hints at its dialect.

use super::value::{Dialect, Syntax};
use crate::source::error::Error;
use memchr::{memchr_iter, memchr2};
use std::io::{self, Read};

const BUFFER_LEN: usize = 256 << 10;
/// Maximum size of a token or `COPY` row. Nacos's largest content takes 20 MiB in hexadecimal.
const MAX_TOKEN_LEN: usize = 128 << 20;
/// Comments that start a dump, with the comment that ends it.
const FRAMES: [(&str, &str); 3] = [
    ("-- MySQL dump 1", "-- Dump completed"),
    ("-- MariaDB dump 1", "-- Dump completed"),
    ("-- Dumped by pg_dump", "-- PostgreSQL database dump complete"),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Token {
    /// A keyword, an unquoted name or an unsigned integer.
    Word,
    /// A string or a quoted name.
    Text(Syntax),
    Symbol(u8),
    End,
}

/// Syntax seen so far that indicates the dialect.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Hints {
    /// By a `SET` statement.
    pub(super) declared: Option<Dialect>,
    /// Backticks or version comments. Outweighs `standard`, because MySQL can write ANSI quotes.
    pub(super) mysql: bool,
    /// Names in double quotes, `E'…'` or `COPY`.
    pub(super) standard: bool,
}

impl Hints {
    pub(super) fn dialect(self) -> Option<Dialect> {
        self.declared.or(self.mysql.then_some(Dialect::Mysql)).or(self.standard.then_some(Dialect::Standard))
    }
}

pub(super) struct Lexer<'a> {
    input: Box<dyn Read + 'a>,
    buffer: Box<[u8]>,
    /// The unread part of `buffer`.
    start: usize,
    end: usize,
    /// The line of `start`.
    next_line: u64,
    /// The current token, its bytes without quotes, and its first line.
    pub(super) token: Token,
    pub(super) text: Vec<u8>,
    pub(super) line: u64,
    pub(super) hints: Hints,
    /// Unless given, this is chosen from the hints at the first backslash in a string.
    pub(super) dialect: Option<Dialect>,
    /// The comment that must still come if the dump is complete.
    pub(super) missing_trailer: Option<&'static str>,
}

const fn is_word_byte(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'$' | 0x80..)
}

/// Returns the length of `bytes` up to the first unescaped `quote`. It never splits an escape sequence.
fn escaped_len(bytes: &[u8], quote: u8) -> usize {
    let mut length = 0;
    while length + 1 < bytes.len() && bytes[length] != quote {
        length += if bytes[length] == b'\\' { 2 } else { 1 };
    }
    length
}

impl<'a> Lexer<'a> {
    pub(super) fn new(input: Box<dyn Read + 'a>, dialect: Option<Dialect>) -> Self {
        Self {
            input,
            buffer: vec![0; BUFFER_LEN].into(),
            start: 0,
            end: 0,
            next_line: 1,
            token: Token::Symbol(b';'),
            text: Vec::new(),
            line: 1,
            hints: Hints::default(),
            dialect,
            missing_trailer: None,
        }
    }

    /// Returns the byte `offset` bytes ahead. `offset` must be small.
    fn peek(&mut self, offset: usize) -> Result<Option<u8>, Error> {
        while self.start + offset >= self.end {
            self.buffer.copy_within(self.start..self.end, 0);
            self.end -= self.start;
            self.start = 0;
            match self.input.read(&mut self.buffer[self.end..]) {
                Ok(0) => return Ok(None),
                Ok(count) => self.end += count,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => {
                    return Err(Error::at(
                        self.next_line,
                        format!("the file is damaged or truncated: {error}"),
                    ));
                }
            }
        }
        Ok(Some(self.buffer[self.start + offset]))
    }

    /// Moves `count` buffered bytes to `text`.
    fn take(&mut self, count: usize) -> Result<(), Error> {
        let bytes = &self.buffer[self.start..self.start + count];
        self.next_line += memchr_iter(b'\n', bytes).count() as u64;
        self.text.extend_from_slice(bytes);
        self.start += count;
        if self.text.len() > MAX_TOKEN_LEN {
            return Err(Error::at(self.line, "a value or comment that starts here is longer than 128 MiB"));
        }
        Ok(())
    }

    /// Moves bytes to `text` up to `first` or `second`, and returns which is next.
    fn take_until(&mut self, first: u8, second: u8) -> Result<Option<u8>, Error> {
        while self.peek(0)?.is_some() {
            let found = memchr2(first, second, &self.buffer[self.start..self.end]);
            self.take(found.unwrap_or(self.end - self.start))?;
            if found.is_some() {
                return self.peek(0);
            }
        }
        Ok(None)
    }

    /// Moves bytes to `text` up to `terminator`, which is dropped.
    fn take_through(&mut self, terminator: &[u8], what: &str) -> Result<(), Error> {
        let last = terminator.last().copied().unwrap_or_default();
        while !self.text.ends_with(terminator) {
            self.take_until(last, last)?.ok_or_else(|| self.unterminated(what))?;
            self.take(1)?;
        }
        self.text.truncate(self.text.len() - terminator.len());
        Ok(())
    }

    fn unterminated(&self, what: &str) -> Error {
        Error::at(self.line, format!("the {what} that starts here never ends; the file may be truncated"))
    }

    /// Reads the rest of the line into `text`, without its line end. Returns false at the end of the file.
    pub(super) fn read_line(&mut self) -> Result<bool, Error> {
        self.text.clear();
        self.line = self.next_line;
        let has_end = self.take_until(b'\n', b'\n')?.is_some();
        if has_end {
            self.start += 1;
            self.next_line += 1;
        }
        self.text.pop_if(|byte| *byte == b'\r');
        Ok(has_end || !self.text.is_empty())
    }

    /// Reads the next token.
    pub(super) fn advance(&mut self) -> Result<(), Error> {
        self.token = loop {
            self.text.clear();
            let Some(byte) = self.peek(0)? else { break Token::End };
            self.line = self.next_line;
            let second = if matches!(byte, 0xef | b'-' | b'/') { self.peek(1)? } else { None };
            let is_byte_order_mark = byte == 0xef && (second, self.peek(2)?) == (Some(0xbb), Some(0xbf));
            match byte {
                b' ' | b'\t' | b'\r' | b'\x0c' | b'\x1a' => self.start += 1,
                b'\n' => (self.start, self.next_line) = (self.start + 1, self.next_line + 1),
                // Concatenated files have byte order marks in the middle.
                _ if is_byte_order_mark => self.start += 3,
                b'-' if second == Some(b'-') => self.line_comment()?,
                b'#' if self.hints.mysql || !self.hints.standard => self.line_comment()?,
                b'/' if second == Some(b'*') => {
                    self.start += 2;
                    self.take_through(b"*/", "comment")?;
                    self.hints.mysql |= self.text.starts_with(b"!");
                }
                b'\'' => break self.quoted(byte, None)?,
                b'"' => break self.quoted(byte, (!self.hints.mysql).then_some(Dialect::Standard))?,
                b'`' => {
                    self.hints.mysql = true;
                    break self.quoted(byte, Some(Dialect::Standard))?;
                }
                b'$' if !self.hints.mysql => break self.dollar_quoted()?,
                _ if is_word_byte(byte) => break self.word()?,
                _ => {
                    self.start += 1;
                    break Token::Symbol(byte);
                }
            }
        };
        Ok(())
    }

    fn line_comment(&mut self) -> Result<(), Error> {
        self.take_until(b'\n', b'\r')?;
        for (header, trailer) in FRAMES {
            if self.text.starts_with(header.as_bytes()) {
                self.missing_trailer = Some(trailer);
            } else if self.text.starts_with(trailer.as_bytes()) {
                self.missing_trailer = None;
            }
        }
        Ok(())
    }

    fn word(&mut self) -> Result<Token, Error> {
        while self.peek(0)?.is_some_and(is_word_byte) {
            let unread = &self.buffer[self.start..self.end];
            self.take(unread.iter().position(|byte| !is_word_byte(*byte)).unwrap_or(unread.len()))?;
        }
        // Otherwise it would become part of a table's name, and the table would be skipped.
        if !self.text.is_ascii() && String::from_utf8_lossy(&self.text).contains(char::is_whitespace) {
            return Err(Error::at(
                self.line,
                "a no-break or wide space outside of a string; use an ordinary one",
            ));
        }
        let (syntax, dialect) = match (self.peek(0)?, &self.text[..]) {
            (Some(b'\''), b"e" | b"E") => (Syntax::Escaped, Dialect::Mysql),
            (Some(b'\''), b"x" | b"X") => (Syntax::Hex, Dialect::Standard),
            (_, [b'0', b'x', ..]) => {
                self.text.drain(..2);
                return Ok(Token::Text(Syntax::Hex));
            }
            _ => return Ok(Token::Word),
        };
        self.hints.standard |= syntax == Syntax::Escaped;
        self.text.clear();
        self.quoted(b'\'', Some(dialect))?;
        Ok(Token::Text(syntax))
    }

    /// Reads a string in `fixed`, or else in the dump's dialect.
    fn quoted(&mut self, quote: u8, fixed: Option<Dialect>) -> Result<Token, Error> {
        self.start += 1;
        loop {
            if fixed.or(self.dialect) == Some(Dialect::Mysql) {
                self.take(escaped_len(&self.buffer[self.start..self.end], quote))?;
            }
            let byte = self.take_until(quote, b'\\')?.ok_or_else(|| self.unterminated("string"))?;
            let next = self.peek(1)?;
            if byte == b'\\' {
                let guess = self.hints.dialect().unwrap_or(Dialect::Mysql);
                let dialect = fixed.unwrap_or_else(|| *self.dialect.get_or_insert(guess));
                self.take(if dialect == Dialect::Mysql && next.is_some() { 2 } else { 1 })?;
            } else if next == Some(quote) {
                self.take(2)?;
            } else {
                self.start += 1;
                let dialect = fixed.or(self.dialect).unwrap_or(Dialect::Standard);
                return Ok(Token::Text(Syntax::Quoted(quote, dialect)));
            }
        }
    }

    /// Reads PostgreSQL's `$tag$…$tag$`, or a word that starts with `$`.
    fn dollar_quoted(&mut self) -> Result<Token, Error> {
        self.take(1)?;
        while let Some(byte) = self.peek(0)?.filter(|byte| is_word_byte(*byte)) {
            self.take(1)?;
            if byte == b'$' {
                let tag = std::mem::take(&mut self.text);
                self.take_through(&tag, "string")?;
                return Ok(Token::Text(Syntax::Verbatim));
            }
        }
        Ok(Token::Word)
    }
}
