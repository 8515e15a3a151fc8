//! Fair sharing of a node's fuzzy watch patterns among its users.

use arcstr::ArcStr;
use muster_core::access::ResourceKind;
use muster_core::fuzzy::FuzzyPattern;
use muster_core::naming::Quotas;
use std::collections::BTreeMap;

/// A pattern, charged to its first watcher. Further watchers are not counted.
#[derive(Debug)]
pub(super) struct OwnedPattern {
    pub(super) pattern: FuzzyPattern,
    /// `None` for an anonymous client.
    pub(super) user: Option<ArcStr>,
}

/// Whether a new pattern is admitted.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Admission {
    Accept,
    /// Accept it in place of this pattern.
    Replace(ArcStr),
    Refuse,
}

impl OwnedPattern {
    fn namespace(&self) -> &str {
        self.pattern.resource(ResourceKind::Services).namespace
    }

    /// Returns the tenant that the pattern is charged to: its user, or its namespace if it is anonymous.
    fn tenant(&self) -> (Option<&str>, &str) {
        (self.user.as_deref(), if self.user.is_some() { "" } else { self.namespace() })
    }
}

/// Decides whether to admit `new`. At the node's limit, a pattern of the tenant with the most is evicted for
/// a tenant with fewer.
pub(super) fn admit(
    patterns: &BTreeMap<ArcStr, OwnedPattern>,
    new: &OwnedPattern,
    quotas: &Quotas,
) -> Admission {
    let own =
        patterns.values().filter(|other| other.user == new.user && other.namespace() == new.namespace());
    if own.count() >= quotas.fuzzy_patterns {
        return Admission::Refuse;
    }
    if patterns.len() < quotas.fuzzy_patterns_per_node {
        return Admission::Accept;
    }
    let mut by_tenant = BTreeMap::<_, Vec<&ArcStr>>::new();
    for (text, pattern) in patterns {
        by_tenant.entry(pattern.tenant()).or_default().push(text);
    }
    // With a lead of only one, the two tenants would evict each other forever.
    let wanted = by_tenant.get(&new.tenant()).map_or(0, Vec::len) + 1;
    let heaviest =
        by_tenant.values().max_by_key(|strings| strings.len()).filter(|strings| strings.len() > wanted);
    heaviest
        .and_then(|strings| strings.last())
        .map_or(Admission::Refuse, |text| Admission::Replace((*text).clone()))
}
