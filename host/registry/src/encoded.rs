//! Per-snapshot cache of encoded instance lists.
//!
//! Clients often select clusters or healthy instances, and this usually excludes nothing. Such queries share
//! the bytes of the default list. Other variants are cached too, but only a few per snapshot, so that clients
//! cannot make the cache grow. Subscribers for which a filter selects the same instances also share a list.

use crate::wire;
use arcstr::ArcStr;
use bytes::Bytes;
use muster_core::naming::{Query, Selected, ServiceSnapshot};
use std::sync::{Arc, OnceLock};

/// Maximum number of cached variants besides the default list. Further ones are encoded on every request.
const OTHERS: usize = 16;
/// Maximum number of service clusters in a cache key, one bit each.
const CLUSTERS: usize = 64;

/// Hosts encoded by [`wire::hosts`], and whether the protection threshold was reached.
pub type Hosts = (Bytes, bool);

/// The selected instances of a list, as ascending indices. `None` selects all.
pub type Which = Option<Arc<[u32]>>;

/// The encoded lists of one snapshot, shared by readers without a lock.
#[derive(Debug, Default)]
pub struct Encoded {
    /// The enabled instances of all clusters, healthy or not.
    ordinary: OnceLock<Hosts>,
    /// Unset for most services, whose clients only request the default list.
    others: OnceLock<Box<Others>>,
}

#[derive(Debug)]
struct Others {
    /// Names of the clusters that have instances; `None` if there are too many.
    clusters: Option<Box<[ArcStr]>>,
    lists: [OnceLock<(Asked, Which, Hosts)>; OTHERS],
}

/// The parts of a query that distinguish one variant from another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Asked {
    /// One bit per cluster with instances.
    clusters: u64,
    healthy_only: bool,
}

impl Encoded {
    /// Returns the encoded instances that `query` and then `indices` select.
    ///
    /// `snapshot` must be the one this cache belongs to. All queries must agree on protection and on disabled
    /// instances, which are node settings.
    pub fn list(&self, snapshot: &ServiceSnapshot, query: &Query<'_>, which: &Which) -> Hosts {
        if query.clusters.trim().is_empty() && !query.healthy_only && which.is_none() {
            return self.ordinary(snapshot, query);
        }
        let others = self.others.get_or_init(|| Box::new(Others::new(snapshot)));
        let Some(asked) = others.asked(query) else { return anew(snapshot, query, which) };
        if others.is_all(asked) && which.is_none() {
            return self.ordinary(snapshot, query);
        }
        for place in &others.lists {
            let (kept, chosen, hosts) =
                place.get_or_init(|| (asked, which.clone(), self.make(snapshot, query, which)));
            if *kept == asked && chosen == which {
                return hosts.clone();
            }
        }
        anew(snapshot, query, which)
    }

    fn ordinary(&self, snapshot: &ServiceSnapshot, query: &Query<'_>) -> Hosts {
        let all = Query { clusters: "", healthy_only: false, ..*query };
        self.ordinary.get_or_init(|| anew(snapshot, &all, &None)).clone()
    }

    /// Encodes a new variant, or reuses the default list if the variant excludes nothing.
    fn make(&self, snapshot: &ServiceSnapshot, query: &Query<'_>, which: &Which) -> Hosts {
        let found = chosen(snapshot.select(query), which);
        let all = snapshot.instances.iter().filter(|one| one.enabled || !query.enabled_only).count();
        if which.is_none() && found.instances.len() == all {
            return self.ordinary(snapshot, query);
        }
        encode(snapshot, &found)
    }
}

fn anew(snapshot: &ServiceSnapshot, query: &Query<'_>, which: &Which) -> Hosts {
    encode(snapshot, &chosen(snapshot.select(query), which))
}

fn encode(snapshot: &ServiceSnapshot, found: &Selected) -> Hosts {
    (wire::hosts(&snapshot.key, &found.instances, found.protected), found.protected)
}

/// Applies a filter's selection to a query result.
pub(crate) fn chosen(found: Selected, which: &Which) -> Selected {
    let Some(which) = which else { return found };
    let instance = |index: &u32| found.instances.get(*index as usize).cloned();
    Selected { instances: which.iter().filter_map(instance).collect(), protected: found.protected }
}

