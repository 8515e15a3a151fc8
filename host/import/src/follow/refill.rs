//! Keeps what Nacos had before an outage, until its providers have had time to register again. No I/O.

use crate::services::SourceServices;
use crate::source::{Instance, ServiceName};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::Instant;

/// The contents of Nacos, as a link assumes them.
#[derive(Default)]
pub(super) struct Refill {
    /// The last listing, with what is unseen.
    last: SourceServices,
    /// The items that Nacos had before its last outage, and has not listed since.
    unseen: SourceServices,
    /// When that counts as gone. `None` during the outage.
    until: Option<Instant>,
    /// Whether the link has started during the outage, so that only the node knows what Nacos had.
    pub lacks_history: bool,
}

impl Refill {
    pub(super) fn new(follows_outage: bool) -> Self {
        Self { lacks_history: follows_outage, ..Self::default() }
    }

    /// Returns whether the node must be asked what Nacos had of `service`.
    pub(super) fn lacks(&self, service: &ServiceName) -> bool {
        self.lacks_history && !self.unseen.0.contains_key(service)
    }

    /// Takes the node's answer.
    pub(super) fn restore(&mut self, service: ServiceName, instances: Vec<Instance>) {
        self.unseen.0.insert(service, (None, instances));
    }

    /// Records that Nacos cannot be read. It may come back empty.
    pub(super) fn lose_sight(&mut self) {
        self.unseen = self.last.clone();
        self.until = None;
    }

    /// Forgets the providers that have moved, so that they do not reappear when they stop.
    pub(super) fn forget(&mut self, has_moved: impl Fn(&Instance) -> bool) {
        for (_, instances) in self.last.0.values_mut().chain(self.unseen.0.values_mut()) {
            instances.retain(|instance| !has_moved(instance));
        }
    }

    /// Adds what is still unseen to `listing`, unless the outage ended `time` ago.
    /// Returns the number of those instances.
    pub(super) fn complete(&mut self, listing: &mut SourceServices, now: Instant, time: Duration) -> usize {
        if now >= *self.until.get_or_insert(now + time) {
            self.unseen.0.clear();
            self.lacks_history = false;
        }
        for (name, (service, instances)) in &mut self.unseen.0 {
            let (listed_service, listed) = listing.0.entry(name.clone()).or_default();
            let seen: BTreeSet<_> = listed.iter().map(|one| (&one.ip, one.port)).collect();
            instances.retain(|one| !seen.contains(&(&one.ip, one.port)));
            listed.extend(instances.iter().cloned());
            if listed_service.is_none() {
                listed_service.clone_from(service);
            }
        }
        self.last = listing.clone();
        self.unseen.0.values().map(|(_, instances)| instances.len()).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::source::Record;

    #[test]
    fn what_nacos_had_stays_until_it_is_seen_or_the_time_is_over() {
        let (mut refill, start) = (Refill::default(), Instant::now());
        let read = |refill: &mut Refill, second, ports: &[u16]| {
            let mut listing = SourceServices::default();
            for &port in ports {
                listing.take(Record::Instance(Instance {
                    service: ServiceName {
                        namespace: "public".into(),
                        group: "G".into(),
                        name: "web".into(),
                    },
                    cluster: "DEFAULT".into(),
                    ip: "127.0.0.1".into(),
                    port,
                    weight: 1.0,
                    healthy: true,
                    enabled: true,
                    ephemeral: true,
                    metadata: [].into(),
                }));
            }
            refill.complete(&mut listing, start + Duration::from_secs(second), Duration::from_secs(60));
            Vec::from_iter(listing.0.into_values().flat_map(|(_, instances)| instances).map(|one| one.port))
        };
        assert_eq!(read(&mut refill, 0, &[1, 2, 3, 4]), [1, 2, 3, 4]);
        assert_eq!(read(&mut refill, 1, &[1, 2, 3]), [1, 2, 3]);
        refill.lose_sight();
        refill.forget(|instance| instance.port == 3);
        assert_eq!(read(&mut refill, 600, &[]), [1, 2]);
        assert_eq!(read(&mut refill, 610, &[1]), [1, 2]);
        assert_eq!(read(&mut refill, 659, &[]), [2]);
        assert!(read(&mut refill, 660, &[]).is_empty());

        read(&mut refill, 700, &[1, 2]);
        let (service, (_, on_node)) = refill.last.0.pop_first().unwrap();
        let mut restarted = Refill::new(true);
        assert!(restarted.lacks(&service) && !refill.lacks(&service));
        restarted.restore(service.clone(), on_node);
        assert_eq!(read(&mut restarted, 800, &[1]), [1, 2]);
        assert_eq!(read(&mut restarted, 860, &[1]), [1]);
        assert!(!restarted.lacks(&service));
    }
}
