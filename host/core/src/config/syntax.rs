//! Rules for checking the syntax of content before it is published.

use super::{ConfigKey, Pattern};

/// How to handle content with a syntax error.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SyntaxCheck {
    /// Do not check.
    Off,
    /// Accept it and warn the publisher.
    #[default]
    Warn,
    /// Reject it.
    Refuse,
}

/// Selects the check for matching configurations. Omitted patterns match everything.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SyntaxRule {
    /// Namespace id pattern.
    pub namespace: Pattern,
    /// Group pattern.
    pub group: Pattern,
    /// Data id pattern.
    pub data_id: Pattern,
    /// The check to apply.
    pub check: SyntaxCheck,
}

/// Maps configurations to syntax checks.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SyntaxRules {
    /// The first matching rule wins.
    pub rules: Vec<SyntaxRule>,
    /// Applies if no rule matches.
    pub otherwise: SyntaxCheck,
}

impl SyntaxRules {
    /// Returns the check for `key`.
    pub fn of(&self, key: &ConfigKey) -> SyntaxCheck {
        let fits = |rule: &&SyntaxRule| {
            rule.namespace.matches(key.namespace())
                && rule.group.matches(key.group())
                && rule.data_id.matches(key.data_id())
        };
        self.rules.iter().find(fits).map_or(self.otherwise, |rule| rule.check)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_rule_that_fits_counts() {
        let rule = |data_id: &str, check| SyntaxRule {
            data_id: Pattern::wild(data_id),
            check,
            ..SyntaxRule::default()
        };
        let rules = SyntaxRules {
            rules: vec![rule("*.json", SyntaxCheck::Refuse), rule("a*", SyntaxCheck::Off)],
            otherwise: SyntaxCheck::Warn,
        };
        let of = |data_id| rules.of(&ConfigKey::new("", "G", data_id));
        assert_eq!(
            [of("a.json"), of("a.yaml"), of("b.yaml")],
            [SyntaxCheck::Refuse, SyntaxCheck::Off, SyntaxCheck::Warn]
        );
    }
}
