//! The keys of all configurations, in the order in which the console lists them.

use dashmap::DashMap;
use muster_core::config::ConfigKey;
use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

/// Returns the sort key of a configuration in a list by name.
pub(crate) fn name_order(key: &ConfigKey) -> (&str, &str, &str) {
    (key.data_id(), key.group(), key.namespace())
}

#[derive(Clone, PartialEq, Eq)]
struct ByName(ConfigKey);

impl Ord for ByName {
    fn cmp(&self, other: &Self) -> Ordering {
        name_order(&self.0).cmp(&name_order(&other.0))
    }
}

impl PartialOrd for ByName {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// Sorted keys by namespace.
#[derive(Default)]
pub(crate) struct NameIndex(DashMap<String, BTreeSet<ByName>>);

impl NameIndex {
    pub(crate) fn set(&self, key: &ConfigKey, exists: bool) {
        let name = ByName(key.clone());
        if exists {
            self.0.entry(key.namespace().to_owned()).or_default().insert(name);
        } else {
            self.0.remove_if_mut(key.namespace(), |_, names| names.remove(&name) && names.is_empty());
        }
    }

    /// Returns the number of keys by namespace.
    pub(crate) fn counts(&self) -> BTreeMap<String, usize> {
        self.0.iter().map(|names| (names.key().clone(), names.len())).collect()
    }

    pub(crate) fn count_in(&self, namespace: &str) -> usize {
        self.0.get(namespace).map_or(0, |names| names.len())
    }

    /// Returns the keys in `namespace` that match. Writes wait meanwhile, so `predicate` must be cheap.
    pub(crate) fn matching(&self, namespace: &str, predicate: impl Fn(&ConfigKey) -> bool) -> Vec<ConfigKey> {
        let Some(names) = self.0.get(namespace) else { return Vec::new() };
        names.iter().map(|name| &name.0).filter(|key| predicate(key)).cloned().collect()
    }

    /// Returns the number of keys in `namespace` or in all namespaces, and the first `limit` of them.
    pub(crate) fn first(&self, namespace: Option<&str>, limit: usize) -> (usize, Vec<ConfigKey>) {
        let mut total = 0;
        let mut found = Vec::new();
        for names in self.0.iter().filter(|names| namespace.is_none_or(|namespace| namespace == names.key()))
        {
            total += names.len();
            found.extend(names.iter().take(limit).cloned());
        }
        found.sort();
        (total, found.into_iter().take(limit).map(|name| name.0).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn namespaces_are_merged_by_data_id_and_counted_in_full() {
        let keys = [("test", "B", "a"), ("prod", "A", "b"), ("test", "A", "b"), ("prod", "A", "c")]
            .map(|(namespace, group, data_id)| ConfigKey::new(namespace, group, data_id));
        let index = NameIndex::default();
        keys.iter().rev().for_each(|key| index.set(key, true));
        assert_eq!(index.first(None, 3), (4, keys[..3].to_vec()));
        assert_eq!(index.first(Some("prod"), 1), (2, keys[1..2].to_vec()));
        keys[..3].iter().for_each(|key| index.set(key, false));
        assert_eq!(index.first(None, 3), (1, keys[3..].to_vec()));
        assert_eq!(index.0.len(), 1, "an empty namespace takes no memory");
    }
}
