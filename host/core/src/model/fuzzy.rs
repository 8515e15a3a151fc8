//! Patterns for fuzzy watches of services and configurations. Source: Nacos `FuzzyGroupKeyPattern`.

use crate::access::{ResourceKind, ResourceRef};
use arcstr::ArcStr;

/// Enough for the longest namespace, group and name with their separators.
const MAX_PATTERN_BYTES: usize = 1_024;

/// `namespace>>group pattern>>name pattern`
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct FuzzyPattern {
    text: ArcStr,
    namespace: String,
    group: Glob,
    name: Glob,
}

/// Text with a `*` at either end, or at neither.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Glob {
    All,
    Exact(String),
    Prefix(String),
    Suffix(String),
    Contains(String),
}

impl Glob {
    fn parse(text: &str) -> Self {
        if text == "*" {
            return Self::All;
        }
        match (text.strip_prefix('*'), text.strip_suffix('*')) {
            (Some(rest), Some(_)) => Self::Contains(rest.trim_end_matches('*').to_owned()),
            (Some(rest), None) => Self::Suffix(rest.to_owned()),
            (None, Some(rest)) => Self::Prefix(rest.to_owned()),
            (None, None) => Self::Exact(text.to_owned()),
        }
    }

    fn matches(&self, text: &str) -> bool {
        match self {
            Self::All => true,
            Self::Exact(exact) => text == exact,
            Self::Prefix(prefix) => text.starts_with(prefix),
            Self::Suffix(suffix) => text.ends_with(suffix),
            Self::Contains(part) => text.contains(part),
        }
    }
}

impl FuzzyPattern {
    /// Parses a pattern. Returns `None` if it is too long or does not have three parts.
    pub fn parse(text: &str) -> Option<Self> {
        if text.len() > MAX_PATTERN_BYTES {
            return None;
        }
        let mut parts = text.split(">>");
        let namespace = parts.next()?;
        let group = parts.next()?;
        let name = parts.next()?;
        if parts.next().is_some() || group.is_empty() || name.is_empty() {
            return None;
        }
        let namespace = if namespace.is_empty() { crate::base::ids::PUBLIC } else { namespace }.to_owned();
        Some(Self { text: text.into(), namespace, group: Glob::parse(group), name: Glob::parse(name) })
    }

    /// Returns the resource that covers all possible matches, for authorization.
    pub fn resource(&self, kind: ResourceKind) -> ResourceRef<'_> {
        let mut parts = self.text.split(">>").skip(1);
        let mut next = || parts.next().unwrap_or_default();
        ResourceRef { kind, namespace: &self.namespace, group: next(), name: next() }
    }

    /// Returns the namespace of all matches.
    pub fn namespace(&self) -> &str {
        &self.namespace
    }

    /// Returns the original text.
    pub fn text(&self) -> &ArcStr {
        &self.text
    }

    /// Returns whether the pattern matches `name` of `group` in `namespace`.
    pub fn matches(&self, namespace: &str, group: &str, name: &str) -> bool {
        namespace == self.namespace && self.group.matches(group) && self.name.matches(name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn n271_star_is_a_wildcard_only_at_the_ends() {
        let matches = |pattern: &str, name: &str| {
            FuzzyPattern::parse(&format!("public>>G>>{pattern}")).unwrap().matches("public", "G", name)
        };
        for (pattern, yes, no) in [
            ("*", "a", ""),
            ("a*", "ab", "ba"),
            ("*a", "ba", "ab"),
            ("*a*", "bab", "b"),
            ("a*b", "a*b", "ab"),
        ] {
            assert!(matches(pattern, yes) && (no.is_empty() || !matches(pattern, no)), "{pattern}");
        }
        assert!(FuzzyPattern::parse(&format!("public>>G>>{}", "x".repeat(MAX_PATTERN_BYTES))).is_none());
        assert!(FuzzyPattern::parse(">>G>>a").unwrap().matches("public", "G", "a"));
    }
}
