//! Seeds store the instances that are [copied](super) from another registry, until their
//! providers move over.
//!
//! They are [last-known instances](super::last_known) with a lifetime of their own, which every refresh
//! extends. A seed whose provider has registered here is kept but hidden, so that it does not come back when
//! the provider deregisters while the source still lists it.
//!
//! In a two-way link, providers also move to the source. A seed is then hidden only while it may be a
//! leftover, and a provider whose connection ends becomes a seed until the source has had time to list it.

use super::source::SILENT_AFTER;
use crate::cluster::message::{MAX_INSTANCES, ProviderLocation, SeedPage, SeedRecord, SeededRecords};
use crate::hash::HashSet;
use crate::ids::ServiceKey;
use crate::instance::Instance;
use crate::time::Millis;
use arcstr::ArcStr;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

/// Maximum estimated size of all seeds.
const MAX_BYTES: usize = 256 << 20;
/// Estimated size of a seed or a service, without its text.
const ENTRY_BYTES: usize = 256;
/// If the source still lists a provider this long after it was last registered here, it has moved back.
const MOVED_FOR: Millis = Millis::from_secs(300);
/// The time for which a running Nacos shows a provider as healthy after it has left: the heartbeat timeout of
/// 15 s, the check interval of 5 s, and a margin.
const LEFTOVER_FOR: Millis = Millis::from_secs(25);
/// A value that changed this shortly before its provider left the source is taken for a part of its shutdown.
/// Source: the default grace period of a Kubernetes pod.
const SHUTDOWN_WINDOW: Millis = Millis::from_secs(30);
/// The same for a provider that stayed away until its seed expired.
/// That one has surely restarted, perhaps after draining itself for long.
const RESTART_WINDOW: Millis = Millis::from_secs(300);

/// Expiry times of seeds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SeedLifetime {
    /// After the last refresh.
    pub ttl: Millis,
    /// After a refresh that omits them. A provider leaves the source before it registers here.
    pub grace: Millis,
    /// Whether providers also move to the source.
    #[serde(default)]
    pub two_way: bool,
}

/// The context of a refresh.
pub(in crate::naming) struct Listing<'a> {
    pub source: Option<ArcStr>,
    pub lifetime: SeedLifetime,
    /// The addresses that are registered here.
    pub registered: HashSet<(&'a str, u16)>,
    /// The omission of a seed that was last listed before this time means nothing yet.
    pub refilling_since: Option<Millis>,
}

/// The seeds of a service after a refresh.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Seeded {
    /// Seeds that are listed.
    pub listed: usize,
    /// Seeds that are hidden because their providers have registered here.
    pub moved: usize,
    /// Whether the refresh added, changed or omitted a listed instance.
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
pub(in crate::naming) struct Seed {
    pub instance: Arc<Instance>,
    /// The name that the link gave its source.
    pub source: Option<ArcStr>,
    /// When the source last listed it.
    pub listed_at: Millis,
    /// Whether that is known to be [`SILENT_AFTER`] ago.
    is_stale: bool,
    pub expires: Millis,
    pub location: ProviderLocation,
    /// When it last became [`ProviderLocation::Moved`] or, in a one-way link, was last known to
    /// be registered here.
    moved: Millis,
    /// Since when the source no longer lists it.
    pub omitted: Option<Millis>,
    /// [`RESTART_WINDOW`] after the source last changed its weight or flag.
    /// The change itself may precede this node's clock.
    recent_until: Option<Millis>,
}

impl Seed {
    fn new(instance: Arc<Instance>, expires: Millis, location: ProviderLocation, now: Millis) -> Self {
        Self {
            instance,
            source: None,
            listed_at: now,
            is_stale: false,
            expires,
            location,
            moved: now,
            omitted: None,
            recent_until: None,
        }
    }

    /// Returns whether its provider was registered with the source, and only there, when that
    /// was last listed.
    pub(in crate::naming) fn is_at_source(&self) -> bool {
        self.location == ProviderLocation::Remote && self.omitted.is_none()
    }

    /// Returns whether its provider is at the source, which keeps listing it.
    fn is_current(&self) -> bool {
        self.is_at_source() && !self.is_stale
    }

