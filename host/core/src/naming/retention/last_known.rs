//! Lists the instances from before a restart until their providers register again.
//!
//! A node saves its instance lists to disk, and lists those *saved* instances for the [restart
//! hold](crate::naming::NamingOptions::restart_hold) after its next start. For example, the node starts at
//! 10:00:00 with 10.0.0.2:8080 and 10.0.0.3:8080. The first provider registers at 10:00:04, which replaces
//! its saved instance. The second provider has died, so its instance is removed at 10:01:00, and subscribers
//! get a push.
//!
//! No client owns a saved instance. It is not replicated, and does not count as registered. Its check can
//! fail it. A deregistration removes it, but only on the member that receives the request.
//!
//! # In a cluster
//!
//! A member usually loads the current instances from another member, whose complete data *supersede* the
//! saved lists. So it restores its saved lists only if its initial load brings no data that were complete
//! after the save, as when all members restart together. It discards them if a later load brings such data.
//!
//! Such a member also *borrows* the instances that other members saved later. For example, if member A
//! stopped at 09:50 and member B at 09:55, only B knows the providers of those five minutes. A lists them no
//! longer than B does. `naming/distro/borrow.rs` has that exchange.
//!
//! # Imported instances
//!
//! The *last-known* instances are the saved instances and the [imported instances](super::imported). Both are
//! listed in the same way, so the methods of `Naming` for both are here. The lifetime of an imported instance
//! is decided in `imported.rs`.
//!
//! To change how long the hold lasts, see `hold.rs` and `returns.rs`. `host/registry/src/last_known/` reads
//! and writes the saved lists.

use super::imported::{
    ImportLifetime, ImportSummary, ImportedInstances, InstanceImportError, Listing, OwnedInstanceKey,
    instance_key,
};
use crate::base::hash::HashSet;
use crate::base::ids::{ClientId, ServiceKey};
use crate::base::time::Millis;
use crate::cluster::message::{
    ImportedService, LastKnownKey, LastKnownPage, LastKnownRequest, MAX_INSTANCES,
};
use crate::model::instance::{Cause, Instance};
use crate::naming::{Effect, JOB_IN_PROGRESS, MAX_STEP_ITEMS, Naming};
use arcstr::ArcStr;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

/// Maximum number of removed addresses that are remembered. At the limit, the member borrows nothing more,
/// because it could no longer tell which addresses must stay out.
const MAX_REMOVED: usize = 65_536;

type Lists = Vec<(ServiceKey, Vec<Arc<Instance>>)>;

/// Saved instances by service.
#[derive(Debug, Default)]
struct SavedLists {
    services: BTreeMap<ServiceKey, BTreeMap<OwnedInstanceKey, Arc<Instance>>>,
    /// Number of instances that were removed because their providers had not registered again, for the log.
    discarded: usize,
    /// When the lists were saved, on this node's clock.
    saved_at: Millis,
}

/// The instances that are listed without a publication: saved by this node, borrowed from other members, or
/// imported.
#[derive(Debug, Default)]
pub(in crate::naming) struct LastKnownInstances {
    /// The instances that this node saved. Empty after the restart hold.
    own: SavedLists,
    /// Whether `own` has been read from disk, or is not needed.
    pub(in crate::naming) is_restored: bool,
    /// The instances that other members saved, and that are not in `own`.
    borrowed: SavedLists,
    /// When the borrowed instances are discarded: when the first of their members stops listing them.
    borrowed_until: Millis,
    /// The save time of the newest lists whose last page has been borrowed.
    borrowed_all_at: Millis,
    /// The addresses that were removed since this member's start. They are not borrowed, because the other
    /// member's saved lists may still have them.
    removed: HashSet<(ServiceKey, ArcStr, u16)>,
    /// Another member has sent complete data up to this time, so lists that were saved earlier are obsolete.
    superseded_until: Millis,
    /// The services with saved instances whose check may have changed.
    ///
    /// For example, a new member borrows instances before it has the check bindings, and would otherwise list
    /// the instances that a binding holds back.
    to_review: BTreeSet<ServiceKey>,
    pub(in crate::naming) imported: ImportedInstances,
}

