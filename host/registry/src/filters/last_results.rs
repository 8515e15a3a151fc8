//! The last good results of filters with the `last` fault policy, per class of subscriber.
//!
//! Instances are stored by address rather than by index, because the list may have changed by the time the
//! filter fails.

use super::cache::ListKey;
use crate::encoded::InstanceIndices;
use arcstr::ArcStr;
use muster_core::{Instance, ServiceKey};
use muster_wasm::{FilterSubscriber, SubscriberReads};
use std::collections::HashMap;
use std::sync::Arc;

/// Maximum number of subscriber classes per list. The oldest is evicted.
const MAX_RESULTS_PER_LIST: usize = 64;
/// Approximate memory limit. When it is reached, all results are cleared.
const MAX_TOTAL_BYTES: usize = 8 << 20;
/// Estimated size of an address, and (below) of a result without its addresses and strings.
const ADDRESS_BYTES: usize = 40;
const RESULT_BASE_BYTES: usize = 400;

/// The last good result for each list and class of subscriber.
#[derive(Default)]
pub(super) struct LastResults {
    results: HashMap<ListKey, Vec<(SubscriberReads, LastSelection)>>,
    bytes: usize,
}

enum LastSelection {
    All,
    /// Sorted.
    Only(Vec<InstanceAddress>),
}

/// IP address, port and cluster.
type InstanceAddress = (ArcStr, u16, ArcStr);

impl LastResults {
    /// Records that subscribers with these `inputs` received `indices` of `instances`.
    pub(super) fn record(
        &mut self,
        key: &ListKey,
        inputs: &SubscriberReads,
        indices: &InstanceIndices,
        instances: &[Arc<Instance>],
    ) {
        let last = match indices {
            None => LastSelection::All,
            Some(indices) => {
                let selected = indices.iter().filter_map(|index| instances.get(*index as usize));
                let mut addresses: Vec<_> = selected.map(|instance| address(instance)).collect();
                addresses.sort_unstable();
                LastSelection::Only(addresses)
            }
        };
        let bytes = estimated_size(key, inputs, &last);
        if bytes > MAX_TOTAL_BYTES / 8 {
            return;
        }
        if self.bytes + bytes > MAX_TOTAL_BYTES {
            *self = Self::default();
        }
        let entries = self.results.entry(key.clone()).or_default();
        let previous = entries.iter().position(|(known, _)| known == inputs);
        let evicted = previous
            .or_else(|| (entries.len() >= MAX_RESULTS_PER_LIST).then_some(0))
            .map(|position| entries.remove(position));
        self.bytes = self.bytes + bytes
            - evicted.map_or(0, |(inputs, evicted)| estimated_size(key, &inputs, &evicted));
        entries.push((inputs.clone(), last));
    }

    /// Removes the results of the matching services.
    pub(super) fn remove_services(&mut self, predicate: impl Fn(&ServiceKey) -> bool) {
        self.results.retain(|(service, ..), _| !predicate(service));
        self.bytes = self.total_bytes();
    }

    fn total_bytes(&self) -> usize {
        let all =
            self.results.iter().flat_map(|(key, entries)| entries.iter().map(move |entry| (key, entry)));
        all.map(|(key, (inputs, last))| estimated_size(key, inputs, last)).sum()
    }

    /// Returns the members of `instances` in the last good result for an equivalent subscriber.
    ///
    /// Returns `None` if there is no such result, or if none of its instances is still listed.
    pub(super) fn find(
        &self,
        key: &ListKey,
        subscriber: &FilterSubscriber,
        instances: &[Arc<Instance>],
    ) -> Option<InstanceIndices> {
        let entries = self.results.get(key)?;
        match &entries.iter().rev().find(|(inputs, _)| inputs.matches(subscriber))?.1 {
            LastSelection::All => Some(None),
            LastSelection::Only(addresses) => {
                let is_selected = |instance: &Instance| addresses.binary_search(&address(instance)).is_ok();
                let remaining = (0_u32..).zip(instances).filter(|(_, instance)| is_selected(instance));
                let remaining: Arc<[u32]> = remaining.map(|(index, _)| index).collect();
                (!remaining.is_empty() || addresses.is_empty()).then_some(Some(remaining))
            }
        }
    }
}

