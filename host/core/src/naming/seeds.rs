//! Seeds: the ephemeral instances of another registry, listed here until their providers move over.
//!
//! They are [last-known instances](super::last_known) with a lifetime of their own, which every refresh
//! extends. A seed whose provider has registered here is kept but hidden, so that it does not come back when
//! the provider deregisters while the source still lists it.

use crate::ids::ServiceKey;
use crate::instance::Instance;
use crate::time::Millis;
use arcstr::ArcStr;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;

/// Maximum estimated size of all seeds.
const MAX_BYTES: usize = 256 << 20;
/// Estimated size of a seed or a service, without its text.
const ENTRY_BYTES: usize = 256;
/// If the source still lists a provider this long after it was last registered here, it has moved back.
const MOVED_FOR: Millis = Millis::from_secs(300);

/// Expiry times of seeds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SeedLifetime {
    /// After the last refresh.
    pub ttl: Millis,
    /// After a refresh that omits them. A provider leaves the source before it registers here.
    pub grace: Millis,
}

/// The seeds of a service after a refresh.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Seeded {
    /// Seeds that are listed.
    pub listed: usize,
    /// Seeds that are hidden because their providers have registered here.
    pub moved: usize,
    /// Whether the refresh added or changed a listed instance.
    pub changed: bool,
}

/// Why a service was not seeded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "lowercase")]
pub enum SeedError {
    /// The service holds persistent instances.
    #[error("the service is persistent here")]
    Persistent,
    /// The seeds would take too much memory.
    #[error("the seeds would exceed {} MiB", MAX_BYTES >> 20)]
    Full,
}

#[derive(Clone, Debug)]
struct Seed {
    instance: Arc<Instance>,
    expires: Millis,
    /// When its provider was last known to be registered here.
    moved: Option<Millis>,
}

/// Seeds by IP address, port and service cluster.
type SeedMap = BTreeMap<(ArcStr, u16, ArcStr), Seed>;

#[derive(Debug)]
struct SeededService {
    seeds: SeedMap,
    listed: usize,
    bytes: usize,
    next_expiry: Millis,
}

/// The seeds of all services.
#[derive(Debug, Default)]
pub(super) struct Seeds {
    services: HashMap<ServiceKey, SeededService>,
    expiries: BTreeSet<(Millis, ServiceKey)>,
    bytes: usize,
}

fn listed(seeds: &SeedMap) -> impl Iterator<Item = &Arc<Instance>> {
    seeds.values().filter(|seed| seed.moved.is_none()).map(|seed| &seed.instance)
}

fn size(service: &ServiceKey, seeds: &SeedMap) -> usize {
    let of = |Seed { instance, .. }: &Seed| {
        let metadata: usize = instance.metadata.iter().map(|(key, value)| key.len() + value.len() + 8).sum();
        let id = instance.id.as_ref().map_or(0, |id| id.len());
        ENTRY_BYTES + instance.ip.len() + instance.cluster.len() + id + metadata
    };
    let name = service.namespace().len() + service.as_grouped().len();
    ENTRY_BYTES + name + seeds.values().map(of).sum::<usize>()
}

impl Seeds {
    pub(super) fn count(&self) -> usize {
        self.services.values().map(|service| service.listed).sum()
    }

    /// Returns whether `service` has a listed seed.
    pub(super) fn contains_service(&self, service: &ServiceKey) -> bool {
        self.services.get(service).is_some_and(|service| service.listed > 0)
    }

    pub(super) fn instances(&self, service: &ServiceKey) -> impl Iterator<Item = &Arc<Instance>> {
        self.services.get(service).into_iter().flat_map(|service| listed(&service.seeds))
    }

    pub(super) fn next_expiry(&self) -> Option<Millis> {
        self.expiries.first().map(|(at, _)| *at)
    }

