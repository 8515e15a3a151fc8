//! Checks whether clients can parse a configuration's content.
//!
//! The reference is the parser that Java clients use, not the format's standard: content that it reads is
//! never an error. Spring parses first and resolves placeholders afterwards, so a placeholder is ordinary
//! text here. The references are:
//! - YAML, JSON and properties: see [`muster_spring::Format`]
//! - XML: the JDK's parser, without namespaces
//! - TOML: the standard, with placeholders allowed; Spring has no parser for it
//!
//! Aliases and entities are not expanded, so time and memory are linear in the content. Only TOML is parsed
//! into a tree, so its size is limited. `cases.rs` has the expected results, and
//! `tests/tests/java_parsers` compares them, and random edits of them, with the real parsers.

#[cfg(test)]
mod cases;
mod toml;
mod xml;

use muster_core::config::ConfigType;
pub use muster_spring::ContentSyntaxError;
use muster_spring::Format;

/// Returns the format in which clients parse a configuration: that of its extension, or else its type `kind`.
pub fn format_of(data_id: &str, kind: ConfigType) -> ConfigType {
    match (ConfigType::from_extension(data_id), Format::of(data_id, kind.as_str())) {
        // `Format` has only the formats whose values can be read.
        (Some(extension @ (ConfigType::Xml | ConfigType::Toml)), _) => extension,
        (_, Some(Format::Yaml)) => ConfigType::Yaml,
        (_, Some(Format::Json)) => ConfigType::Json,
        (_, Some(Format::Properties)) => ConfigType::Properties,
        (_, None) => kind,
    }
}

/// Parses `text` as `kind`. Returns warnings about valid text that probably loses a key or a value.
///
/// # Errors
/// Returns the first error that would keep clients from parsing it.
pub fn check(kind: ConfigType, text: &str) -> Result<Vec<ContentSyntaxError>, ContentSyntaxError> {
    let checked = match kind {
        ConfigType::Json => muster_spring::check(Format::Json, text),
        ConfigType::Yaml => muster_spring::check(Format::Yaml, text),
        ConfigType::Properties => muster_spring::check(Format::Properties, text),
        ConfigType::Xml => xml::check(text).map(|()| Vec::new()),
        ConfigType::Toml => toml::check(text).map(|()| Vec::new()),
        ConfigType::Text | ConfigType::Html | ConfigType::Unset => Ok(Vec::new()),
    };
    let warnings = checked.map_err(|error| error.locate(text))?;
    Ok(warnings.into_iter().map(|warning| warning.locate(text)).collect())
}

/// Returns the error of [`check`], if there is one.
pub fn find_error(kind: ConfigType, text: &str) -> Option<ContentSyntaxError> {
    check(kind, text).err()
}

#[cfg(test)]
mod tests {
    use super::*;
    use muster_spring::MAX_TRACKED_NAMES;
    use proptest::prelude::*;

    fn position(kind: ConfigType, text: &str) -> Option<(usize, usize)> {
        find_error(kind, text).map(|error| (error.line, error.column))
    }

    #[test]
    fn content_that_java_parses_is_accepted() {
        for (kind, text) in cases::READABLE {
            assert_eq!(find_error(ConfigType::from_name(kind).unwrap(), text), None, "{text:?}");
        }
    }

    #[test]
    fn content_that_java_rejects_is_reported_with_its_line() {
        for (kind, text, line, fragment) in cases::UNREADABLE {
            let found = find_error(ConfigType::from_name(kind).unwrap(), text);
            let is_expected =
                |found: &ContentSyntaxError| found.line == *line && found.message.contains(fragment);
            assert!(found.as_ref().is_some_and(is_expected), "{text:?}: {found:?}");
        }
    }

