//! Stores the instances that are imported from another registry, and decides when each is listed, hidden or
//! dropped.
//!
//! During a migration, a *link* reads the *source*, usually a Nacos, and sends each service's instances here
//! again and again. Each such *refresh* extends their lifetime. So callers here reach the providers that have
//! yet to move.
//!
//! The [`ProviderLocation`] of an imported instance says where its provider is registered:
//!
//! - `Remote`: in the source. The instance is listed.
//! - `Moved`: here. The instance is kept, but hidden. For example, 10.0.0.2:8080 registers here at 10:00:00
//!   and deregisters at 10:00:10, while Nacos still lists its old registration. That *leftover* must not
//!   bring the address back.
//! - `Expired`: nowhere, since it has left the source. The instance is hidden, and kept for a while so that a
//!   restarted provider can inherit its operators' values; see `inheritance.rs`.
//!
//! In a *two-way* link, providers also move to the source. An instance is then hidden only while it may be a
//! leftover, and there are two more locations:
//!
//! - `Shared`: in both registries. The imported instance shows when the registration here ends.
//! - `Departed`: nowhere, since its connection here has ended. The instance stays listed until the source has
//!   had time to list it.
//!
//! The methods of `Naming` that call this file are in [`last_known`](super::last_known). `source.rs` extends
//! lifetimes while no refresh arrives. The link itself is in the crate `import`.

use super::source::SILENT_AFTER;
use crate::base::hash::HashSet;
use crate::base::ids::ServiceKey;
use crate::base::time::Millis;
use crate::cluster::message::{
    ImportedPage, ImportedRecord, ImportedService, MAX_INSTANCES, ProviderLocation,
};
use crate::model::instance::Instance;
use arcstr::ArcStr;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

/// Maximum estimated size of all imported instances.
const MAX_BYTES: usize = 256 << 20;
/// Estimated size of an imported instance or a service, without its text.
const ENTRY_BYTES: usize = 256;
/// In a one-way link, the time for which a provider's imported instance stays hidden after the provider was
/// last registered here.
///
/// If the source still lists the provider then, the provider has moved back.
const MOVED_FOR: Millis = Millis::from_secs(300);
/// In a two-way link, the time for which a provider's imported instance stays hidden after the provider has
/// moved here.
///
/// A running Nacos shows a provider as healthy for this long after it has left: the heartbeat timeout of
/// 15 s, the check interval of 5 s, and a margin.
const LEFTOVER_FOR: Millis = Millis::from_secs(25);
/// If an instance's weight or flag changed within this time before its provider left the source, the change
/// is taken for a part of the provider's shutdown, and is not inherited.
///
/// Source: the default grace period of a Kubernetes pod.
const SHUTDOWN_WINDOW: Millis = Millis::from_secs(30);
/// Replaces [`SHUTDOWN_WINDOW`] for a provider that stayed away until its imported instance expired. Such a
/// provider has surely restarted, perhaps after draining itself for a long time.
const RESTART_WINDOW: Millis = Millis::from_secs(300);

/// How long imported instances last. The link sends these values with each refresh.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImportLifetime {
    /// The lifetime of an instance after the latest refresh that lists it.
    pub ttl: Millis,
    /// The remaining lifetime of an instance once a refresh omits it. A moving provider leaves the source
    /// before it registers here, and must stay listed in between.
    pub grace: Millis,
    /// Whether providers also move to the source.
    #[serde(default)]
    pub two_way: bool,
}

/// The inputs of a refresh, apart from the instances.
pub(in crate::naming) struct Listing<'a> {
    /// The name that the link gives its source.
    pub source: Option<ArcStr>,
    pub lifetime: ImportLifetime,
    /// The addresses that clients have registered here in this service.
    pub registered: HashSet<(&'a str, u16)>,
    /// When the source returned from a silence, if providers may still have to register there again. A
    /// refresh that lacks an instance from before this time does not count as omitting it.
    pub refilling_since: Option<Millis>,
}

/// The state of a service's imported instances after a refresh.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ImportSummary {
    /// Number of imported instances that are listed.
    pub listed: usize,
    /// Number of imported instances that are hidden because their providers have registered here.
    pub moved: usize,
    /// Whether the refresh added, changed or omitted a listed instance, so that the service needs a new
    /// snapshot.
    pub changed: bool,
}

/// Why a service was not imported.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "lowercase")]
pub enum InstanceImportError {
    /// The service holds persistent instances.
    #[error("the service is persistent here")]
    Persistent,
    /// The imported instances would take too much memory.
    #[error("the seeds would exceed {} MiB", MAX_BYTES >> 20)]
    Full,
}