impl LastKnownInstances {
    fn is_superseded(&self, lists: &SavedLists) -> bool {
        lists.saved_at < self.superseded_until
    }

    /// Returns when the own instances and the borrowed instances are discarded, in that order. Superseded
    /// lists are due at once.
    fn ends(&self, hold_end: Millis) -> [Millis; 2] {
        [(&self.own, hold_end), (&self.borrowed, self.borrowed_until)]
            .map(|(lists, end)| if self.is_superseded(lists) { JOB_IN_PROGRESS } else { end })
    }

    /// Returns when saved instances are next discarded, or `None` if there are none.
    pub(in crate::naming) fn next_discard(&self, hold_end: Millis) -> Option<Millis> {
        let all = self.saved().into_iter().zip(self.ends(hold_end));
        all.filter(|(lists, _)| !lists.services.is_empty()).map(|(_, end)| end).min()
    }

    /// Notes that the checks of the `affected` services may have changed, for [`Naming::review_last_known`].
    pub(in crate::naming) fn note_new_checks(&mut self, affected: impl Fn(&ServiceKey) -> bool) {
        let services = self.own.services.keys().chain(self.borrowed.services.keys());
        self.to_review.extend(services.filter(|service| affected(service)).cloned());
    }

    /// Like [`Self::note_new_checks`], for one service.
    pub(in crate::naming) fn note_new_check(&mut self, service: &ServiceKey) {
        if self.contains_service(service) {
            self.to_review.insert(service.clone());
        }
    }

    pub(in crate::naming) fn next_review(&self) -> Option<Millis> {
        (!self.to_review.is_empty()).then_some(JOB_IN_PROGRESS)
    }

    fn saved_mut(&mut self) -> [&mut SavedLists; 2] {
        [&mut self.own, &mut self.borrowed]
    }

    /// Returns the time up to which this member has the data. Another member's lists add something only if
    /// they were saved later.
    pub(in crate::naming) fn known_until(&self) -> Millis {
        let borrowed = if self.borrowed.services.is_empty() { Millis(0) } else { self.borrowed_all_at };
        self.own.saved_at.max(self.superseded_until).max(borrowed)
    }

    fn saved(&self) -> [&SavedLists; 2] {
        [&self.own, &self.borrowed]
    }

    /// Returns the services with saved instances. A service with both own and borrowed instances occurs
    /// twice.
    pub(in crate::naming) fn saved_services(&self) -> impl Iterator<Item = &ServiceKey> {
        self.saved().into_iter().flat_map(|lists| lists.services.keys())
    }

    pub(in crate::naming) fn contains_service(&self, service: &ServiceKey) -> bool {
        self.saved().iter().any(|lists| lists.services.contains_key(service))
            || self.imported.contains_service(service)
    }

    /// Returns whether this or another member has saved `instance`, and its provider has not registered
    /// again.
    pub(in crate::naming) fn is_saved(&self, service: &ServiceKey, instance: &Instance) -> bool {
        let mut lists = self.saved().into_iter().filter_map(|lists| lists.services.get(service));
        lists.any(|all| all.contains_key(&instance_key(instance)))
    }

    /// Returns the saved instances of `service`, each with the time at which it is discarded.
    pub(in crate::naming) fn saved_until(
        &self,
        service: &ServiceKey,
        hold_end: Millis,
    ) -> impl Iterator<Item = (&OwnedInstanceKey, Millis)> {
        let saved = self.saved().map(|lists| lists.services.get(service));
        let with_ends = saved.into_iter().zip(self.ends(hold_end));
        with_ends.flat_map(|(all, end)| all.into_iter().flat_map(BTreeMap::keys).map(move |key| (key, end)))
    }

    /// Keeps the borrowed instances at least until `until`. Their members extend their own restart hold in
    /// the same way when they see the same client return.
    pub(in crate::naming) fn keep_borrowed(&mut self, until: Millis) {
        self.borrowed_until = self.borrowed_until.max(until);
    }

