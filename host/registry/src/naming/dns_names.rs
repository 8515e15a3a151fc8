//! Maps DNS names to services, ignoring case, in constant time.
//!
//! Below the zone, a name is `SERVICE`, `SERVICE.GROUP` or `SERVICE.GROUP.NAMESPACE`. In the last form the
//! service's name may contain dots. A `-` also matches a `_`, which Java and Tomcat reject in a host name.
//! Every service also has the name `SLUG-HASH`, for when those forms are invalid or shared.

use muster_core::ServiceKey;
use muster_core::base::ids::PUBLIC;
use sha2::{Digest, Sha256};
use std::collections::{BTreeSet, HashMap};

const DEFAULT_GROUP: &str = "default_group";
/// Number of hexadecimal digits in the hash of a service.
const HASH_LENGTH: usize = 16;
/// Maximum lengths of a label and of a name. Source: RFC 1035, section 2.3.4.
const MAX_LABEL_LENGTH: usize = 63;
const MAX_NAME_LENGTH: usize = 253;

/// Result of matching a name against the services.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NameMatch {
    /// A service that has instances.
    Service(ServiceKey),
    /// Several services that have instances and differ only in case.
    Ambiguous,
    /// A service without instances, or a parent of other names. To a resolver, NXDOMAIN for a parent would
    /// deny all names below it (RFC 8020).
    Empty,
    /// No service has this name.
    Missing,
}

/// A service, and whether it has instances.
type IndexedService = (ServiceKey, bool);

#[derive(Debug, Default)]
struct NameEntry {
    /// Number of services with this name or one below it.
    references: usize,
    services: Vec<IndexedService>,
}

/// The served services.
#[derive(Debug)]
pub(crate) struct NameIndex {
    domain: String,
    /// `None` serves all namespaces.
    served: Option<BTreeSet<String>>,
    /// By namespace, group and name, each [folded](fold).
    namespaces: HashMap<String, HashMap<String, HashMap<String, NameEntry>>>,
    by_hash: HashMap<u64, IndexedService>,
}

impl NameIndex {
    pub(crate) fn new(domain: String, served: Option<BTreeSet<String>>) -> Self {
        Self { domain, served, namespaces: HashMap::new(), by_hash: HashMap::new() }
    }

    /// Records a change of a service. Each state is whether it has instances, or `None` if it does not exist.
    pub(crate) fn update(&mut self, key: &ServiceKey, before: Option<bool>, after: Option<bool>) {
        if self.served.as_ref().is_some_and(|served| !served.contains(key.namespace())) {
            return;
        }
        let service = after.map(|has_instances| (key.clone(), has_instances));
        match service.clone() {
            Some(service) => self.by_hash.insert(hash(key), service),
            None => self.by_hash.remove(&hash(key)),
        };
        let [namespace, group, name] = parts(key).map(fold);
        let groups = self.namespaces.entry(namespace.clone()).or_default();
        let names = groups.entry(group.clone()).or_default();
        let services = &mut names.entry(name.clone()).or_default().services;
        services.retain(|(other, _)| other != key);
        services.extend(service);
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
        let Some(services) = self.services(labels) else { return NameMatch::Missing };
        let mut with_instances = services.into_iter().filter(|(_, has_instances)| *has_instances);
        match (with_instances.next(), with_instances.next()) {
            (None, _) => NameMatch::Empty,
            (Some((key, _)), None) => NameMatch::Service(key.clone()),
            (Some(_), Some(_)) => NameMatch::Ambiguous,
        }
    }

