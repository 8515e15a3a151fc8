//! Keeps what Nacos had before a failure, until its providers have had time to register again. No I/O.
//!
//! Each missing instance has a time of its own, which runs only while its service is readable. Only an outage
//! of all of Nacos restarts it, because providers cannot register then.

use crate::exports::Address;
use crate::services::SourceServices;
use crate::source::{Instance, Service, ServiceName};
use muster_core::naming::SOURCE_GRACE;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

/// Maximum time for which the ephemeral instances of an unreadable service stay.
const MAX_FROZEN: Duration = Duration::from_millis(SOURCE_GRACE.0);

/// The settings and instances of a service.
type Contents = (Option<Service>, Vec<Instance>);

/// The contents of Nacos, as a link assumes them.
pub(super) struct Refill {
    /// The time that a provider gets to register again.
    time: Duration,
    services: BTreeMap<ServiceName, AssumedService>,
    /// The first reading since the last outage.
    returned: Option<Instant>,
    /// Whether Nacos has had an outage, or the link has started during one.
    had_outage: bool,
    /// Whether the link has started during the outage, so that only the node knows what Nacos had.
    pub lacks_history: bool,
}

#[derive(Default)]
struct AssumedService {
    /// The last listing, with what is unseen.
    last: Contents,
    /// The items that Nacos has not listed since a failure, with the time that has run for each.
    /// `None` stands for the settings.
    unseen: BTreeMap<Option<Address>, Duration>,
    /// Up to when those times are counted. `None` while they do not run.
    counted: Option<Instant>,
    frozen_since: Option<Instant>,
}

fn address(instance: &Instance) -> Address {
    (instance.ip.clone(), instance.port)
}

fn items((settings, instances): &Contents) -> impl Iterator<Item = Option<Address>> {
    instances.iter().map(address).map(Some).chain(settings.as_ref().map(|_| None))
}

impl AssumedService {
    fn count_until(&mut self, now: Instant) {
        if let Some(counted) = &mut self.counted {
            self.unseen.values_mut().for_each(|time| *time += now - *counted);
            *counted = now;
        }
    }

    fn lose_sight(&mut self) {
        self.counted = None;
        for item in items(&self.last) {
            self.unseen.entry(item).or_default();
        }
    }

    fn freeze(&mut self, now: Instant) {
        if now - *self.frozen_since.get_or_insert(now) >= MAX_FROZEN {
            self.last.1.retain(|instance| !instance.ephemeral);
        }
        self.lose_sight();
    }

    /// Takes a listing, and returns the number of instances that it keeps beyond that.
    fn take(&mut self, listed: Contents, now: Instant, limit: Duration) -> usize {
        self.count_until(now);
        self.counted = Some(now);
        self.frozen_since = None;
        self.unseen.retain(|_, time| *time < limit);
        for item in items(&listed) {
            self.unseen.remove(&item);
        }
        let (settings, mut instances) = std::mem::replace(&mut self.last, listed);
        if self.unseen.contains_key(&None) {
            self.last.0 = settings;
        }
        instances.retain(|instance| self.unseen.contains_key(&Some(address(instance))));
        let count = instances.len();
        self.last.1.extend(instances);
        count
    }
}

impl Refill {
    pub(super) const fn new(time: Duration, follows_outage: bool) -> Self {
        Self {
            time,
            services: BTreeMap::new(),
            returned: None,
            had_outage: follows_outage,
            lacks_history: follows_outage,
        }
    }

    /// Returns whether clients may still be reconnecting to Nacos after an outage.
    pub(super) fn awaits_clients(&self, now: Instant) -> bool {
        self.had_outage && self.returned.is_none_or(|returned| now - returned < self.time)
    }

    pub(super) fn knows(&self, service: &ServiceName) -> bool {
        self.services.contains_key(service)
    }

    /// Takes the instances that an earlier link has left on the node.
    pub(super) fn restore(&mut self, name: ServiceName, instances: Vec<Instance>) {
        let service = self.services.entry(name).or_default();
        service.last.1 = instances;
        service.lose_sight();
    }

    /// Counts the pause before a reading, so that time passes even if every other reading fails.
    pub(super) fn begin_reading(&mut self, now: Instant) {
        self.services.values_mut().for_each(|service| service.count_until(now));
    }

    /// Records that no service could be read. Nacos may come back empty.
    pub(super) fn lose_sight(&mut self, is_down: bool) {
        if is_down {
            self.returned = None;
            self.had_outage = true;
            self.services.values_mut().for_each(|service| service.unseen.clear());
        }
        self.services.values_mut().for_each(AssumedService::lose_sight);
    }

    /// Forgets the providers that have moved, so that they do not reappear when they stop.
    pub(super) fn forget(&mut self, has_moved: impl Fn(&Instance) -> bool) {
        for service in self.services.values_mut() {
            service.last.1.retain(|instance| !has_moved(instance));
        }
    }

