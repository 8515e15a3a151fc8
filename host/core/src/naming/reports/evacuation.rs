//! Predicts the effect of an evacuation on a service.

use crate::listed::Listed;
use crate::naming::ServiceSnapshot;
use crate::naming::lists::capacity::protocol;
use crate::naming::lists::query::ClusterFilter;
use std::collections::BTreeMap;

/// The instances of a service that some callers need.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ServicePart<'a> {
    /// All of them.
    Whole,
    /// Those of a service cluster.
    Cluster(&'a str),
    /// Those with this metadata key and value: of a protocol, or what a push filter selects.
    Metadata(&'a str, &'a str),
}

/// A part of a service that has no copy to go to, or fewer copies than instances.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Shortfall<'a> {
    /// The part.
    pub part: ServicePart<'a>,
    /// The own instances that are in service and healthy.
    pub instances: usize,
    /// The copies that would get their calls.
    pub copies: usize,
}

/// The effect of an evacuation on one service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EvacuationOutlook<'a> {
    /// The sites that take its calls.
    pub sites: Vec<String>,
    /// The whole service if it falls short, and its parts that do so by themselves.
    pub shortfalls: Vec<Shortfall<'a>>,
}

fn parts<'a>(instance: &'a Listed, filter_key: Option<&'a str>) -> impl Iterator<Item = ServicePart<'a>> {
    let filter_key = filter_key.filter(|key| *key != "protocol");
    let selected = filter_key.and_then(|key| Some(ServicePart::Metadata(key, instance.metadata.get(key)?)));
    let protocol = ServicePart::Metadata("protocol", protocol(instance));
    [ServicePart::Whole, ServicePart::Cluster(&instance.cluster), protocol].into_iter().chain(selected)
}

impl ServiceSnapshot {
    /// Returns the effect of an evacuation, or `None` if no own instance is in service. `filter_key` is the
    /// metadata key by which the service's push filter selects.
    pub fn evacuation_outlook<'a>(&'a self, filter_key: Option<&'a str>) -> Option<EvacuationOutlook<'a>> {
        let mut all = BTreeMap::new();
        for instance in self.instances.iter().filter(|one| one.is_in_service()) {
            for part in parts(instance, filter_key) {
                let counts = all.entry(part).or_insert(Shortfall { part, instances: 0, copies: 0 });
                counts.instances += usize::from(instance.healthy);
            }
        }
        let list = self.evacuation_list();
        let copies = list.into_iter().flat_map(|list| &list.instances);
        for part in copies.flat_map(|copy| parts(copy, filter_key)) {
            all.entry(part).and_modify(|counts| counts.copies += 1);
        }
        let whole = all.remove(&ServicePart::Whole)?;
        let falls_short = |part: &Shortfall<'_>| part.copies < part.instances.max(1);
        let parts = all.into_values().filter(falls_short);
        let shortfalls = if falls_short(&whole) {
            // The callers of a part without any copy fare worse than the count says.
            let stranded = parts.filter(|part| part.copies == 0 && whole.copies > 0);
            [whole].into_iter().chain(stranded).collect()
        } else {
            parts.collect()
        };
        let sites = list.map(|list| self.sites_in(list, &ClusterFilter::All)).unwrap_or_default();
        Some(EvacuationOutlook { sites, shortfalls })
    }
}