    pub(in crate::naming) fn count(&self) -> usize {
        let services = self.saved().into_iter().flat_map(|lists| lists.services.values());
        services.map(BTreeMap::len).sum::<usize>() + self.imported.count()
    }

    /// Returns the listed imported instances of `service`, and then its saved instances.
    pub(in crate::naming) fn instances(&self, service: &ServiceKey) -> impl Iterator<Item = &Arc<Instance>> {
        self.imported.instances(service).chain(self.saved_instances(service))
    }

    pub(in crate::naming) fn saved_instances(
        &self,
        service: &ServiceKey,
    ) -> impl Iterator<Item = &Arc<Instance>> {
        let saved = self.saved().map(|lists| lists.services.get(service));
        saved.into_iter().flatten().flat_map(BTreeMap::values)
    }

    /// Returns a saved instance, with the stored key of its service.
    pub(in crate::naming) fn find_saved(
        &self,
        service: &ServiceKey,
        key: &OwnedInstanceKey,
    ) -> Option<(&ServiceKey, &Arc<Instance>)> {
        self.saved().into_iter().find_map(|lists| {
            let (service, all) = lists.services.get_key_value(service)?;
            Some((service, all.get(key)?))
        })
    }

    /// Removes the saved instances, and hides the imported instances, that `client` replaces by registering
    /// `instances`. Returns both.
    pub(in crate::naming) fn remove_registered(
        &mut self,
        now: Millis,
        client: &ClientId,
        service: &ServiceKey,
        instances: &[Arc<Instance>],
    ) -> Vec<Arc<Instance>> {
        let mut replaced = Vec::new();
        for instance in instances {
            replaced.extend(self.imported.mark_moved(now, service, &instance.ip, instance.port));
            replaced.extend(self.take_registered(client, service, instance));
        }
        replaced
    }

    /// Removes and returns the saved instances that `instance` replaces.
    ///
    /// An HTTP client has one instance per address, so it replaces that address in any service cluster. A
    /// connection replaces it only in the same service cluster.
    fn take_registered(
        &mut self,
        client: &ClientId,
        service: &ServiceKey,
        instance: &Instance,
    ) -> Vec<Arc<Instance>> {
        let cluster = matches!(client, ClientId::Connection(_)).then_some(&instance.cluster);
        self.take(service, &instance.ip, instance.port, cluster)
    }

    /// Removes and returns the saved instances at `ip:port`: those in `cluster`, or with `None` those in any
    /// service cluster.
    fn take(
        &mut self,
        service: &ServiceKey,
        ip: &ArcStr,
        port: u16,
        cluster: Option<&ArcStr>,
    ) -> Vec<Arc<Instance>> {
        let mut taken = self.own.take(service, ip, port, cluster);
        taken.extend(self.borrowed.take(service, ip, port, cluster));
        taken
    }

    pub(in crate::naming) fn drop_service(&mut self, service: &ServiceKey) {
        self.own.services.remove(service);
        self.borrowed.services.remove(service);
        self.imported.remove(service);
    }

    /// Adds an instance that another member saved later, in place of this node's differing version. An
    /// address that this member has removed since its start stays out.
    fn borrow(&mut self, service: &ServiceKey, instance: Arc<Instance>) {
        let own = self.own.services.get(service).and_then(|all| all.get(&instance_key(&instance)));
        if own != Some(&instance)
            && !self.removed.contains(&(service.clone(), instance.ip.clone(), instance.port))
        {
            self.own.take(service, &instance.ip, instance.port, Some(&instance.cluster));
            self.borrowed.add(service, instance);
        }
    }
}

impl SavedLists {
    fn add(&mut self, service: &ServiceKey, instance: Arc<Instance>) {
        self.services.entry(service.clone()).or_default().insert(instance_key(&instance), instance);
    }

