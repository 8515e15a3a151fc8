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

/// The log targets of releases up to 0.4.0 whose modules have moved, and the paths that replace them.
/// Rows are applied in order, each to the result of those above it.
///
/// The table is frozen. Module paths are no longer an interface: a directive for one that has moved since is
/// accepted, and selects nothing.
#[rustfmt::skip]
const MOVED: &[(&str, &[&str])] = &[
    ("muster::cli", &["muster_cli"]),
    ("muster::cluster", &["muster_cluster"]),
    ("muster::configs", &["muster_config"]),
    ("muster::filters", &["muster_registry::filters"]),
    ("muster::grants", &["muster_rollout::grants"]),
    ("muster::grpc", &["muster_protocols::grpc", "muster_registry::grpc", "muster_config::grpc"]),
    ("muster::http",
        &["muster_server::http", "muster_protocols::http", "muster_registry::http", "muster_config::http"]),
    ("muster::lists", &["muster_registry::lists"]),
    ("muster::lookup", &["muster_registry::lookup"]),
    ("muster::naming", &["muster_registry::naming"]),
    ("muster::node", &["muster_server::node"]),
    ("muster::opinions", &["muster_registry::opinions"]),
    ("muster::overview", &["muster_server::overview"]),
    ("muster::plugins", &["muster_registry::plugins"]),
    ("muster::probe", &["muster_registry::probe"]),
    ("muster::remembered", &["muster_registry::remembered"]),
    ("muster::rollout", &["muster_registry::rollout"]),
    ("muster::secrets", &["muster_registry::secrets"]),
    ("muster::settings", &["muster_settings"]),
    ("muster::ship", &["muster_trust::ship"]),
    ("muster::trust", &["muster_trust"]),
    ("muster::udp", &["muster_registry::udp"]),
    ("muster::wire", &["muster_registry::wire"]),
    ("muster_server::cli", &["muster_cli"]),
    ("muster_raft::conduct", &["muster_raft::consensus::member_state"]),
    ("muster_raft::copies", &["muster_raft::storage::snapshot_files"]),
    ("muster_raft::corruption", &["muster_raft::storage::corruption_marker"]),
    ("muster_raft::db", &["muster_raft::storage::db"]),
    ("muster_raft::elections", &["muster_raft::consensus::elections"]),
    ("muster_raft::feed", &["muster_raft::state::change_feed"]),
    ("muster_raft::file", &["muster_raft::storage::file"]),
    ("muster_raft::storage::file::unfinished", &["muster_raft::storage::file::incomplete"]),
    ("muster_raft::install_space", &["muster_raft::space::snapshot_space"]),
    ("muster_raft::late", &["muster_raft::storage::write_back"]),
    ("muster_raft::migrate", &["muster_raft::storage::migrate"]),
    ("muster_raft::peers", &["muster_raft::store::peer_requests"]),
    ("muster_raft::quarantine", &["muster_raft::state::quarantine"]),
    ("muster_raft::recover", &["muster_raft::state::recovery"]),
    ("muster_raft::room", &["muster_raft::space::free_space"]),
    ("muster_raft::shrink", &["muster_raft::storage::shrink"]),
    ("muster_raft::snapshot", &["muster_raft::storage::snapshot"]),
    ("muster_raft::state_machine", &["muster_raft::consensus::state_machine"]),
    ("muster_raft::store::abandoned", &["muster_raft::store::abandoned_uploads"]),
    ("muster_raft::transfer_log", &["muster_raft::consensus::snapshot_progress"]),
    ("muster_wasm::cache", &["muster_wasm::runtime::code_cache"]),
    ("muster_wasm::call", &["muster_wasm::runtime::call"]),
    ("muster_wasm::health_check", &["muster_wasm::kinds::health_check"]),
    ("muster_wasm::loader", &["muster_wasm::runtime::loader"]),
    ("muster_wasm::plugin", &["muster_wasm::runtime::plugin"]),
    ("muster_wasm::state", &["muster_wasm::sandbox::guest_state"]),
    ("muster_registry::rollout", &["muster_rollout"]),
    ("muster_registry::plugins", &["muster_rollout::plugins"]),
    ("muster_registry::secrets", &["muster_settings::plugin_secrets"]),
    ("muster_rollout::commands", &["muster_rollout::task::commands"]),
    ("muster_rollout::together", &["muster_rollout::task::cluster"]),
    ("muster_rollout::plugin", &["muster_rollout::preparation"]),
    ("muster_rollout::story", &["muster_rollout::history"]),
    ("muster_core::naming::remembered", &["muster_core::naming::last_known"]),
    ("muster_protocols::grpc::life", &["muster_protocols::grpc::liveness"]),
    ("muster_protocols::http::front", &["muster_protocols::http::frontend"]),
    ("muster_registry::filters::bound", &["muster_registry::filters::binder"]),
    ("muster_lookup::maker", &["muster_lookup::factory"]),
    ("muster_base::logs", &["muster_base::log_dedup"]),
    ("muster_access::known", &["muster_access::accounts"]),
    ("muster_registry::remembered", &["muster_registry::last_known"]),
    ("muster_protocols::grpc::loader", &["muster_protocols::grpc::rebalance"]),
    ("muster_server::node::parts", &["muster_server::node::setup"]),
    ("muster_cluster::subject", &["muster_cluster::request_handlers"]),
    ("muster_access::guard", &["muster_access::authenticator"]),
    ("muster_server::overview", &["muster_server::status"]),
    ("muster_raft::store::lag", &["muster_server::node::fitness"]),
    ("muster_cli::local_node", &["muster_command::local_node"]),
    ("muster_cli::signals", &["muster_command::signals"]),
    ("muster_trust::ship", &["muster_authoring::oci"]),
    ("muster_registry::dns", &["muster_dns"]),
    ("muster_registry::lookup", &["muster_lookup"]),
    ("muster_registry::grants", &["muster_rollout::grants"]),
    ("muster_registry::http::v3::grants", &["muster_rollout::http::grants"]),
    ("muster_base::incident", &["muster_protocols::incident"]),
    ("muster_base::log_dedup", &["muster_server::log_dedup"]),
    ("muster_base::plugin_failures", &["muster_rollout::plugin_failures"]),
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
        let all = expand(&parts, MOVED).join(",");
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

/// Rewrites `directives` to the current module paths.
fn expand(directives: &[String], moved: &[(&str, &[&str])]) -> Vec<String> {
    let mut all = directives.to_vec();
    for (old, new) in moved {
        let mut inherited = Vec::new();
        let mut named = Vec::new();
        for directive in all {
            let target = target_of(&directive);
            if is_within(target, old) {
                named.extend(new.iter().map(|new| format!("{new}{}", &directive[old.len()..])));
                continue;
            }
            if is_within(old, target) {
                // The module has left the selected parent. The log's parser matches targets by plain prefix.
                let outside = new.iter().filter(|new| !new.starts_with(target));
                inherited.extend(
                    outside.map(|new| (target.len(), format!("{new}{}", &directive[target.len()..]))),
                );
            }
            named.push(directive);
        }
        // The later of two directives for one target wins, so the more specific one must come last.
        inherited.sort_by_key(|(specificity, _)| *specificity);
        all = inherited.into_iter().map(|(_, directive)| directive).chain(named).collect();
    }
    all
}

fn target_of(directive: &str) -> &str {
    directive.split(['[', '=']).next().unwrap_or_default()
}

/// Returns whether `path` is `module` or one of its descendants.
fn is_within(path: &str, module: &str) -> bool {
    path.strip_prefix(module).is_some_and(|rest| rest.is_empty() || rest.starts_with("::"))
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
    fn legacy_targets_map_to_current_ones() {
        assert_eq!(read("muster::naming::effects=debug").unwrap(), "muster_registry::naming::effects=debug");
        let http = read("muster::http=debug").unwrap();
        assert!(
            http.contains("muster_protocols::http=debug") && http.contains("muster_server::http=debug"),
            "{http}"
        );
        assert_eq!(read("muster::node=debug,muster=info").unwrap(), "muster_server::node=debug,muster=info");
    }

    #[test]
    fn moved_modules_keep_their_log_targets() {
        assert_eq!(read("muster_raft::late=debug").unwrap(), "muster_raft::storage::write_back=debug");
        assert_eq!(read("muster_raft::db::open=warn").unwrap(), "muster_raft::storage::db::open=warn");
        assert_eq!(read("muster::rollout=debug").unwrap(), "muster_rollout=debug");
        assert!(read("muster_registry=debug").unwrap().contains("muster_rollout=debug"));
        assert_eq!(read("muster::lookup=debug").unwrap(), "muster_lookup=debug");
        assert_eq!(read("muster_config=debug").unwrap(), "muster_config=debug");
    }

    #[test]
    fn moves_are_chained_and_parents_keep_their_former_children() {
        let moved: &[(&str, &[&str])] = &[("a::b::c", &["x"]), ("x::d", &["x::e", "y"])];
        for (text, expected) in [
            ("a::b::c::d::f=debug", "x::e::f=debug,y::f=debug"),
            ("a::b::c::d[span]", "x::e[span],y[span]"),
            ("a::b::cc=debug", "a::b::cc=debug"),
            ("a::b::c=debug", "y=debug,x=debug"),
            ("a::b::c=debug,a=warn", "y=warn,y=debug,x=warn,x=debug,a=warn"),
            ("a::b=debug,a=warn", "y=warn,y=debug,x=warn,x=debug,a::b=debug,a=warn"),
        ] {
            let directives: Vec<_> = text.split(',').map(str::to_owned).collect();
            assert_eq!(expand(&directives, moved).join(","), expected, "{text}");
        }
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