    /// Returns the shortest name of a service that is a valid host name and refers to no other.
    pub(crate) fn name_of(&self, key: &ServiceKey) -> Option<String> {
        let hash = Some(hash(key)).filter(|hash| self.by_hash.contains_key(hash))?;
        let [namespace, group, name] = parts(key).map(fold);
        let forms = [name.clone(), format!("{name}.{group}"), format!("{name}.{group}.{namespace}")];
        let plain = forms.into_iter().find(|form| {
            let labels: Vec<String> = form.split('.').map(str::to_owned).collect();
            form.len() + self.domain.len() < MAX_NAME_LENGTH
                && labels.iter().all(|label| is_host_label(label))
                && matches!(self.services(&labels).as_deref(), Some([(only, _)]) if only == key)
        });
        let below = plain.unwrap_or_else(|| format!("{}-{hash:0HASH_LENGTH$x}", slug(&name)));
        Some(format!("{below}.{}", self.domain))
    }

    /// Returns the services that have a name, or `None` if the name does not exist.
    fn services(&self, labels: &[String]) -> Option<Vec<&IndexedService>> {
        // This comes first, so that no other service can take over such a name or one below it.
        if let Some(service) = labels.last().and_then(|label| self.by_hash.get(&parse_hash(label)?)) {
            return (labels.len() == 1).then(|| vec![service]);
        }
        let group = |namespace: &str, group: &str| self.namespaces.get(&fold(namespace))?.get(&fold(group));
        let (namespace, parent, name, is_parent) = match labels {
            [] => return Some(Vec::new()),
            [name] => {
                let is_parent = group(PUBLIC, name).is_some() || self.namespaces.contains_key(&fold(name));
                (PUBLIC, DEFAULT_GROUP, name.clone(), is_parent)
            }
            [name, parent] => (PUBLIC, &**parent, name.clone(), group(parent, name).is_some()),
            [name @ .., parent, namespace] => (&**namespace, &**parent, name.join("."), false),
        };
        let Some(entry) = group(namespace, parent).and_then(|names| names.get(&fold(&name))) else {
            return is_parent.then(Vec::new);
        };
        // The closest spelling wins even without instances, so that its clients never reach another service.
        let distance = |(key, _): &IndexedService| distance([namespace, parent, &name], key);
        let closest = entry.services.iter().filter_map(distance).min();
        let is_parent = is_parent || entry.references > entry.services.len();
        let services =
            entry.services.iter().filter(|service| closest.is_some() && distance(service) == closest);
        (closest.is_some() || is_parent).then(|| services.collect())
    }
}

fn parts(key: &ServiceKey) -> [&str; 3] {
    [key.namespace(), key.group(), key.name()]
}

/// Returns `text` in lower case, with `-` for `_`.
fn fold(text: &str) -> String {
    text.to_ascii_lowercase().replace('_', "-")
}

/// Returns how many `_` of a service are spelled as `-`, or `None` if a `-` is spelled as `_`. Both are equal
/// when folded.
fn distance(spelled: [&str; 3], key: &ServiceKey) -> Option<usize> {
    let mut pairs =
        spelled.into_iter().zip(parts(key)).flat_map(|(spelled, own)| spelled.bytes().zip(own.bytes()));
    pairs.try_fold(0, |count, pair| (pair != (b'_', b'-')).then(|| count + usize::from(pair == (b'-', b'_'))))
}

/// Returns whether a host name may have this label. Source: RFC 1123, section 2.1.
fn is_host_label(label: &str) -> bool {
    (1..=MAX_LABEL_LENGTH).contains(&label.len())
        && label.trim_matches('-') == label
        && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
}

/// Users write this into their settings, so it must never change.
fn hash(key: &ServiceKey) -> u64 {
    let digest = Sha256::digest(parts(key).join("\n"));
    digest.iter().take(HASH_LENGTH / 2).fold(0, |hash, byte| (hash << 8) | u64::from(*byte))
}

/// Reads the hash of `SLUG-HASH`. The slug is only for people.
fn parse_hash(label: &str) -> Option<u64> {
    let (_, digits) = label.rsplit_once('-').filter(|(_, digits)| digits.len() == HASH_LENGTH)?;
    u64::from_str_radix(digits, 16).ok()
}

