//! Syntax errors and their positions.

use std::borrow::Cow;
use std::fmt;

/// A syntax error and its position in the content.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ContentSyntaxError {
    /// The line, counted from 1.
    pub line: usize,
    /// The column in characters, counted from 1.
    pub column: usize,
    /// Description of the error.
    pub message: String,
}

impl ContentSyntaxError {
    pub(crate) fn at_line(line: usize, message: &str) -> Self {
        Self { line, column: 1, message: message.to_owned() }
    }
}

impl fmt::Display for ContentSyntaxError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {}, column {}: {}", self.line, self.column, self.message)
    }
}

/// An error or a warning at a byte offset. The message never quotes the content, which may hold secrets.
#[derive(Debug)]
pub struct OffsetError {
    offset: usize,
    message: Cow<'static, str>,
}

/// The result of a parser.
pub type ParseResult<T = ()> = Result<T, OffsetError>;

/// Fails at a byte offset.
///
/// # Errors
/// Always.
pub fn fail<T>(offset: usize, message: impl Into<Cow<'static, str>>) -> ParseResult<T> {
    Err(OffsetError::new(offset, message))
}

impl OffsetError {
    pub(crate) fn new(offset: usize, message: impl Into<Cow<'static, str>>) -> Self {
        Self { offset, message: message.into() }
    }

    /// Converts the offset in `text` to a line and a column. Lines end with LF, CR LF or CR.
    pub fn locate(self, text: &str) -> ContentSyntaxError {
        let mut line = 1;
        let mut column = 1;
        let mut previous = '\0';
        for (_, c) in text.char_indices().take_while(|(offset, _)| *offset < self.offset) {
            match c {
                '\n' if previous == '\r' => {}
                '\n' | '\r' => (line, column) = (line + 1, 1),
                _ => column += 1,
            }
            previous = c;
        }
        ContentSyntaxError { line, column, message: self.message.into_owned() }
    }
}