    /// Returns when it expires, or stops being current.
    fn next_change(&self) -> Millis {
        if self.is_current() { self.expires.min(self.listed_at + SILENT_AFTER) } else { self.expires }
    }

    const fn is_listed(&self) -> bool {
        !matches!(self.location, ProviderLocation::Moved | ProviderLocation::Expired)
    }

    /// Returns `recent_until` for the case that the source now lists `instance`.
    fn recent_until_for(&self, instance: &Instance, now: Millis) -> Option<Millis> {
        let is_same = (self.instance.enabled, self.instance.weight) == (instance.enabled, instance.weight);
        if is_same { self.recent_until } else { Some(now + RESTART_WINDOW) }
    }

    /// Returns the seed for another member's record.
    /// One that a refresh has already brought only gains the last change.
    fn restored(known: Option<Self>, record: SeedRecord, now: Millis) -> Self {
        let SeedRecord { instance, remaining, location, is_omitted, recent_for, source, age } = record;
        let omitted = is_omitted.then(|| known.as_ref().and_then(|known| known.omitted).unwrap_or(now));
        let recent_until = recent_for.map(|time| omitted.unwrap_or(now) + time);
        let sent = Self {
            omitted,
            recent_until,
            source,
            listed_at: now - age,
            ..Self::new(instance, now + remaining, location, now)
        };
        let Some(known) = known else { return sent };
        Self { recent_until: known.recent_until.max(sent.recent_until_for(&known.instance, now)), ..known }
    }

    /// Returns the seed for an instance that the source lists.
    fn refreshed(
        known: Option<&Self>,
        instance: Instance,
        is_registered: bool,
        lifetime: SeedLifetime,
        now: Millis,
    ) -> Self {
        let moved = known.filter(|known| known.location == ProviderLocation::Moved);
        let leftover = moved.filter(|known| {
            if lifetime.two_way {
                known.omitted.is_none() && now.since(known.moved) < LEFTOVER_FOR
            } else {
                !is_registered && now.since(known.moved) < MOVED_FOR
            }
        });
        let location = match (is_registered, lifetime.two_way) {
            _ if leftover.is_some() => ProviderLocation::Moved,
            (true, true) => ProviderLocation::Shared,
            (true, false) => ProviderLocation::Moved,
            (false, _) => ProviderLocation::Remote,
        };
        let recent_until = known.and_then(|known| known.recent_until_for(&instance, now));
        // An unchanged instance keeps its allocation, which the published list shares.
        let known = known.map(|known| &known.instance).filter(|known| ***known == instance);
        let instance = known.cloned().unwrap_or_else(|| Arc::new(instance));
        let moved = leftover.map_or(now, |known| known.moved);
        Self { recent_until, ..Self::new(instance, now + lifetime.ttl, location, moved) }
    }
}

/// IP address, port and service cluster.
pub(in crate::naming) type OwnedInstanceKey = (ArcStr, u16, ArcStr);

pub(in crate::naming) fn instance_key(instance: &Instance) -> OwnedInstanceKey {
    (instance.ip.clone(), instance.port, instance.cluster.clone())
}

type SeedMap = BTreeMap<OwnedInstanceKey, Seed>;

/// A two-way link that covers a service.
#[derive(Clone, Copy, Debug)]
struct Link {
    expires: Millis,
    grace: Millis,
}

#[derive(Debug)]
pub(in crate::naming) struct SeededService {
    seeds: SeedMap,
    link: Option<Link>,
    listed: usize,
    bytes: usize,
    next_expiry: Millis,
}

/// The seeds of all services.
#[derive(Debug, Default)]
pub(in crate::naming) struct Seeds {
    services: BTreeMap<ServiceKey, SeededService>,
    expiries: BTreeSet<(Millis, ServiceKey)>,
    bytes: usize,
}

fn listed(seeds: &SeedMap) -> impl Iterator<Item = &Seed> {
    seeds.values().filter(|seed| seed.is_listed())
}

