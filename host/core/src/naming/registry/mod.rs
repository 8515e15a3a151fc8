//! Publications and subscriptions, indexed by service and by client.

pub(super) mod client_map;
pub(super) mod published;
pub(super) mod quota;
mod records;
mod repairs;
pub(super) mod service_set;
mod subscribers;

use super::effect::{Subscription, TargetId};
use super::last_contact::{ContactSource, LastContact};
use super::lists::draft::{ListCorrections, ListDraft, Overlays, ServiceOverlays};
use super::lists::snapshot::copies::SiteInstances;
use super::lists::snapshot::{CheckNotes, ServiceSnapshot};
use super::retention::last_known::LastKnownInstances;
use crate::base::hash::HashMap;
use crate::base::ids::{ClientId, ServiceKey, ServiceMap};
use crate::base::time::Millis;
use crate::model::host_drain::HostDrains;
use crate::model::instance::Instance;
use crate::model::instance_list::InstanceList;
use crate::model::service::ServiceMetadata;
use crate::verdicts::check_state::CheckRecord;
use client_map::{ClientMap, shrink};
use published::PublishedInstances;
use quota::{QuotaResource, Usage, UsageTable};
use service_set::ServiceSet;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU64;
use std::sync::Arc;
use subscribers::ServiceSubscribers;

/// An optional time, 8 bytes smaller than `Option<Millis>`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct OptionalDeadline(Option<NonZeroU64>);

impl OptionalDeadline {
    pub(super) fn at(time: Millis) -> Self {
        Self(NonZeroU64::new(time.0.saturating_add(1)))
    }

    pub(super) fn time(self) -> Option<Millis> {
        self.0.map(|after| Millis(after.get() - 1))
    }
}

/// One client's instances in one service.
#[derive(Clone, Debug)]
pub(super) struct Publication {
    pub instances: PublishedInstances,
    /// Last registration or heartbeat.
    pub beat: LastContact,
    /// Deadline of the current heartbeat timer; other timers of this publication are stale.
    pub beat_due: OptionalDeadline,
    /// The health-check target of its only instance. The checks keep those of a batch.
    pub target: Option<TargetId>,
    /// Of several publications of one instance, the one with the highest precedence is listed. In a cluster
    /// this is the version's stamp, so all members agree.
    pub precedence: u64,
    /// The address or connection that it is charged to; `None` if another member accepted it, or if it is
    /// persistent.
    pub usage: Option<Arc<Usage>>,
}

/// The inputs of a publication's heartbeat timer.
pub(super) struct HeartbeatState {
    pub instance: Arc<Instance>,
    /// Last registration or heartbeat.
    pub last: Millis,
    pub armed: OptionalDeadline,
}

impl Publication {
    pub(super) fn new(now: Millis, instances: Vec<Arc<Instance>>) -> Self {
        let instances = instances.into();
        let beat = LastContact::new(now, ContactSource::Direct);
        Self {
            instances,
            beat,
            beat_due: OptionalDeadline::default(),
            target: None,
            precedence: 0,
            usage: None,
        }
    }

    /// Returns the number of instances that it is charged as. An empty batch takes memory, too.
    pub(super) fn weight(&self) -> usize {
        self.instances.len().max(1)
    }

    /// Returns whether it has several instances.
    pub(super) fn is_batch(&self) -> bool {
        self.instances.len() > 1
    }

    /// Returns the inputs of the heartbeat timer, or `None` without an instance.
    pub(super) fn heartbeat_state(&self) -> Option<HeartbeatState> {
        Some(HeartbeatState {
            instance: self.instances.first()?.clone(),
            last: self.beat.at(),
            armed: self.beat_due,
        })
    }

    /// Records direct contact with a client that sends a heartbeat every `interval`.
    pub(super) fn touch(&mut self, now: Millis, interval: Millis) {
        self.beat = self.beat.renewed(now, interval);
    }

    /// Returns the key by which the publications of one instance are sorted; the first is listed.
    pub(super) fn rank<'a>(&self, client: &'a ClientId) -> (Reverse<u64>, &'a ClientId) {
        (Reverse(self.precedence), client)
    }

    pub(super) fn all_have_health(&self, healthy: bool) -> bool {
        self.instances.iter().all(|instance| instance.healthy == healthy)
    }
}