/// Estimates the size of a result. The key and the inputs contain client-controlled strings.
fn estimated_size((_, clusters, _): &ListKey, inputs: &SubscriberReads, last: &LastSelection) -> usize {
    let addresses = match last {
        LastSelection::All => 0,
        LastSelection::Only(addresses) => addresses.len(),
    };
    RESULT_BASE_BYTES + clusters.len() + inputs.text_len() + addresses * ADDRESS_BYTES
}

fn address(instance: &Instance) -> InstanceAddress {
    (instance.ip.clone(), instance.port, instance.cluster.clone())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list(ports: std::ops::Range<u16>) -> Vec<Arc<Instance>> {
        ports.map(|port| Arc::new(Instance::new("10.0.0.5", port))).collect()
    }

    fn key(name: &str) -> ListKey {
        (ServiceKey::new("", "", name), String::new(), false)
    }

    fn subscriber_at(address: &str) -> (SubscriberReads, FilterSubscriber) {
        let inputs = SubscriberReads { address: Some(address.into()), ..SubscriberReads::default() };
        (inputs, FilterSubscriber { address: address.into(), ..FilterSubscriber::default() })
    }

    #[test]
    fn last_result_applies_to_instances_still_listed() {
        let mut results = LastResults::default();
        let (inputs, subscriber) = subscriber_at("10.9.0.1");
        results.record(&key("s"), &inputs, &Some([1, 2].into()), &list(10..14)); // Ports 11 and 12.
        assert_eq!(
            results.find(&key("s"), &subscriber, &list(12..20)),
            Some(Some([0].into())),
            "only port 12 remains"
        );
        assert_eq!(results.find(&key("s"), &subscriber, &list(9..14)), Some(Some([2, 3].into())));
        assert_eq!(results.find(&key("s"), &subscriber, &list(20..30)), None, "no selected instance remains");
        assert_eq!(
            results.find(&key("s"), &subscriber_at("10.9.0.2").1, &list(10..14)),
            None,
            "another subscriber"
        );
        assert_eq!(results.find(&key("t"), &subscriber, &list(10..14)), None, "another service");
        results.record(&key("s"), &inputs, &None, &list(10..14));
        assert_eq!(results.find(&key("s"), &subscriber, &list(20..30)), Some(None), "the latest result wins");
        results.record(&key("s"), &inputs, &Some([].into()), &list(10..14));
        assert_eq!(
            results.find(&key("s"), &subscriber, &list(10..14)),
            Some(Some([].into())),
            "an empty selection is a valid result"
        );
        results.remove_services(|service| service.name() == "s");
        assert_eq!((results.find(&key("s"), &subscriber, &list(10..14)), results.bytes), (None, 0));
    }

    #[test]
    fn memory_use_is_bounded() {
        let mut results = LastResults::default();
        let all: Vec<u32> = (0..100).collect();
        for service in 0..40 {
            for subscriber in 0..100 {
                let indices: InstanceIndices = Some(all.clone().into());
                results.record(
                    &key(&format!("s{service}")),
                    &subscriber_at(&format!("{subscriber}")).0,
                    &indices,
                    &list(0..100),
                );
            }
        }
        let total = results.total_bytes();
        assert_eq!(results.bytes, total);
        assert!(total > 0 && total <= MAX_TOTAL_BYTES, "{total}");
        assert!(results.results.values().all(|entries| entries.len() <= MAX_RESULTS_PER_LIST));
        assert!(
            results.find(&key("s39"), &subscriber_at("99").1, &list(0..100)).is_some(),
            "the latest result is retained"
        );
        for query in 0..1_000 {
            let key = (ServiceKey::new("", "", "s"), format!("{query:040000}"), false);
            results.record(&key, &SubscriberReads::default(), &None, &list(0..1));
        }
        assert!(
            results.results.len() < 210,
            "client-supplied strings count towards the limit: {}",
            results.results.len()
        );
    }
}