/// Returns as much of a folded name as fits a label beside the hash.
fn slug(name: &str) -> String {
    let words: Vec<_> =
        name.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty()).collect();
    let mut slug = if words.is_empty() { "service".to_owned() } else { words.join("-") };
    slug.truncate(MAX_LABEL_LENGTH - HASH_LENGTH - 1);
    slug.trim_end_matches('-').to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn find(index: &NameIndex, name: &str) -> NameMatch {
        index.find(&name.split('.').map(str::to_owned).collect::<Vec<_>>())
    }

    #[test]
    fn names_and_their_parents_exist_as_long_as_the_service() {
        let mut index = NameIndex::new("nacos".into(), None);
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
        assert!(index.namespaces.is_empty() && index.by_hash.is_empty());
    }

    #[test]
    fn services_that_differ_in_case_conflict_while_both_have_instances() {
        let mut index = NameIndex::new("nacos".into(), Some(["public".to_owned()].into()));
        let [lower, upper] = ["a", "A"].map(|name| ServiceKey::new("public", "DEFAULT_GROUP", name));
        index.update(&lower, None, Some(true));
        index.update(&upper, None, Some(false));
        index.update(&ServiceKey::new("PUBLIC", "DEFAULT_GROUP", "a"), None, Some(true));
        assert_eq!(find(&index, "a"), NameMatch::Service(lower));
        index.update(&upper, Some(false), Some(true));
        assert_eq!(find(&index, "a"), NameMatch::Ambiguous);
    }

    #[test]
    fn hyphen_matches_an_underscore_unless_a_service_is_spelled_so() {
        let mut index = NameIndex::new("nacos".into(), None);
        let [under, hyphen] = ["a_b", "a-b"].map(|name| ServiceKey::new("dev", "DEFAULT_GROUP", name));
        index.update(&under, None, Some(true));
        assert_eq!(find(&index, "a-b.default-group.dev"), NameMatch::Service(under.clone()));
        assert_eq!(find(&index, "default-group.dev"), NameMatch::Empty);
        index.update(&hyphen, None, Some(false));
        assert_eq!(find(&index, "a-b.default-group.dev"), NameMatch::Empty);
        assert_eq!(find(&index, "a_b.default_group.dev"), NameMatch::Service(under.clone()));
        index.update(&under, Some(true), None);
        assert_eq!(find(&index, "a_b.default_group.dev"), NameMatch::Missing);
    }

    #[test]
    fn every_service_has_a_valid_name_of_its_own() {
        let mut index = NameIndex::new("nacos".into(), None);
        let long = "x".repeat(45) + &"-y".repeat(20);
        let cases = [
            (["public", "DEFAULT_GROUP", "Order_Service"], "order-service.nacos"),
            (["public", "shop", "orders"], "orders.shop.nacos"),
            (["dev", "DEFAULT_GROUP", "orders"], "orders.default-group.dev.nacos"),
            (["public", "DEFAULT_GROUP", "com.shop.cart"], "com.shop.cart.default-group.public.nacos"),
            (["public", "com.acme", "gw"], "gw-0a9c8214043f0571.nacos"),
            (["public", "DEFAULT_GROUP", "订单"], "service-"),
            (["public", "DEFAULT_GROUP", "providers:a.B::"], "providers-a-b-"),
            (["public", "DEFAULT_GROUP", "_a"], "a-"),
            (["public", "DEFAULT_GROUP", "twin"], "twin-"),
            (["public", "DEFAULT_GROUP", "Twin"], "twin-"),
            (["public", "DEFAULT_GROUP", long.as_str()], "xxx"),
        ];
        let cases =
            cases.map(|([namespace, group, name], start)| (ServiceKey::new(namespace, group, name), start));
        for (key, _) in &cases {
            index.update(key, None, Some(true));
        }
        for (key, start) in cases {
            let name = index.name_of(&key).unwrap();
            assert!(name.starts_with(start) && name.split('.').all(is_host_label), "{name}");
            assert_eq!(find(&index, name.strip_suffix(".nacos").unwrap()), NameMatch::Service(key));
        }
        assert_eq!(index.name_of(&ServiceKey::new("public", "shop", "unknown")), None);
    }
}
