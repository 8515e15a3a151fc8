//! Another site, which has the [fleet's](super::fleet) service too. Its listings change, and it falls silent.

use super::exemptions::Exemption;
use super::fleet::shop;
use super::invariants::Invariant;
use super::{EPOCH, Event, InjectedBug, World};
use muster_core::events::ServiceUpdate;
use muster_core::naming::{ImportLifetime, InstanceQuery, ServiceSnapshot, SiteUpdate};
use muster_core::sites::{Listing, SILENT_AFTER, Site};
use muster_core::{Instance, Millis};

const SITE_IP: &str = "10.9.0.1";
const LISTING_INTERVAL: u64 = 7_000;

impl World {
    /// Gives every node the site's next listing. It draws no random number, so a seed keeps its faults.
    pub(super) fn read_site(&mut self) {
        let round = self.now / LISTING_INTERVAL;
        let ports = (0..round % 4).map(|index| 60_000 + (round + index) as u16 % 5);
        let copies: Vec<_> = ports.map(|port| Instance::new(SITE_IP, port)).collect();
        let mut listing = Listing::new(false, true);
        listing.insert(shop(), copies.clone());
        let mut site = Site::default();
        site.apply(Millis(0), listing).unwrap();
        site.review(if round % 7 == 6 { SILENT_AFTER } else { Millis(0) });
        for node in 0..self.plan.nodes {
            // What was due before must not be taken for an effect of the copies.
            let Some(()) = self.step(node, |_, _| ()) else { continue };
            let before = self.own_view(node);
            if self.has_bug(InjectedBug::ListsCopiesAsOwn) {
                let lifetime = ImportLifetime { ttl: Millis(60_000), grace: Millis(0), two_way: false };
                // The other invariants know no such instance.
                let Some(sim_node) = &mut self.nodes[node] else { continue };
                let now = Millis(EPOCH + self.now + sim_node.skew);
                sim_node.naming.import_instances(now, &shop(), copies.clone(), None, lifetime).unwrap();
                for effect in sim_node.naming.take_effects(now) {
                    if let muster_core::naming::Effect::Publish(list) = effect {
                        sim_node.published.insert(list.key.clone(), list);
                    }
                }
            }
            for update in SiteUpdate::of(&"east".into(), &site, &[shop()]) {
                if !self.has_bug(InjectedBug::ListsCopiesAsOwn) {
                    self.step(node, |naming, now| {
                        naming.update_site(update);
                        naming.confirm_site(&"east".into(), now);
                    });
                }
            }
            let after = self.own_view(node);
            self.assert_invariant(Invariant::SitesChangeNoState, before == after, || {
                format!("node {node} at {}: {before} became {after}", self.now)
            });
        }
        if self.is_active_period() {
            self.schedule(LISTING_INTERVAL, Event::Site);
        }
    }

    /// Describes all that a node derives from its own instances: the state, the events and what it serves.
    fn own_view(&self, node: usize) -> String {
        let list = self.nodes[node].as_ref().and_then(|node| node.published.get(&shop()));
        let Some(list) = list.filter(|list| list.exists_here()) else { return "no service".into() };
        let now = Millis(EPOCH + self.now);
        let (mut tracker, mut history) = <(muster_core::events::ServiceTracker, _)>::default();
        let update = ServiceUpdate { snapshot: Some(list.clone()), lost: Vec::new() };
        let events = tracker.observe(now, (&shop(), &update), |_| None, &mut history);
        let state = history.states(now, true).of(list, true);
        format!("{state:?}, serving {:?}, with {events:?}", list.serving())
    }

    /// Asserts that callers get no copy while the list has an instance that has been admitted, and works.
    pub(super) fn assert_no_copy_beside_a_working_instance(&self, node: usize, list: &ServiceSnapshot) {
        let query = InstanceQuery { enabled_only: true, ..InstanceQuery::default() };
        let gets_copies = list.select(&query).instances.iter().any(|one| one.ip == SITE_IP)
            || (self.has_bug(InjectedBug::MixesCopies) && list.has_site_instances());
        if !gets_copies && !list.has_site_instances() {
            return;
        }
        for instance in list.instances.iter().filter(|one| one.enabled) {
            let process = self.fleet.process(instance);
            if !process.serves_at(self.now) {
                continue;
            }
            let risks = process.risks_to_pass();
            let cases =
                [risks[0], risks[1], (Exemption::MissedHeartbeats, process.misses_heartbeats(instance))];
            self.assert_unless_exempt(Invariant::NoCopyBesideAWorkingInstance, !gets_copies, &cases, || {
                format!("node {node} at {}: {process:?} is {instance:?}", self.now)
            });
        }
    }
}