    fn take(
        &mut self,
        service: &ServiceKey,
        ip: &ArcStr,
        port: u16,
        cluster: Option<&ArcStr>,
    ) -> Vec<Arc<Instance>> {
        let Some(all) = self.services.get_mut(service) else { return Vec::new() };
        let from: OwnedInstanceKey = (ip.clone(), port, ArcStr::new());
        let keys = all.range(from..).map(|(key, _)| key).take_while(|key| key.0 == *ip && key.1 == port);
        let keys: Vec<_> =
            keys.filter(|key| cluster.is_none_or(|cluster| key.2 == *cluster)).cloned().collect();
        let taken = keys.iter().filter_map(|key| all.remove(key)).collect();
        if all.is_empty() {
            self.services.remove(service);
        }
        taken
    }

    /// Returns as many of the instances that follow `after` as fit into one message. If the message is full,
    /// also returns the key from which to continue.
    fn page(&self, after: Option<&LastKnownKey>) -> (Lists, Option<LastKnownKey>) {
        let start = after.map_or(Bound::Unbounded, |(service, _)| Bound::Included(service));
        let mut lists = Lists::new();
        let mut room = MAX_INSTANCES;
        for (service, all) in self.services.range::<ServiceKey, _>((start, Bound::Unbounded)) {
            let start = after
                .filter(|(last, _)| last == service)
                .map_or(Bound::Unbounded, |(_, key)| Bound::Excluded(key));
            let rest = all.range::<OwnedInstanceKey, _>((start, Bound::Unbounded));
            let instances: Vec<_> = rest.take(room).map(|(_, instance)| instance.clone()).collect();
            let Some(last) = instances.last().map(|last| instance_key(last)) else { continue };
            room -= instances.len();
            lists.push((service.clone(), instances));
            if room == 0 {
                return (lists, Some((service.clone(), last)));
            }
        }
        (lists, None)
    }

    /// Removes and returns whole services, until they have [`MAX_STEP_ITEMS`] instances or none is left.
    fn take_batch(&mut self) -> Lists {
        let mut batch = Vec::new();
        let mut count = 0;
        while count < MAX_STEP_ITEMS
            && let Some((service, instances)) = self.services.pop_first()
        {
            count += instances.len();
            batch.push((service, instances.into_values().collect()));
        }
        self.discarded += count;
        if count > 0 && self.services.is_empty() {
            tracing::info!(
                instances = self.discarded,
                "removed last-known instances that did not register again"
            );
        }
        batch
    }
}

impl Naming {
    /// Returns the number of last-known instances: the saved instances, and the listed imported instances.
    pub fn last_known_count(&self) -> usize {
        self.registry.last_known.count()
    }

    /// Records when this node's lists were saved. Call this before [`Self::needs_last_known`], which compares
    /// that time with the loaded data.
    pub fn set_last_known_time(&mut self, saved_at: Millis) {
        self.registry.last_known.own.saved_at = saved_at;
    }

    /// Returns whether this node's saved instances would be listed: the restart hold lasts, and no member has
    /// sent data that supersede them.
    pub fn needs_last_known(&self, now: Millis) -> bool {
        let [own_end, _] = self.registry.last_known.ends(self.hold_end);
        now < own_end
    }

    /// Records that another member has sent complete data up to the time `until`, and starts to discard the
    /// lists that were saved earlier.
    pub(in crate::naming) fn supersede_last_known(&mut self, now: Millis, until: Millis) {
        let known = &mut self.registry.last_known.superseded_until;
        *known = until.max(*known);
        self.discard_last_known(now);
    }

    /// Lists this node's saved instances until their providers register again or the restart hold ends.
    ///
    /// Call this after the initial load, and before the node serves.
    pub fn restore_last_known(
        &mut self,
        now: Millis,
        lists: impl IntoIterator<Item = (ServiceKey, Vec<Instance>)>,
    ) {
        if !self.needs_last_known(now) {
            return;
        }
        for (service, instances) in lists {
            let instances: Vec<_> = instances.into_iter().map(|one| self.as_saved(&service, one)).collect();
            self.add_last_known(now, &service, |last_known| {
                instances.into_iter().for_each(|instance| last_known.own.add(&service, instance));
            });
        }
    }

