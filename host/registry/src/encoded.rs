//! Per-snapshot cache of encoded instance lists.
//!
//! Clients often select clusters or healthy instances, and this usually excludes nothing. Such queries share
//! the bytes of the default list. Other variants are cached too, but only a few per snapshot, so that clients
//! cannot make the cache grow. Subscribers for which a filter selects the same instances also share a list.

use crate::wire::{self, KeySet};
use arcstr::ArcStr;
use bytes::Bytes;
use muster_core::naming::{InstanceQuery, QueryResult, ServiceSnapshot};
use std::sync::{Arc, OnceLock};

/// Maximum number of cached variants besides the default list. Further ones are encoded on every request.
const MAX_VARIANTS: usize = 16;
/// Maximum number of service clusters in a cache key, one bit each.
const MAX_CLUSTERS: usize = 64;

/// Hosts encoded by [`wire::hosts`], and whether the protection threshold was reached.
pub type EncodedHosts = (Bytes, bool);

/// The selected instances of a list, as ascending indices. `None` selects all.
pub type InstanceIndices = Option<Arc<[u32]>>;

/// The encoded lists of one snapshot, shared by readers without a lock.
#[derive(Debug, Default)]
pub struct EncodedLists {
    /// The enabled instances of all clusters, healthy or not.
    /// Boxed, because many services are never read here.
    default_list: OnceLock<Box<EncodedHosts>>,
    /// Unset for most services, whose clients only request the default list.
    variants: OnceLock<Box<ListVariants>>,
}

#[derive(Debug)]
struct ListVariants {
    /// Names of the clusters that have instances; `None` if there are too many.
    clusters: Option<Box<[ArcStr]>>,
    lists: [OnceLock<(VariantKey, InstanceIndices, EncodedHosts)>; MAX_VARIANTS],
}

/// The parts of a query that distinguish one variant from another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct VariantKey {
    /// One bit per cluster with instances.
    clusters: u64,
    healthy_only: bool,
    keys: KeySet,
}

impl EncodedLists {
    /// Returns the encoded instances that `query` and then `indices` select.
    ///
    /// `snapshot` must be the one this cache belongs to. All queries must agree on protection and on disabled
    /// instances, which are node settings.
    pub fn list(
        &self,
        snapshot: &ServiceSnapshot,
        query: &InstanceQuery<'_>,
        indices: &InstanceIndices,
        keys: KeySet,
    ) -> EncodedHosts {
        let may_be_default = may_share_default(indices, keys);
        if may_be_default && query.clusters.trim().is_empty() && !query.healthy_only {
            return self.default_list(snapshot, query);
        }
        let variants = self.variants.get_or_init(|| Box::new(ListVariants::new(snapshot)));
        let Some(key) = variants.key_for(query, keys) else {
            return encode_uncached(snapshot, query, indices, keys);
        };
        if may_be_default && variants.is_all(key) {
            return self.default_list(snapshot, query);
        }
        for slot in &variants.lists {
            let (cache, cached_indices, hosts) = slot
                .get_or_init(|| (key, indices.clone(), self.encode_variant(snapshot, query, indices, keys)));
            if *cache == key && cached_indices == indices {
                return hosts.clone();
            }
        }
        encode_uncached(snapshot, query, indices, keys)
    }

    fn default_list(&self, snapshot: &ServiceSnapshot, query: &InstanceQuery<'_>) -> EncodedHosts {
        let default_query = InstanceQuery { clusters: "", healthy_only: false, ..*query };
        let encode = || Box::new(encode_uncached(snapshot, &default_query, &None, KeySet::AllVersions));
        EncodedHosts::clone(self.default_list.get_or_init(encode))
    }

    /// Encodes a new variant, or reuses the default list if the variant excludes nothing.
    fn encode_variant(
        &self,
        snapshot: &ServiceSnapshot,
        query: &InstanceQuery<'_>,
        indices: &InstanceIndices,
        keys: KeySet,
    ) -> EncodedHosts {
        let found = apply_selection(snapshot.select(query), indices);
        let default_count =
            snapshot.instances.iter().filter(|item| item.enabled || !query.enabled_only).count();
        let is_own = !snapshot.has_site_instances();
        if may_share_default(indices, keys) && is_own && found.instances.len() == default_count {
            return self.default_list(snapshot, query);
        }
        encode(snapshot, &found, keys)
    }
}

/// Returns whether only its query can make a list differ from the default list.
fn may_share_default(indices: &InstanceIndices, keys: KeySet) -> bool {
    indices.is_none() && keys == KeySet::AllVersions
}

fn encode_uncached(
    snapshot: &ServiceSnapshot,
    query: &InstanceQuery<'_>,
    indices: &InstanceIndices,
    keys: KeySet,
) -> EncodedHosts {
    encode(snapshot, &apply_selection(snapshot.select(query), indices), keys)
}

fn encode(snapshot: &ServiceSnapshot, found: &QueryResult, keys: KeySet) -> EncodedHosts {
    (wire::hosts(&snapshot.key, &found.instances, found.protected, keys), found.protected)
}

/// Applies a filter's selection to a query result.
pub(crate) fn apply_selection(found: QueryResult, indices: &InstanceIndices) -> QueryResult {
    let Some(indices) = indices else { return found };
    let instance = |index: &u32| found.instances.get(*index as usize).cloned();
    QueryResult { instances: indices.iter().filter_map(instance).collect(), protected: found.protected }
}