#[derive(Debug)]
pub(super) struct ServiceEntry {
    pub ephemeral: bool,
    pub publications: ClientMap<Publication>,
    /// Whether it has had an instance since this node started.
    pub ever_published: bool,
    pub snapshot: Option<Arc<ServiceSnapshot>>,
    /// The low bits of the latest time at which a subscriber's list may have changed. They fit beside the
    /// flags.
    changed_at: u32,
    /// `None` if the next list must be repaired or rebuilt.
    draft: Option<ListDraft>,
}

#[expect(clippy::cast_possible_truncation, reason = "only differences are used")]
const fn low_bits(time: Millis) -> u32 {
    time.0 as u32
}

impl ServiceEntry {
    pub(super) fn record_list_change(&mut self, now: Millis) {
        self.changed_at = low_bits(now);
    }

    /// Returns a time since which no subscriber's list has changed. After 49 days it is later than necessary.
    pub(super) fn unchanged_since(&self, now: Millis) -> Millis {
        now.since(Millis(low_bits(now).wrapping_sub(self.changed_at).into()))
    }

    /// Returns the publications sorted by client, in the same order on every member.
    pub(super) fn sorted(&self) -> impl Iterator<Item = (&ClientId, &Publication)> {
        let mut all: Vec<_> = self.publications.iter().collect();
        all.sort_unstable_by_key(|(client, _)| *client);
        all.into_iter()
    }

    /// Returns the publications, newest registration first: in the same order on every member.
    pub(super) fn newest_first(&self) -> impl Iterator<Item = (&ClientId, &Publication)> {
        let mut all: Vec<_> = self.publications.iter().collect();
        all.sort_unstable_by_key(|(client, publication)| publication.rank(client));
        all.into_iter()
    }

    /// Returns the publications that share an instance with another one; none while the list
    /// is being rebuilt.
    pub(super) fn contested_publications(&self) -> impl Iterator<Item = (&ClientId, &Publication)> {
        let draft = self.draft.iter().filter(|draft| draft.contested.is_some());
        draft.flat_map(|draft| {
            self.publications.iter().filter(|(_, publication)| draft.is_contested(&publication.instances))
        })
    }

    /// Returns false if it is certain that no instance is listed depending on the others, before masks.
    pub(super) fn may_have_dependents(&self) -> bool {
        self.draft.as_ref().is_none_or(|draft| draft.dependents > 0)
    }

    /// Returns false if it is certain that no instance at `ip:port` is listed.
    pub(super) fn may_list(&self, ip: &str, port: u16) -> bool {
        self.draft.as_ref().is_none_or(|draft| draft.instances.has_address(ip, port))
    }

    /// Returns the instances of all publications, unordered.
    pub(super) fn instances(&self) -> impl Iterator<Item = &Arc<Instance>> {
        self.publications.iter().flat_map(|(_, publication)| publication.instances.iter())
    }
}

#[derive(Debug)]
pub(super) struct ClientEntry {
    /// The source is [`ContactSource::Direct`] once the client has contacted this node, unless
    /// it is retained.
    pub last_contact: LastContact,
    /// Deadline of the current idle timer; other timers of this client are stale.
    pub idle_due: OptionalDeadline,
    pub services: ServiceSet,
    /// Boxed and optional, because few publishers subscribe.
    #[expect(clippy::box_collection, reason = "without the box each client would have the size of a map")]
    subscriptions: Option<Box<BTreeMap<ServiceKey, ChargedSubscription>>>,
}

/// A subscription, and the address or connection that it is charged to.
#[derive(Debug)]
struct ChargedSubscription {
    subscription: Arc<Subscription>,
    usage: Option<Arc<Usage>>,
}

impl ClientEntry {
    /// Records direct contact.
    pub(super) fn touch(&mut self, now: Millis) {
        self.last_contact = LastContact::new(now, ContactSource::Direct);
    }