    /// Records that all saved instances have been restored, or that none are needed.
    ///
    /// A member may then borrow the instances that the other members have saved, until [`Naming::is_loaded`].
    pub fn finish_restore(&mut self, now: Millis) {
        let last_known = &mut self.registry.last_known;
        last_known.is_restored = true;
        if last_known.own.services.is_empty() {
            // An empty file may come from an earlier start without data. Its time must not keep this member
            // from borrowing lists that were saved before it.
            last_known.own.saved_at = Millis(0);
        }
        self.borrow_from_next(now);
    }

    /// Updates the check records of the saved instances whose check may have changed. One call handles about
    /// `MAX_STEP_ITEMS` instances, and leaves the rest for the next step.
    pub(in crate::naming) fn review_last_known(&mut self, now: Millis) {
        let mut handled = 0;
        while handled < MAX_STEP_ITEMS
            && let Some(service) = self.registry.last_known.to_review.pop_first()
        {
            handled += 1;
            // The own lists, and then the borrowed lists.
            for index in 0..2 {
                let saved = self.registry.last_known.saved()[index].services.get(&service);
                let instances: Vec<_> = saved.into_iter().flat_map(BTreeMap::values).cloned().collect();
                handled += instances.len();
                for instance in instances {
                    let reviewed = self.as_saved(&service, Instance::clone(&instance));
                    self.registry.last_known.saved_mut()[index].add(&service, reviewed);
                }
            }
            self.checks.follow_saved(now, &self.registry, &service);
            self.registry.invalidate_draft(&service);
            self.mark_changed(&service);
        }
    }

    /// Lists the saved instances that `add` adds to `service`, except those whose providers have already
    /// registered again. Does nothing if the service is persistent by now.
    fn add_last_known(
        &mut self,
        now: Millis,
        service: &ServiceKey,
        add: impl FnOnce(&mut LastKnownInstances),
    ) {
        if self.is_ephemeral(service) == Some(false) {
            return;
        }
        add(&mut self.registry.last_known);
        let entry = self.registry.services.get(service);
        for (client, publication) in entry.into_iter().flat_map(|entry| entry.publications.iter()) {
            for instance in publication.instances.iter() {
                self.registry.last_known.take_registered(client, service, instance);
            }
        }
        self.checks.follow_saved(now, &self.registry, service);
        self.registry.invalidate_draft(service);
        self.mark_changed(service);
    }

    /// Returns whether other members can borrow from this member: it lists instances that it has saved, or
    /// may still restore some.
    pub(in crate::naming) fn offers_last_known(&self, now: Millis) -> bool {
        let last_known = &self.registry.last_known;
        if last_known.is_restored {
            self.needs_last_known(now) && !last_known.own.services.is_empty()
        } else {
            self.is_in_restart_hold(now)
        }
    }

    /// Returns the page of this node's saved instances that another member has requested.
    ///
    /// The page is empty if the lists are older than the requester wants. It is pending if this node has yet
    /// to read them, and the requester then waits.
    pub(in crate::naming) fn last_known_page(&self, now: Millis, request: LastKnownRequest) -> LastKnownPage {
        let LastKnownInstances { own, is_restored, .. } = &self.registry.last_known;
        let age = now.since(own.saved_at);
        let is_offered = self.offers_last_known(now);
        let is_wanted = request.after.is_some() || age <= request.max_age;
        let (lists, next) = if is_offered && *is_restored && is_wanted {
            own.page(request.after.as_ref())
        } else {
            Default::default()
        };
        let is_pending = is_offered && !is_restored;
        let remaining = self.hold_end.since(now);
        LastKnownPage { after: request.after, is_pending, lists, next, age, remaining }
    }

