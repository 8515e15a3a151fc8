//! Whether a text is what its type says. Placeholders are no mistakes, and nothing is expanded: no anchor, and no entity.

mod placeholders;

use muster_core::config::Kind;
use placeholders::filled;
use saphyr_parser::{Event, Marker, Parser, ScalarStyle};
use std::borrow::Cow;
use std::collections::HashSet;
use std::fmt;

/// Where a text cannot be read, and why.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mistake {
    /// from 1
    pub line: usize,
    /// from 1, in characters
    pub column: usize,
    /// what the parser says
    pub what: String,
}

impl fmt::Display for Mistake {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {}, column {}: {}", self.line, self.column, self.what)
    }
}

/// The first mistake in `text`; none where it is as `kind` should be, or nobody can tell.
pub fn mistake(kind: Kind, text: &str) -> Option<Mistake> {
    let judge = match kind {
        // Clients refuse it in JSON, and take it for a part of the first key in properties.
        Kind::Json | Kind::Properties if text.starts_with('\u{feff}') => {
            let what = "it begins with a byte order mark: save it as UTF-8 without one".into();
            return Some(Mistake { line: 1, column: 1, what });
        }
        Kind::Json => json,
        Kind::Yaml => yaml,
        Kind::Xml => xml,
        Kind::Toml => toml,
        Kind::Properties => properties,
        Kind::Text | Kind::Html | Kind::Unset => return None,
    };
    judge(&filled(text))
}

fn json(text: &str) -> Option<Mistake> {
    let error = serde_json::from_str::<serde::de::IgnoredAny>(text).err()?;
    let what = error.to_string();
    let what = what.rsplit_once(" at line ").map_or(what.as_str(), |(what, _)| what).to_owned();
    Some(Mistake { line: error.line(), column: error.column().max(1), what })
}

/// A mapping of YAML, as far as it was read.
#[derive(Default)]
struct Mapping<'a> {
    /// each with whether it is without quotes: `1` and `"1"` are two
    keys: HashSet<(Cow<'a, str>, bool)>,
    /// whether a value comes next, and not a key
    is_at_value: bool,
}

/// A key that is there twice is a mistake, too, which the parser leaves to its caller. Spring does not start with one.
fn yaml(text: &str) -> Option<Mistake> {
    let at = |at: &Marker, what: String| Some(Mistake { line: at.line(), column: at.col() + 1, what });
    // none for a sequence
    let mut open: Vec<Option<Mapping<'_>>> = Vec::new();
    for event in Parser::new_from_str(text) {
        let (event, span) = match event {
            Ok(event) => event,
            Err(error) => return at(error.marker(), error.info().to_owned()),
        };
        let scalar = match event {
            Event::MappingStart(..) | Event::SequenceStart(..) => {
                open.push(matches!(event, Event::MappingStart(..)).then(Mapping::default));
                continue;
            }
            Event::MappingEnd | Event::SequenceEnd => open.pop().and(None),
            Event::Scalar(text, style, ..) => Some((text, style == ScalarStyle::Plain)),
            Event::Alias(_) => None,
            _ => continue,
        };
        let Some(Some(mapping)) = open.last_mut() else { continue };
        // `<<` merges another mapping into this one.
        let key = scalar.filter(|(text, _)| !mapping.is_at_value && text != "<<");
        mapping.is_at_value = !mapping.is_at_value;
        if key.is_some_and(|key| !mapping.keys.insert(key)) {
            return at(&span.start, "this key is there already".into());
        }
    }
    None
}

fn xml(text: &str) -> Option<Mistake> {
    // The parser would put an entity in wherever it is named: some kilobytes become gigabytes.
    let text =
        &*if text.contains("<!ENTITY") { Cow::Owned(text.replace('&', "_")) } else { Cow::Borrowed(text) };
    let options = roxmltree::ParsingOptions { allow_dtd: true, ..roxmltree::ParsingOptions::default() };
    let error = roxmltree::Document::parse_with_options(text, options).err()?;
    let at = error.pos();
    let what = error.to_string();
    let what = what.rsplit_once(" at ").map_or(what.as_str(), |(what, _)| what).to_owned();
    Some(Mistake { line: at.row as usize, column: at.col as usize, what })
}

fn toml(text: &str) -> Option<Mistake> {
    // Numbers are left as text: what stands for a long placeholder would be too large for one.
    let error = toml::de::DeTable::parse(text).err()?;
    let at = error.span().map_or(0, |span| span.start);
    Some(Mistake { what: error.message().to_owned(), ..at_byte(text, at) })
}

/// Only one thing can be wrong in properties. Source: Java `Properties.load`.
fn properties(text: &str) -> Option<Mistake> {
    let mut from = 0;
    while let Some(found) = text.get(from..)?.find('\\') {
        let at = from + found;
        let escaped = text.get(at + 1..)?.chars().next();
        if escaped == Some('u') {
            let digits = text.get(at + 2..at + 6);
            if !digits.is_some_and(|digits| digits.bytes().all(|byte| byte.is_ascii_hexdigit())) {
                return Some(Mistake {
                    what: "\\u needs four hexadecimal digits".into(),
                    ..at_byte(text, at)
                });
            }
        }
        from = at + 1 + escaped.map_or(0, char::len_utf8);
    }
    None
}

