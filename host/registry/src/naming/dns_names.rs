//! Maps DNS names to services, ignoring case, in constant time.
//!
//! Below the zone, a name is `SERVICE`, `SERVICE.GROUP` or `SERVICE.GROUP.NAMESPACE`. In the last form the
//! service's name may contain dots.

use muster_core::ServiceKey;
use muster_core::ids::PUBLIC;
use std::collections::{BTreeSet, HashMap};

const DEFAULT_GROUP: &str = "default_group";

/// Result of matching a name against the services.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum NameMatch {
    /// A service that has instances.
    Service(ServiceKey),
    /// Several services that have instances and differ only in case.
    Ambiguous,
    /// A service without instances, or a parent of other names. To a resolver, NXDOMAIN for a parent would
    /// deny all names below it (RFC 8020).
    Empty,
    Missing,
}

#[derive(Debug, Default)]
struct NameEntry {
    /// Number of services with this name or one below it.
    references: usize,
    with_instances: Vec<ServiceKey>,
}

/// The served services, by namespace, group and name in lower case.
#[derive(Debug)]
pub(crate) struct NameIndex {
    /// `None` serves all namespaces.
    served: Option<BTreeSet<String>>,
    namespaces: HashMap<String, HashMap<String, HashMap<String, NameEntry>>>,
}

impl NameIndex {
    pub(crate) fn new(served: Option<BTreeSet<String>>) -> Self {
        Self { served, namespaces: HashMap::new() }
    }

    /// Records a change of a service. Each state is whether it has instances, or `None` if it does not exist.
    pub(crate) fn update(&mut self, key: &ServiceKey, before: Option<bool>, after: Option<bool>) {
        if self.served.as_ref().is_some_and(|served| !served.contains(key.namespace())) {
            return;
        }
        let [namespace, group, name] =
            [key.namespace(), key.group(), key.name()].map(str::to_ascii_lowercase);
        let groups = self.namespaces.entry(namespace.clone()).or_default();
        let names = groups.entry(group.clone()).or_default();
        let with_instances = &mut names.entry(name.clone()).or_default().with_instances;
        with_instances.retain(|other| other != key);
        with_instances.extend((after == Some(true)).then(|| key.clone()));
        for suffix in std::iter::successors(Some(name.as_str()), |name| Some(name.split_once('.')?.1)) {
            let entry = names.entry(suffix.to_owned()).or_default();
            entry.references = (entry.references + usize::from(after.is_some()))
                .saturating_sub(usize::from(before.is_some()));
            if entry.references == 0 {
                names.remove(suffix);
            }
        }
        if names.is_empty() {
            groups.remove(&group);
        }
        if groups.is_empty() {
            self.namespaces.remove(&namespace);
        }
    }

    /// Looks up the lower-case labels below the zone.
    pub(crate) fn find(&self, labels: &[String]) -> NameMatch {
        let group = |namespace: &str, group: &str| self.namespaces.get(namespace)?.get(group);
        let (names, name, is_parent) = match labels {
            [] => return NameMatch::Empty,
            [name] => {
                let is_parent = group(PUBLIC, name).is_some() || self.namespaces.contains_key(name);
                (group(PUBLIC, DEFAULT_GROUP), name.clone(), is_parent)
            }
            [name, parent] => (group(PUBLIC, parent), name.clone(), group(parent, name).is_some()),
            [name @ .., parent, namespace] => (group(namespace, parent), name.join("."), false),
        };
        match names.and_then(|names| names.get(&name)).map(|entry| entry.with_instances.as_slice()) {
            Some([key]) => NameMatch::Service(key.clone()),
            Some([_, _, ..]) => NameMatch::Ambiguous,
            None if !is_parent => NameMatch::Missing,
            _ => NameMatch::Empty,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn find(index: &NameIndex, name: &str) -> NameMatch {
        index.find(&name.split('.').map(str::to_owned).collect::<Vec<_>>())
    }

    #[test]
    fn names_and_their_parents_exist_as_long_as_the_service() {
        let mut index = NameIndex::new(None);
        let keys = [
            ServiceKey::new("public", "DEFAULT_GROUP", "Orders"),
            ServiceKey::new("dev", "G", "com.shop.Cart"),
        ];
        keys.iter().for_each(|key| index.update(key, None, Some(true)));
        for name in ["orders", "orders.default_group", "orders.default_group.public"] {
            assert_eq!(find(&index, name), NameMatch::Service(keys[0].clone()), "{name}");
        }
        assert_eq!(find(&index, "com.shop.cart.g.dev"), NameMatch::Service(keys[1].clone()));
        for name in ["default_group", "public", "dev", "g.dev", "cart.g.dev", "shop.cart.g.dev"] {
            assert_eq!(find(&index, name), NameMatch::Empty, "{name}");
        }
        for name in ["g", "orders.g", "orders.g.dev", "com.g.dev", "x.orders"] {
            assert_eq!(find(&index, name), NameMatch::Missing, "{name}");
        }
        index.update(&keys[0], Some(true), Some(false));
        assert_eq!(find(&index, "orders"), NameMatch::Empty);
        index.update(&keys[0], Some(false), None);
        index.update(&keys[1], Some(true), None);
        assert!(index.namespaces.is_empty());
    }

    #[test]
    fn services_that_differ_in_case_conflict_while_both_have_instances() {
        let mut index = NameIndex::new(Some(["public".to_owned()].into()));
        let [lower, upper] = ["a", "A"].map(|name| ServiceKey::new("public", "DEFAULT_GROUP", name));
        index.update(&lower, None, Some(true));
        index.update(&upper, None, Some(false));
        index.update(&ServiceKey::new("PUBLIC", "DEFAULT_GROUP", "a"), None, Some(true));
        assert_eq!(find(&index, "a"), NameMatch::Service(lower));
        index.update(&upper, Some(false), Some(true));
        assert_eq!(find(&index, "a"), NameMatch::Ambiguous);
    }
}