    /// Lists the saved instances that another member has sent, if this member still awaits providers.
    pub(in crate::naming) fn add_borrowed(&mut self, now: Millis, page: LastKnownPage) {
        let is_wanted = self.awaits_providers(now) && self.registry.last_known.removed.len() < MAX_REMOVED;
        if !is_wanted || page.lists.is_empty() {
            return;
        }
        let last_known = &mut self.registry.last_known;
        let saved_at = now - page.age;
        let until = now + page.remaining.min(self.options.restart_hold);
        if last_known.borrowed.services.is_empty() {
            last_known.borrowed_until = until;
            last_known.borrowed_all_at = Millis(0);
        }
        last_known.borrowed_until = last_known.borrowed_until.min(until);
        last_known.borrowed.saved_at = saved_at;
        if page.next.is_none() {
            last_known.borrowed_all_at = saved_at;
        }
        for (service, instances) in page.lists {
            let instances = instances.into_iter().map(Arc::unwrap_or_clone);
            let instances: Vec<_> = instances.map(|one| self.as_saved(&service, one)).collect();
            self.add_last_known(now, &service, |last_known| {
                instances.into_iter().for_each(|instance| last_known.borrow(&service, instance));
            });
        }
    }

    /// Records that the instance at `ip:port` is gone.
    ///
    /// The address is then not borrowed from a member that has missed the removal, and other sites are told
    /// to drop their copies.
    pub(in crate::naming) fn record_removal(
        &mut self,
        now: Millis,
        service: &ServiceKey,
        ip: &str,
        port: u16,
    ) {
        self.record_departure(now, service, ip, port);
        if self.awaits_providers(now) && self.registry.last_known.removed.len() < MAX_REMOVED {
            self.registry.last_known.removed.insert((service.clone(), ip.into(), port));
        }
    }

    /// Removes the saved instances, and hides the imported instances, at an address that a client has
    /// deregistered. If the list becomes empty, the restart hold does not hold back its push.
    pub(in crate::naming) fn remove_last_known(
        &mut self,
        now: Millis,
        service: &ServiceKey,
        ip: &str,
        port: u16,
    ) {
        self.record_removal(now, service, ip, port);
        let imported = self.registry.last_known.imported.mark_moved(now, service, ip, port);
        if self.registry.last_known.take(service, &ip.into(), port, None).is_empty() && imported.is_empty() {
            return;
        }
        if self.is_ephemeral(service) != Some(false) {
            self.imported_changed(now, service);
        }
    }

    /// Lists the ephemeral `instances` that the registry `source` has for `service`, except those whose
    /// providers have registered here.
    ///
    /// `instances` is the complete list. An instance of an earlier call that is not in it is removed after
    /// the grace period of `lifetime`.
    ///
    /// # Errors
    /// Returns an [`InstanceImportError`] without changing anything.
    pub fn import_instances(
        &mut self,
        now: Millis,
        service: &ServiceKey,
        instances: Vec<Instance>,
        source: Option<&str>,
        lifetime: ImportLifetime,
    ) -> Result<ImportSummary, InstanceImportError> {
        let service = &self.registry.intern(service);
        let entry = self.registry.services.get(service);
        if entry.is_some_and(|entry| !entry.ephemeral) && !instances.is_empty() {
            return Err(InstanceImportError::Persistent);
        }
        let published = entry.into_iter().flat_map(|entry| entry.instances());
        let registered: HashSet<_> =
            published.map(|instance| (instance.ip.as_str(), instance.port)).collect();
        let last_known = &mut self.registry.last_known;
        let addresses: Vec<_> =
            instances.iter().map(|instance| (instance.ip.clone(), instance.port)).collect();
        let refilling_since = self.retention.source.refilling_since(now);
        let listing = Listing { source: source.map(ArcStr::from), lifetime, registered, refilling_since };
        let summary = last_known.imported.refresh(now, service, instances, listing)?;
        // The imported instance replaces a saved instance at its address. Otherwise the saved instance would
        // stay listed after the source has dropped the address.
        for (ip, port) in addresses {
            last_known.take(service, &ip, port, None);
        }
        if summary.changed {
            self.imported_changed(now, service);
        }
        Ok(summary)
    }