fn seed_size(Seed { instance, .. }: &Seed) -> usize {
    let metadata: usize = instance.metadata.iter().map(|(key, value)| key.len() + value.len() + 8).sum();
    let id = instance.id.as_ref().map_or(0, |id| id.len());
    ENTRY_BYTES + instance.ip.len() + instance.cluster.len() + id + metadata
}

fn size(service: &ServiceKey, seeds: &SeedMap) -> usize {
    let name = service.namespace().len() + service.as_grouped().len();
    ENTRY_BYTES + name + seeds.values().map(seed_size).sum::<usize>()
}

impl Seeds {
    pub(in crate::naming) fn count(&self) -> usize {
        self.services.values().map(|service| service.listed).sum()
    }

    /// Returns whether `service` has a listed seed.
    pub(in crate::naming) fn contains_service(&self, service: &ServiceKey) -> bool {
        self.services.get(service).is_some_and(|service| service.listed > 0)
    }

    /// Returns whether a seed is listed for `instance`.
    pub(in crate::naming) fn lists(&self, service: &ServiceKey, instance: &Instance) -> bool {
        let seed = self.services.get(service).and_then(|all| all.seeds.get(&instance_key(instance)));
        seed.is_some_and(Seed::is_listed)
    }

    pub(in crate::naming) fn listed(&self, service: &ServiceKey) -> impl Iterator<Item = &Seed> {
        self.services.get(service).into_iter().flat_map(|service| listed(&service.seeds))
    }

    pub(in crate::naming) fn instances(&self, service: &ServiceKey) -> impl Iterator<Item = &Arc<Instance>> {
        self.listed(service).map(|seed| &seed.instance)
    }

    /// Returns the copied instances that have no remaining time.
    pub(in crate::naming) fn current(&self, service: &ServiceKey) -> impl Iterator<Item = &Arc<Instance>> {
        self.listed(service).filter(|seed| seed.is_current()).map(|seed| &seed.instance)
    }

    /// Returns the other listed instances.
    pub(in crate::naming) fn expiring(&self, service: &ServiceKey) -> impl Iterator<Item = &Arc<Instance>> {
        self.listed(service).filter(|seed| !seed.is_current()).map(|seed| &seed.instance)
    }

    /// Returns the instances whose providers may be on their way to the source.
    pub(in crate::naming) fn departed(&self, service: &ServiceKey) -> impl Iterator<Item = &Arc<Instance>> {
        self.listed(service)
            .filter(|seed| seed.location == ProviderLocation::Departed)
            .map(|seed| &seed.instance)
    }

    /// Returns what the source has for `registered`, if its provider comes from there and did
    /// not drain itself.
    pub(in crate::naming) fn predecessor(
        &self,
        service: &ServiceKey,
        registered: &Instance,
    ) -> Option<&Instance> {
        let seed = self.services.get(service)?.seeds.get(&instance_key(registered))?;
        let window = match seed.location {
            ProviderLocation::Remote => SHUTDOWN_WINDOW,
            ProviderLocation::Expired => RESTART_WINDOW,
            ProviderLocation::Moved | ProviderLocation::Shared | ProviderLocation::Departed => return None,
        };
        let has_drained_itself = seed
            .omitted
            .zip(seed.recent_until)
            .is_some_and(|(left, until)| left + (RESTART_WINDOW - window) < until);
        (!has_drained_itself).then_some(&seed.instance)
    }

    pub(in crate::naming) fn next_expiry(&self) -> Option<Millis> {
        self.expiries.first().map(|(at, _)| *at)
    }

