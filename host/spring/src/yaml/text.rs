//! Decodes the scalars that the scanner has accepted.

use super::scanner::{BlockScalar, is_blank, is_break};
use crate::escape::code_point;

/// Returns the line breaks in `space`. CR LF is one, and only the separators of Unicode are kept as they are.
fn breaks(space: &str) -> String {
    let normalize = |c| if matches!(c, '\r' | '\u{85}') { '\n' } else { c };
    space.replace("\r\n", "\n").chars().filter(|c| is_break(*c)).map(normalize).collect()
}

fn split_space(text: &str) -> (&str, &str) {
    text.split_at(text.find(|c| !is_blank(c)).unwrap_or(text.len()))
}

/// Decodes a scalar in quotes, which `raw` includes.
pub(super) fn quoted(raw: &str) -> String {
    fold(&raw[1..raw.len() - 1], raw.chars().next())
}

/// Joins the lines of a scalar, and replaces the escapes that its `quote` allows.
pub(super) fn fold(mut rest: &str, quote: Option<char>) -> String {
    let mut text = String::with_capacity(rest.len());
    while let Some(c) = rest.chars().next() {
        if is_blank(c) {
            let space;
            (space, rest) = split_space(rest);
            match breaks(space).as_str() {
                "" => text.push_str(space),
                "\n" => text.push(' '),
                breaks => text.push_str(breaks.strip_prefix('\n').unwrap_or(breaks)),
            }
            continue;
        }
        rest = &rest[c.len_utf8()..];
        match (c, quote) {
            ('\\', Some('"')) => rest = escape(rest, &mut text),
            ('\'', Some('\'')) => {
                text.push(c);
                rest = rest.strip_prefix(c).unwrap_or(rest);
            }
            _ => text.push(c),
        }
    }
    text
}

/// Decodes what follows a backslash, and returns the rest.
fn escape<'a>(escaped: &'a str, text: &mut String) -> &'a str {
    const NAMES: &str = "0abtnvfreN_LP";
    const CHARACTERS: &str = "\0\u{7}\u{8}\t\n\u{b}\u{c}\r\u{1b}\u{85}\u{a0}\u{2028}\u{2029}";
    let mut chars = escaped.chars();
    let (decoded, rest) = match chars.next() {
        Some('x') => code_point(chars.as_str(), 2),
        Some('u') => code_point(chars.as_str(), 4),
        Some('U') => code_point(chars.as_str(), 8),
        Some(c) if !is_break(c) => {
            (NAMES.find(c).and_then(|index| CHARACTERS.chars().nth(index)).unwrap_or(c), chars.as_str())
        }
        _ => {
            let (space, rest) = split_space(escaped);
            text.extend(breaks(space).chars().skip(1));
            return rest;
        }
    };
    text.push(decoded);
    rest
}

/// Decodes a scalar that starts with `|` or `>`.
pub(super) fn block(BlockScalar { header, indentation, body }: BlockScalar<'_>) -> String {
    // The break of the last line with text, and those of the empty lines since.
    let mut text = String::new();
    let mut line_break = String::new();
    let mut empty_lines = String::new();
    let mut may_fold = false;
    for line in body.replace("\r\n", "\n").split_inclusive(is_break) {
        let line = &line[line.bytes().take(indentation).take_while(|byte| *byte == b' ').count()..];
        let (content, end) = line.split_at(line.find(is_break).unwrap_or(line.len()));
        if content.is_empty() {
            empty_lines += &breaks(end);
            continue;
        }
        let is_foldable = header.starts_with('>') && !content.starts_with([' ', '\t']);
        let separator = match may_fold && is_foldable && line_break == "\n" {
            true if empty_lines.is_empty() => " ",
            true => "",
            false => &line_break,
        };
        text.extend([separator, &empty_lines, content]);
        may_fold = is_foldable;
        line_break = breaks(end);
        empty_lines = String::new();
    }
    if !header.contains('-') {
        text += &line_break;
    }
    if header.contains('+') {
        text += &empty_lines;
    }
    text
}