/// One instance of the source, with the times that decide whether it is listed.
#[derive(Clone, Debug)]
pub(in crate::naming) struct ImportedInstance {
    pub instance: Arc<Instance>,
    /// The name that the link gave its source.
    pub source: Option<ArcStr>,
    /// When a refresh last listed the instance.
    pub listed_at: Millis,
    /// Whether [`ImportedInstances::expire`] has found that `listed_at` is at least [`SILENT_AFTER`] ago.
    is_stale: bool,
    pub expires: Millis,
    pub location: ProviderLocation,
    /// When `location` last became [`ProviderLocation::Moved`]. In a one-way link, it is renewed whenever the
    /// provider is seen to be registered here.
    moved: Millis,
    /// When a refresh first omitted the instance. `None` while the source lists it.
    pub omitted: Option<Millis>,
    /// [`RESTART_WINDOW`] after the source last changed the instance's weight or flag `enabled`.
    ///
    /// The time of the change itself is not stored, because another member may report a change from before
    /// the start of this node's clock.
    recent_until: Option<Millis>,
}

impl ImportedInstance {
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

    /// Returns whether the provider was registered in the source, and only there, as of the latest refresh.
    pub(in crate::naming) fn is_at_source(&self) -> bool {
        self.location == ProviderLocation::Remote && self.omitted.is_none()
    }

    /// Returns whether the provider is at the source, and refreshes keep arriving. Such an instance has no
    /// remaining time.
    fn is_current(&self) -> bool {
        self.is_at_source() && !self.is_stale
    }

    /// Returns when the instance next needs a timer: when it expires, or stops being current.
    fn next_change(&self) -> Millis {
        if self.is_current() { self.expires.min(self.listed_at + SILENT_AFTER) } else { self.expires }
    }

    const fn is_listed(&self) -> bool {
        !matches!(self.location, ProviderLocation::Moved | ProviderLocation::Expired)
    }

    /// Returns the value of `recent_until` after a refresh that lists this address as `instance`.
    fn recent_until_for(&self, instance: &Instance, now: Millis) -> Option<Millis> {
        let is_same = (self.instance.enabled, self.instance.weight) == (instance.enabled, instance.weight);
        if is_same { self.recent_until } else { Some(now + RESTART_WINDOW) }
    }

