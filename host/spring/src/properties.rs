//! Properties as `java.util.Properties.load` reads them.
//! It fails only at a `\u` without four hexadecimal digits.
//!
//! Spring Boot adds documents, which `#---` separates.

use crate::error::{ParseResult, fail};
use crate::escape::unescape;
use crate::pitfalls;
use crate::tree::{Kind, Tree};

const BLANKS: [char; 3] = [' ', '\t', '\u{c}'];
const BAD_ESCAPE: &str = "\\u needs four hexadecimal digits; write \\\\ for a backslash";

/// A `\u` escape that has begun. It may continue on the next line.
#[derive(Clone, Copy)]
struct UnicodeEscape {
    offset: usize,
    missing_digits: u8,
}

pub(crate) fn parse(text: &str, tree: &mut Tree) -> ParseResult {
    check_byte_order_mark(text)?;
    let mut builder =
        Builder { tree, entry: None, height: 0, offset: 0, separator: None, last_comment: None };
    let mut next_line = 0;
    let mut is_continuation = false;
    let mut escape = None;
    for whole_line in text.split_inclusive(['\n', '\r']) {
        let is_rest_of_crlf = whole_line == "\n" && text[..next_line].ends_with('\r');
        next_line += whole_line.len();
        let line = whole_line.trim_start_matches(BLANKS);
        let offset = next_line - line.len();
        if is_rest_of_crlf {
            continue;
        } else if !is_continuation && line.starts_with(['#', '!']) {
            builder.comment(whole_line, offset);
            continue;
        }
        let line = line.trim_end_matches(['\n', '\r']);
        builder.tree.warn(offset, pitfalls::in_property_line(line, is_continuation));
        let continues = (line.len() - line.trim_end_matches('\\').len()) % 2 == 1;
        let content = &line[..line.len() - usize::from(continues)];
        escape = scan_escapes(content, offset, escape)?;
        is_continuation = continues && (is_continuation || !content.is_empty());
        builder.content(content, offset);
        if !is_continuation {
            if escape.is_some() {
                break;
            }
            builder.end_entry();
        }
    }
    builder.end_entry();
    builder.end_document();
    escape.map_or(Ok(()), |escape| fail(escape.offset, BAD_ESCAPE))
}

/// Joins lines to entries, and entries to documents.
struct Builder<'a> {
    tree: &'a mut Tree,
    /// The offset and text of the entry so far.
    entry: Option<(usize, String)>,
    /// The height of the tree and the offset at which the document starts.
    height: usize,
    offset: usize,
    /// The offset of a `#---` since the last entry.
    separator: Option<usize>,
    /// The first character of the previous line, if that is a comment.
    last_comment: Option<char>,
}

impl Builder<'_> {
    /// Spring Boot takes `#---` for a comment if one is on the line before it, or follows it before
    /// the next key.
    fn comment(&mut self, line: &str, offset: usize) {
        let first = line.trim_start_matches(BLANKS).chars().next();
        if matches!(line.trim_ascii_end(), "#---" | "!---") && first != self.last_comment {
            self.separator = Some(offset);
        } else {
            self.separator = None;
            self.last_comment = first;
        }
    }

    fn content(&mut self, content: &str, offset: usize) {
        self.last_comment = None;
        if self.tree.is_building() && !content.is_empty() {
            self.entry.get_or_insert((offset, String::new())).1.push_str(content);
        }
    }

    fn end_entry(&mut self) {
        let Some((offset, entry)) = self.entry.take() else { return };
        if let Some(separator) = self.separator.take() {
            self.end_document();
            self.height = self.tree.height();
            self.offset = separator;
        }
        let mut is_escaped = false;
        let end = entry.find(|c| {
            let is_end = !is_escaped && (c == '=' || c == ':' || BLANKS.contains(&c));
            is_escaped = c == '\\' && !is_escaped;
            is_end
        });
        let (key, rest) = entry.split_at(end.unwrap_or(entry.len()));
        let rest = rest.trim_start_matches(BLANKS);
        for text in [key, rest.strip_prefix(['=', ':']).unwrap_or(rest).trim_start_matches(BLANKS)] {
            self.tree.push(offset, || Kind::Text(unescape(text, false)));
        }
    }

    fn end_document(&mut self) {
        self.tree.collect(self.height, self.offset, Kind::Map);
    }
}

/// Rejects a byte order mark before the first key. Java accepts it, but treats it as part of the key, so that
/// property is lost.
fn check_byte_order_mark(text: &str) -> ParseResult {
    let first = text.strip_prefix('\u{feff}').and_then(|rest| rest.trim_start_matches(BLANKS).chars().next());
    match first {
        None | Some('#' | '!' | '\n' | '\r') => Ok(()),
        Some(_) => {
            fail(0, "Java takes the byte order mark for a part of the first key; save as UTF-8 without one")
        }
    }
}

/// Scans one line at `offset`, and returns the escape that is still open at its end.
fn scan_escapes(
    line: &str,
    offset: usize,
    mut open: Option<UnicodeEscape>,
) -> ParseResult<Option<UnicodeEscape>> {
    let mut bytes = line.bytes().enumerate();
    while let Some((at, byte)) = bytes.next() {
        open = match open {
            Some(escape) if !byte.is_ascii_hexdigit() => return fail(escape.offset, BAD_ESCAPE),
            Some(UnicodeEscape { missing_digits: 1, .. }) => None,
            Some(escape) => Some(UnicodeEscape { missing_digits: escape.missing_digits - 1, ..escape }),
            None if byte == b'\\' => {
                let is_unicode = matches!(bytes.next(), Some((_, b'u')));
                is_unicode.then_some(UnicodeEscape { offset: offset + at, missing_digits: 4 })
            }
            None => None,
        };
    }
    Ok(open)
}