    pub(super) fn subscriptions(&self) -> impl Iterator<Item = &Arc<Subscription>> {
        self.subscriptions.iter().flat_map(|all| all.values()).map(|charged| &charged.subscription)
    }

    pub(super) fn subscription(&self, service: &ServiceKey) -> Option<&Arc<Subscription>> {
        self.subscriptions.as_ref()?.get(service).map(|charged| &charged.subscription)
    }

    /// Adds or replaces the subscription to a service. A new subscription is charged to `usage`.
    pub(super) fn subscribe(&mut self, subscription: &Arc<Subscription>, usage: Option<Arc<Usage>>) {
        let all = self.subscriptions.get_or_insert_default();
        if let Some(existing) = all.get_mut(&subscription.service) {
            existing.subscription = subscription.clone();
            return;
        }
        if let Some(usage) = &usage {
            usage.adjust(QuotaResource::Subscriptions, 0, 1);
        }
        all.insert(
            subscription.service.clone(),
            ChargedSubscription { subscription: subscription.clone(), usage },
        );
    }

    pub(super) fn unsubscribe(&mut self, service: &ServiceKey) {
        if let Some(usage) = self.subscriptions.as_mut().and_then(|all| all.remove(service)?.usage) {
            usage.adjust(QuotaResource::Subscriptions, 1, 0);
        }
        self.subscriptions.take_if(|all| all.is_empty());
    }

    /// Returns whether the client has no publications and no subscriptions.
    pub(super) fn is_unused(&self) -> bool {
        self.services.is_empty() && self.subscriptions.is_none()
    }
}

/// Running totals, so that statistics need no scan.
#[derive(Debug, Default)]
pub(super) struct Totals {
    pub instances: usize,
    pub subscriptions: usize,
    pub connections: usize,
    pub ephemeral_addresses: usize,
    pub persistent_addresses: usize,
}