    /// Adds the unreadable services to `listing` as they last were, and what is still unseen of the others.
    /// Returns the number of those unseen instances.
    pub(super) fn complete(
        &mut self,
        listing: &mut SourceServices,
        is_unreadable: impl Fn(&ServiceName) -> bool,
        now: Instant,
    ) -> usize {
        self.lacks_history &= now - *self.returned.get_or_insert(now) < self.time;
        for name in listing.0.keys() {
            self.services.entry(name.clone()).or_default();
        }
        let mut unseen = 0;
        self.services.retain(|name, service| {
            if is_unreadable(name) {
                service.freeze(now);
                return true;
            }
            unseen += service.take(listing.0.remove(name).unwrap_or_default(), now, self.time);
            items(&service.last).next().is_some()
        });
        listing.0 =
            self.services.iter().map(|(name, service)| (name.clone(), service.last.clone())).collect();
        unseen
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::source::Record;

    /// Ports below 10 belong to the service `web`, and the others to `db`.
    fn instance(port: u16) -> Instance {
        let name = if port < 10 { "web" } else { "db" };
        Instance {
            service: ServiceName { namespace: "public".into(), group: "G".into(), name: name.into() },
            cluster: "DEFAULT".into(),
            ip: "127.0.0.1".into(),
            port,
            weight: 1.0,
            healthy: true,
            enabled: true,
            ephemeral: true,
            metadata: [].into(),
        }
    }

    struct Link {
        refill: Refill,
        start: Instant,
        unreadable: &'static str,
    }

    impl Link {
        fn new(follows_outage: bool) -> Self {
            let refill = Refill::new(Duration::from_secs(60), follows_outage);
            Self { refill, start: Instant::now(), unreadable: "" }
        }

        fn read(&mut self, second: u64, ports: &[u16]) -> Vec<u16> {
            let now = self.start + Duration::from_secs(second);
            let mut listing = SourceServices::default();
            for &port in ports {
                listing.take(Record::Instance(instance(port)));
            }
            self.refill.begin_reading(now);
            self.refill.complete(&mut listing, |service| service.name == self.unreadable, now);
            listing.0.into_values().rev().flat_map(|(_, instances)| instances).map(|one| one.port).collect()
        }

        fn fail(&mut self, second: u64, is_down: bool) {
            self.refill.begin_reading(self.start + Duration::from_secs(second));
            self.refill.lose_sight(is_down);
        }
    }

    #[test]
    fn what_nacos_had_stays_until_it_is_seen_or_the_time_is_over() {
        let mut link = Link::new(false);
        assert_eq!(link.read(0, &[1, 2, 3, 4]), [1, 2, 3, 4]);
        assert_eq!(link.read(1, &[1, 2, 3]), [1, 2, 3]);
        link.fail(2, true);
        link.refill.forget(|instance| instance.port == 3);
        assert_eq!(link.read(600, &[]), [1, 2]);
        assert_eq!(link.read(610, &[1]), [1, 2]);
        assert_eq!(link.read(659, &[]), [2]);
        assert!(link.read(660, &[]).is_empty());
    }

    #[test]
    fn clients_are_awaited_only_after_an_outage() {
        let mut link = Link::new(false);
        let awaits_at = |link: &mut Link, second| {
            link.read(second, &[]);
            link.refill.awaits_clients(link.start + Duration::from_secs(second))
        };
        assert!(!awaits_at(&mut link, 0));
        link.fail(1, true);
        assert_eq!([600, 659, 660].map(|second| awaits_at(&mut link, second)), [true, true, false]);
        assert!(awaits_at(&mut Link::new(true), 0));
    }

    #[test]
    fn link_that_starts_during_an_outage_keeps_what_the_node_has() {
        let mut link = Link::new(true);
        link.refill.restore(instance(1).service, vec![instance(1), instance(2)]);
        assert_eq!(link.read(800, &[1]), [1, 2]);
        assert!(link.refill.lacks_history);
        assert_eq!(link.read(860, &[1]), [1]);
        assert!(!link.refill.lacks_history);
    }

    #[test]
    fn failed_reading_pauses_the_time_and_an_outage_restarts_it() {
        for (is_down, end) in [(false, 120), (true, 160)] {
            let mut link = Link::new(false);
            link.read(0, &[1, 2, 3]);
            link.fail(1, false);
            link.read(10, &[1, 2]);
            link.fail(50, is_down);
            link.read(100, &[1]);
            assert_eq!(link.read(end - 1, &[1]), [1, 2, 3]);
            assert_eq!(link.read(end, &[1]), if is_down { vec![1] } else { vec![1, 2] });
        }
    }

    #[test]
    fn unreadable_service_stops_only_its_own_time() {
        let mut link = Link::new(false);
        link.read(0, &[1, 2, 11, 12, 13]);
        link.fail(1, true);
        link.read(10, &[1, 11, 12]);
        link.unreadable = "web";
        assert_eq!(link.read(50, &[11]), [1, 2, 11, 13]);
        assert_eq!(link.read(70, &[11]), [1, 2, 11]);
        link.unreadable = "";
        link.read(500, &[1]);
        assert_eq!(link.read(519, &[1]), [1, 2]);
        assert_eq!(link.read(520, &[1]), [1]);
        link.unreadable = "web";
        link.read(1_000, &[]);
        assert_eq!(link.read(4_599, &[]), [1]);
        assert!(link.read(4_600, &[]).is_empty());
    }
}