    /// Lists the imported instances of one service that another member has sent to this starting member, and
    /// takes over the time of the source's latest listing.
    pub(in crate::naming) fn restore_imported(&mut self, now: Millis, records: ImportedService) {
        let service = records.service.clone();
        if records.link.is_some() {
            let listed = records.imported.iter().filter(|import| !import.is_omitted);
            self.retention.source.restore(listed.map(|import| now - import.age).max());
        }
        if self.is_ephemeral(&service) != Some(false) {
            self.registry.last_known.imported.restore(now, records);
        }
        if self.registry.last_known.imported.contains_service(&service) {
            self.imported_changed(now, &service);
        }
    }

    /// Keeps the instances of an ended connection listed for the link's grace period, if a two-way link
    /// covers `service`. Their provider may be moving to the source, which lists it only a moment later.
    pub(in crate::naming) fn keep_departed(
        &mut self,
        now: Millis,
        service: &ServiceKey,
        instances: &[Arc<Instance>],
    ) {
        if !self.registry.last_known.imported.is_linked(service) {
            return;
        }
        let entry = self.registry.services.get(service);
        let published = entry.into_iter().flat_map(|entry| entry.instances());
        let registered: HashSet<_> = published.map(|instance| (&instance.ip, instance.port)).collect();
        for instance in instances.iter().filter(|one| !registered.contains(&(&one.ip, one.port))) {
            // An imported instance is never probed or held back. So a newcomer that has never passed would
            // start to get calls by leaving.
            if !instance.check.awaits_readiness() {
                let departed = Instance { check: Default::default(), ..Instance::clone(instance) };
                self.registry.last_known.imported.mark_departed(now, service, Arc::new(departed));
            }
        }
        self.imported_changed(now, service);
    }

    /// Hides the imported instances at the address of an HTTP client that has deregistered at another member.
    pub(in crate::naming) fn withdraw_imported(
        &mut self,
        now: Millis,
        client: &ClientId,
        service: &ServiceKey,
    ) {
        if !matches!(client, ClientId::Address { ephemeral: true, .. }) {
            return;
        }
        let (ip, port) = client.ip_and_port();
        let Ok(port) = port.parse() else { return };
        self.record_removal(now, service, ip, port);
        if !self.registry.last_known.imported.mark_moved(now, service, ip, port).is_empty() {
            self.imported_changed(now, service);
        }
    }

    /// Schedules a new snapshot of `service` after its last-known instances have changed.
    ///
    /// The service then exists like any other, and counts as having had instances. So its list is pushed even
    /// if it becomes empty during the restart hold.
    pub(in crate::naming) fn imported_changed(&mut self, now: Millis, service: &ServiceKey) {
        self.registry.service(now, service, true).ever_published = true;
        self.registry.invalidate_draft(service);
        self.mark_changed(service);
    }

    /// Removes one batch of saved instances, if their time is up or complete data have superseded them.
    ///
    /// Unless they are superseded, the instances are reported as lost. The saved lists do not say whether a
    /// client used gRPC or HTTP, so the reported cause is a missing heartbeat.
    pub(in crate::naming) fn discard_last_known(&mut self, now: Millis) {
        if !self.awaits_providers(now) {
            self.registry.last_known.removed = HashSet::default();
        }
        let last_known = &mut self.registry.last_known;
        let ends = last_known.ends(self.hold_end);
        let lists = match ends.map(|end| end <= now) {
            [true, _] if !last_known.own.services.is_empty() => &mut last_known.own,
            [_, true] => &mut last_known.borrowed,
            _ => return,
        };
        let is_lost = lists.saved_at >= last_known.superseded_until;
        for (service, instances) in lists.take_batch() {
            if is_lost {
                self.effects.push(Effect::Lost(service.clone(), instances, Cause::Heartbeat));
            }
            self.registry.invalidate_draft(&service);
            self.review_listing(&service);
        }
    }
}
