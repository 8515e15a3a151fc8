//! Predicts the effect of an evacuation, or of its end, on a service.

use crate::model::listed::Listed;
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

/// Where the calls of a service move.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CallDirection {
    /// To the copies, when an evacuation begins.
    Away,
    /// To the own instances, when it ends.
    Back,
}

/// A part of a service whose calls would have nowhere to go, or move to fewer instances.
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
    /// Returns the effect of moving the calls. Returns `None` if there are none to move, and no own
    /// instance is in service. `filter_key` is the metadata key by which the service's push filter
    /// selects.
    pub fn evacuation_outlook<'a>(
        &'a self,
        direction: CallDirection,
        filter_key: Option<&'a str>,
    ) -> Option<EvacuationOutlook<'a>> {
        let mut all = BTreeMap::new();
        for instance in self.instances.iter().filter(|one| one.is_in_service()) {
            for part in parts(instance, filter_key) {
                let counts = all.entry(part).or_insert(Shortfall { part, instances: 0, copies: 0 });
                counts.instances += usize::from(instance.healthy);
            }
        }
        let list = self.evacuation_list();
        // If all own instances are stopped, the first one to start would get all calls.
        if direction == CallDirection::Back && list.is_some_and(|list| !list.instances.is_empty()) {
            let part = ServicePart::Whole;
            all.entry(part).or_insert(Shortfall { part, instances: 0, copies: 0 });
        }
        let copies = list.into_iter().flat_map(|list| &list.instances);
        for part in copies.flat_map(|copy| parts(copy, filter_key)) {
            all.entry(part).and_modify(|counts| counts.copies += 1);
        }
        let whole = all.remove(&ServicePart::Whole)?;
        let receivers = |part: &Shortfall<'_>| match direction {
            CallDirection::Away => part.copies,
            CallDirection::Back => part.instances,
        };
        let falls_short = |part: &Shortfall<'_>| match direction {
            CallDirection::Away => part.copies < part.instances.max(1),
            // Without a copy, the calls have never left.
            CallDirection::Back => part.instances < part.copies,
        };
        let parts = all.into_values().filter(falls_short);
        let shortfalls = if falls_short(&whole) {
            // The callers of a part without any receiver fare worse than the count says.
            let stranded = parts.filter(|part| receivers(part) == 0 && receivers(&whole) > 0);
            [whole].into_iter().chain(stranded).collect()
        } else {
            parts.collect()
        };
        let sites = list.map(|list| self.sites_in(list, &ClusterFilter::All)).unwrap_or_default();
        Some(EvacuationOutlook { sites, shortfalls })
    }
}
