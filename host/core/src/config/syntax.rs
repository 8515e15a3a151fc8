//! Rules for checking the syntax of content before it is published.

use super::ConfigKey;
use crate::base::scope::Scope;

/// The policy for content with a syntax error.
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

/// Selects the check for matching configurations.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SyntaxRule {
    /// The configurations to which it applies.
    pub scope: Scope,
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
        self.rules.iter().find(|rule| rule.scope.covers_config(key)).map_or(self.fallback, |rule| rule.check)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_matching_rule_wins() {
        let rule = |data_id: &str, check| SyntaxRule {
            scope: Scope { data_id: crate::base::scope::Names::patterns([data_id]), ..Scope::default() },
            check,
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