    /// Returns the imported instance for a `record` that another member has sent to this starting member.
    ///
    /// If a refresh has already brought the instance, that `known` instance stays. It gains only the time of
    /// the last change of its weight or flag, which this member has not seen.
    fn restored(known: Option<Self>, record: ImportedRecord, now: Millis) -> Self {
        let ImportedRecord { instance, remaining, location, is_omitted, recent_for, source, age } = record;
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

    /// Returns the imported instance after a refresh that lists `instance`.
    ///
    /// `known` is the imported instance before the refresh, and `is_registered` says whether a client has
    /// registered the address here.
    fn refreshed(
        known: Option<&Self>,
        instance: Instance,
        is_registered: bool,
        lifetime: ImportLifetime,
        now: Millis,
    ) -> Self {
        // After a provider has moved here, the source's entry may be a leftover of its old registration, and
        // stays hidden. In a two-way link, an entry that the source has omitted and lists again is a new
        // registration.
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

/// Identifies an instance within its service: IP address, port and service cluster.
pub(in crate::naming) type OwnedInstanceKey = (ArcStr, u16, ArcStr);

pub(in crate::naming) fn instance_key(instance: &Instance) -> OwnedInstanceKey {
    (instance.ip.clone(), instance.port, instance.cluster.clone())
}

type ImportedMap = BTreeMap<OwnedInstanceKey, ImportedInstance>;

/// The two-way link that covers a service.
#[derive(Clone, Copy, Debug)]
struct Link {
    /// When the service stops counting as linked, unless a refresh or a silence of the source renews the
    /// link.
    expires: Millis,
    /// The link's [`ImportLifetime::grace`].
    grace: Millis,
}

/// The imported instances of one service.
#[derive(Debug)]
pub(in crate::naming) struct ServiceImports {
    imported: ImportedMap,
    link: Option<Link>,
    /// The number of instances in `imported` that are not hidden.
    listed: usize,
    /// The service's estimated size, which counts towards [`MAX_BYTES`].
    bytes: usize,
    /// The time of the service's entry in `ImportedInstances::expiries`.
    next_expiry: Millis,
}

/// The imported instances of all services.
#[derive(Debug, Default)]
pub(in crate::naming) struct ImportedInstances {
    services: BTreeMap<ServiceKey, ServiceImports>,
    /// When each service next needs [`Self::expire`].
    expiries: BTreeSet<(Millis, ServiceKey)>,
    bytes: usize,
}

fn listed(imported: &ImportedMap) -> impl Iterator<Item = &ImportedInstance> {
    imported.values().filter(|import| import.is_listed())
}

fn import_size(ImportedInstance { instance, .. }: &ImportedInstance) -> usize {
    let metadata: usize = instance.metadata.iter().map(|(key, value)| key.len() + value.len() + 8).sum();
    let id = instance.id.as_ref().map_or(0, |id| id.len());
    ENTRY_BYTES + instance.ip.len() + instance.cluster.len() + id + metadata
}

fn size(service: &ServiceKey, imported: &ImportedMap) -> usize {
    let name = service.namespace().len() + service.as_grouped().len();
    ENTRY_BYTES + name + imported.values().map(import_size).sum::<usize>()
}

impl ImportedInstances {
    /// Returns the number of listed imported instances in all services.
    pub(in crate::naming) fn count(&self) -> usize {
        self.services.values().map(|service| service.listed).sum()
    }

    /// Returns whether `service` has a listed imported instance.
    pub(in crate::naming) fn contains_service(&self, service: &ServiceKey) -> bool {
        self.services.get(service).is_some_and(|service| service.listed > 0)
    }

    /// Returns whether an imported instance is listed with the address and service cluster of `instance`.
    pub(in crate::naming) fn lists(&self, service: &ServiceKey, instance: &Instance) -> bool {
        let import = self.services.get(service).and_then(|all| all.imported.get(&instance_key(instance)));
        import.is_some_and(ImportedInstance::is_listed)
    }

    pub(in crate::naming) fn listed(&self, service: &ServiceKey) -> impl Iterator<Item = &ImportedInstance> {
        self.services.get(service).into_iter().flat_map(|service| listed(&service.imported))
    }

    pub(in crate::naming) fn instances(&self, service: &ServiceKey) -> impl Iterator<Item = &Arc<Instance>> {
        self.listed(service).map(|import| &import.instance)
    }

    /// Returns the listed instances that the source keeps listing, and that have no remaining time.
    pub(in crate::naming) fn current(&self, service: &ServiceKey) -> impl Iterator<Item = &Arc<Instance>> {
        self.listed(service).filter(|import| import.is_current()).map(|import| &import.instance)
    }

    /// Returns the listed instances that are not [current](Self::current).
    pub(in crate::naming) fn expiring(&self, service: &ServiceKey) -> impl Iterator<Item = &Arc<Instance>> {
        self.listed(service).filter(|import| !import.is_current()).map(|import| &import.instance)
    }

    /// Returns the instances whose connection here has ended, and whose providers may be on their way to the
    /// source.
    pub(in crate::naming) fn departed(&self, service: &ServiceKey) -> impl Iterator<Item = &Arc<Instance>> {
        self.listed(service)
            .filter(|import| import.location == ProviderLocation::Departed)
            .map(|import| &import.instance)
    }

    /// Returns the imported instance from which `registered` may inherit operators' values.
    ///
    /// Returns `None` unless the provider comes from the source, and also if the provider seems to have
    /// drained itself there. For example, 10.0.0.2:8080 is disabled at 10:00:00 and leaves Nacos at 10:00:10.
    /// That looks like its own shutdown, and its next process must not stay disabled.
    pub(in crate::naming) fn predecessor(
        &self,
        service: &ServiceKey,
        registered: &Instance,
    ) -> Option<&Instance> {
        let import = self.services.get(service)?.imported.get(&instance_key(registered))?;
        let window = match import.location {
            ProviderLocation::Remote => SHUTDOWN_WINDOW,
            ProviderLocation::Expired => RESTART_WINDOW,
            ProviderLocation::Moved | ProviderLocation::Shared | ProviderLocation::Departed => return None,
        };
        // `until` is the time of the change plus `RESTART_WINDOW`. So this tests whether the provider left
        // less than `window` after the change.
        let has_drained_itself = import
            .omitted
            .zip(import.recent_until)
            .is_some_and(|(left, until)| left + (RESTART_WINDOW - window) < until);
        (!has_drained_itself).then_some(&import.instance)
    }

    pub(in crate::naming) fn next_expiry(&self) -> Option<Millis> {
        self.expiries.first().map(|(at, _)| *at)
    }

    /// Applies a refresh: `instances` are all that the source now lists for `service`.
    ///
    /// An instance that the refresh omits stays for at most the grace period.
    ///
    /// # Errors
    /// Returns [`InstanceImportError::Full`], and changes nothing, if the result would exceed [`MAX_BYTES`].
    pub(in crate::naming) fn refresh(
        &mut self,
        now: Millis,
        service: &ServiceKey,
        instances: Vec<Instance>,
        Listing { source, lifetime, registered, refilling_since }: Listing<'_>,
    ) -> Result<ImportSummary, InstanceImportError> {
        let previous = self.services.get(service);
        let mut imported = previous.map(|previous| previous.imported.clone()).unwrap_or_default();
        // First treat all known instances as omitted. The second loop replaces those that the source still
        // lists.
        for import in imported.values_mut().filter(|import| import.location != ProviderLocation::Expired) {
            if import.is_at_source() && refilling_since.is_some_and(|since| import.listed_at < since) {
                continue;
            }
            import.expires = import.expires.min(now + lifetime.grace);
            import.omitted.get_or_insert(now);
            if import.location == ProviderLocation::Shared {
                import.location = ProviderLocation::Moved;
                import.moved = now;
            }
        }
        for instance in instances {
            let key = instance_key(&instance);
            let instance = Instance { ephemeral: true, ..instance };
            let is_registered = registered.contains(&(instance.ip.as_str(), instance.port));
            let known = previous.and_then(|previous| previous.imported.get(&key));
            let import = ImportedInstance::refreshed(known, instance, is_registered, lifetime, now);
            imported.insert(key, ImportedInstance { source: source.clone(), ..import });
        }
        if self.bytes - previous.map_or(0, |previous| previous.bytes) + size(service, &imported) > MAX_BYTES {
            return Err(InstanceImportError::Full);
        }
        let moved = imported.values().filter(|import| import.location == ProviderLocation::Moved).count();
        let shown =
            |import: &ImportedInstance| (import.instance.clone(), import.location, import.is_current());
        let changed = !listed(&imported).map(shown).eq(self.listed(service).map(shown));
        let summary = ImportSummary { listed: listed(&imported).count(), moved, changed };
        self.remove(service);
        let link = lifetime.two_way.then_some(Link { expires: now + lifetime.ttl, grace: lifetime.grace });
        self.insert(service, imported, link);
        Ok(summary)
    }

    /// Hides the imported instances at `ip:port`, because a client has registered or deregistered that
    /// address here. Returns the instances that were listed until now.
    ///
    /// A `Shared` instance stays listed, because its provider is also registered in the source.
    pub(in crate::naming) fn mark_moved(
        &mut self,
        now: Millis,
        service: &ServiceKey,
        ip: &str,
        port: u16,
    ) -> Vec<Arc<Instance>> {
        let Some(service) = self.services.get_mut(service) else { return Vec::new() };
        let from: OwnedInstanceKey = (ip.into(), port, ArcStr::new());
        let at_address =
            service.imported.range_mut(from..).take_while(|(key, _)| key.0 == ip && key.1 == port);
        let mut hidden = Vec::new();
        for (_, import) in at_address {
            match import.location {
                ProviderLocation::Remote | ProviderLocation::Departed => {
                    import.location = ProviderLocation::Moved;
                    import.moved = now;
                    hidden.push(import.instance.clone());
                }
                ProviderLocation::Expired => (import.location, import.moved) = (ProviderLocation::Moved, now),
                ProviderLocation::Moved if service.link.is_none() => import.moved = now,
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

    /// Keeps `instance` listed for the link's grace period after its connection has ended, because its
    /// provider may be moving to the source.
    ///
    /// Does nothing if no two-way link covers the service, if an imported instance is already listed in its
    /// place, or if [`MAX_BYTES`] would be exceeded.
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
        let import = ImportedInstance {
            omitted: Some(now),
            ..ImportedInstance::new(instance, expires, ProviderLocation::Departed, now)
        };
        let hidden = service.imported.get(&id);
        let added = import_size(&import);
        if hidden.is_some_and(ImportedInstance::is_listed) || self.bytes + added > MAX_BYTES {
            return;
        }
        let removed = service.imported.insert(id, import).as_ref().map_or(0, import_size);
        service.listed += 1;
        service.bytes = service.bytes + added - removed;
        self.bytes = self.bytes + added - removed;
        self.expiries.remove(&(service.next_expiry, key.clone()));
        service.next_expiry = service.next_expiry.min(expires);
        self.expiries.insert((service.next_expiry, key.clone()));
    }

    /// Returns one page of imported instances for a member that is starting: those of the services that
    /// follow `after`. Returns `None` if no service follows.
    ///
    /// Times are sent as durations, because each member has its own clock.
    pub(in crate::naming) fn page(&self, now: Millis, after: Option<&ServiceKey>) -> Option<ImportedPage> {
        let start = after.map_or(Bound::Unbounded, Bound::Excluded);
        let mut rest = self.services.range::<ServiceKey, _>((start, Bound::Unbounded)).peekable();
        let mut services = Vec::new();
        let mut weight = 0;
        while let Some((key, ServiceImports { imported, link, .. })) =
            rest.next_if(|_| weight < MAX_INSTANCES)
        {
            weight += 1 + imported.len();
            let record = |import: &ImportedInstance| ImportedRecord {
                instance: import.instance.clone(),
                remaining: import.expires.since(now),
                location: import.location,
                is_omitted: import.omitted.is_some(),
                source: import.source.clone(),
                age: now.since(import.listed_at),
                recent_for: import.recent_until.map(|until| until.since(import.omitted.unwrap_or(now))),
            };
            let link = link.map(|link| (link.expires.since(now), link.grace));
            services.push(ImportedService {
                service: key.clone(),
                imported: imported.values().map(record).collect(),
                link,
            });
        }
        (!services.is_empty()).then(|| ImportedPage { services, has_more: rest.peek().is_some() })
    }

    /// Adds the imported instances of one service from another member's page, unless that would exceed
    /// [`MAX_BYTES`].
    pub(in crate::naming) fn restore(&mut self, now: Millis, records: ImportedService) {
        let ImportedService { service, imported: records, link } = records;
        let known = self.services.get(&service);
        let mut imported = known.map(|known| known.imported.clone()).unwrap_or_default();
        for record in records {
            let key = instance_key(&record.instance);
            let import = ImportedInstance::restored(imported.remove(&key), record, now);
            imported.insert(key, import);
        }
        if self.bytes - known.map_or(0, |known| known.bytes) + size(&service, &imported) <= MAX_BYTES {
            self.remove(&service);
            self.insert(
                &service,
                imported,
                link.map(|(remaining, grace)| Link { expires: now + remaining, grace }),
            );
        }
    }

    /// Handles the imported instances whose time is up, and returns the services whose lists have changed.
    ///
    /// - An instance that a two-way link has not omitted lasts at least until `renewed_until`; see
    ///   `source.rs`.
    /// - An instance that no refresh has listed for [`SILENT_AFTER`] stops being current.
    /// - An expired `Remote` instance becomes `Expired`, and is kept hidden for `retention`. Operators'
    ///   values outlast a provider's restart in either registry, and must also outlast a restart that moves
    ///   it here.
    /// - Any other expired instance is dropped.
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
            service.imported.retain(|_, import| {
                if import.is_current() && now.since(import.listed_at) >= SILENT_AFTER {
                    import.is_stale = true;
                    has_gone_stale = true;
                }
                if let Some(link) = service.link.as_mut().filter(|_| import.is_at_source()) {
                    import.expires = import.expires.max(renewed_until);
                    link.expires = link.expires.max(renewed_until);
                }
                if import.expires <= now && import.location == ProviderLocation::Remote {
                    import.location = ProviderLocation::Expired;
                    import.expires = import.expires + retention;
                }
                import.expires > now
            });
            let has_changed = has_gone_stale || listed(&service.imported).count() != service.listed;
            self.insert(&key, service.imported, service.link.filter(|link| link.expires > now));
            changed.extend(has_changed.then_some(key));
        }
        changed
    }

    pub(in crate::naming) fn remove(&mut self, key: &ServiceKey) -> Option<ServiceImports> {
        let service = self.services.remove(key)?;
        self.expiries.remove(&(service.next_expiry, key.clone()));
        self.bytes -= service.bytes;
        Some(service)
    }

    /// Stores the imported instances of a service that has no entry, and schedules its next expiry. A service
    /// with neither instances nor a link gets no entry.
    fn insert(&mut self, key: &ServiceKey, imported: ImportedMap, link: Option<Link>) {
        let expiries =
            imported.values().map(ImportedInstance::next_change).chain(link.map(|link| link.expires));
        let Some(next_expiry) = expiries.min() else { return };
        let listed = listed(&imported).count();
        let bytes = size(key, &imported);
        self.bytes += bytes;
        self.expiries.insert((next_expiry, key.clone()));
        self.services.insert(key.clone(), ServiceImports { imported, link, listed, bytes, next_expiry });
    }
}