fn at_byte(text: &str, at: usize) -> Mistake {
    let before = text.get(..at).unwrap_or_default();
    let line = before.matches('\n').count() + 1;
    let column = before.rsplit('\n').next().unwrap_or_default().chars().count() + 1;
    Mistake { line, column, what: String::new() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn at(kind: Kind, text: &str) -> Option<(usize, usize)> {
        mistake(kind, text).map(|mistake| (mistake.line, mistake.column))
    }

    #[test]
    fn a_mistake_is_found_where_it_is() {
        assert_eq!(at(Kind::Json, "{\n  \"a\": 1,\n}"), Some((3, 1)));
        assert_eq!(at(Kind::Yaml, "a: 1\nb: [1, 2\nc: 3\n").map(|(line, _)| line), Some(3));
        assert_eq!(at(Kind::Yaml, "a: b: c\n").map(|(line, _)| line), Some(1));
        assert_eq!(at(Kind::Xml, "<a>\n<b></a>").map(|(line, _)| line), Some(2));
        assert_eq!(at(Kind::Toml, "a = 1\nb = \n").map(|(line, _)| line), Some(2));
        assert_eq!(at(Kind::Properties, "a=b\n\u{e9}=\\u12x4"), Some((2, 3)));
    }

    #[test]
    fn a_key_is_there_once() {
        assert_eq!(at(Kind::Yaml, "spring:\n  a: [1]\nserver: {}\nspring:\n  b: 2\n"), Some((4, 1)));
        assert_eq!(at(Kind::Yaml, "a:\n- b: &x 1\n  c: *x\n  b: 2\n"), Some((4, 3)));
        assert_eq!(at(Kind::Toml, "a = 1\na = 2\n"), Some((2, 1)));
    }

    #[test]
    fn a_byte_order_mark_is_named_where_clients_stumble_over_it() {
        for (kind, text) in [(Kind::Json, "\u{feff}{}"), (Kind::Properties, "\u{feff}a=1")] {
            assert!(mistake(kind, text).unwrap().what.contains("byte order mark"));
        }
    }

    /// Expanded, it would be 100 GB.
    #[test]
    fn an_entity_is_not_expanded() {
        let head = format!("<!DOCTYPE a [<!ENTITY e '{}'>]><a>", "x".repeat(1_000_000));
        let text = head + &"&e;".repeat(100_000);
        assert_eq!(
            (at(Kind::Xml, &format!("{text}</a>")), at(Kind::Xml, &format!("{text}\n</b>"))),
            (None, Some((2, 1)))
        );
    }

    #[test]
    fn what_people_write_is_no_mistake() {
        for (kind, text) in [
            (Kind::Json, r#"{"port": ${PORT:8080}, "url": "${A:${B:x}}"}"#),
            (Kind::Yaml, "version: @project.version@\nport: ${PORT:80}\n---\na: &x {b: 1}\nc: *x\n"),
            (Kind::Yaml, "# only a remark\n"),
            (Kind::Xml, "<?xml version=\"1.0\"?><!DOCTYPE a><a b=\"${c}\">\u{5f20}</a>"),
            (Kind::Toml, "[a]\r\nport = ${PORT}\r\n"),
            (Kind::Properties, "a = \\u5f20 \\t \\\n  b\nnonsense"),
            (Kind::Text, "{"),
            (Kind::Toml, "port = ${SPRING_DATASOURCE_PORT:5432}\n${a} = 1\n${b} = 2"),
            (Kind::Yaml, "a: a\nb: {a: [a, a], b: a}\nc:\n- a: 1\n- a: 2\n${a}: 1\n${b}: 2\n---\na: 1"),
            (Kind::Yaml, "a: &x {b: 1}\nc: *x\nd:\n  <<: *x\n  <<: *x\n1: a\n'1': b"),
            (Kind::Yaml, "\u{feff}a: 1\r\nb: 2\r\n"),
            (Kind::Toml, "\u{feff}a = 1\r\n"),
            (Kind::Xml, "\u{feff}<?xml version=\"1.0\"?>\r\n<a/>"),
        ] {
            assert_eq!(mistake(kind, text), None, "{text}");
        }
    }

    proptest! {
        #[test]
        fn any_text_is_judged(text in "[\\PC\n\r\t${}@\\\\:\\[\\]<>&*\"'-]{0,60}") {
            for kind in Kind::ALL {
                let lines = text.split(['\n', '\r']).count() + 1;
                prop_assert!(mistake(kind, &text).is_none_or(|mistake| (1..=lines).contains(&mistake.line)));
            }
        }
    }
}
