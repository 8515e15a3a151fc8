//! Bindings of validator plugins, and the input and output of their calls.

use super::{ConfigKey, ConfigType, WildcardPattern};
use crate::base::scope::Scope;
use crate::verdicts::plugin::Settings;
use serde::{Deserialize, Serialize};
use std::str::FromStr;
use std::sync::Arc;

/// The effect of a validator's error on a publish.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ValidatorMode {
    /// Accept it and warn the publisher.
    #[default]
    Warn,
    /// Refuse it.
    Refuse,
}

/// Applies a validator to matching configurations.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ValidatorBinding {
    /// Name of the plugin.
    pub plugin: String,
    /// The configurations to which it applies.
    pub scope: Scope,
    /// The configuration that holds the validator's rules.
    pub rules: Option<RulesName>,
    /// The effect of an error.
    pub mode: ValidatorMode,
    /// The plugin's settings.
    pub settings: Arc<Settings>,
}

impl ValidatorBinding {
    /// Returns whether the validator checks `key`. It does not check its own rules against themselves.
    pub fn covers(&self, key: &ConfigKey) -> bool {
        self.scope.covers_config(key) && !self.has_rules_in(key)
    }

    /// Returns whether `key` has the name of rules of this binding.
    pub fn has_rules_in(&self, key: &ConfigKey) -> bool {
        self.scope.namespace.matches(key.namespace())
            && self.rules.as_ref().is_some_and(|rules| rules.matches(key))
    }
}

/// `GROUP/NAME` of a configuration with rules.
/// `NAME` may contain `{group}` and `{data-id}`, which stand for the configuration that is checked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RulesName {
    group: String,
    name: String,
}

impl RulesName {
    /// Returns the rules for `key`, in its namespace.
    pub fn resolve(&self, key: &ConfigKey) -> ConfigKey {
        ConfigKey::new(key.namespace(), &self.group, &self.fill(key.group(), key.data_id()))
    }

    fn fill(&self, group: &str, data_id: &str) -> String {
        self.name.replace("{group}", group).replace("{data-id}", data_id)
    }

    fn matches(&self, key: &ConfigKey) -> bool {
        key.group() == self.group && WildcardPattern::wildcard(&self.fill("*", "*")).matches(key.data_id())
    }
}

impl FromStr for RulesName {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (group, name) = text.split_once('/').unwrap_or_default();
        let rules = Self { group: group.to_owned(), name: name.to_owned() };
        let is_literal = |part: &str| !part.is_empty() && !part.contains(['{', '}', '*', '/', ' ']);
        if is_literal(group) && is_literal(&rules.fill("a", "a")) {
            return Ok(rules);
        }
        Err("GROUP/NAME, where NAME may contain {group} and {data-id}, such as \"SCHEMAS/{data-id}.json\"")
    }
}

/// Input of one call of a validator.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ValidatorInput {
    /// The configuration.
    pub key: ConfigKey,
    /// Its type.
    pub format: ConfigType,
    /// The new content. Empty if only the rules are tested.
    pub content: Arc<str>,
    /// The content that is being replaced.
    pub previous: Option<Arc<str>>,
    /// The content of the binding's rules.
    pub rules: Option<Arc<str>>,
    /// The binding's settings.
    pub settings: Arc<Settings>,
}

/// A problem that a validator found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ValidatorFinding {
    /// Whether it is an error rather than a warning.
    pub is_error: bool,
    /// The affected key; empty for the whole content.
    pub path: String,
    /// The line, from 1.
    pub line: Option<u32>,
    /// Description of the problem. It may quote the content, so it is never logged.
    pub message: String,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rules_are_named_after_the_configuration_and_exempt_from_their_binding() {
        let rules: RulesName = "SCHEMAS/{group}.{data-id}.json".parse().unwrap();
        let key = ConfigKey::new("prod", "G", "a.yaml");
        let schema = rules.resolve(&key);
        assert_eq!(schema, ConfigKey::new("prod", "SCHEMAS", "G.a.yaml.json"));
        let scope = Scope { namespace: crate::base::scope::Names::patterns(["prod"]), ..Scope::default() };
        let binding = ValidatorBinding { scope, rules: Some(rules), ..ValidatorBinding::default() };
        let roles = |key: &ConfigKey| (binding.covers(key), binding.has_rules_in(key));
        assert_eq!([roles(&key), roles(&schema)], [(true, false), (false, true)]);
        assert_eq!(roles(&ConfigKey::new("test", "SCHEMAS", "G.a.yaml.json")), (false, false));
        for invalid in ["a.json", "/a", "G/", "G/{dataId}.json", "{group}/a", "G/*"] {
            assert!(invalid.parse::<RulesName>().is_err(), "{invalid}");
        }
    }
}
