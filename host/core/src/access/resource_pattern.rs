//! The resource pattern of a permission, split into parts that are matched separately.
//!
//! The full form is `NAMESPACE:GROUP:KIND/NAME`. A group may contain `:`, and a name `:` and `/`. Nacos
//! matches the whole text as one pattern, so stored permissions also use short forms in which one `*` stands
//! for several parts, such as `dev:*` or `*:config/*`. These are expanded here; a `*` never matches across
//! the parts of a resource.

use super::ResourceKind;
use super::resource_ref::{CONFIG, NAMING, ResourceRef};
use crate::base::ids::PUBLIC;
use crate::config::WildcardPattern;

/// The resources that a permission applies to.
#[derive(Clone, Debug)]
pub(super) struct ResourcePattern {
    kinds: Vec<ResourceKind>,
    namespace: WildcardPattern,
    group: WildcardPattern,
    name: WildcardPattern,
}

/// Splits a short-form part in two at its last `*`, which both halves keep.
fn expand(part: &str) -> Option<(&str, &str)> {
    part.rfind('*').map(|at| (&part[..=at], &part[at..]))
}

/// Splits `NAMESPACE:GROUP:KIND`, or a short form of it.
fn split_head(head: &str) -> Option<(&str, &str, &str)> {
    let Some((namespace, rest)) = head.split_once(':') else {
        return expand(head).map(|(namespace, kind)| (namespace, "*", kind));
    };
    match rest.rsplit_once(':').or_else(|| expand(rest)) {
        Some((group, kind)) => Some((namespace, group, kind)),
        None => expand(namespace).map(|(namespace, group)| (namespace, group, rest)),
    }
}

fn matching_kinds(kind: &str) -> Vec<ResourceKind> {
    let matches = |word| !kind.is_empty() && WildcardPattern::wildcard(kind).matches(word);
    let kinds = [(NAMING, ResourceKind::Services), (CONFIG, ResourceKind::Configs)];
    kinds.into_iter().filter(|(word, _)| matches(word)).map(|(_, resource_kind)| resource_kind).collect()
}