    #[test]
    fn valid_text_that_loses_a_key_or_a_value_gets_a_warning() {
        use ConfigType::{Properties, Yaml};
        for (kind, text, line, fragment) in [
            (Yaml, "cache:\n\u{a0}\u{a0}ttl: 30\n", 2, "no-break"),
            (Yaml, "cache:\n\u{3000}ttl: 30\n", 2, "full-width space"),
            (Yaml, "cache:\n  ttl\u{a0}: 30\n", 2, "no-break"),
            (Yaml, "cache:\n  ttl:\u{a0}30\n", 2, "no-break"),
            (Yaml, "cache:\r\n  ttl\u{ff1a}30\r\n", 2, "colon is full-width"),
            (Yaml, "cache:\n  ttl:30\n  size:9\nb: 1", 2, "a space after"),
            (Yaml, "a: 1\n---\nserver.port:80", 3, "a space after"),
            (Yaml, "\u{feff}port :80", 1, "a space after"),
            (Yaml, "redis:\n  password: 000415\n", 2, "leading zero"),
            (Yaml, "job: {at: 12:30}", 1, "base 60"),
            (Yaml, "order:\n  id: 1\n  no: 123\n", 3, "true or false"),
            (Yaml, "db:\n  password: &Abc123\n  user: a\n", 2, "anchor"),
            (Yaml, "password: &Abc123", 1, "anchor"),
            (Yaml, "db: {password: &Abc123 }", 1, "anchor"),
            (Properties, "a=1\n<<<<<<< HEAD\nb=2\n=======\nb=3\n", 2, "merge conflict"),
            (Properties, "b=3\n>>>>>>> main\n", 2, "merge conflict"),
            (Yaml, "offset: -0123", 1, "leading zero"),
            (Properties, "a=1\n\u{a0}b=2", 2, "no-break"),
            (Properties, "a\u{a0}= 1", 1, "no-break"),
            (Properties, "hosts=a,\\\n  b,\\ \r\n  c", 2, "does not continue"),
            (Properties, "logs = C:\\reports\\today", 1, "path"),
        ] {
            let found = check(kind, text).unwrap();
            let is_expected = |one: &ContentSyntaxError| one.line == line && one.message.contains(fragment);
            assert!(matches!(&found[..], [one] if is_expected(one)), "{text:?}: {found:?}");
        }
    }

    #[test]
    fn usual_text_gets_no_warning() {
        let yaml = "addr: db:3306\nhosts:\n  - db:3306\n  -\n    kv:6379\nurl:\n  jdbc:mysql://db/a\nhome:\n  \
                    https://a.test\nat:\n  12:75\nquoted:\n  'a:b'\ntitle: a\u{a0}b\nnote:\n  \
                    \u{6ce8}\u{ff1a}x\ntext: |\n  \u{a0}a:b\n";
        assert_eq!(check(ConfigType::Yaml, yaml), Ok(Vec::new()));
        let typed = "a: [0, 0.5, 00.5, 089, '007', !!str 007, 0x1F, 8080:80, 127.0.0.1, 09:30, off]\ntrue: no\n\
                     'no': 1\nb: &b\n  c: 1\nd: &d 2\n";
        assert_eq!(check(ConfigType::Yaml, typed), Ok(Vec::new()));
        let properties = "# C:\\temp \\ \na=D:\\\\temp\nb=D\\:\\\\temp\nc=x\\\\ \nd=Plan B:\\nrun\ne=1,\\\n  2\n\
                          f=a\u{a0}b\n";
        assert_eq!(check(ConfigType::Properties, properties), Ok(Vec::new()));
    }

    #[test]
    fn columns_count_characters() {
        assert_eq!(position(ConfigType::Json, "{\n\"é\": /* é */ x}"), Some((2, 14)));
        assert_eq!(position(ConfigType::Yaml, "a: 1\r\né:\t1"), Some((2, 3)));
        assert_eq!(position(ConfigType::Xml, "<a>\ré&</a>"), Some((2, 2)));
        assert_eq!(position(ConfigType::Properties, "a=b\né=\\u12x4"), Some((2, 3)));
        assert_eq!(position(ConfigType::Toml, "a = \"${é}\"\nb = ${é} x\n").map(|(line, _)| line), Some(2));
    }

