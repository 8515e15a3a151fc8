//! Whether a text is held against its type before it is published.

use super::{ConfigKey, Pattern};

/// What becomes of a text that cannot be read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SyntaxCheck {
    /// nobody looks
    Off,
    /// it is taken, and whoever published it is told
    #[default]
    Warn,
    /// it is refused
    Refuse,
}

/// What counts for some configurations; what is left out fits all.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SyntaxRule {
    /// namespace id; `*` stands for anything
    pub namespace: Pattern,
    /// the same
    pub group: Pattern,
    /// the same
    pub data_id: Pattern,
    /// what becomes of a text that cannot be read
    pub check: SyntaxCheck,
}

/// Which check counts for which configuration.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SyntaxRules {
    /// the first that fits counts
    pub rules: Vec<SyntaxRule>,
    /// for all others
    pub otherwise: SyntaxCheck,
}

impl SyntaxRules {
    /// What counts for `key`.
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