    /// Makes `instances` the source's list of `service`.
    pub(in crate::naming) fn refresh(
        &mut self,
        now: Millis,
        service: &ServiceKey,
        instances: Vec<Instance>,
        Listing { source, lifetime, registered, refilling_since }: Listing<'_>,
    ) -> Result<Seeded, SeedError> {
        let previous = self.services.get(service);
        let mut seeds = previous.map(|previous| previous.seeds.clone()).unwrap_or_default();
        for seed in seeds.values_mut().filter(|seed| seed.location != ProviderLocation::Expired) {
            if seed.is_at_source() && refilling_since.is_some_and(|since| seed.listed_at < since) {
                continue;
            }
            seed.expires = seed.expires.min(now + lifetime.grace);
            seed.omitted.get_or_insert(now);
            if seed.location == ProviderLocation::Shared {
                seed.location = ProviderLocation::Moved;
                seed.moved = now;
            }
        }
        for instance in instances {
            let key = instance_key(&instance);
            let instance = Instance { ephemeral: true, ..instance };
            let is_registered = registered.contains(&(instance.ip.as_str(), instance.port));
            let known = previous.and_then(|previous| previous.seeds.get(&key));
            let seed = Seed::refreshed(known, instance, is_registered, lifetime, now);
            seeds.insert(key, Seed { source: source.clone(), ..seed });
        }
        if self.bytes - previous.map_or(0, |previous| previous.bytes) + size(service, &seeds) > MAX_BYTES {
            return Err(SeedError::Full);
        }
        let moved = seeds.values().filter(|seed| seed.location == ProviderLocation::Moved).count();
        let shown = |seed: &Seed| (seed.instance.clone(), seed.location, seed.is_current());
        let changed = !listed(&seeds).map(shown).eq(self.listed(service).map(shown));
        let seeded = Seeded { listed: listed(&seeds).count(), moved, changed };
        self.remove(service);
        let link = lifetime.two_way.then_some(Link { expires: now + lifetime.ttl, grace: lifetime.grace });
        self.insert(service, seeds, link);
        Ok(seeded)
    }

    /// Hides the seeds at `ip:port`, and returns those that were listed. A shared seed stays.
    pub(in crate::naming) fn mark_moved(
        &mut self,
        now: Millis,
        service: &ServiceKey,
        ip: &str,
        port: u16,
    ) -> Vec<Arc<Instance>> {
        let Some(service) = self.services.get_mut(service) else { return Vec::new() };
        let from: OwnedInstanceKey = (ip.into(), port, ArcStr::new());
        let at_address = service.seeds.range_mut(from..).take_while(|(key, _)| key.0 == ip && key.1 == port);
        let mut hidden = Vec::new();
        for (_, seed) in at_address {
            match seed.location {
                ProviderLocation::Remote | ProviderLocation::Departed => {
                    seed.location = ProviderLocation::Moved;
                    seed.moved = now;
                    hidden.push(seed.instance.clone());
                }
                ProviderLocation::Expired => (seed.location, seed.moved) = (ProviderLocation::Moved, now),
                ProviderLocation::Moved if service.link.is_none() => seed.moved = now,
                ProviderLocation::Moved | ProviderLocation::Shared => {}
            }
        }
        service.listed -= hidden.len();
        hidden
    }

    /// Returns whether a two-way link covers `service`.
    pub(in crate::naming) fn is_linked(&self, service: &ServiceKey) -> bool {
        self.services.get(service).is_some_and(|service| service.link.is_some())
    }

    /// Keeps an instance of a linked service listed for the grace period, after its connection has ended.
    pub(in crate::naming) fn mark_departed(
        &mut self,
        now: Millis,
        key: &ServiceKey,
        instance: Arc<Instance>,
    ) {
        let Some(service) = self.services.get_mut(key) else { return };
        let Some(link) = service.link else { return };
        let id = instance_key(&instance);
        let expires = now + link.grace;
        let seed =
            Seed { omitted: Some(now), ..Seed::new(instance, expires, ProviderLocation::Departed, now) };
        let hidden = service.seeds.get(&id);
        let added = seed_size(&seed);
        if hidden.is_some_and(Seed::is_listed) || self.bytes + added > MAX_BYTES {
            return;
        }
        let removed = service.seeds.insert(id, seed).as_ref().map_or(0, seed_size);
        service.listed += 1;
        service.bytes = service.bytes + added - removed;
        self.bytes = self.bytes + added - removed;
        self.expiries.remove(&(service.next_expiry, key.clone()));
        service.next_expiry = service.next_expiry.min(expires);
        self.expiries.insert((service.next_expiry, key.clone()));
    }

