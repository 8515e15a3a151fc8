//! The lexical part of YAML: white space, comments and scalars.

use crate::error::{ParseResult, fail};

/// A position in the content.
#[derive(Clone, Copy)]
pub(super) struct Mark {
    pub(super) offset: usize,
    pub(super) line: usize,
    /// Starts at 1, so that 0 is the indentation of the document itself.
    pub(super) column: usize,
}

/// The parts of a scalar that starts with `|` or `>`.
#[derive(Clone, Copy)]
pub(super) struct BlockScalar<'a> {
    /// The indicators, such as `|-`.
    pub(super) header: &'a str,
    pub(super) indentation: usize,
    pub(super) body: &'a str,
}

pub(super) struct Scanner<'a> {
    text: &'a str,
    pub(super) mark: Mark,
}

pub(super) fn is_break(c: char) -> bool {
    matches!(c, '\n' | '\r' | '\u{85}' | '\u{2028}' | '\u{2029}')
}

pub(super) fn is_blank(c: char) -> bool {
    c == ' ' || c == '\t' || is_break(c)
}

impl<'a> Scanner<'a> {
    pub(super) fn new(text: &'a str) -> Self {
        Self { text, mark: Mark { offset: 0, line: 1, column: 1 } }
    }

    pub(super) fn rest(&self) -> &'a str {
        &self.text[self.mark.offset..]
    }

    pub(super) fn peek(&self) -> Option<char> {
        self.rest().chars().next()
    }

    pub(super) fn advance(&mut self) -> Option<char> {
        let c = self.peek()?;
        self.mark.offset += c.len_utf8();
        if is_break(c) {
            self.mark.line += 1;
            self.mark.column = 1;
        } else if c != '\u{feff}' {
            self.mark.column += 1;
        }
        Some(c)
    }

    pub(super) fn eat(&mut self, c: char) -> bool {
        self.peek() == Some(c) && self.advance().is_some()
    }

    pub(super) fn take_while(&mut self, predicate: impl Fn(char) -> bool) -> &'a str {
        let start = self.mark.offset;
        while self.peek().is_some_and(&predicate) {
            self.advance();
        }
        &self.text[start..self.mark.offset]
    }

    /// Returns whether `indicator` is next, followed by white space or the end.
    pub(super) fn is_at(&self, indicator: &str) -> bool {
        self.rest().strip_prefix(indicator).is_some_and(|rest| rest.chars().next().is_none_or(is_blank))
    }

    /// Returns whether the document marker `---` or `...` is next.
    pub(super) fn is_at_marker(&self, marker: &str) -> bool {
        self.mark.column == 1 && self.is_at(marker)
    }

    fn is_at_any_marker(&self) -> bool {
        self.is_at_marker("---") || self.is_at_marker("...")
    }

    pub(super) fn is_at_directive(&self) -> bool {
        self.mark.column == 1 && self.peek() == Some('%')
    }

    pub(super) fn is_at_document_end(&self) -> bool {
        self.peek().is_none() || self.is_at_any_marker() || self.is_at_directive()
    }

    /// Skips spaces, comments and line breaks. SnakeYAML does not skip tabs here, unlike the standard.
    pub(super) fn skip_to_token(&mut self) -> ParseResult {
        loop {
            self.take_while(|c| c == ' ' || is_break(c));
            match self.peek() {
                Some('#') => drop(self.take_while(|c| !is_break(c))),
                Some('\t') => return fail(self.mark.offset, "Spring does not accept a tab here; use spaces"),
                _ => return Ok(()),
            }
        }
    }

    /// Scans a scalar without quotes, which continues on lines that are indented more than `indent`.
    /// Returns it without the white space that it has skipped after it.
    pub(super) fn plain_scalar(&mut self, indent: usize, is_in_flow: bool) -> &'a str {
        let start = self.mark.offset;
        let mut end = self.mark.offset;
        loop {
            let word = self.mark.offset;
            while !self.ends_word(is_in_flow) {
                self.advance();
            }
            if self.mark.offset == word {
                break;
            }
            end = self.mark.offset;
            self.take_while(|c| c == ' ' || c == '\t');
            self.take_while(|c| c == ' ' || is_break(c));
            let is_outdented = !is_in_flow && self.mark.column <= indent;
            if is_outdented || self.peek() == Some('#') || self.is_at_any_marker() {
                break;
            }
        }
        &self.text[start..end]
    }

    fn ends_word(&self, is_in_flow: bool) -> bool {
        let is_flow_indicator = |c| is_in_flow && matches!(c, ',' | '[' | ']' | '{' | '}');
        let mut next = self.rest().chars();
        match next.next() {
            None => true,
            Some(':') => next.next().is_none_or(|c| is_blank(c) || is_flow_indicator(c)),
            Some('?') => is_in_flow,
            Some(c) => is_blank(c) || is_flow_indicator(c),
        }
    }

    /// Scans a scalar in single or double quotes, and returns it with them. Its lines need no indentation.
    pub(super) fn quoted_scalar(&mut self) -> ParseResult<&'a str> {
        let start = self.mark.offset;
        let quote = self.advance();
        while !self.is_at_any_marker() {
            let offset = self.mark.offset;
            match self.advance() {
                None => break,
                Some('\\') if quote == Some('"') => self.escape(offset)?,
                c if c == quote => {
                    let is_doubled = quote == Some('\'') && self.eat('\'');
                    if !is_doubled {
                        return Ok(&self.text[start..self.mark.offset]);
                    }
                }
                Some(_) => {}
            }
        }
        fail(start, "the quote is not closed")
    }

    /// Scans what follows the backslash at `start`. SnakeYAML accepts surrogates, and does not know `\/`.
    fn escape(&mut self, start: usize) -> ParseResult {
        let digits = match self.advance() {
            Some('x') => 2,
            Some('u') => 4,
            Some('U') => 8,
            Some(c) if is_break(c) || "0abtnvfre \"\\N_LP".contains(c) => return Ok(()),
            _ => return fail(start, "unknown escape; write \\\\ for a backslash, or use single quotes"),
        };
        let hex = self.rest().get(..digits).filter(|hex| !hex.starts_with('+'));
        match hex.and_then(|hex| u32::from_str_radix(hex, 16).ok()) {
            Some(code) if code <= u32::from(char::MAX) => Ok(()),
            _ => fail(start, "incomplete escape; write \\\\ for a backslash, or use single quotes"),
        }
    }

    /// Scans a scalar that starts with `|` or `>`, in a collection at `indent`.
    pub(super) fn block_scalar(&mut self, indent: usize) -> ParseResult<BlockScalar<'a>> {
        let min_column = indent.max(1) + 1;
        let header = self.rest().split(is_blank).next().unwrap_or_default();
        let increment = self.block_scalar_header()?;
        let start = self.mark.offset;
        let column = match increment {
            Some(increment) => min_column + increment - 1,
            None => self.detect_indentation().max(min_column),
        };
        loop {
            while self.mark.column < column && self.eat(' ') {}
            match self.peek() {
                Some(c) if self.mark.column == column || is_break(c) => self.skip_line(),
                _ => break,
            }
        }
        Ok(BlockScalar { header, indentation: column - 1, body: &self.text[start..self.mark.offset] })
    }

    /// Returns the indentation indicator, if there is one.
    fn block_scalar_header(&mut self) -> ParseResult<Option<usize>> {
        let start = self.mark.offset;
        self.advance();
        let indicators = self.take_while(|c| c != ' ' && !is_break(c));
        let digit =
            indicators.strip_prefix(['+', '-']).or(indicators.strip_suffix(['+', '-'])).unwrap_or(indicators);
        self.take_while(|c| c == ' ');
        let ends_line = self.peek().is_none_or(|c| c == '#' || is_break(c));
        self.skip_line();
        match digit.as_bytes() {
            [] if ends_line => Ok(None),
            [digit @ b'1'..=b'9'] if ends_line => Ok(Some(usize::from(digit - b'0'))),
            _ => fail(
                start,
                "the text after '|' or '>' starts on the next line; quote a value that starts with them",
            ),
        }
    }

    /// Skips empty lines and the indentation of the next one, and returns the greatest column reached.
    fn detect_indentation(&mut self) -> usize {
        let mut column = 1;
        while self.peek().is_some_and(|c| c == ' ' || is_break(c)) {
            self.advance();
            column = column.max(self.mark.column);
        }
        column
    }

    fn skip_line(&mut self) {
        self.take_while(|c| !is_break(c));
        if self.advance() == Some('\r') {
            self.eat('\n');
        }
    }
}
