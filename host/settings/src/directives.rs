//! How much is logged: a level, or directives for modules.
//!
//! The log's own parser takes every word that is no level for a module whose messages are wanted, all others being
//! switched off: `warning` would silence a node. So words are judged here.

use super::reader::nearest;
use super::tree::Node;
use super::values::FromSetting;
use tracing_subscriber::EnvFilter;

const LEVELS: [&str; 6] = ["off", "error", "warn", "info", "debug", "trace"];
/// What other loggers call them.
const ALIASES: [(&str, &str); 4] =
    [("err", "error"), ("fatal", "error"), ("critical", "error"), ("warning", "warn")];

/// Log targets below `muster::` in earlier releases, and the current targets that each stands for.
const FORMER: [(&str, &[&str]); 23] = [
    ("cli", &["muster_cli"]),
    ("cluster", &["muster_cluster"]),
    ("configs", &["muster_config"]),
    ("filters", &["muster_registry::filters"]),
    ("grants", &["muster_registry::grants"]),
    ("grpc", &["muster_protocols::grpc", "muster_registry::grpc", "muster_config::grpc"]),
    (
        "http",
        &["muster_server::http", "muster_protocols::http", "muster_registry::http", "muster_config::http"],
    ),
    ("lists", &["muster_registry::lists"]),
    ("lookup", &["muster_registry::lookup"]),
    ("naming", &["muster_registry::naming"]),
    ("node", &["muster_server::node"]),
    ("opinions", &["muster_registry::opinions"]),
    ("overview", &["muster_server::overview"]),
    ("plugins", &["muster_registry::plugins"]),
    ("probe", &["muster_registry::probe"]),
    ("remembered", &["muster_registry::remembered"]),
    ("rollout", &["muster_registry::rollout"]),
    ("secrets", &["muster_registry::secrets"]),
    ("settings", &["muster_settings"]),
    ("ship", &["muster_trust::ship"]),
    ("trust", &["muster_trust"]),
    ("udp", &["muster_registry::udp"]),
    ("wire", &["muster_registry::wire"]),
];

/// Directives that the log's parser reads as they were meant.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Directives(pub(super) String);

impl FromSetting for Directives {
    fn read(node: &Node) -> Result<Self, String> {
        let wanted = |hint: String| {
            format!("a level ({}) or directives such as \"info,muster::http=debug\"{hint}", LEVELS.join(", "))
        };
        let text = node.text().ok_or_else(|| wanted(String::new()))?;
        let pieces = text.split(',').map(str::trim).filter(|piece| !piece.is_empty());
        let pieces: Vec<String> = pieces.map(directive).collect::<Result<_, _>>().map_err(wanted)?;
        let all = pieces.join(",");
        if all.is_empty() || EnvFilter::try_new(&all).is_err() {
            return Err(wanted(String::new()));
        }
        Ok(Self(all))
    }

    fn show(&self) -> String {
        self.0.clone()
    }
}

/// One directive: `level`, `target=level`, or `target[span]=level`. An error is a hint, to be put after what is wanted.
fn directive(piece: &str) -> Result<String, String> {
    let (target, word) = match piece.rsplit_once('=') {
        Some((target, word)) if !word.contains(']') => (Some(target.trim()), word.trim()),
        _ if piece.contains('[') => return Ok(piece.to_owned()), // all levels of a span
        _ => (None, piece),
    };
    let level = level(word).ok_or_else(|| match nearest(word, &LEVELS) {
        Some(near) => format!(" (did you mean \"{near}\"?)"),
        None if target.is_none() => format!(" (for the module {word} alone, write \"{word}=debug\")"),
        None => String::new(),
    })?;
    let Some(target) = target else { return Ok(level.to_owned()) };
    let all: Vec<String> = homes(target).iter().map(|target| format!("{target}={level}")).collect();
    Ok(all.join(","))
}

/// The targets that are meant by one: itself, or where a [`FORMER`] module is now.
fn homes(target: &str) -> Vec<String> {
    let inside = target.strip_prefix("muster::").unwrap_or_default();
    let (module, rest) = inside.split_at(inside.find("::").unwrap_or(inside.len()));
    match FORMER.iter().find(|(former, _)| *former == module) {
        Some((_, homes)) => homes.iter().map(|home| format!("{home}{rest}")).collect(),
        None => vec![target.to_owned()],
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
        Directives::read(&Node::Text(text.to_owned())).map(|read| read.0)
    }

    #[test]
    fn levels_are_understood_as_other_loggers_call_them() {
        for (text, meant) in [
            ("info", "info"),
            (" WARN ", "warn"),
            ("warning", "warn"),
            ("err", "error"),
            ("info, hyper::proto = Warning ,", "info,hyper::proto=warn"),
            ("off,muster[request{id=5}]=debug", "off,muster[request{id=5}]=debug"),
            ("warn,[request]", "warn,[request]"),
        ] {
            assert_eq!(read(text).as_deref(), Ok(meant), "{text}");
        }
    }

    #[test]
    fn a_module_of_an_earlier_release_is_found_where_it_is_now() {
        assert_eq!(read("muster::naming::effects=debug").unwrap(), "muster_registry::naming::effects=debug");
        let http = read("muster::http=debug").unwrap();
        assert!(
            http.contains("muster_protocols::http=debug") && http.contains("muster_server::http=debug"),
            "{http}"
        );
        assert_eq!(read("muster::node=debug,muster=info").unwrap(), "muster_server::node=debug,muster=info");
    }

    #[test]
    fn other_words_are_refused_with_what_was_meant() {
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
