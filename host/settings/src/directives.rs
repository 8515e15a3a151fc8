//! Parses `log.level`: a level, or per-module directives.
//!
//! `EnvFilter` treats any unknown word as a module name and disables all other logging, so `warning` would
//! silence a node. Levels are therefore validated here.

use super::reader::nearest;
use super::tree::SettingValue;
use super::values::FromSetting;
use tracing_subscriber::EnvFilter;

const LEVELS: [&str; 6] = ["off", "error", "warn", "info", "debug", "trace"];
/// Level names used by other loggers.
const ALIASES: [(&str, &str); 4] =
    [("err", "error"), ("fatal", "error"), ("critical", "error"), ("warning", "warn")];

/// The documented log targets that stand for modules of several crates, with those modules.
const MODULE_GROUPS: [(&str, &[&str]); 2] = [
    ("muster::grpc", &["muster_protocols::grpc", "muster_registry::grpc", "muster_config::grpc"]),
    (
        "muster::http",
        &["muster_server::http", "muster_protocols::http", "muster_registry::http", "muster_config::http"],
    ),
];

/// Validated and normalised directives for `EnvFilter`.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct LogDirectives(pub(super) String);

impl FromSetting for LogDirectives {
    fn read(node: &SettingValue) -> Result<Self, String> {
        let expected = |hint: String| {
            format!("a level ({}) or directives such as \"info,muster::http=debug\"{hint}", LEVELS.join(", "))
        };
        let text = node.text().ok_or_else(|| expected(String::new()))?;
        let parts = text.split(',').map(str::trim).filter(|part| !part.is_empty());
        let parts: Vec<String> = parts.map(directive).collect::<Result<_, _>>().map_err(expected)?;
        let all = parts.into_iter().map(expand).collect::<Vec<_>>().join(",");
        if all.is_empty() || EnvFilter::try_new(&all).is_err() {
            return Err(expected(String::new()));
        }
        Ok(Self(all))
    }
}

/// Parses one directive: `level`, `target=level` or `target[span]=level`. The error is a hint to append to
/// the expected form.
fn directive(part: &str) -> Result<String, String> {
    let (target, word) = match part.rsplit_once('=') {
        Some((target, word)) if !word.contains(']') => (Some(target.trim()), word.trim()),
        _ if part.contains('[') => return Ok(part.to_owned()), // All levels of a span.
        _ => (None, part),
    };
    let level = level(word).ok_or_else(|| match nearest(word, &LEVELS) {
        Some(suggestion) => format!(" (did you mean \"{suggestion}\"?)"),
        None if target.is_none() => format!(" (for the module {word} alone, write \"{word}=debug\")"),
        None => String::new(),
    })?;
    Ok(target.map_or_else(|| level.to_owned(), |target| format!("{target}={level}")))
}

/// Replaces a directive for one of [`MODULE_GROUPS`] with one for each of its modules.
fn expand(directive: String) -> String {
    let (target, rest) = directive.split_at(directive.find(['[', '=']).unwrap_or(directive.len()));
    match MODULE_GROUPS.iter().find(|(group, _)| *group == target) {
        Some((_, modules)) => {
            modules.iter().map(|module| format!("{module}{rest}")).collect::<Vec<_>>().join(",")
        }
        None => directive,
    }
}

fn level(word: &str) -> Option<&'static str> {
    let aliases = ALIASES.iter().copied();
    let mut known = LEVELS.into_iter().map(|level| (level, level)).chain(aliases);
    known.find(|(known, _)| word.eq_ignore_ascii_case(known)).map(|(_, level)| level)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<String, String> {
        LogDirectives::read(&SettingValue::Text(text.to_owned())).map(|read| read.0)
    }

    #[test]
    fn level_aliases_are_accepted() {
        for (text, expected) in [
            ("info", "info"),
            (" WARN ", "warn"),
            ("warning", "warn"),
            ("err", "error"),
            ("info, hyper::proto = Warning ,", "info,hyper::proto=warn"),
            ("off,muster[request{id=5}]=debug", "off,muster[request{id=5}]=debug"),
            ("warn,[request]", "warn,[request]"),
        ] {
            assert_eq!(read(text).as_deref(), Ok(expected), "{text}");
        }
    }

    #[test]
    fn a_group_selects_each_of_its_modules() {
        assert_eq!(
            read("info,muster::grpc[request]=debug,muster::audit=off").unwrap(),
            "info,muster_protocols::grpc[request]=debug,muster_registry::grpc[request]=debug,\
             muster_config::grpc[request]=debug,muster::audit=off"
        );
        assert!(read("muster::http=debug").unwrap().contains("muster_protocols::http=debug"));
    }

    #[test]
    fn unknown_levels_are_rejected_with_a_hint() {
        for (text, hint) in [
            ("wran", "(did you mean \"warn\"?)"),
            ("info,muster::http=debgu", "(did you mean \"debug\"?)"),
            ("muster::http", "(for the module muster::http alone, write \"muster::http=debug\")"),
            ("", "muster::http=debug\""),
            (" , ", "muster::http=debug\""),
            ("muster::http=", "muster::http=debug\""),
            ("=info", "muster::http=debug\""),
        ] {
            let error = read(text).unwrap_err();
            assert!(error.ends_with(hint), "{text}: {error}");
        }
    }
}
