//! Where the calls of a service would go in an evacuation.

use crate::naming::ServiceSnapshot;
use crate::naming::lists::query::ClusterFilter;
use arcstr::ArcStr;
use std::collections::BTreeMap;

/// A service or service cluster that has no copy to go to, or fewer copies than instances.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Shortfall {
    /// `None` for the whole service.
    pub cluster: Option<ArcStr>,
    /// The own instances that are in service and healthy.
    pub instances: usize,
    /// The copies that would get their calls.
    pub copies: usize,
}

/// The effect of an evacuation on one service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EvacuationOutlook {
    /// The sites that take its calls.
    pub sites: Vec<String>,
    /// The whole service if it falls short, and its service clusters that do so by themselves.
    pub shortfalls: Vec<Shortfall>,
}

impl ServiceSnapshot {
    /// Returns the effect of an evacuation, or `None` if no own instance is in service.
    pub fn evacuation_outlook(&self) -> Option<EvacuationOutlook> {
        let mut clusters = BTreeMap::<_, Shortfall>::new();
        for instance in self.instances.iter().filter(|one| one.is_in_service()) {
            clusters.entry(&instance.cluster).or_default().instances += usize::from(instance.healthy);
        }
        if clusters.is_empty() {
            return None;
        }
        let list = self.evacuation_list();
        for copy in list.into_iter().flat_map(|list| &list.instances) {
            clusters.entry(&copy.cluster).and_modify(|cluster| cluster.copies += 1);
        }
        let whole = Shortfall {
            cluster: None,
            instances: clusters.values().map(|cluster| cluster.instances).sum(),
            copies: list.map_or(0, |list| list.instances.len()),
        };
        let falls_short = |part: &Shortfall| part.copies < part.instances.max(1);
        let parts =
            clusters.into_iter().map(|(name, part)| Shortfall { cluster: Some(name.clone()), ..part });
        let parts = parts.filter(falls_short);
        let shortfalls = if falls_short(&whole) {
            // Subscribers to a service cluster without any copy fare worse than the count says.
            let stranded = parts.filter(|part| part.copies == 0 && whole.copies > 0);
            [whole.clone()].into_iter().chain(stranded).collect()
        } else {
            parts.collect()
        };
        let sites = list.map(|list| self.sites_in(list, &ClusterFilter::All)).unwrap_or_default();
        Some(EvacuationOutlook { sites, shortfalls })
    }
}
