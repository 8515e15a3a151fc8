//! Values as they are written in a dump, and their decoding.

use crate::source::error::Error;
use memchr::{memchr, memchr2};
use std::fmt;
use std::str::FromStr;

/// SQL dialect, which decides whether a backslash is an escape.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dialect {
    /// It starts an escape sequence, as in MySQL and MariaDB.
    Mysql,
    /// It is an ordinary character, as in PostgreSQL, Dameng and Oracle.
    Standard,
}

impl Dialect {
    pub(super) const fn other(self) -> Self {
        match self {
            Self::Mysql => Self::Standard,
            Self::Standard => Self::Mysql,
        }
    }
}

impl fmt::Display for Dialect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Mysql => "mysql",
            Self::Standard => "standard",
        })
    }
}

impl FromStr for Dialect {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        match text.to_ascii_lowercase().as_str() {
            "mysql" | "mariadb" => Ok(Self::Mysql),
            "standard" | "postgresql" | "postgres" => Ok(Self::Standard),
            _ => Err(Error::Options("the dialect must be `mysql` or `standard`".into())),
        }
    }
}

/// Syntax of a literal.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Syntax {
    /// `NULL`, or a column that the statement omits.
    #[default]
    Null,
    /// An expression that is not evaluated.
    Expression,
    /// A number or a dollar-quoted string.
    Verbatim,
    /// Hexadecimal digits.
    Hex,
    /// A string within this quote character.
    Quoted(u8, Dialect),
    /// PostgreSQL's `E'…'`.
    Escaped,
    /// A field of `COPY`.
    Copy,
}

/// Conversion of unescaped line ends in a literal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LineEnds {
    Unchanged,
    Lf,
    CrLf,
}

/// A value that has not been decoded yet.
#[derive(Clone, Debug, Default)]
pub(super) struct Value {
    pub(super) syntax: Syntax,
    /// The bytes between the quotes.
    pub(super) raw: Vec<u8>,
    pub(super) line: u64,
}

impl Value {
    /// Returns the text, or `None` for `NULL`. `column` is for error messages.
    pub(super) fn text(&self, column: &str) -> Result<Option<String>, Error> {
        if self.syntax == Syntax::Null {
            return Ok(None);
        }
        let text = self.decode(self.syntax, LineEnds::Unchanged);
        text.map(Some).map_err(|reason| Error::at(self.line, format!("the value of {column} {reason}")))
    }

    /// Returns the dialect in which the value was read, if that makes a difference.
    pub(super) fn dialect(&self) -> Option<Dialect> {
        match self.syntax {
            Syntax::Quoted(_, dialect) if memchr(b'\\', &self.raw).is_some() => Some(dialect),
            _ => None,
        }
    }

    pub(super) fn decode(&self, syntax: Syntax, line_ends: LineEnds) -> Result<String, &'static str> {
        let converted;
        let raw = if line_ends == LineEnds::Unchanged {
            &self.raw
        } else {
            converted = convert_line_ends(&self.raw, line_ends);
            &converted
        };
        let bytes = match syntax {
            Syntax::Null => return Err("is NULL"),
            Syntax::Expression => {
                return Err("is an expression; load the file into a database and dump that");
            }
            Syntax::Verbatim => Some(raw.clone()),
            Syntax::Hex => hex::decode(raw).ok(),
            Syntax::Quoted(quote, Dialect::Mysql) => unescape(raw, quote, mysql_escape),
            Syntax::Quoted(quote, Dialect::Standard) => unescape(raw, quote, no_escape),
            Syntax::Escaped => unescape(raw, b'\'', postgres_escape),
            Syntax::Copy => unescape(raw, b'\\', postgres_escape),
        };
        String::from_utf8(bytes.ok_or("has an invalid escape sequence or hexadecimal digit")?).map_err(|_| {
            "is not valid UTF-8; convert the file, for example with `iconv -f GBK -t UTF-8`, or dump again \
             as UTF-8"
        })
    }
}

fn convert_line_ends(raw: &[u8], line_ends: LineEnds) -> Vec<u8> {
    let mut converted = Vec::with_capacity(raw.len());
    for line in raw.split_inclusive(|byte| *byte == b'\n') {
        let text = line.strip_suffix(b"\r\n").or_else(|| line.strip_suffix(b"\n"));
        converted.extend_from_slice(text.unwrap_or(line));
        if text.is_some() {
            converted.extend_from_slice(if line_ends == LineEnds::Lf { b"\n" } else { b"\r\n" });
        }
    }
    converted
}

/// Decodes what follows a backslash, and returns how many bytes it used.
type Escape = fn(&[u8], &mut Vec<u8>) -> Option<usize>;

fn unescape(mut raw: &[u8], quote: u8, escape: Escape) -> Option<Vec<u8>> {
    let mut text = Vec::with_capacity(raw.len());
    while let Some(at) = memchr2(b'\\', quote, raw) {
        text.extend_from_slice(&raw[..at]);
        let rest = &raw[at + 1..];
        let used = if raw[at] == b'\\' {
            escape(rest, &mut text)?
        } else {
            text.push(quote);
            usize::from(rest.first() == Some(&quote))
        };
        raw = &rest[used..];
    }
    text.extend_from_slice(raw);
    Some(text)
}

fn no_escape(_: &[u8], text: &mut Vec<u8>) -> Option<usize> {
    text.push(b'\\');
    Some(0)
}

fn mysql_escape(rest: &[u8], text: &mut Vec<u8>) -> Option<usize> {
    text.push(match *rest.first()? {
        b'0' => 0,
        b'b' => 8,
        b'n' => b'\n',
        b'r' => b'\r',
        b't' => b'\t',
        b'Z' => 26,
        b'%' | b'_' => return no_escape(rest, text),
        other => other,
    });
    Some(1)
}

fn postgres_escape(rest: &[u8], text: &mut Vec<u8>) -> Option<usize> {
    // Returns the value and length of up to `max` digits.
    let number = |from: usize, max: usize, radix: u32| {
        let digits = rest.iter().skip(from).take(max).map_while(|byte| char::from(*byte).to_digit(radix));
        digits.fold((0_u32, 0_usize), |(value, length), digit| (value * radix + digit, length + 1))
    };
    let (byte, used) = match *rest.first()? {
        b'b' => (8, 1),
        b'f' => (12, 1),
        b'n' => (b'\n', 1),
        b'r' => (b'\r', 1),
        b't' => (b'\t', 1),
        b'v' => (11, 1),
        b'0'..=b'7' => {
            let (value, length) = number(0, 3, 8);
            (u8::try_from(value).ok()?, length)
        }
        b'x' if rest.get(1).is_some_and(u8::is_ascii_hexdigit) => {
            let (value, length) = number(1, 2, 16);
            (u8::try_from(value).ok()?, length + 1)
        }
        letter @ (b'u' | b'U') => {
            let digits = if letter == b'u' { 4 } else { 8 };
            let (value, length) = number(1, digits, 16);
            let character = char::from_u32(value).filter(|_| length == digits)?;
            text.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes());
            return Some(digits + 1);
        }
        other => (other, 1),
    };
    text.push(byte);
    Some(used)
}
