//! Fair sharing of a node's fuzzy watch patterns among its users.

use arcstr::ArcStr;
use muster_core::model::fuzzy::FuzzyPattern;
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
pub(super) enum PatternAdmission {
    Accept,
    /// Accept it in place of this pattern.
    Replace(ArcStr),
    Refuse,
}

impl OwnedPattern {
    /// Returns the tenant that the pattern is charged to: its user, or its namespace if it is anonymous.
    fn tenant(&self) -> (Option<&str>, &str) {
        (self.user.as_deref(), if self.user.is_some() { "" } else { self.pattern.namespace() })
    }
}

/// Decides whether to admit `new`. At the node's limit, a pattern of the tenant with the most is evicted for
/// a tenant with fewer.
pub(super) fn admit(
    patterns: &BTreeMap<ArcStr, OwnedPattern>,
    new: &OwnedPattern,
    quotas: &Quotas,
) -> PatternAdmission {
    let namespace = new.pattern.namespace();
    let same_owner =
        patterns.values().filter(|other| other.user == new.user && other.pattern.namespace() == namespace);
    if same_owner.count() >= quotas.fuzzy_patterns {
        return PatternAdmission::Refuse;
    }
    if patterns.len() < quotas.fuzzy_patterns_per_node {
        return PatternAdmission::Accept;
    }
    let mut by_tenant = BTreeMap::<_, Vec<&ArcStr>>::new();
    for (text, pattern) in patterns {
        by_tenant.entry(pattern.tenant()).or_default().push(text);
    }
    // With a lead of only one, the two tenants would evict each other forever.
    let new_count = by_tenant.get(&new.tenant()).map_or(0, Vec::len) + 1;
    let largest = by_tenant
        .values()
        .max_by_key(|tenant_patterns| tenant_patterns.len())
        .filter(|tenant_patterns| tenant_patterns.len() > new_count);
    largest
        .and_then(|tenant_patterns| tenant_patterns.last())
        .map_or(PatternAdmission::Refuse, |text| PatternAdmission::Replace((*text).clone()))
}
