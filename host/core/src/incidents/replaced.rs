//! Tells a crash soon after a scale-up from a deployment that adds instances before it stops others.
//!
//! In both, an earlier arrival seems to replace each loss. But a deployment leaves its service, its service
//! cluster and the hosts that it shares working.

use super::common::{DEAD_HOST_RATIO, MIN_HOST_PROCESSES, processes};
use super::situation::ServiceSituation;
use crate::base::hash::HashMap;
use crate::base::ids::ServiceKey;
use crate::base::time::Millis;
use crate::events::InstanceOutage;
use std::collections::BTreeMap;

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Place<'a> {
    Service(&'a ServiceKey),
    Host(&'a str),
    Cluster(&'a str),
}

const fn places<'a>(service: &'a ServiceKey, host: &'a str, cluster: &'a str) -> [Place<'a>; 3] {
    [Place::Service(service), Place::Host(host), Place::Cluster(cluster)]
}

/// Returns the replaced losses in the last `window` before their service, host or service cluster died.
pub(super) fn crashes<'a>(services: &[&'a ServiceSituation], window: Millis) -> Vec<&'a InstanceOutage> {
    let mut by_place = HashMap::<Place<'a>, (Vec<&'a InstanceOutage>, usize)>::default();
    // The other services were shut down in order.
    let in_use = services.iter().filter(|one| !one.outages.is_empty() || one.working().next().is_some());
    for loss in in_use.flat_map(|service| &service.replaced) {
        for place in places(&loss.service, &loss.address.ip, &loss.address.cluster) {
            by_place.entry(place).or_default().0.push(loss);
        }
    }
    if by_place.is_empty() {
        return Vec::new();
    }
    for &service in services {
        let key = &service.snapshot.key;
        for outage in &service.outages {
            for place in places(key, &outage.address.ip, &outage.address.cluster) {
                by_place.entry(place).and_modify(|(down, _)| down.push(outage));
            }
        }
        for place in service.working().flat_map(|one| places(key, &one.ip, &one.cluster)) {
            by_place.entry(place).and_modify(|(_, working)| *working += 1);
        }
    }
    let mut found = BTreeMap::new();
    for (place, (mut down, working)) in by_place {
        down.sort_by_key(|outage| outage.since);
        // A few instances may outlive their host or cluster. Their failure must not move the window.
        let late = if matches!(place, Place::Service(_)) { 0 } else { down.len() / (DEAD_HOST_RATIO + 1) };
        let end = down.iter().rev().nth(late).map(|outage| outage.since).unwrap_or_default();
        down.retain(|outage| end <= outage.since + window);
        let has_died = match place {
            Place::Service(_) => working == 0,
            Place::Host(_) | Place::Cluster(_) => {
                working * DEAD_HOST_RATIO <= down.len() && processes(&down) >= MIN_HOST_PROCESSES
            }
        };
        if has_died {
            let losses = down.into_iter().filter(|outage| outage.is_replaced);
            found.extend(losses.map(|loss| ((&loss.service, &loss.address), loss)));
        }
    }
    found.into_values().collect()
}