    /// Returns the seeds of the services that follow `after`, for a member that starts.
    pub(in crate::naming) fn page(&self, now: Millis, after: Option<&ServiceKey>) -> Option<SeedPage> {
        let start = after.map_or(Bound::Unbounded, Bound::Excluded);
        let mut rest = self.services.range::<ServiceKey, _>((start, Bound::Unbounded)).peekable();
        let mut services = Vec::new();
        let mut weight = 0;
        while let Some((key, SeededService { seeds, link, .. })) = rest.next_if(|_| weight < MAX_INSTANCES) {
            weight += 1 + seeds.len();
            let record = |seed: &Seed| SeedRecord {
                instance: seed.instance.clone(),
                remaining: seed.expires.since(now),
                location: seed.location,
                is_omitted: seed.omitted.is_some(),
                source: seed.source.clone(),
                age: now.since(seed.listed_at),
                recent_for: seed.recent_until.map(|until| until.since(seed.omitted.unwrap_or(now))),
            };
            let link = link.map(|link| (link.expires.since(now), link.grace));
            services.push(SeededRecords {
                service: key.clone(),
                seeds: seeds.values().map(record).collect(),
                link,
            });
        }
        (!services.is_empty()).then(|| SeedPage { services, has_more: rest.peek().is_some() })
    }

    /// Takes another member's seeds of a service.
    pub(in crate::naming) fn restore(&mut self, now: Millis, records: SeededRecords) {
        let SeededRecords { service, seeds: records, link } = records;
        let known = self.services.get(&service);
        let mut seeds = known.map(|known| known.seeds.clone()).unwrap_or_default();
        for record in records {
            let key = instance_key(&record.instance);
            let seed = Seed::restored(seeds.remove(&key), record, now);
            seeds.insert(key, seed);
        }
        if self.bytes - known.map_or(0, |known| known.bytes) + size(&service, &seeds) <= MAX_BYTES {
            self.remove(&service);
            self.insert(
                &service,
                seeds,
                link.map(|(remaining, grace)| Link { expires: now + remaining, grace }),
            );
        }
    }

    /// Removes the expired seeds, and returns the services whose lists changed. Those of the source's
    /// providers are kept hidden for `retention`, as operators' values outlast a restart in either registry.
    /// What a two-way link has not omitted lasts at least until `renewed_until`.
    pub(in crate::naming) fn expire(
        &mut self,
        now: Millis,
        renewed_until: Millis,
        retention: Millis,
    ) -> Vec<ServiceKey> {
        let mut changed = Vec::new();
        while let Some((_, key)) = self.expiries.first().filter(|(at, _)| *at <= now).cloned() {
            let Some(mut service) = self.remove(&key) else { break };
            let mut has_gone_stale = false;
            service.seeds.retain(|_, seed| {
                if seed.is_current() && now.since(seed.listed_at) >= SILENT_AFTER {
                    seed.is_stale = true;
                    has_gone_stale = true;
                }
                if let Some(link) = service.link.as_mut().filter(|_| seed.is_at_source()) {
                    seed.expires = seed.expires.max(renewed_until);
                    link.expires = link.expires.max(renewed_until);
                }
                if seed.expires <= now && seed.location == ProviderLocation::Remote {
                    seed.location = ProviderLocation::Expired;
                    seed.expires = seed.expires + retention;
                }
                seed.expires > now
            });
            let has_changed = has_gone_stale || listed(&service.seeds).count() != service.listed;
            self.insert(&key, service.seeds, service.link.filter(|link| link.expires > now));
            changed.extend(has_changed.then_some(key));
        }
        changed
    }

    pub(in crate::naming) fn remove(&mut self, key: &ServiceKey) -> Option<SeededService> {
        let service = self.services.remove(key)?;
        self.expiries.remove(&(service.next_expiry, key.clone()));
        self.bytes -= service.bytes;
        Some(service)
    }

    fn insert(&mut self, key: &ServiceKey, seeds: SeedMap, link: Option<Link>) {
        let expiries = seeds.values().map(Seed::next_change).chain(link.map(|link| link.expires));
        let Some(next_expiry) = expiries.min() else { return };
        let listed = listed(&seeds).count();
        let bytes = size(key, &seeds);
        self.bytes += bytes;
        self.expiries.insert((next_expiry, key.clone()));
        self.services.insert(key.clone(), SeededService { seeds, link, listed, bytes, next_expiry });
    }
}
