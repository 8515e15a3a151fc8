//! Scopes: the services or configurations to which a rule applies.
//!
//! Every kind of rule has a [`Scope`]. The kinds differ only in which of several matching rules applies.

use crate::base::ids::ServiceKey;
use crate::base::wildcard::WildcardPattern;

/// The prefix of a pattern that excludes.
pub const EXCLUSION: char = '!';

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Name {
    /// As it was written.
    text: String,
    is_excluded: bool,
    /// `None` if only `text` itself matches.
    pattern: Option<WildcardPattern>,
}

impl Name {
    pub(crate) fn matches(&self, name: &str) -> bool {
        self.pattern.as_ref().map_or_else(|| self.text == name, |pattern| pattern.matches(name))
    }
}

/// The alternatives for one part of a scope. Without any, everything matches.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Names(Vec<Name>);

impl Names {
    /// Matches any of `texts`, in which `*` is a wildcard.
    pub fn patterns(texts: impl IntoIterator<Item = impl Into<String>>) -> Self {
        let name = |text: String| Name {
            pattern: text.contains('*').then(|| WildcardPattern::wildcard(&text)),
            is_excluded: false,
            text,
        };
        Self(texts.into_iter().map(Into::into).map(name).collect())
    }

    /// Like [`Self::patterns`], but no name matches that a pattern after an [`EXCLUSION`] does.
    pub fn with_exclusions(texts: impl IntoIterator<Item = impl Into<String>>) -> Self {
        let mut names = Self::patterns(texts);
        for name in &mut names.0 {
            if let Some(excluded) = name.text.strip_prefix(EXCLUSION) {
                // An empty pattern would match every name.
                name.pattern = (!excluded.is_empty()).then(|| WildcardPattern::wildcard(excluded));
                name.is_excluded = true;
            }
        }
        names
    }

    /// Matches exactly `text`, or everything without one.
    pub fn literal(text: Option<String>) -> Self {
        Self(text.into_iter().map(|text| Name { text, is_excluded: false, pattern: None }).collect())
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Name> {
        self.0.iter().filter(|name| !name.is_excluded)
    }

    /// Returns the names and patterns that are no exclusions.
    pub fn included(&self) -> impl Iterator<Item = &str> {
        self.iter().map(|name| name.text.as_str())
    }

    /// Returns whether an exclusion matches `name`.
    pub fn excludes(&self, name: &str) -> bool {
        self.0.iter().any(|one| one.is_excluded && one.matches(name))
    }

    /// Returns whether any name or pattern is given.
    pub fn is_set(&self) -> bool {
        !self.0.is_empty()
    }

    /// Returns whether `name` matches.
    pub fn matches(&self, name: &str) -> bool {
        self.0.is_empty() || (self.iter().any(|one| one.matches(name)) && !self.excludes(name))
    }

    /// Returns the names as they were written, separated by commas.
    pub fn text(&self) -> Option<String> {
        self.is_set().then(|| self.0.iter().map(|name| name.text.as_str()).collect::<Vec<_>>().join(","))
    }

    /// Ranks exact names over patterns, and longer patterns over shorter ones.
    fn precision(&self) -> usize {
        let patterns = self.0.iter().filter(|name| name.pattern.is_some());
        patterns.map(|name| name.text.replace('*', "").len()).min().unwrap_or(usize::MAX)
    }
}

/// The services or configurations to which a rule applies. The default covers all.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Scope {
    /// Namespace ids.
    pub namespace: Names,
    /// Groups.
    pub group: Names,
    /// Bare service names.
    pub service: Names,
    /// Service clusters.
    pub cluster: Names,
    /// Data ids of configurations.
    pub data_id: Names,
}

impl Scope {
    /// Returns whether it covers the service `key`, or some of its clusters.
    pub fn covers_service(&self, key: &ServiceKey) -> bool {
        self.namespace.matches(key.namespace())
            && self.group.matches(key.group())
            && self.service.matches(key.name())
    }

    /// Returns whether it covers `cluster` of the service `key`.
    pub fn covers_cluster(&self, key: &ServiceKey, cluster: &str) -> bool {
        self.covers_service(key) && self.cluster.matches(cluster)
    }

    /// Ranks the scopes of services: cluster over service over group over namespace over global; then exact
    /// names over patterns, and longer patterns over shorter ones.
    pub fn specificity(&self) -> ([bool; 4], [usize; 4]) {
        let parts = [&self.cluster, &self.service, &self.group, &self.namespace];
        (parts.map(Names::is_set), parts.map(Names::precision))
    }

    /// Like [`Self::specificity`], but a lone `*` counts as an omitted part.
    pub(crate) fn narrowness(&self) -> ([bool; 4], [usize; 4]) {
        let parts = [&self.cluster, &self.service, &self.group, &self.namespace];
        let precision = parts.map(|names| if names.is_set() { names.precision() } else { 0 });
        (precision.map(|precision| precision > 0), precision)
    }

    /// Formats the scope for display: `settings: group=G service=s` or `settings: everywhere`.
    pub fn describe(&self) -> String {
        format!("settings: {}", self.names())
    }

    /// Formats the parts that are set: `group=G service=s`, or `everywhere`.
    pub fn names(&self) -> String {
        let Self { namespace, group, service, cluster, data_id } = self;
        let named = [
            ("namespace", namespace),
            ("group", group),
            ("service", service),
            ("cluster", cluster),
            ("data-id", data_id),
        ];
        let parts: Vec<_> =
            named.iter().filter_map(|(key, names)| Some(format!("{key}={}", names.text()?))).collect();
        if parts.is_empty() { "everywhere".to_owned() } else { parts.join(" ") }
    }
}

/// The objects that a kind of rule applies to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ScopeTarget {
    /// Services.
    Services,
    /// Configurations.
    Configs,
    /// Both.
    All,
}

/// The scope of one rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RuleScope {
    /// Names the rule for an operator, such as `[[config.approval]] number 2`.
    pub rule: String,
    /// The scope of the rule.
    pub target: ScopeTarget,
    /// Its scope.
    pub scope: Scope,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exclusion_outranks_every_pattern() {
        let names = Names::with_exclusions(["!pay-old*", "pay-*", "cart", "!pay-x", "pay-x"]);
        let matching =
            ["pay-a", "cart", "pay-old-1", "pay-x", "pay-xy", "mail"].map(|name| names.matches(name));
        assert_eq!(matching, [true, true, false, false, true, false]);
        assert_eq!(Vec::from_iter(names.included()), ["pay-*", "cart", "pay-x"]);
        assert_eq!(names.text().unwrap(), "!pay-old*,pay-*,cart,!pay-x,pay-x");
    }

    #[test]
    fn exact_names_outrank_patterns_and_a_literal_star_is_no_wildcard() {
        let of = |service| Scope { service, ..Scope::default() };
        let ranked = [
            Scope::default(),
            Scope { namespace: Names::patterns(["public"]), ..Scope::default() },
            Scope { group: Names::patterns(["*"]), ..Scope::default() },
            of(Names::patterns(["s*"])),
            of(Names::patterns(["shop-*"])),
            of(Names::patterns(["shop-a"])),
        ];
        let shop = ServiceKey::new("", "", "shop-a");
        assert!(ranked.iter().all(|scope| scope.covers_service(&shop)));
        assert!(ranked.windows(2).all(|pair| pair[0].specificity() < pair[1].specificity()));
        let literal = of(Names::literal(Some("shop-*".into())));
        assert!(!literal.covers_service(&shop) && literal.covers_service(&ServiceKey::new("", "", "shop-*")));
        assert!(!of(Names::patterns([""])).covers_service(&shop));
    }
}