    /// Makes `instances` the source's list of `service`. `registered` has the addresses that are registered here.
    pub(super) fn refresh(
        &mut self,
        now: Millis,
        service: &ServiceKey,
        instances: Vec<Instance>,
        lifetime: SeedLifetime,
        registered: &HashSet<(&str, u16)>,
    ) -> Result<Seeded, SeedError> {
        let previous = self.services.get(service);
        let mut seeds = previous.map(|previous| previous.seeds.clone()).unwrap_or_default();
        for seed in seeds.values_mut() {
            seed.expires = seed.expires.min(now + lifetime.grace);
        }
        for instance in instances {
            let key = (instance.ip.clone(), instance.port, instance.cluster.clone());
            let moved = if registered.contains(&(instance.ip.as_str(), instance.port)) {
                Some(now)
            } else {
                seeds.get(&key).and_then(|known| known.moved).filter(|at| now.since(*at) < MOVED_FOR)
            };
            let instance = Instance { ephemeral: true, ..instance };
            // An unchanged instance keeps its allocation, which the published list shares.
            let known = seeds.get(&key).map(|known| &known.instance).filter(|known| ***known == instance);
            let instance = known.cloned().unwrap_or_else(|| Arc::new(instance));
            seeds.insert(key, Seed { instance, expires: now + lifetime.ttl, moved });
        }
        if self.bytes - previous.map_or(0, |previous| previous.bytes) + size(service, &seeds) > MAX_BYTES {
            return Err(SeedError::Full);
        }
        let count = listed(&seeds).count();
        let changed = !listed(&seeds).eq(self.instances(service));
        let seeded = Seeded { listed: count, moved: seeds.len() - count, changed };
        self.remove(service);
        self.insert(service, seeds);
        Ok(seeded)
    }

    /// Hides the seeds at `ip:port`, and returns those that were listed.
    pub(super) fn mark_moved(
        &mut self,
        now: Millis,
        service: &ServiceKey,
        ip: &str,
        port: u16,
    ) -> Vec<Arc<Instance>> {
        let Some(service) = self.services.get_mut(service) else { return Vec::new() };
        let from: (ArcStr, u16, ArcStr) = (ip.into(), port, ArcStr::new());
        let at_address = service.seeds.range_mut(from..).take_while(|(key, _)| key.0 == ip && key.1 == port);
        let hidden: Vec<_> = at_address
            .filter_map(|(_, seed)| seed.moved.replace(now).is_none().then(|| seed.instance.clone()))
            .collect();
        service.listed -= hidden.len();
        hidden
    }

    /// Removes the expired seeds, and returns the services whose lists changed.
    pub(super) fn expire(&mut self, now: Millis) -> Vec<ServiceKey> {
        let mut changed = Vec::new();
        while let Some((_, key)) = self.expiries.first().filter(|(at, _)| *at <= now).cloned() {
            let Some(mut service) = self.remove(&key) else { break };
            service.seeds.retain(|_, seed| seed.expires > now);
            let has_changed = listed(&service.seeds).count() != service.listed;
            self.insert(&key, service.seeds);
            changed.extend(has_changed.then_some(key));
        }
        changed
    }

    pub(super) fn drop_service(&mut self, service: &ServiceKey) {
        self.remove(service);
    }

    fn remove(&mut self, key: &ServiceKey) -> Option<SeededService> {
        let service = self.services.remove(key)?;
        self.expiries.remove(&(service.next_expiry, key.clone()));
        self.bytes -= service.bytes;
        Some(service)
    }

    fn insert(&mut self, key: &ServiceKey, seeds: SeedMap) {
        let Some(next_expiry) = seeds.values().map(|seed| seed.expires).min() else { return };
        let (listed, bytes) = (listed(&seeds).count(), size(key, &seeds));
        self.bytes += bytes;
        self.expiries.insert((next_expiry, key.clone()));
        self.services.insert(key.clone(), SeededService { seeds, listed, bytes, next_expiry });
    }
}
