//! Finds the own services that could not fall back to a site, and why.

use crate::base::hash::HashMap;
use crate::base::ids::ServiceKey;
use crate::base::scope::Scope;
use crate::model::instance_list::InstanceList;
use crate::naming::ServiceSnapshot;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt;

/// Maximum number of service clusters that a gap names on each side.
const MAX_NAMED_CLUSTERS: usize = 10;

/// The instances of a service at one site.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ServiceEndpoints {
    /// The namespace ID, group and name.
    pub service: [String; 3],
    /// Whether it is persistent, or its servers have roles. Such a service gets no copies.
    pub is_persistent: bool,
    /// Each as `ip:port`.
    pub addresses: BTreeSet<String>,
    /// The service clusters that have instances.
    pub clusters: BTreeSet<String>,
}

impl ServiceEndpoints {
    /// Describes the own instances of a service.
    pub fn own(snapshot: &ServiceSnapshot) -> Self {
        let is_persistent = !snapshot.ephemeral || snapshot.has_roles();
        Self { is_persistent, ..Self::new(&snapshot.key, &snapshot.instances) }
    }

    /// Describes the instances of an ephemeral service.
    pub fn new(key: &ServiceKey, instances: &InstanceList) -> Self {
        Self {
            service: [key.namespace(), key.group(), key.name()].map(str::to_owned),
            is_persistent: false,
            addresses: instances.iter().map(|one| one.address()).collect(),
            clusters: instances.iter().map(|one| one.cluster.to_string()).collect(),
        }
    }

    fn key(&self) -> [&str; 3] {
        self.service.each_ref().map(String::as_str)
    }
}

/// Why a service has no usable copy. The mistakes come first.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(tag = "reason", rename_all = "kebab-case")]
pub enum GapReason {
    /// A copy has the address of an own instance of another service, which would get its calls.
    OverlappingAddress {
        /// The first such address.
        address: String,
        /// The own service at that address.
        owner: String,
    },
    /// The site has the service in a namespace that has no service here.
    OtherNamespace {
        /// Its ID.
        namespace: String,
    },
    /// The site has the service in a group in which it does not exist here.
    OtherGroup {
        /// That group.
        group: String,
    },
    /// Some own service clusters have no copy.
    OtherClusters {
        /// Some of those.
        own: Vec<String>,
        /// Some of the service clusters of the copies.
        copied: Vec<String>,
    },
    /// Own instances hide all copies, because they have their addresses.
    SameAddresses,
    /// The service is persistent here, or its servers have roles.
    Persistent,
    /// The site lists nothing in the service's namespace.
    EmptyNamespace,
    /// The site does not list the service. Also a reason of a later release.
    #[serde(other)]
    NotListed,
}

/// A service in the scope of a site that has no usable copy.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, schemars::JsonSchema)]
pub struct CoverageGap {
    /// Why.
    pub cause: GapReason,
    /// The service, as `NAMESPACE/GROUP/NAME`.
    pub service: String,
}

impl CoverageGap {
    /// Returns whether it cannot be intended.
    pub const fn is_mistake(&self) -> bool {
        matches!(self.cause, GapReason::OverlappingAddress { .. } | GapReason::OtherNamespace { .. })
    }
}

/// The text contains users' names, unescaped.
impl fmt::Display for CoverageGap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: ", self.service)?;
        match &self.cause {
            GapReason::OverlappingAddress { address, owner } => write!(
                f,
                "its copy {address} has the address of an instance of {owner} here; give the sites address \
                 ranges that do not overlap"
            ),
            GapReason::OtherNamespace { namespace } => write!(
                f,
                "the site has it in the namespace {namespace}; set `remote-namespace` to that ID, and \
                 `namespace` to the ID here"
            ),
            GapReason::OtherGroup { group } => write!(f, "the site has it in the group {group}"),
            GapReason::OtherClusters { own, copied } => write!(
                f,
                "subscribers to the service cluster {} get no copy, because the site has only {}; map the \
                 names with `clusters`",
                own.join(", "),
                copied.join(", ")
            ),
            GapReason::SameAddresses => f.write_str("every copy has the address of an instance here"),
            GapReason::Persistent => f.write_str("it is persistent here, or its servers have roles"),
            GapReason::EmptyNamespace => f.write_str(
                "the site lists nothing in this namespace; if its ID differs there, set `remote-namespace`",
            ),
            GapReason::NotListed => {
                f.write_str("the site lists no instance of it: it is missing, failing or persistent there")
            }
        }
    }
}

