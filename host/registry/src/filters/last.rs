//! The last good results of filters with the `last` fault policy, per class of subscriber.
//!
//! Instances are stored by address rather than by index, because the list may have changed by the time the
//! filter fails.

use super::cache::ListKey;
use crate::encoded::Which;
use arcstr::ArcStr;
use muster_core::{Instance, ServiceKey};
use muster_wasm::{Asked, FilterSubscriber};
use std::collections::HashMap;
use std::sync::Arc;

/// Maximum number of subscriber classes per list. The oldest is evicted.
const KINDS: usize = 64;
/// Approximate memory limit. When it is reached, all results are cleared.
const BYTES: usize = 8 << 20;
/// Estimated size of an address, and (below) of a result without its addresses and strings.
const ADDRESS: usize = 40;
const ANSWER: usize = 400;

/// The last good result for each list and class of subscriber.
#[derive(Default)]
pub(super) struct Lasts {
    kept: HashMap<ListKey, Vec<(Asked, Last)>>,
    bytes: usize,
}

enum Last {
    All,
    /// Sorted.
    Only(Vec<Address>),
}

/// IP address, port and cluster.
type Address = (ArcStr, u16, ArcStr);

impl Lasts {
    /// Records that subscribers with these `inputs` received `indices` of `instances`.
    pub(super) fn remember(
        &mut self,
        key: &ListKey,
        asked: &Asked,
        which: &Which,
        instances: &[Arc<Instance>],
    ) {
        let last = match which {
            None => Last::All,
            Some(which) => {
                let chosen = which.iter().filter_map(|index| instances.get(*index as usize));
                let mut addresses: Vec<_> = chosen.map(|instance| address(instance)).collect();
                addresses.sort_unstable();
                Last::Only(addresses)
            }
        };
        let bytes = size(key, asked, &last);
        if bytes > BYTES / 8 {
            return;
        }
        if self.bytes + bytes > BYTES {
            *self = Self::default();
        }
        let kinds = self.kept.entry(key.clone()).or_default();
        let former = kinds.iter().position(|(known, _)| known == asked);
        let gone = former.or_else(|| (kinds.len() >= KINDS).then_some(0)).map(|place| kinds.remove(place));
        self.bytes = self.bytes + bytes - gone.map_or(0, |(asked, gone)| size(key, &asked, &gone));
        kinds.push((asked.clone(), last));
    }

    /// Removes the results of the matching services.
    pub(super) fn forget(&mut self, is_one: impl Fn(&ServiceKey) -> bool) {
        self.kept.retain(|(service, ..), _| !is_one(service));
        self.bytes = self.counted();
    }

    fn counted(&self) -> usize {
        let all = self.kept.iter().flat_map(|(key, kinds)| kinds.iter().map(move |kind| (key, kind)));
        all.map(|(key, (asked, last))| size(key, asked, last)).sum()
    }

    /// Returns the members of `instances` in the last good result for an equivalent subscriber.
    ///
    /// Returns `None` if there is no such result, or if none of its instances is still listed.
    pub(super) fn find(
        &self,
        key: &ListKey,
        subscriber: &FilterSubscriber,
        instances: &[Arc<Instance>],
    ) -> Option<Which> {
        let kinds = self.kept.get(key)?;
        match &kinds.iter().rev().find(|(asked, _)| asked.same_for(subscriber))?.1 {
            Last::All => Some(None),
            Last::Only(addresses) => {
                let there = |instance: &Instance| addresses.binary_search(&address(instance)).is_ok();
                let left = (0_u32..).zip(instances).filter(|(_, instance)| there(instance));
                let left: Arc<[u32]> = left.map(|(index, _)| index).collect();
                (!left.is_empty() || addresses.is_empty()).then_some(Some(left))
            }
        }
    }
}

/// Estimates the size of a result. The key and the inputs contain client-controlled strings.
fn size((_, clusters, _): &ListKey, asked: &Asked, last: &Last) -> usize {
    let addresses = match last {
        Last::All => 0,
        Last::Only(addresses) => addresses.len(),
    };
    ANSWER + clusters.len() + asked.text_len() + addresses * ADDRESS
}

fn address(instance: &Instance) -> Address {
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

    fn from(address: &str) -> (Asked, FilterSubscriber) {
        let asked = Asked { address: Some(address.into()), ..Asked::default() };
        (asked, FilterSubscriber { address: address.into(), ..FilterSubscriber::default() })
    }

    #[test]
    fn the_last_answer_holds_for_those_of_it_that_are_still_listed() {
        let mut lasts = Lasts::default();
        let (asked, who) = from("10.9.0.1");
        lasts.remember(&key("s"), &asked, &Some([1, 2].into()), &list(10..14)); // Ports 11 and 12.
        assert_eq!(lasts.find(&key("s"), &who, &list(12..20)), Some(Some([0].into())), "12 alone is left");
        assert_eq!(lasts.find(&key("s"), &who, &list(9..14)), Some(Some([2, 3].into())));
        assert_eq!(lasts.find(&key("s"), &who, &list(20..30)), None, "nothing of it is left");
        assert_eq!(lasts.find(&key("s"), &from("10.9.0.2").1, &list(10..14)), None, "another subscriber");
        assert_eq!(lasts.find(&key("t"), &who, &list(10..14)), None, "another service");
        lasts.remember(&key("s"), &asked, &None, &list(10..14));
        assert_eq!(lasts.find(&key("s"), &who, &list(20..30)), Some(None), "the newest answer counts");
        lasts.remember(&key("s"), &asked, &Some([].into()), &list(10..14));
        assert_eq!(lasts.find(&key("s"), &who, &list(10..14)), Some(Some([].into())), "nobody is an answer");
        lasts.forget(|service| service.name() == "s");
        assert_eq!((lasts.find(&key("s"), &who, &list(10..14)), lasts.bytes), (None, 0));
    }

    #[test]
    fn what_is_remembered_is_bounded() {
        let mut lasts = Lasts::default();
        let all: Vec<u32> = (0..100).collect();
        for service in 0..40 {
            for who in 0..100 {
                let which: Which = Some(all.clone().into());
                lasts.remember(
                    &key(&format!("s{service}")),
                    &from(&format!("{who}")).0,
                    &which,
                    &list(0..100),
                );
            }
        }
        let counted = lasts.counted();
        assert_eq!(lasts.bytes, counted);
        assert!(counted > 0 && counted <= BYTES, "{counted}");
        assert!(lasts.kept.values().all(|kinds| kinds.len() <= KINDS));
        assert!(lasts.find(&key("s39"), &from("99").1, &list(0..100)).is_some(), "the newest is there");
        for query in 0..1_000 {
            let key = (ServiceKey::new("", "", "s"), format!("{query:040000}"), false);
            lasts.remember(&key, &Asked::default(), &None, &list(0..1));
        }
        assert!(lasts.kept.len() < 210, "what clients write is counted, too: {}", lasts.kept.len());
    }
}
