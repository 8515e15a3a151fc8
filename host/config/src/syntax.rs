//! Checks whether clients can parse a configuration's content.
//!
//! The reference is the parser that Java clients use, not the format's standard: content that it reads is never an
//! error. Spring parses first and resolves placeholders afterwards, so a placeholder is ordinary text here.
//!
//! | type | reference |
//! |---|---|
//! | YAML | Spring Boot 3.2 and later, with SnakeYAML 2 |
//! | JSON | Spring Cloud Alibaba, with Jackson |
//! | properties | `java.util.Properties.load` |
//! | XML | the JDK's parser, without namespaces |
//! | TOML | the standard, with placeholders allowed; Spring has no parser for it |
//!
//! Aliases and entities are not expanded, so time and memory are linear in the content. Only TOML is parsed into a
//! tree, so its size is limited. `cases.rs` has the expected
//! results, and `tests/tests/java_parsers.rs` compares them, and random edits of them, with the real parsers.

#[cfg(test)]
mod cases;
mod json;
mod mistake;
mod properties;
mod toml;
mod xml;
mod yaml;

pub use mistake::Mistake;
use muster_core::config::Kind;

/// Maximum number of keys, attributes, anchors or entities that one table remembers. Mistakes among later ones are not found.
const MAX_TRACKED_NAMES: usize = 50_000;

/// Returns a syntax error that would keep clients from parsing `text` as `kind`, if one is found.
pub fn mistake(kind: Kind, text: &str) -> Option<Mistake> {
    let check = match kind {
        Kind::Json => json::check,
        Kind::Yaml => yaml::check,
        Kind::Xml => xml::check,
        Kind::Toml => toml::check,
        Kind::Properties => properties::check,
        Kind::Text | Kind::Html | Kind::Unset => return None,
    };
    check(text).err().map(|error| error.locate(text))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn position(kind: Kind, text: &str) -> Option<(usize, usize)> {
        mistake(kind, text).map(|mistake| (mistake.line, mistake.column))
    }

    #[test]
    fn content_that_java_reads_is_no_mistake() {
        for (kind, text) in cases::READABLE {
            assert_eq!(mistake(Kind::of(kind).unwrap(), text), None, "{text:?}");
        }
    }

    #[test]
    fn content_that_stops_java_is_reported_with_its_line() {
        for (kind, text, line, words) in cases::UNREADABLE {
            let found = mistake(Kind::of(kind).unwrap(), text);
            let is_expected = |found: &Mistake| found.line == *line && found.what.contains(words);
            assert!(found.as_ref().is_some_and(is_expected), "{text:?}: {found:?}");
        }
    }

    #[test]
    fn columns_count_characters() {
        assert_eq!(position(Kind::Json, "{\n\"é\": /* é */ x}"), Some((2, 14)));
        assert_eq!(position(Kind::Yaml, "a: 1\r\né:\t1"), Some((2, 3)));
        assert_eq!(position(Kind::Xml, "<a>\ré&</a>"), Some((2, 2)));
        assert_eq!(position(Kind::Properties, "a=b\né=\\u12x4"), Some((2, 3)));
        assert_eq!(position(Kind::Toml, "a = \"${é}\"\nb = ${é} x\n").map(|(line, _)| line), Some(2));
    }

    #[test]
    fn toml_follows_its_standard_and_allows_placeholders() {
        for text in [
            "[a]\r\nport = ${PORT}\r\n",
            "port = ${SPRING_DATASOURCE_PORT:5432}\n${a} = 1\n${b} = 2",
            "a = {prefix = \"${\", length = 2}",
            "\u{feff}a = 1\r\n",
        ] {
            assert_eq!(mistake(Kind::Toml, text), None, "{text}");
        }
        assert_eq!(position(Kind::Toml, "a = 1\na = 2\n"), Some((2, 1)));
        assert_eq!(position(Kind::Toml, "a = 1\nb = \n").map(|(line, _)| line), Some(2));
    }

    /// Expansion would take 100 GB, recursion would overflow the stack, and quadratic time would take hours.
    #[test]
    fn large_and_deep_content_takes_linear_resources() {
        const N: usize = 100_000;
        let numbered = |piece: fn(usize) -> String| (0..N).map(piece).collect::<String>();
        let entity = format!("<!DOCTYPE a [<!ENTITY e '{}'>]>", "x".repeat(10 * N));
        for (kind, text, is_readable) in [
            (Kind::Xml, format!("{entity}<a>{}</a>", "&e;".repeat(N)), true),
            (Kind::Xml, "<a>".repeat(N) + &"</a>".repeat(N), true),
            (
                Kind::Xml,
                format!("<a{}>{}</a>", numbered(|n| format!(" a{n}=''")), "<b c=''/>".repeat(N)),
                true,
            ),
            (
                Kind::Yaml,
                format!("- &a0 x\n{}", numbered(|n| format!("- &a{} [*a{n}, *a{n}]\n", n + 1))),
                true,
            ),
            (
                Kind::Yaml,
                format!("{{{}}}\n{}", numbered(|n| format!("&k{n} k{n}: 1, ")), "--- &a\n".repeat(N)),
                true,
            ),
            (Kind::Yaml, format!("a: &a {}\nb:\n{}", "x".repeat(10 * N), "- *a : 1\n".repeat(N)), true),
            (Kind::Yaml, "[".repeat(N), false),
            (Kind::Yaml, "- ".repeat(N), false),
            (Kind::Yaml, "? ".repeat(N), false),
            (Kind::Json, "[".repeat(N), false),
            (Kind::Json, "/* ".repeat(10 * N), false),
            (Kind::Toml, format!("a = {}", "[".repeat(N)), false),
            (Kind::Properties, "\\\n".repeat(10 * N), true),
        ] {
            assert_eq!(mistake(kind, &text).is_none(), is_readable, "{}", &text[..40]);
        }
    }

    #[test]
    fn names_beyond_the_tracked_ones_are_never_a_mistake() {
        let numbered = |piece: fn(usize) -> String| (0..=MAX_TRACKED_NAMES).map(piece).collect::<String>();
        let entities = numbered(|n| format!("<!ENTITY e{n} ''>"));
        assert_eq!(
            mistake(Kind::Xml, &format!("<!DOCTYPE a [{entities}]><a>&e{MAX_TRACKED_NAMES};</a>")),
            None
        );
        let keys = numbered(|n| format!("k{n}: &a{n} 1\n"));
        assert_eq!(mistake(Kind::Yaml, &format!("{keys}last: *a{MAX_TRACKED_NAMES}")), None);
        assert_eq!(position(Kind::Yaml, &format!("{keys}k0: 1")), Some((MAX_TRACKED_NAMES + 2, 1)));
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