    #[test]
    fn toml_follows_its_standard_and_allows_placeholders() {
        for text in [
            "[a]\r\nport = ${PORT}\r\n",
            "port = ${SPRING_DATASOURCE_PORT:5432}\n${a} = 1\n${b} = 2",
            "a = {prefix = \"${\", length = 2}",
            "\u{feff}a = 1\r\n",
        ] {
            assert_eq!(find_error(ConfigType::Toml, text), None, "{text}");
        }
        assert_eq!(position(ConfigType::Toml, "a = 1\na = 2\n"), Some((2, 1)));
        assert_eq!(position(ConfigType::Toml, "a = 1\nb = \n").map(|(line, _)| line), Some(2));
    }

    /// Expansion would take 100 GB, recursion would overflow the stack, and quadratic time would take hours.
    #[test]
    fn large_and_deep_content_takes_linear_resources() {
        const N: usize = 100_000;
        let numbered = |piece: fn(usize) -> String| (0..N).map(piece).collect::<String>();
        let entity = format!("<!DOCTYPE a [<!ENTITY e '{}'>]>", "x".repeat(10 * N));
        for (kind, text, is_readable) in [
            (ConfigType::Xml, format!("{entity}<a>{}</a>", "&e;".repeat(N)), true),
            (ConfigType::Xml, "<a>".repeat(N) + &"</a>".repeat(N), true),
            (
                ConfigType::Xml,
                format!("<a{}>{}</a>", numbered(|n| format!(" a{n}=''")), "<b c=''/>".repeat(N)),
                true,
            ),
            (
                ConfigType::Yaml,
                format!("- &a0 x\n{}", numbered(|n| format!("- &a{} [*a{n}, *a{n}]\n", n + 1))),
                true,
            ),
            (
                ConfigType::Yaml,
                format!("{{{}}}\n{}", numbered(|n| format!("&k{n} k{n}: 1, ")), "--- &a\n".repeat(N)),
                true,
            ),
            (ConfigType::Yaml, format!("a: &a {}\nb:\n{}", "x".repeat(10 * N), "- *a : 1\n".repeat(N)), true),
            (ConfigType::Yaml, "[".repeat(N), false),
            (ConfigType::Yaml, "- ".repeat(N), false),
            (ConfigType::Yaml, "? ".repeat(N), false),
            (ConfigType::Json, "[".repeat(N), false),
            (ConfigType::Json, "/* ".repeat(10 * N), false),
            (ConfigType::Toml, format!("a = {}", "[".repeat(N)), false),
            (ConfigType::Properties, "\\\n".repeat(10 * N), true),
        ] {
            assert_eq!(find_error(kind, &text).is_none(), is_readable, "{}", &text[..40]);
        }
    }

    #[test]
    fn names_beyond_the_tracking_limit_are_never_an_error() {
        let numbered = |piece: fn(usize) -> String| (0..=MAX_TRACKED_NAMES).map(piece).collect::<String>();
        let entities = numbered(|n| format!("<!ENTITY e{n} ''>"));
        assert_eq!(
            find_error(ConfigType::Xml, &format!("<!DOCTYPE a [{entities}]><a>&e{MAX_TRACKED_NAMES};</a>")),
            None
        );
        let keys = numbered(|n| format!("k{n}: &a{n} 1\n"));
        assert_eq!(find_error(ConfigType::Yaml, &format!("{keys}last: *a{MAX_TRACKED_NAMES}")), None);
        assert_eq!(position(ConfigType::Yaml, &format!("{keys}k0: 1")), Some((MAX_TRACKED_NAMES + 2, 1)));
    }

    proptest! {
        #[test]
        fn error_line_is_in_range_for_any_input(text in "[\\PC\n\r\t${}@\\\\:\\[\\]<>&*\"'-]{0,60}") {
            for &kind in ConfigType::ALL {
                let lines = text.split(['\n', '\r']).count() + 1;
                prop_assert!(find_error(kind, &text).is_none_or(|find_error| (1..=lines).contains(&find_error.line)));
            }
        }
    }
}