impl Others {
    fn new(snapshot: &ServiceSnapshot) -> Self {
        let mut clusters: Vec<ArcStr> = Vec::new();
        for instance in &snapshot.instances {
            if !clusters.contains(&instance.cluster) {
                if clusters.len() == CLUSTERS {
                    return Self { clusters: None, lists: Default::default() };
                }
                clusters.push(instance.cluster.clone());
            }
        }
        Self { clusters: Some(clusters.into()), lists: Default::default() }
    }

    /// Returns the cache key for `query`, or `None` if there are too many clusters.
    fn asked(&self, query: &Query<'_>) -> Option<Asked> {
        let clusters = self.clusters.as_deref()?;
        let bit = |name: &str| clusters.iter().position(|one| **one == *name).map_or(0, |at| 1 << at);
        let named = match query.clusters.trim() {
            "" => all(clusters),
            list => list.split(',').map(|name| bit(name.trim())).fold(0, |asked, bit| asked | bit),
        };
        Some(Asked { clusters: named, healthy_only: query.healthy_only })
    }

    fn is_all(&self, asked: Asked) -> bool {
        !asked.healthy_only
            && self.clusters.as_deref().is_some_and(|clusters| asked.clusters == all(clusters))
    }
}

/// Returns the bit mask of all clusters.
fn all(clusters: &[ArcStr]) -> u64 {
    clusters.iter().enumerate().fold(0, |bits, (at, _)| bits | 1 << at)
}

#[cfg(test)]
mod tests {
    use super::*;
    use muster_core::ServiceKey;
    use muster_core::instance::Instance;
    use muster_core::naming::Protection;
    use muster_core::service::ServiceMetadata;

    fn snapshot(clusters: usize, sick: usize) -> ServiceSnapshot {
        let instance = |at: usize| {
            Arc::new(Instance {
                cluster: format!("C{}", at % clusters).into(),
                healthy: at >= sick,
                enabled: at % 7 != 6,
                ..Instance::new("127.0.0.1", u16::try_from(at + 1).unwrap())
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
        }
    }

    fn ask(clusters: &str, healthy_only: bool) -> Query<'_> {
        Query { clusters, healthy_only, enabled_only: true, protection: Protection::Nacos }
    }

    fn list(kept: &Encoded, snapshot: &ServiceSnapshot, query: &Query<'_>) -> Bytes {
        kept.list(snapshot, query, &None).0
    }

    #[test]
    fn every_list_is_as_if_it_was_made_anew() {
        for (clusters, sick) in [(1, 0), (1, 100), (3, 0), (3, 1), (10, 50), (70, 9), (2, 140)] {
            let snapshot = snapshot(clusters, sick);
            let kept = Encoded::default();
            for list in [
                "", " ", "C0", "C1", "C0,C1", "C1 , C0,", "C0,C0", ",", "no", "no,C2", "c0", "C3", "C4",
                "C5", "C69",
            ] {
                let some: Which = Some([0, 2, 3].into());
                for (query, which) in [
                    (ask(list, false), &None),
                    (ask(list, true), &None),
                    (ask(list, false), &some),
                    (ask(list, false), &None),
                ] {
                    let case = format!("{clusters} clusters, {sick} sick, {query:?}, {which:?}");
                    assert_eq!(kept.list(&snapshot, &query, which), anew(&snapshot, &query, which), "{case}");
                }
            }
        }
    }

    #[test]
    fn who_leaves_nobody_out_shares_the_bytes_of_the_ordinary_list() {
        let snapshot = snapshot(1, 0);
        let kept = Encoded::default();
        let ordinary = list(&kept, &snapshot, &ask("", false));
        for query in [ask("C0", false), ask("", true), ask("x,C0", true)] {
            assert_eq!(list(&kept, &snapshot, &query).as_ptr(), ordinary.as_ptr(), "{query:?}");
        }
    }

    #[test]
    fn a_list_is_made_once_and_few_are_kept() {
        let snapshot = snapshot(20, 0);
        let kept = Encoded::default();
        let names: Vec<String> = (0..20).map(|at| format!("C{at}")).collect();
        let same = |name: &String| {
            let [a, b] = [0, 1].map(|_| list(&kept, &snapshot, &ask(name, false)));
            a.as_ptr() == b.as_ptr()
        };
        assert_eq!(names.iter().filter(|name| same(name)).count(), OTHERS);
    }
}
