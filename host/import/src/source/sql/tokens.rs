//! The parts that statements are made of: keywords, names, values and conditions.

use super::lexer::{Lexer, Token};
use super::schema::Schema;
use super::script::SQL_SERVER;
use super::time;
use super::value::{Dialect, Syntax, Value};
use crate::source::error::Error;

/// Maximum number of items in a list of columns or values.
const MAX_LIST_LEN: usize = 4096;

/// A column and the values that it may have. `None` is `NULL`.
pub(super) type Condition = (usize, Vec<Option<String>>);

impl Lexer<'_> {
    pub(super) fn is_word(&self, word: &str) -> bool {
        self.token == Token::Word && self.text.eq_ignore_ascii_case(word.as_bytes())
    }

    pub(super) fn is_any(&self, words: &[&str]) -> bool {
        words.iter().any(|word| self.is_word(word))
    }

    /// Skips the current token if it is this keyword.
    pub(super) fn eat_word(&mut self, word: &str) -> Result<bool, Error> {
        if self.is_word(word) { self.advance().map(|()| true) } else { Ok(false) }
    }

    /// Skips any of these keywords, in any order.
    pub(super) fn skip_words(&mut self, words: &[&str]) -> Result<(), Error> {
        while self.is_any(words) {
            self.advance()?;
        }
        Ok(())
    }

    /// Skips the current token if it is this symbol.
    pub(super) fn eat(&mut self, symbol: u8) -> Result<bool, Error> {
        if self.token == Token::Symbol(symbol) { self.advance().map(|()| true) } else { Ok(false) }
    }

    pub(super) fn expect(&mut self, symbol: u8) -> Result<(), Error> {
        if self.eat(symbol)? { Ok(()) } else { Err(self.unexpected(&format!("`{}`", char::from(symbol)))) }
    }

    /// Returns an error for the current token. It does not quote words, which may be part of a secret.
    pub(super) fn unexpected(&self, expected: &str) -> Error {
        let found = match self.token {
            Token::End => "the end of the file, which may be truncated".into(),
            Token::Word => "a word".into(),
            Token::Text(_) => "a string".into(),
            Token::Symbol(symbol) => format!("`{}`", symbol.escape_ascii()),
        };
        Error::at(self.line, format!("expected {expected}, found {found}"))
    }

    /// Reads a name, in lower case.
    pub(super) fn name(&mut self) -> Result<String, Error> {
        match self.token {
            Token::Text(Syntax::Quoted(b'"', _)) => self.hints.standard = true,
            Token::Word | Token::Text(Syntax::Quoted(b'`', _)) => {}
            Token::Symbol(b'[') => {
                return Err(Error::at(self.line, "names in brackets: ".to_owned() + SQL_SERVER));
            }
            _ => return Err(self.unexpected("a name")),
        }
        let name = String::from_utf8_lossy(&self.text).to_ascii_lowercase();
        self.advance()?;
        Ok(name)
    }

    /// Reads a name and the schema or database before it.
    pub(super) fn qualified_name(&mut self) -> Result<(Option<String>, String), Error> {
        let mut qualifier = None;
        let mut name = self.name()?;
        while self.eat(b'.')? {
            qualifier = Some(std::mem::replace(&mut name, self.name()?));
        }
        Ok((qualifier, name))
    }

    /// Reads items that are separated by commas, and the closing parenthesis.
    pub(super) fn list<T>(&mut self, item: fn(&mut Self) -> Result<T, Error>) -> Result<Vec<T>, Error> {
        let mut items = Vec::with_capacity(20);
        loop {
            items.push(item(self)?);
            if self.eat(b')')? {
                return Ok(items);
            }
            if items.len() == MAX_LIST_LEN || !self.eat(b',')? {
                return Err(self.unexpected("`,` or `)`"));
            }
        }
    }

    /// Skips to the next `,` or `)` outside of parentheses.
    pub(super) fn skip_item(&mut self) -> Result<(), Error> {
        let mut depth = 0_u64;
        loop {
            match self.token {
                Token::Symbol(b',' | b')') if depth == 0 => return Ok(()),
                Token::Symbol(b'(') => depth += 1,
                Token::Symbol(b')') => depth -= 1,
                Token::Symbol(b';') | Token::End => return Err(self.unexpected("`)`")),
                _ => {}
            }
            self.advance()?;
        }
    }

    /// Reads a value. Strings are concatenated; the result of any other operator is an expression.
    pub(super) fn value(&mut self) -> Result<Value, Error> {
        let mut value = self.operand()?;
        while let Token::Symbol(operator @ (b'|' | b'+' | b'-' | b'*' | b'/' | b'.')) = self.token {
            self.advance()?;
            // In MySQL, `||` means OR.
            let is_concatenation = operator == b'|' && self.eat(b'|')? && !self.hints.mysql;
            let mut next = self.operand()?;
            value.syntax = match (value.syntax, next.syntax) {
                // The dialect is chosen at the first backslash, so the later one also suits
                // the earlier string.
                (Syntax::Quoted(b'\'', _), Syntax::Quoted(b'\'', _)) if is_concatenation => next.syntax,
                _ => Syntax::Expression,
            };
            value.raw.append(&mut next.raw);
        }
        Ok(value)
    }

    /// Reads a literal, or a call of a function.
    fn operand(&mut self) -> Result<Value, Error> {
        let line = self.line;
        let verbatim = |raw: &[u8]| Value { syntax: Syntax::Verbatim, raw: raw.to_vec(), line };
        let is_negative = self.eat(b'-')?;
        let value = if self.token == Token::Word && self.text.iter().all(u8::is_ascii_digit) {
            let mut number = verbatim(&self.text);
            if is_negative {
                number.raw.insert(0, b'-');
            }
            self.advance()?;
            number
        } else if is_negative {
            return Err(self.unexpected("a number"));
        } else if self.eat_word("null")? || self.eat_word("default")? {
            Value { line, ..Value::default() }
        } else if self.eat_word("true")? {
            verbatim(b"1")
        } else if self.eat_word("false")? {
            verbatim(b"0")
        } else if self.token == Token::Word {
            self.prefixed_value()?
        } else {
            self.string()?
        };
        // PostgreSQL's casts, such as `::character varying(255)`.
        while self.eat(b':')? {
            self.expect(b':')?;
            self.name()?;
            self.skip_words(&["varying", "with", "without", "time", "zone"])?;
            if self.eat(b'(')? {
                self.list(Self::skip_item)?;
            }
        }
        Ok(value)
    }

    /// Reads a value that starts with a word.
    fn prefixed_value(&mut self) -> Result<Value, Error> {
        let line = self.line;
        let is_prefix =
            self.is_any(&["n", "b", "date", "timestamp", "_binary", "_utf8", "_utf8mb3", "_utf8mb4"]);
        let is_conversion = self.is_any(&["to_date", "to_timestamp", "to_clob"]);
        self.hints.standard |= self.is_word("to_clob");
        self.advance()?;
        let mut value = Value { syntax: Syntax::Expression, raw: Vec::new(), line };
        if is_prefix {
            value = self.string()?;
        } else if self.eat(b'(')? {
            if is_conversion {
                value = self.string()?;
                if !matches!(self.token, Token::Symbol(b',' | b')')) {
                    value.syntax = Syntax::Expression;
                } else if self.eat(b',')?
                    && let Some(time) = time::reorder(&value.raw, &self.text)
                {
                    value.raw = time.into();
                }
            }
            self.list(Self::skip_item)?;
        }
        Ok(value)
    }

    fn string(&mut self) -> Result<Value, Error> {
        let syntax = match self.token {
            Token::Text(Syntax::Quoted(b'`', _)) => Syntax::Expression,
            Token::Text(Syntax::Quoted(b'"', _)) if self.hints.dialect() != Some(Dialect::Mysql) => {
                Syntax::Expression
            }
            Token::Text(syntax) => syntax,
            _ => return Err(self.unexpected("a value")),
        };
        let value = Value { syntax, raw: std::mem::take(&mut self.text), line: self.line };
        self.advance()?;
        Ok(value)
    }

    /// Reads an optional `WHERE` clause of `=`, `IN` and `IS NULL`, joined by `AND`.
    pub(super) fn conditions(&mut self, table: &Schema) -> Result<Vec<Condition>, Error> {
        let unsupported = |line| {
            let supported = "only `=`, `IN` and `IS NULL` on columns other than content, joined by `AND`";
            Error::at(line, format!("unsupported condition on {}: {supported}", table.name))
        };
        let mut conditions = Vec::new();
        let mut depth = 0_u64;
        while self.eat_word(if conditions.is_empty() { "where" } else { "and" })? {
            while self.eat(b'(')? {
                depth += 1;
            }
            let line = self.line;
            let name = self.qualified_name()?.1;
            let column =
                table.position(&name).filter(|_| name != "content").ok_or_else(|| unsupported(line))?;
            let texts = if self.eat_word("is")? {
                if !self.eat_word("null")? {
                    return Err(unsupported(line));
                }
                vec![None]
            } else {
                let values = if self.eat(b'=')? {
                    vec![self.value()?]
                } else if self.eat_word("in")? && self.eat(b'(')? {
                    self.list(Self::value)?
                } else {
                    return Err(unsupported(line));
                };
                // Nothing equals NULL.
                let values = values.iter().filter(|value| value.syntax != Syntax::Null);
                values.map(|value| value.text(&name)).collect::<Result<_, _>>()?
            };
            conditions.push((column, texts));
            while depth > 0 && self.eat(b')')? {
                depth -= 1;
            }
        }
        match self.token {
            Token::Symbol(b';') if depth == 0 => Ok(conditions),
            Token::End => Err(self.unexpected("`;`")),
            _ => Err(unsupported(self.line)),
        }
    }
}
