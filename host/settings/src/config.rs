//! `[config]`: the configuration centre.

use super::reader::SectionReader;
use super::scope::{self, ScopeKeys};
use super::tree::SettingValue;
use super::values::{ByteSize, FromSetting, words};
use muster_base::secret::Secret;
use muster_core::access::approval::{ApprovalRule, ApprovalRules};
use muster_core::base::scope::Scope;
use muster_core::config::{SyntaxCheck, SyntaxRule, SyntaxRules, split_list};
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
    /// The policy for content with syntax errors: `syntax`, overridden by `[[config.rule]]`.
    pub syntax: SyntaxRules,
    /// The configurations whose changes need approval: `[[config.approval]]`.
    pub approval: ApprovalRules,
    /// `[config.encryption]`.
    pub encryption: EncryptionSettings,
}

/// `[config.encryption]`: the configurations that the node encrypts.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct EncryptionSettings {
    /// The keys, each of which may be a reference to a secret.
    pub keys: Vec<Secret>,
    /// Empty without keys.
    pub rules: Vec<Scope>,
}

/// A list, or a string with commas. Refusing a string would quote it, and it may be a key.
struct TextList(Vec<String>);

impl FromSetting for TextList {
    const IS_LIST: bool = true;

    fn read(node: &SettingValue) -> Result<Self, String> {
        let split = |text| split_list(text).into_iter().map(String::from).collect();
        node.text()
            .map(split)
            .or_else(|| node.strings())
            .map(Self)
            .ok_or_else(|| "a list of strings".to_owned())
    }
}

fn encryption(section: &mut SectionReader<'_>) -> EncryptionSettings {
    let keys = section.optional("keys").map(|TextList(keys)| keys).unwrap_or_default();
    let rules = match section.optional("match") {
        None if keys.is_empty() => Vec::new(),
        None => vec![Scope::cipher_names()],
        Some(TextList(patterns)) => {
            let rules: Vec<_> =
                patterns.iter().filter_map(|text| scope::parse(section, "match", text)).collect();
            if rules.len() < patterns.len() {
                let form = "must have patterns such as \"prod:SECRETS:*\" or \"*:*:config/cipher-*\", with a \
                            namespace's ID";
                section.problem("match", form);
            } else if keys.is_empty() && !rules.is_empty() {
                section.problem("match", "needs config.encryption.keys");
            }
            rules
        }
    };
    EncryptionSettings { keys: keys.iter().map(|key| Secret::new(key)).collect(), rules }
}

const HOUR: Duration = Duration::from_secs(3600);
const HISTORY_RANGE: RangeInclusive<Duration> = HOUR..=Duration::from_secs(10 * 366 * 24 * 3600);

impl ConfigSettings {
    pub(super) fn read(section: &mut SectionReader<'_>) -> Self {
        let sizes = ByteSize::mib(1)..=ByteSize::mib(64 << 10);
        Self {
            history: section.within("history", 30 * 24 * HOUR, &HISTORY_RANGE),
            history_size: section.within("history-size", ByteSize::mib(256), &sizes),
            cache: section.within("cache", ByteSize::mib(32), &sizes),
            max_listeners_per_client: section.within("max-listeners-per-client", 500_000, &(1..=100_000_000)),
            syntax: SyntaxRules {
                fallback: section.get("syntax", SyntaxCheck::default()),
                rules: section.list("rule", rule),
            },
            approval: ApprovalRules(section.list("approval", approval)),
            encryption: section.section("encryption", encryption),
        }
    }
}

words!(
    SyntaxCheck { "off" => SyntaxCheck::Off, "warn" => SyntaxCheck::Warn, "refuse" => SyntaxCheck::Reject }
);

fn rule(section: &mut SectionReader<'_>) -> SyntaxRule {
    let scope = scope::read(section, ScopeKeys::Configs);
    SyntaxRule { scope, check: section.required("syntax").unwrap_or_default() }
}

fn approval(section: &mut SectionReader<'_>) -> ApprovalRule {
    let scope = scope::read(section, ScopeKeys::ProtectedConfigs);
    let approvers: Option<String> = section.required("approvers");
    if approvers.as_ref().is_some_and(|role| role.trim().is_empty()) {
        section.problem("approvers", "must name a role");
    }
    let exempt = section.optional("exempt").unwrap_or_default();
    ApprovalRule {
        scope,
        approvers: approvers.unwrap_or_default(),
        exempt,
        approvers_may_delete: section.get("approvers-may-delete", false),
    }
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
