//! `[config]`: the configuration centre.

use super::reader::Section;
use super::values::{Bytes, words};
use muster_core::config::{Pattern, SyntaxCheck, SyntaxRule, SyntaxRules, canonical_namespace};
use std::ops::RangeInclusive;
use std::time::Duration;

/// `[config]`.
#[derive(Clone, Debug, PartialEq)]
pub struct Config {
    /// Retention period of the history. Source: Nacos `nacos.config.retention.days` (30).
    pub history: Duration,
    /// Most bytes of texts of the past, of all configurations together. The largest namespace loses its oldest first.
    pub history_size: Bytes,
    /// Size of the in-memory content cache.
    pub cache: Bytes,
    /// Maximum number of configuration listeners from one address, over all its connections and long polls.
    pub max_listeners_per_client: usize,
    /// How content with syntax errors is handled: `syntax`, overridden by `[[config.rule]]`.
    pub syntax: SyntaxRules,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            history: 30 * 24 * HOUR,
            history_size: Bytes::mib(256),
            cache: Bytes::mib(32),
            max_listeners_per_client: 500_000,
            syntax: SyntaxRules::default(),
        }
    }
}

const HOUR: Duration = Duration::from_secs(3600);
const YEARS: RangeInclusive<Duration> = HOUR..=Duration::from_secs(10 * 366 * 24 * 3600);

impl Config {
    pub(super) fn read(section: &mut Section<'_>) -> Self {
        let default = Self::default();
        let sizes = Bytes::mib(1)..=Bytes::mib(64 << 10);
        Self {
            history: section.within("history", default.history, &YEARS),
            history_size: section.within("history-size", default.history_size, &sizes),
            cache: section.within("cache", default.cache, &sizes),
            max_listeners_per_client: section.within(
                "max-listeners-per-client",
                default.max_listeners_per_client,
                &(1..=100_000_000),
            ),
            syntax: SyntaxRules {
                otherwise: section.get("syntax", SyntaxCheck::default()),
                rules: section.list("rule", rule),
            },
        }
    }
}

words!(SyntaxCheck { "off" => SyntaxCheck::Off, "warn" => SyntaxCheck::Warn, "refuse" => SyntaxCheck::Refuse });

fn rule(section: &mut Section<'_>) -> SyntaxRule {
    let mut pattern =
        |key| section.optional::<String>(key).map(|text| Pattern::wild(&text)).unwrap_or_default();
    let (group, data_id) = (pattern("group"), pattern("data-id"));
    let namespace: Option<String> = section.optional("namespace");
    let namespace = namespace.map(|id| Pattern::wild(canonical_namespace(&id))).unwrap_or_default();
    SyntaxRule { namespace, group, data_id, check: section.required("syntax").unwrap_or_default() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Settings;
    use muster_core::config::ConfigKey;

    #[test]
    fn the_namespace_of_a_rule_is_a_pattern() {
        let refused_in = |pattern: &str| {
            let text = format!("[[config.rule]]\nnamespace = \"{pattern}\"\nsyntax = \"refuse\"\n");
            let rules = Settings::parse("m.toml", &text, std::iter::empty::<(String, String)>())
                .unwrap()
                .config
                .syntax;
            ["public", "prod", "prod-eu"]
                .map(|id| rules.of(&ConfigKey::new(id, "G", "a")) == SyntaxCheck::Refuse)
        };
        assert_eq!(refused_in("*"), [true, true, true]);
        assert_eq!(refused_in("prod-*"), [false, false, true]);
        assert_eq!(refused_in("prod"), [false, true, false]);
        assert_eq!(refused_in(""), [true, false, false]);
    }
}
