//! Properties as `java.util.Properties.load` reads them. It fails only at a `\u` without four hexadecimal digits.

use super::error::{ParseResult, fail};

const BLANKS: [char; 3] = [' ', '\t', '\u{c}'];
const BAD_ESCAPE: &str = "\\u needs four hexadecimal digits; write \\\\ for a backslash";

/// A `\u` escape that has begun. It may continue on the next line.
#[derive(Clone, Copy)]
struct UnicodeEscape {
    offset: usize,
    missing_digits: u8,
}

pub(super) fn check(text: &str) -> ParseResult {
    check_byte_order_mark(text)?;
    let (mut next_line, mut is_continuation, mut escape) = (0, false, None);
    for line in text.split_inclusive(['\n', '\r']) {
        let is_rest_of_crlf = line == "\n" && text[..next_line].ends_with('\r');
        next_line += line.len();
        let line = line.trim_start_matches(BLANKS);
        if is_rest_of_crlf || (!is_continuation && line.starts_with(['#', '!'])) {
            continue;
        }
        let offset = next_line - line.len();
        let line = line.trim_end_matches(['\n', '\r']);
        let continues = (line.len() - line.trim_end_matches('\\').len()) % 2 == 1;
        let content = &line[..line.len() - usize::from(continues)];
        escape = scan_escapes(content, offset, escape)?;
        is_continuation = continues && (is_continuation || !content.is_empty());
        if escape.is_some() && !is_continuation {
            break;
        }
    }
    escape.map_or(Ok(()), |escape| fail(escape.offset, BAD_ESCAPE))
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
            None if byte == b'\\' && matches!(bytes.next(), Some((_, b'u'))) => {
                Some(UnicodeEscape { offset: offset + at, missing_digits: 4 })
            }
            None => None,
        };
    }
    Ok(open)
}
