//! JSON as Spring Cloud Alibaba reads it: a byte order mark and comments are allowed.
//!
//! It also ignores whatever follows a top-level object, and so does the syntax check.
//! A reader of values does not, since one brace too many would hide the rest of them.

use crate::error::{ParseResult, fail};
use crate::escape::unescape;
use crate::tree::{Kind, Tree};

/// Jackson's default limit. It also bounds the recursion here.
const MAX_OPEN_COLLECTIONS: usize = 1_000;

pub(crate) fn parse(text: &str, tree: &mut Tree) -> ParseResult {
    let mut parser =
        JsonParser { length: text.len(), rest: text.strip_prefix('\u{feff}').unwrap_or(text), tree };
    parser.skip_to_token();
    let may_have_rest = parser.rest.starts_with('{') && !parser.tree.is_building();
    parser.value(0)?;
    if may_have_rest || parser.rest.is_empty() { Ok(()) } else { parser.fail("trailing characters") }
}

struct JsonParser<'a> {
    length: usize,
    rest: &'a str,
    tree: &'a mut Tree,
}

impl JsonParser<'_> {
    fn offset(&self) -> usize {
        self.length - self.rest.len()
    }

    fn fail(&self, message: &'static str) -> ParseResult {
        let message = match self.rest.as_bytes() {
            [] => return fail(self.length.saturating_sub(1), "the content ends too early"),
            [b'$', b'{', ..] => "a placeholder needs quotes, because clients parse before they resolve it",
            [b'/', b'*', ..] => "the comment is not closed",
            _ => message,
        };
        fail(self.offset(), message)
    }

    fn skip_to_token(&mut self) {
        loop {
            self.rest = self.rest.trim_start_matches([' ', '\t', '\n', '\r']);
            if let Some(comment) = self.rest.strip_prefix("//") {
                self.rest = comment.trim_start_matches(|c| c != '\n' && c != '\r');
            } else if let Some((_, after)) =
                self.rest.strip_prefix("/*").and_then(|text| text.split_once("*/"))
            {
                self.rest = after;
            } else {
                return;
            }
        }
    }

    fn consume(&mut self, bytes: usize) {
        self.rest = &self.rest[bytes..];
        self.skip_to_token();
    }

    fn eat(&mut self, token: char) -> bool {
        let is_next = self.rest.starts_with(token);
        if is_next {
            self.consume(1);
        }
        is_next
    }

    fn value(&mut self, depth: usize) -> ParseResult {
        match self.rest.as_bytes() {
            [b'{' | b'[', ..] if depth == MAX_OPEN_COLLECTIONS => {
                self.fail("Jackson does not read more than 1,000 levels of nesting")
            }
            [open @ (b'{' | b'['), ..] => self.collection(*open == b'{', depth + 1),
            [b'"', ..] => self.string(),
            _ => self.literal(),
        }
    }

    fn collection(&mut self, is_object: bool, depth: usize) -> ParseResult {
        let height = self.tree.height();
        let offset = self.offset();
        let close = if is_object { '}' } else { ']' };
        self.consume(1);
        while !self.eat(close) {
            if is_object {
                self.key()?;
            }
            self.value(depth)?;
            match (self.eat(','), self.rest.starts_with(close)) {
                (true, true) => return self.fail("trailing comma before this bracket"),
                (false, false) => return self.fail("expected ',' or the closing bracket"),
                _ => {}
            }
        }
        self.tree.collect(height, offset, if is_object { Kind::Map } else { Kind::List });
        Ok(())
    }

    fn key(&mut self) -> ParseResult {
        if !self.rest.starts_with('"') {
            return self.fail("expected a key in double quotes");
        }
        self.string()?;
        if self.eat(':') { Ok(()) } else { self.fail("expected ':'") }
    }

    fn string(&mut self) -> ParseResult {
        let offset = self.offset();
        let mut end = 1;
        loop {
            end += match &self.rest.as_bytes()[end..] {
                [b'"', ..] => break,
                [b'\\', b'"' | b'\\' | b'/' | b'b' | b'f' | b'n' | b'r' | b't', ..] => 2,
                [b'\\', b'u', a, b, c, d, ..] if [a, b, c, d].into_iter().all(u8::is_ascii_hexdigit) => 6,
                [b'\\', ..] => return fail(offset + end, "invalid escape; write \\\\ for a backslash"),
                [] | [b'\n' | b'\r', ..] => return fail(offset, "the quote is not closed on its line"),
                [..b' ', ..] => return fail(offset + end, "a control character in a string needs an escape"),
                _ => 1,
            };
        }
        self.tree.push(offset, || Kind::Text(unescape(&self.rest[1..end], true)));
        self.consume(end + 1);
        Ok(())
    }

    fn literal(&mut self) -> ParseResult {
        let after = self.rest.trim_start_matches(|c: char| c.is_ascii_alphanumeric() || "+-.".contains(c));
        let word = &self.rest[..self.rest.len() - after.len()];
        if !matches!(word, "null" | "true" | "false") && !is_number(word) {
            return self.fail("expected value");
        }
        self.tree.push(self.offset(), || Kind::Literal(word.to_owned()));
        self.consume(word.len());
        Ok(())
    }
}

fn is_number(word: &str) -> bool {
    let is_digits = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    let word = word.strip_prefix('-').unwrap_or(word);
    let (mantissa, exponent) = word.split_once(['e', 'E']).unwrap_or((word, "0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, "0"));
    [whole, fraction, exponent.strip_prefix(['+', '-']).unwrap_or(exponent)].into_iter().all(is_digits)
        && (whole == "0" || !whole.starts_with('0'))
}
