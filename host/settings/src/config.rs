//! `[config]`: the configuration centre.

use super::reader::SectionReader;
use super::values::{ByteSize, words};
use muster_core::approval::{ApprovalRule, ApprovalRules};
use muster_core::config::{SyntaxCheck, SyntaxRule, SyntaxRules, WildcardPattern, canonical_namespace};
use std::ops::RangeInclusive;
use std::time::Duration;

/// `[config]`.
#[derive(Clone, Debug, PartialEq)]
pub struct ConfigSettings {
    /// Retention period of the history. Source: Nacos `nacos.config.retention.days` (30).
    pub history: Duration,
    /// Maximum total size of the history of all configurations. The oldest entries of the largest namespace
    /// are evicted first.
    pub history_size: ByteSize,
    /// Size of the in-memory content cache.
    pub cache: ByteSize,
    /// Maximum number of configuration listeners from one address, over all its connections and long polls.
    pub max_listeners_per_client: usize,
    /// How content with syntax errors is handled: `syntax`, overridden by `[[config.rule]]`.
    pub syntax: SyntaxRules,
    /// The configurations whose changes need approval: `[[config.approval]]`.
    pub approval: ApprovalRules,
}

impl Default for ConfigSettings {
    fn default() -> Self {
        Self {
            history: 30 * 24 * HOUR,
            history_size: ByteSize::mib(256),
            cache: ByteSize::mib(32),
            max_listeners_per_client: 500_000,
            syntax: SyntaxRules::default(),
            approval: ApprovalRules::default(),
        }
    }
}

const HOUR: Duration = Duration::from_secs(3600);
const HISTORY_RANGE: RangeInclusive<Duration> = HOUR..=Duration::from_secs(10 * 366 * 24 * 3600);

impl ConfigSettings {
    pub(super) fn read(section: &mut SectionReader<'_>) -> Self {
        let default = Self::default();
        let sizes = ByteSize::mib(1)..=ByteSize::mib(64 << 10);
        Self {
            history: section.within("history", default.history, &HISTORY_RANGE),
            history_size: section.within("history-size", default.history_size, &sizes),
            cache: section.within("cache", default.cache, &sizes),
            max_listeners_per_client: section.within(
                "max-listeners-per-client",
                default.max_listeners_per_client,
                &(1..=100_000_000),
            ),
            syntax: SyntaxRules {
                fallback: section.get("syntax", SyntaxCheck::default()),
                rules: section.list("rule", rule),
            },
            approval: ApprovalRules(section.list("approval", approval)),
        }
    }
}

words!(SyntaxCheck { "off" => SyntaxCheck::Off, "warn" => SyntaxCheck::Warn, "refuse" => SyntaxCheck::Reject });

/// Reads the patterns for the group and the data id, and returns them after that for `namespace`.
fn patterns(section: &mut SectionReader<'_>, namespace: Option<&str>) -> [WildcardPattern; 3] {
    let mut pattern = |key| {
        section.optional::<String>(key).map(|text| WildcardPattern::wildcard(&text)).unwrap_or_default()
    };
    let namespace =
        namespace.map(|id| WildcardPattern::wildcard(canonical_namespace(id))).unwrap_or_default();
    [namespace, pattern("group"), pattern("data-id")]
}

/// Reads the patterns for the namespace, the group and the data id. Refuses a namespace that cannot be an id,
/// because the rule would protect nothing.
pub(super) fn protected_patterns(section: &mut SectionReader<'_>) -> [WildcardPattern; 3] {
    let namespace: Option<String> = section.optional("namespace");
    let example = canonical_namespace(namespace.as_deref().unwrap_or_default()).replace('*', "x");
    if muster_core::validate::namespace(&example).is_err() {
        section
            .problem("namespace", "must be the ID of a namespace, not its name: see `muster namespace list`");
    }
    patterns(section, namespace.as_deref())
}

fn rule(section: &mut SectionReader<'_>) -> SyntaxRule {
    let namespace: Option<String> = section.optional("namespace");
    let [namespace, group, data_id] = patterns(section, namespace.as_deref());
    SyntaxRule { namespace, group, data_id, check: section.required("syntax").unwrap_or_default() }
}

fn approval(section: &mut SectionReader<'_>) -> ApprovalRule {
    let [namespace, group, data_id] = protected_patterns(section);
    let approvers: Option<String> = section.required("approvers");
    if approvers.as_ref().is_some_and(|role| role.trim().is_empty()) {
        section.problem("approvers", "must name a role");
    }
    let exempt = section.optional("exempt").unwrap_or_default();
    ApprovalRule { namespace, group, data_id, approvers: approvers.unwrap_or_default(), exempt }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Settings;
    use muster_core::config::ConfigKey;

    #[test]
    fn rules_and_validators_cover_only_their_namespace() {
        let text = "[[config.approval]]\nnamespace = \"prod\"\napprovers = \"r\"\n\
                    [[validator]]\nnamespace = \"prod\"\nplugin = \"json-schema\"\n";
        let settings = Settings::parse("m.toml", text, std::iter::empty::<(String, String)>()).unwrap();
        for (namespace, is_covered) in [("prod", true), ("dev", false), ("", false)] {
            let key = ConfigKey::new(namespace, "G", "a");
            assert_eq!(settings.config.approval.resolve(&key).is_some(), is_covered);
            assert_eq!(settings.validators[0].covers(&key), is_covered);
        }
    }

    #[test]
    fn a_protected_namespace_must_be_an_id() {
        for table in ["[[config.approval]]\napprovers = \"r\"", "[[validator]]\nplugin = \"json-schema\""] {
            let parse = |namespace: &str| {
                let text = format!("{table}\nnamespace = \"{namespace}\"\n");
                Settings::parse("m.toml", &text, std::iter::empty::<(String, String)>()).map(drop)
            };
            assert!(parse("prod-*").is_ok() && parse("").is_ok());
            assert!(parse("生产环境").unwrap_err().to_string().contains("not its name"));
        }
    }

    #[test]
    fn the_namespace_of_a_rule_is_a_pattern() {
        let refused_in = |pattern: &str| {
            let text = format!("[[config.rule]]\nnamespace = \"{pattern}\"\nsyntax = \"refuse\"\n");
            let rules = Settings::parse("m.toml", &text, std::iter::empty::<(String, String)>())
                .unwrap()
                .config
                .syntax;
            ["public", "prod", "prod-eu"]
                .map(|id| rules.resolve(&ConfigKey::new(id, "G", "a")) == SyntaxCheck::Reject)
        };
        assert_eq!(refused_in("*"), [true, true, true]);
        assert_eq!(refused_in("prod-*"), [false, false, true]);
        assert_eq!(refused_in("prod"), [false, true, false]);
        assert_eq!(refused_in(""), [true, false, false]);
    }
}