impl ListVariants {
    fn new(snapshot: &ServiceSnapshot) -> Self {
        let mut clusters: Vec<ArcStr> = Vec::new();
        for instance in snapshot.instances.iter().chain(snapshot.site_instances().map(|copy| copy.instance)) {
            if !clusters.contains(&instance.cluster) {
                if clusters.len() == MAX_CLUSTERS {
                    return Self { clusters: None, lists: Default::default() };
                }
                clusters.push(instance.cluster.clone());
            }
        }
        Self { clusters: Some(clusters.into()), lists: Default::default() }
    }

    /// Returns the cache key for `query`, or `None` if there are too many clusters.
    fn key_for(&self, query: &InstanceQuery<'_>, keys: KeySet) -> Option<VariantKey> {
        let clusters = self.clusters.as_deref()?;
        let bit = |name: &str| clusters.iter().position(|item| **item == *name).map_or(0, |index| 1 << index);
        let mask = match query.clusters.trim() {
            "" => all_clusters_mask(clusters),
            list => list.split(',').map(|name| bit(name.trim())).fold(0, |key, bit| key | bit),
        };
        Some(VariantKey { clusters: mask, healthy_only: query.healthy_only, keys })
    }

    fn is_all(&self, key: VariantKey) -> bool {
        !key.healthy_only
            && self.clusters.as_deref().is_some_and(|clusters| key.clusters == all_clusters_mask(clusters))
    }
}

/// Returns the bit mask of all clusters.
fn all_clusters_mask(clusters: &[ArcStr]) -> u64 {
    clusters.iter().enumerate().fold(0, |bits, (index, _)| bits | 1 << index)
}

#[cfg(test)]
mod tests {
    use super::*;
    use muster_core::ServiceKey;
    use muster_core::model::instance::Instance;
    use muster_core::model::service::ServiceMetadata;
    use muster_core::naming::Protection;

    fn snapshot(clusters: usize, unhealthy: usize) -> ServiceSnapshot {
        let instance = |index: usize| {
            muster_core::Listed::from(Instance {
                cluster: format!("C{}", index % clusters).into(),
                healthy: index >= unhealthy,
                enabled: index % 7 != 6,
                ..Instance::new("127.0.0.1", u16::try_from(index + 1).unwrap())
            })
        };
        ServiceSnapshot {
            key: ServiceKey::new("", "", "orders"),
            ephemeral: true,
            revision: 1,
            metadata: Some(Arc::new(ServiceMetadata {
                protect_threshold: 0.4,
                ..ServiceMetadata::default()
            })),
            instances: (0..140).map(instance).collect(),
            checks: Default::default(),
        }
    }

    fn new_query(clusters: &str, healthy_only: bool) -> InstanceQuery<'_> {
        InstanceQuery { clusters, healthy_only, enabled_only: true, protection: Protection::Nacos }
    }

    fn list(cache: &EncodedLists, snapshot: &ServiceSnapshot, query: &InstanceQuery<'_>) -> Bytes {
        cache.list(snapshot, query, &None, KeySet::AllVersions).0
    }

    #[test]
    fn cached_lists_equal_uncached_lists() {
        for (clusters, unhealthy) in [(1, 0), (1, 100), (3, 0), (3, 1), (10, 50), (70, 9), (2, 140)] {
            let snapshot = snapshot(clusters, unhealthy);
            let cache = EncodedLists::default();
            for list in [
                "", " ", "C0", "C1", "C0,C1", "C1 , C0,", "C0,C0", ",", "no", "no,C2", "c0", "C3", "C4",
                "C5", "C69",
            ] {
                let some: InstanceIndices = Some([0, 2, 3].into());
                for (query, indices, keys) in [
                    (new_query(list, false), &None, KeySet::AllVersions),
                    (new_query(list, true), &None, KeySet::AllVersions),
                    (new_query(list, false), &some, KeySet::AllVersions),
                    (new_query(list, false), &None, KeySet::Nacos2),
                    (new_query(list, false), &None, KeySet::AllVersions),
                ] {
                    let case = format!("{clusters} clusters, {unhealthy} unhealthy, {query:?}, {indices:?}");
                    assert_eq!(
                        cache.list(&snapshot, &query, indices, keys),
                        encode_uncached(&snapshot, &query, indices, keys),
                        "{case}"
                    );
                }
            }
        }
    }

    #[test]
    fn queries_that_exclude_nothing_share_the_default_list() {
        let snapshot = snapshot(1, 0);
        let cache = EncodedLists::default();
        let default_list = list(&cache, &snapshot, &new_query("", false));
        for query in [new_query("C0", false), new_query("", true), new_query("x,C0", true)] {
            assert_eq!(list(&cache, &snapshot, &query).as_ptr(), default_list.as_ptr(), "{query:?}");
        }
    }

    #[test]
    fn list_for_strict_clients_is_encoded_once() {
        let snapshot = snapshot(1, 0);
        let cache = EncodedLists::default();
        let [all, named] =
            ["", "C0"].map(|name| cache.list(&snapshot, &new_query(name, false), &None, KeySet::Nacos2).0);
        assert_eq!(all.as_ptr(), named.as_ptr());
    }

    #[test]
    fn variants_are_encoded_once_and_bounded() {
        let snapshot = snapshot(20, 0);
        let cache = EncodedLists::default();
        let names: Vec<String> = (0..20).map(|index| format!("C{index}")).collect();
        let same = |name: &String| {
            let [a, b] = [0, 1].map(|_| list(&cache, &snapshot, &new_query(name, false)));
            a.as_ptr() == b.as_ptr()
        };
        assert_eq!(names.iter().filter(|name| same(name)).count(), MAX_VARIANTS);
    }
}