/// Indexes both sides, so that the comparison takes linear time.
struct Comparison<'a> {
    scope: &'a Scope,
    copied: HashMap<[&'a str; 3], &'a ServiceEndpoints>,
    copied_namespaces: BTreeSet<&'a str>,
    /// By group and name, a namespace that has the service there, and no service here.
    stray_namespaces: HashMap<[&'a str; 2], &'a str>,
    /// By namespace and name, a group that has the service there, but not here.
    stray_groups: HashMap<[&'a str; 2], &'a str>,
}

impl Comparison<'_> {
    fn reason(&self, own: &ServiceEndpoints) -> Option<GapReason> {
        let key @ [namespace, group, name] = own.key();
        if !self.scope.service.matches(name) {
            return None;
        }
        let is_covered = self.scope.namespace.matches(namespace) && self.scope.group.matches(group);
        if own.is_persistent {
            return is_covered.then_some(GapReason::Persistent);
        }
        if let Some(copies) = self.copied.get(&key) {
            return compare_instances(own, copies);
        }
        // A scope that has the other site's names does not cover the service that it was meant for.
        if let Some(namespace) = self.stray_namespaces.get(&[group, name]) {
            return Some(GapReason::OtherNamespace { namespace: (*namespace).to_owned() });
        }
        if let Some(group) = self.stray_groups.get(&[namespace, name]) {
            return Some(GapReason::OtherGroup { group: (*group).to_owned() });
        }
        let is_listed = self.copied_namespaces.contains(namespace);
        is_covered.then_some(if is_listed { GapReason::NotListed } else { GapReason::EmptyNamespace })
    }
}

fn compare_instances(own: &ServiceEndpoints, copies: &ServiceEndpoints) -> Option<GapReason> {
    if copies.addresses.is_subset(&own.addresses) {
        return Some(GapReason::SameAddresses);
    }
    let own: Vec<_> = own.clusters.difference(&copies.clusters).take(MAX_NAMED_CLUSTERS).cloned().collect();
    let copied = copies.clusters.iter().take(MAX_NAMED_CLUSTERS).cloned().collect();
    (!own.is_empty()).then_some(GapReason::OtherClusters { own, copied })
}

/// Compares all `own` services with the `copies` of a site that has `scope`. Returns the gaps, sorted.
pub fn find_gaps(scope: &Scope, own: &[ServiceEndpoints], copies: &[ServiceEndpoints]) -> Vec<CoverageGap> {
    let here: HashMap<_, _> = own.iter().map(|service| (service.key(), service)).collect();
    let own_namespaces: BTreeSet<_> = own.iter().map(|service| service.key()[0]).collect();
    let copies = || copies.iter().filter(|service| !service.addresses.is_empty());
    let strays = || copies().map(ServiceEndpoints::key).filter(|key| !here.contains_key(key));
    let comparison = Comparison {
        scope,
        copied: copies().map(|service| (service.key(), service)).collect(),
        copied_namespaces: copies().map(|service| service.key()[0]).collect(),
        stray_namespaces: strays()
            .filter(|[namespace, ..]| !own_namespaces.contains(namespace))
            .map(|[namespace, group, name]| ([group, name], namespace))
            .collect(),
        stray_groups: strays().map(|[namespace, group, name]| ([namespace, name], group)).collect(),
    };
    let owners: HashMap<_, _> =
        own.iter().flat_map(|service| service.addresses.iter().map(move |one| (one, service))).collect();
    let overlaps = copies().filter_map(|copies| {
        let counterpart = here.get(&copies.key());
        let mut visible =
            copies.addresses.iter().filter(|one| counterpart.is_none_or(|own| !own.addresses.contains(*one)));
        let (address, owner) =
            visible.find_map(|one| Some((one.clone(), owners.get(one)?.service.join("/"))))?;
        Some((copies, GapReason::OverlappingAddress { address, owner }))
    });
    let running = own.iter().filter(|service| !service.addresses.is_empty());
    let lacking = running.filter_map(|service| Some((service, comparison.reason(service)?)));
    let all = overlaps.chain(lacking);
    let mut gaps: Vec<_> =
        all.map(|(one, cause)| CoverageGap { cause, service: one.service.join("/") }).collect();
    gaps.sort();
    gaps
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::scope::Names;

    /// Parses `NAMESPACE GROUP NAME ADDRESS CLUSTER`.
    fn service(text: &str) -> ServiceEndpoints {
        let words: Vec<_> = text.split(' ').map(str::to_owned).collect();
        ServiceEndpoints {
            service: [0, 1, 2].map(|index| words[index].clone()),
            is_persistent: words[2].ends_with("db"),
            addresses: [words[3].clone()].into(),
            clusters: [words[4].clone()].into(),
        }
    }

    #[test]
    fn each_service_without_a_usable_copy_is_named_with_its_reason() {
        let own = "prod G pay w:1 HZ";
        for (namespace, own, copy, expected) in [
            ("prod", own, "prod G pay e:1 HZ", None),
            ("prod", "dev G pay w:1 HZ", "prod G pay-b e:1 HZ", None),
            ("prod", "prod G cart w:1 HZ", "prod G pay e:1 HZ", None),
            ("uuid", own, "uuid G pay e:1 HZ", Some("prod/G/pay: the site has it in the namespace uuid")),
            ("*", own, "uuid G pay e:1 HZ", Some("in the namespace uuid")),
            ("*", own, "uuid G pay-b e:1 HZ", Some("lists nothing in this namespace")),
            ("prod", own, "prod H pay e:1 HZ", Some("in the group H")),
            ("prod", own, "prod G pay e:1 SH", Some("cluster HZ get no copy, because the site has only SH")),
            ("prod", own, "prod G pay w:1 HZ", Some("every copy has the address")),
            ("prod", own, "prod G pay-b e:1 HZ", Some("lists no instance of it")),
            ("prod", "prod G pay-db w:1 HZ", "prod G pay e:1 HZ", Some("persistent here")),
            ("prod", "prod G cart w:1 HZ", own, Some("w:1 has the address of an instance of prod/G/cart")),
        ] {
            let [namespace, name] = [namespace, "pay*"].map(|text| Names::patterns([text]));
            let scope = Scope { namespace, service: name, ..Scope::default() };
            let gaps = find_gaps(&scope, &[service(own)], &[service(copy)]);
            let text: String = gaps.iter().map(ToString::to_string).collect();
            assert_eq!(gaps.len(), usize::from(expected.is_some()), "{own}, {copy}: {text}");
            assert!(text.contains(expected.unwrap_or_default()), "{own}, {copy}: {text}");
        }
    }
}
