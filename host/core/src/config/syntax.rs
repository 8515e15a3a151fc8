//! Rules for checking the syntax of content before it is published.

use super::{ConfigKey, WildcardPattern};

/// How to handle content with a syntax error.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SyntaxCheck {
    /// Do not check.
    Off,
    /// Accept it and warn the publisher.
    #[default]
    Warn,
    /// Reject it.
    Reject,
}

/// Selects the check for matching configurations. Omitted patterns match everything.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SyntaxRule {
    /// Namespace id pattern.
    pub namespace: WildcardPattern,
    /// Group pattern.
    pub group: WildcardPattern,
    /// Data id pattern.
    pub data_id: WildcardPattern,
    /// The check to apply.
    pub check: SyntaxCheck,
}

/// Maps configurations to syntax checks.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SyntaxRules {
    /// The first matching rule wins.
    pub rules: Vec<SyntaxRule>,
    /// Applies if no rule matches.
    pub fallback: SyntaxCheck,
}

impl SyntaxRules {
    /// Returns the check for `key`.
    pub fn resolve(&self, key: &ConfigKey) -> SyntaxCheck {
        let matches = |rule: &&SyntaxRule| {
            rule.namespace.matches(key.namespace())
                && rule.group.matches(key.group())
                && rule.data_id.matches(key.data_id())
        };
        self.rules.iter().find(matches).map_or(self.fallback, |rule| rule.check)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_matching_rule_wins() {
        let rule = |data_id: &str, check| SyntaxRule {
            data_id: WildcardPattern::wildcard(data_id),
            check,
            ..SyntaxRule::default()
        };
        let rules = SyntaxRules {
            rules: vec![rule("*.json", SyntaxCheck::Reject), rule("a*", SyntaxCheck::Off)],
            fallback: SyntaxCheck::Warn,
        };
        let check_for = |data_id| rules.resolve(&ConfigKey::new("", "G", data_id));
        assert_eq!(
            [check_for("a.json"), check_for("a.yaml"), check_for("b.yaml")],
            [SyntaxCheck::Reject, SyntaxCheck::Off, SyntaxCheck::Warn]
        );
    }
}