impl Totals {
    fn clients_like(&mut self, client: &ClientId) -> &mut usize {
        match client {
            ClientId::Connection(_) => &mut self.connections,
            ClientId::Address { ephemeral: true, .. } => &mut self.ephemeral_addresses,
            ClientId::Address { ephemeral: false, .. } => &mut self.persistent_addresses,
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Registry {
    /// Boxed, because up to half of a table is unused.
    pub services: ServiceMap<Box<ServiceEntry>>,
    pub clients: HashMap<ClientId, ClientEntry>,
    pub subscribers: ServiceMap<ServiceSubscribers>,
    /// Stored metadata, including that of services that were removed from memory.
    pub metadata: ServiceMap<Arc<ServiceMetadata>>,
    pub overlays: ServiceMap<Overlays>,
    pub host_drains: Arc<HostDrains>,
    /// The overlays whose instance was added (`true`) or removed since the service's last snapshot.
    pub overlay_presence: ServiceMap<BTreeMap<String, bool>>,
    /// The overlays that have changed since the service's last snapshot.
    pub changed_overlays: ServiceMap<Vec<String>>,
    /// The drafts that are repaired for the next snapshot.
    outdated_drafts: BTreeMap<ServiceKey, repairs::OutdatedDraft>,
    /// Services without publishers, and since when.
    pub empty: ServiceMap<Millis>,
    /// Instances from before the restart, or from another registry, that are listed without being registered.
    pub last_known: LastKnownInstances,
    /// The instances of other sites, sorted by site.
    pub site_instances: ServiceMap<Arc<[SiteInstances]>>,
    /// The usage that counts against the quotas.
    pub usage: UsageTable,
    pub totals: Totals,
    /// The first instance of the service that was last empty.
    /// Frameworks give all their services the same metadata.
    latest_first: Option<Arc<Instance>>,
    /// The services whose check records have changed.
    pub changed_records: BTreeSet<ServiceKey>,
    /// The check records that were last made, newest first.
    recent_records: [CheckRecord; 4],
}

/// The state of one service, looked up once. Its stored rows may outlive it.
#[derive(Clone, Copy, Debug)]
pub(super) struct ServiceView<'a> {
    pub key: &'a ServiceKey,
    pub entry: Option<&'a ServiceEntry>,
    pub metadata: Option<&'a ServiceMetadata>,
    pub overlays: Option<&'a Overlays>,
}

/// Stores `new` and returns the previous publication. It stays charged to the original usage, so that neither
/// another address nor a copy from another member frees the quota.
fn replace_publication(
    all: &mut ClientMap<Publication>,
    client: &ClientId,
    mut new: Publication,
) -> Option<Publication> {
    let previous = all.get_mut(client);
    let mut charged = 0;
    if let Some(previous) = &previous
        && let Some(usage) = &previous.usage
    {
        charged = previous.weight();
        new.usage = Some(usage.clone());
    }
    if let Some(usage) = &new.usage {
        usage.adjust(QuotaResource::Instances, charged, new.weight());
    }
    if let Some(previous) = previous {
        return Some(std::mem::replace(previous, new));
    }
    all.add(client.clone(), new);
    None
}

impl Registry {
    /// Returns the service, creating it if needed.
    pub(super) fn service(&mut self, now: Millis, key: &ServiceKey, ephemeral: bool) -> &mut ServiceEntry {
        self.services.entry(key.clone()).or_insert_with(|| {
            self.empty.insert(key.clone(), now);
            self.usage.namespace_mut(key.namespace()).services += 1;
            let publications = ClientMap::default();
            Box::new(ServiceEntry {
                ephemeral,
                publications,
                ever_published: false,
                snapshot: None,
                changed_at: 0,
                draft: None,
            })
        })
    }

    /// Returns the stored copy of `key`, so that clients share one allocation.
    pub(super) fn intern(&self, key: &ServiceKey) -> ServiceKey {
        let service = self.services.get_key_value(key).map(|(interned, _)| interned);
        let interned = service.or_else(|| self.subscribers.get_key_value(key).map(|(interned, _)| interned));
        interned.unwrap_or(key).clone()
    }

    /// Forces a rebuild of the service's list, for example after its last-known instances changed.
    pub(super) fn invalidate_draft(&mut self, key: &ServiceKey) {
        self.outdated_drafts.remove(key);
        if let Some(service) = self.services.get_mut(key) {
            service.draft = None;
        }
    }

    /// Returns the client, creating it if needed, and whether it is new. Updates its time of last contact.
    pub(super) fn client(&mut self, now: Millis, id: &ClientId) -> (&mut ClientEntry, bool) {
        let mut new = false;
        let client = self.clients.entry(id.clone()).or_insert_with(|| {
            new = true;
            *self.totals.clients_like(id) += 1;
            ClientEntry {
                last_contact: LastContact::new(now, ContactSource::Relayed),
                idle_due: OptionalDeadline::default(),
                services: ServiceSet::default(),
                subscriptions: None,
            }
        });
        client.last_contact = LastContact::new(now, client.last_contact.source());
        (client, new)
    }

    pub(super) fn remove_client(&mut self, id: &ClientId) {
        if self.clients.remove(id).is_some() {
            *self.totals.clients_like(id) -= 1;
        }
    }

    /// Shrinks the maps that are mostly unused.
    pub(super) fn shrink_to_fit(&mut self) {
        self.usage.prune();
        shrink(&mut self.clients);
        shrink(&mut self.services);
        shrink(&mut self.empty);
        shrink(&mut self.site_instances);
        shrink(&mut self.subscribers);
    }

    /// Inserts or replaces a publication, and returns the inputs of its heartbeat timer.
    pub(super) fn publish(
        &mut self,
        now: Millis,
        id: &ClientId,
        key: &ServiceKey,
        ephemeral: bool,
        mut publication: Publication,
    ) -> Option<HeartbeatState> {
        let had_last_known = self.last_known.contains_service(key);
        let replaced = if ephemeral {
            self.last_known.remove_registered(now, id, key, &publication.instances)
        } else {
            self.last_known.drop_service(key);
            Vec::new()
        };
        let latest_first = self.latest_first.clone();
        // Last-known instances are not listed in a persistent service.
        if had_last_known && !ephemeral {
            self.invalidate_draft(key);
        }
        let service = self.service(now, key, ephemeral);
        service.ever_published = true;
        let was_empty = service.publications.is_empty();
        if let Some(other) = service.instances().next().or(latest_first.as_ref()) {
            let unshared = publication.instances.iter_mut().filter_map(Arc::get_mut);
            unshared.for_each(|new| new.share_allocations(other));
        }
        let new = publication.instances.clone();
        let heartbeat_state = publication.heartbeat_state();
        let previous = replace_publication(&mut service.publications, id, publication);
        if was_empty {
            self.empty.remove(key);
            self.latest_first = new.first().cloned();
        }
        self.totals.instances += new.len();
        self.totals.instances -= previous.as_ref().map_or(0, |previous| previous.instances.len());
        if previous.is_none() && !id.is_ephemeral() {
            self.usage.namespace_mut(key.namespace()).persistent_instances += 1;
        }
        if !replaced.is_empty() {
            self.update_draft(key, &replaced, &[]);
        }
        self.update_draft(key, previous.as_ref().map_or(&[], |previous| &previous.instances), &new);
        let (client, is_new) = self.client(now, id);
        if is_new || previous.is_none() {
            client.services.insert(key);
        }
        heartbeat_state
    }

    /// Removes a publication.
    pub(super) fn unpublish(&mut self, now: Millis, id: &ClientId, key: &ServiceKey) -> Option<Publication> {
        let service = self.services.get_mut(key)?;
        let previous = service.publications.remove(id)?;
        self.totals.instances -= previous.instances.len();
        if let Some(usage) = &previous.usage {
            usage.adjust(QuotaResource::Instances, previous.weight(), 0);
        }
        if !id.is_ephemeral() {
            self.usage.namespace_mut(key.namespace()).persistent_instances -= 1;
        }
        if service.publications.is_empty() {
            self.empty.insert(key.clone(), now);
        }
        self.update_draft(key, &previous.instances, &[]);
        if let Some(client) = self.clients.get_mut(id) {
            client.services.remove(key);
        }
        Some(previous)
    }

    /// Sets the health of all instances of a publication, and returns whether anything changed.
    pub(super) fn set_health(&mut self, id: &ClientId, key: &ServiceKey, healthy: bool) -> bool {
        let Some(publication) = self.publication(id, key).filter(|known| !known.all_have_health(healthy))
        else {
            return false;
        };
        let previous = publication.instances.clone();
        for instance in publication.instances.iter_mut().filter(|one| one.healthy != healthy) {
            Arc::make_mut(instance).healthy = healthy;
        }
        let new = publication.instances.clone();
        self.update_draft(key, &previous, &new);
        true
    }

    /// Replaces a client's instances in the draft.
    fn update_draft(&mut self, key: &ServiceKey, removed: &[Arc<Instance>], new: &[Arc<Instance>]) {
        let Some(service) = self.services.get_mut(key) else { return };
        let overlays = ServiceOverlays::new(self.overlays.get(key), &self.host_drains, key.namespace());
        if !service.draft.as_mut().is_some_and(|draft| draft.apply_change(removed, new, overlays)) {
            self.outdate_draft(key, removed.iter().chain(new));
        }
        let Some(overlays) = self.overlays.get(key) else { return };
        for (instances, is_present) in [(removed, false), (new, true)] {
            for id in
                instances.iter().map(|instance| instance.metadata_id()).filter(|id| overlays.contains_key(id))
            {
                self.overlay_presence.entry(key.clone()).or_default().insert(id, is_present);
            }
        }
    }

    /// Sets the precedence of a publication. Returns whether that may change the list.
    pub(super) fn set_precedence(&mut self, id: &ClientId, key: &ServiceKey, precedence: u64) -> bool {
        let Some(service) = self.services.get_mut(key) else { return false };
        let Some(publication) = service.publications.get_mut(id) else { return false };
        publication.precedence = precedence;
        if service.draft.as_ref().is_some_and(|draft| !draft.is_contested(&publication.instances)) {
            return false;
        }
        let instances = publication.instances.clone();
        self.outdate_draft(key, instances.iter());
        true
    }

    pub(super) fn publication(&mut self, id: &ClientId, key: &ServiceKey) -> Option<&mut Publication> {
        self.services.get_mut(key)?.publications.get_mut(id)
    }

    /// Like [`Registry::publication`], for reading.
    pub(super) fn find(&self, id: &ClientId, key: &ServiceKey) -> Option<&Publication> {
        self.services.get(key)?.publications.get(id)
    }

    pub(super) fn view<'a>(&'a self, key: &'a ServiceKey) -> ServiceView<'a> {
        ServiceView {
            key,
            entry: self.services.get(key).map(Box::as_ref),
            metadata: self.metadata.get(key).map(Arc::as_ref),
            overlays: self.overlays.get(key),
        }
    }

    /// Returns the overlays whose instance was added (`true`) or removed since the last call, or `None` if
    /// that is unknown.
    pub(super) fn take_overlay_presence(&mut self, key: &ServiceKey) -> Option<BTreeMap<String, bool>> {
        let changes = self.overlay_presence.remove(key).unwrap_or_default();
        self.services.get(key)?.draft.is_some().then_some(changes)
    }

    /// Returns whether a service has an entry, or last-known instances.
    pub(super) fn exists_here(&self, key: &ServiceKey) -> bool {
        self.services.contains_key(key) || self.last_known.contains_service(key)
    }

    /// Returns the instances of other sites in a service, unless it is persistent here.
    pub(super) fn usable_site_instances(&self, key: &ServiceKey) -> Option<&Arc<[SiteInstances]>> {
        let copies = self.site_instances.get(key)?;
        let is_ephemeral = self.services.get(key).map(|entry| entry.ephemeral);
        is_ephemeral.or_else(|| Some(self.metadata.get(key)?.ephemeral)).unwrap_or(true).then_some(copies)
    }

    /// Builds the list of a service, including its last-known instances.
    pub(super) fn list(
        &mut self,
        key: &ServiceKey,
        corrections: ListCorrections<'_>,
    ) -> Option<InstanceList> {
        if let Some(subscribers) = self.subscribers.get_mut(key) {
            subscribers.last_known_snapshot = None;
        }
        if !self.exists_here(key) && self.usable_site_instances(key).is_none() {
            return None;
        }
        let last_known = self.last_known.instances(key);
        let overlays = ServiceOverlays::new(self.overlays.get(key), &self.host_drains, key.namespace());
        let Some(service) = self.services.get_mut(key) else {
            return Some(ListDraft::build(last_known, overlays).corrected(overlays, corrections));
        };
        let draft = service.draft.take().unwrap_or_else(|| {
            let published = service.newest_first().flat_map(|(_, publication)| publication.instances.iter());
            ListDraft::build(published.chain(last_known.filter(|_| service.ephemeral)), overlays)
        });
        Some(service.draft.insert(draft).corrected(overlays, corrections))
    }

    /// Returns the latest snapshot of a service. Without an entry, it is kept only for subscribers.
    pub(super) fn latest_snapshot(&self, key: &ServiceKey) -> Option<Arc<ServiceSnapshot>> {
        let own = self.services.get(key).and_then(|entry| entry.snapshot.clone());
        own.or_else(|| self.subscribers.get(key)?.last_known_snapshot.clone())
    }

    /// Makes the result of [`Self::list`] the service's snapshot.
    pub(super) fn snapshot(
        &mut self,
        key: &ServiceKey,
        instances: InstanceList,
        checks: CheckNotes,
        revision: u64,
    ) -> Arc<ServiceSnapshot> {
        let service = self.services.get_mut(key);
        let ephemeral = service.as_ref().is_none_or(|service| service.ephemeral);
        let metadata = self.metadata.get(key).cloned();
        let snapshot =
            Arc::new(ServiceSnapshot { key: key.clone(), ephemeral, revision, metadata, instances, checks });
        if let Some(service) = service {
            service.snapshot = Some(snapshot.clone());
        } else if let Some(subscribers) = self.subscribers.get_mut(key) {
            subscribers.last_known_snapshot = Some(snapshot.clone());
        }
        snapshot
    }
}