impl ResourcePattern {
    /// Parses a pattern. Returns `None` if it can match no resource.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let (head, name) = text.split_once('/').map_or((text, None), |(head, name)| (head, Some(name)));
        let global_kind = ResourceKind::ALL
            .iter()
            .copied()
            .find(|resource_kind| !resource_kind.is_namespaced() && resource_kind.as_str() == head);
        if let Some((resource_kind, name)) = global_kind.zip(name) {
            // These are only ever accessed as a whole, so a narrower pattern grants nothing.
            let is_whole = matches!(
                resource_kind,
                ResourceKind::Members
                    | ResourceKind::Node
                    | ResourceKind::Backups
                    | ResourceKind::Audit
                    | ResourceKind::Migration
            );
            let is_usable = !is_whole || WildcardPattern::wildcard(name).matches("*");
            return Self::new(vec![resource_kind], "*", "*", if is_whole { "*" } else { name })
                .filter(|_| is_usable && !name.is_empty());
        }
        let (namespace, group, kind) = split_head(head)?;
        let (kind, name) = match name {
            Some(name) => (kind, name),
            None if !matching_kinds(kind).is_empty() => (kind, expand(kind)?.1),
            // `*orders*`: the first `*` stands for the kind and for the start of the name.
            None => kind.find('*').map(|at| (&kind[..=at], &kind[at..]))?,
        };
        // Consoles of Nacos 2.x write the default namespace as blank (A027).
        Self::new(matching_kinds(kind), if namespace.is_empty() { PUBLIC } else { namespace }, group, name)
    }

    fn new(kinds: Vec<ResourceKind>, namespace: &str, group: &str, name: &str) -> Option<Self> {
        // A blank `WildcardPattern` would match everything.
        let is_usable = !kinds.is_empty() && !group.is_empty() && !name.is_empty();
        let [namespace, group, name] = [namespace, group, name].map(WildcardPattern::wildcard);
        is_usable.then_some(Self { kinds, namespace, group, name })
    }

    /// Returns the texts with which the namespace, the group and the name of every match begin.
    pub(super) fn prefixes(&self) -> [&str; 3] {
        [&self.namespace, &self.group, &self.name].map(WildcardPattern::prefix)
    }

    /// Returns the pattern of its namespaces.
    pub(super) fn namespace(&self) -> String {
        self.namespace.text()
    }

    /// Returns whether it matches some resources of this kind.
    pub(super) fn matches_kind(&self, resource_kind: ResourceKind) -> bool {
        self.kinds.contains(&resource_kind)
    }

    /// Returns whether it matches some resources of this kind in the namespace.
    pub(super) fn matches_kind_in(&self, kind: ResourceKind, namespace: &str) -> bool {
        self.matches_kind(kind) && self.namespace.matches(namespace)
    }

    pub(super) fn matches(&self, accessed: &ResourceRef<'_>) -> bool {
        self.matches_kind_in(accessed.kind, accessed.namespace)
            && self.group.matches(accessed.group)
            && self.name.matches(accessed.name)
    }

    /// Returns whether some resource matches both patterns.
    pub(super) fn overlaps(&self, other: &Self) -> bool {
        self.kinds.iter().any(|kind| other.matches_kind(*kind))
            && self.namespace.overlaps(&other.namespace)
            && self.group.overlaps(&other.group)
            && self.name.overlaps(&other.name)
    }

    /// Returns whether it matches the namespace itself, or some services or configurations in it.
    pub(super) fn matches_namespace(&self, namespace: &str) -> bool {
        let is_namespaced = self.kinds.iter().any(|resource_kind| resource_kind.is_namespaced());
        (is_namespaced && self.namespace.matches(namespace))
            || self.matches(&ResourceRef::global(ResourceKind::Namespaces, namespace))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn matches(resource: &str, accessed: &str) -> bool {
        ResourcePattern::parse(resource)
            .is_some_and(|resource| resource.matches(&ResourceRef::parse(accessed).unwrap()))
    }

    #[test]
    fn a_wildcard_stays_within_its_part() {
        assert!(!matches("team-a:*:config/*", "team-a:G:naming/x:config/y"));
        assert!(!matches("*:SHOP:*", "dev:PAY:config/com:SHOP:db"));
        assert!(!matches("*:SHOP:*", "dev:OLD:SHOP:config/db"));
        assert!(!matches("*:SHOP:*", "dev:SHOP:OLD:config/db"));
        assert!(!matches("*:config/*", "dev:G:naming/x:config/y"));
        assert!(!matches("dev::config/*", "dev:G:config/a"));
        assert!(matches("*:SHOP:*", "dev:SHOP:config/com:PAY:db"));
        assert!(matches("dev:OLD:SHOP:*", "dev:OLD:SHOP:naming/a/b"));
    }

    #[test]
    fn short_forms_match_like_a_single_wildcard_pattern() {
        let resources = [
            "*",
            "*/*",
            "dev:*",
            ":*",
            "dev*:*",
            "dev:G*",
            "dev:G:*",
            "*:*:*",
            "*:config/*",
            "*config/*",
            "d*/app",
            "dev:*/app*",
            "dev:G:config*",
            "dev:*:con*/a*",
            "dev:*:*app*",
            "dev:G:naming/ap*",
            "*v:G:*/*.yaml",
        ];
        for resource in resources {
            let whole =
                if resource.starts_with(':') { format!("public{resource}") } else { resource.to_owned() };
            for head in ["dev:G", "dev:H", "dev2:G1", "public:G"] {
                for tail in ["config/app", "naming/app", "config/app.yaml", "naming/other"] {
                    let accessed = format!("{head}:{tail}");
                    assert_eq!(
                        matches(resource, &accessed),
                        WildcardPattern::wildcard(&whole).matches(&accessed),
                        "{resource} {accessed}"
                    );
                }
            }
        }
    }

    #[test]
    fn narrow_patterns_are_invalid_for_indivisible_resources() {
        for resource in ["backups/daily", "node/a*", "members/1", "audit/", "users/"] {
            assert!(ResourcePattern::parse(resource).is_none(), "{resource}");
        }
        assert!(matches("backups/*", "backups") && matches("users/a-*", "users/a-1"));
        assert!(!matches("users/a-*", "users"));
    }
}
