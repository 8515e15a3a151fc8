//! Last-known instances from before a restart, served until their providers register again.
//!
//! They are listed for at most [`restart_hold`](super::NamingOptions::restart_hold). No client owns them,
//! they are neither checked nor replicated, and they do not count as registered. A registration replaces the
//! matching instance and a deregistration removes it. The rest are removed when the hold ends, and
//! subscribers are notified.
//!
//! A member restores them only if its initial load brings no data that were complete after they were saved, as when
//! all members restart together, and discards them if a later load does. A deregistration removes one only on the
//! member that receives it.
//!
//! [Seeds](super::seeds) are listed in the same way, but have their own lifetime.

use super::seeds::{OwnedInstanceKey, SeedError, SeedLifetime, Seeded, Seeds, instance_key};
use super::{Effect, MAX_STEP_ITEMS, Naming};
use crate::cluster::message::SeededRecords;
use crate::ids::{ClientId, ServiceKey};
use crate::instance::{Cause, Instance};
use crate::time::Millis;
use arcstr::ArcStr;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

/// Last-known instances by service.
#[derive(Debug, Default)]
pub(super) struct LastKnownInstances {
    /// Those from before the restart. Empty after the restart hold.
    services: HashMap<ServiceKey, BTreeMap<OwnedInstanceKey, Arc<Instance>>>,
    /// Number of those that were removed because they had not registered again.
    discarded: usize,
    /// When they were saved.
    saved_at: Millis,
    /// Another member has sent all data up to this time.
    superseded_until: Millis,
    pub(super) seeds: Seeds,
}

impl LastKnownInstances {
    pub(super) fn has_restored(&self) -> bool {
        !self.services.is_empty()
    }

    pub(super) fn is_superseded(&self) -> bool {
        self.saved_at < self.superseded_until
    }

    pub(super) fn contains_service(&self, service: &ServiceKey) -> bool {
        self.services.contains_key(service) || self.seeds.contains_service(service)
    }

    pub(super) fn count(&self) -> usize {
        self.services.values().map(BTreeMap::len).sum::<usize>() + self.seeds.count()
    }

    pub(super) fn instances(&self, service: &ServiceKey) -> impl Iterator<Item = &Arc<Instance>> {
        self.seeds.instances(service).chain(self.services.get(service).into_iter().flat_map(BTreeMap::values))
    }

    fn add(&mut self, service: &ServiceKey, instance: Instance) {
        let all = self.services.entry(service.clone()).or_default();
        all.insert(instance_key(&instance), Arc::new(instance));
    }

    /// Removes and returns the instances and seeds that a registration replaces.
    pub(super) fn remove_registered(
        &mut self,
        now: Millis,
        client: &ClientId,
        service: &ServiceKey,
        instances: &[Arc<Instance>],
    ) -> Vec<Arc<Instance>> {
        let mut replaced = Vec::new();
        for instance in instances {
            replaced.extend(self.seeds.mark_moved(now, service, &instance.ip, instance.port));
            replaced.extend(self.take_registered(client, service, instance));
        }
        replaced
    }

    /// Removes and returns the instances that `instance` replaces. An HTTP client has one instance per address, so it
    /// matches any service cluster; a connection must match the cluster too.
    fn take_registered(
        &mut self,
        client: &ClientId,
        service: &ServiceKey,
        instance: &Instance,
    ) -> Vec<Arc<Instance>> {
        let Some(all) = self.services.get_mut(service) else { return Vec::new() };
        let replaced = match client {
            ClientId::Connection(_) => all.remove(&instance_key(instance)).into_iter().collect(),
            ClientId::Address { .. } => take_address(all, &instance.ip, instance.port),
        };
        self.drop_if_empty(service);
        replaced
    }

    /// Removes and returns as many services as one step handles.
    fn take_batch(&mut self) -> Vec<(ServiceKey, Vec<Arc<Instance>>)> {
        let (mut batch, mut count) = (Vec::new(), 0);
        for (service, instances) in self.services.extract_if(|_, _| true) {
            count += instances.len();
            batch.push((service, instances.into_values().collect()));
            if count >= MAX_STEP_ITEMS {
                break;
            }
        }
        self.discarded += count;
        if count > 0 && self.services.is_empty() {
            self.services.shrink_to_fit();
            tracing::info!(
                instances = self.discarded,
                "removed last-known instances that did not register again"
            );
        }
        batch
    }

    /// Removes the instances at `ip:port`, and returns whether there were any.
    fn take(&mut self, service: &ServiceKey, ip: &str, port: u16) -> bool {
        let Some(all) = self.services.get_mut(service) else { return false };
        let found = take_address(all, &ip.into(), port);
        self.drop_if_empty(service);
        !found.is_empty()
    }

    pub(super) fn drop_service(&mut self, service: &ServiceKey) {
        self.services.remove(service);
        self.seeds.remove(service);
    }

    fn drop_if_empty(&mut self, service: &ServiceKey) {
        if self.services.get(service).is_some_and(BTreeMap::is_empty) {
            self.services.remove(service);
        }
    }
}

/// Removes the instances at `ip:port` in all service clusters.
fn take_address(
    all: &mut BTreeMap<OwnedInstanceKey, Arc<Instance>>,
    ip: &ArcStr,
    port: u16,
) -> Vec<Arc<Instance>> {
    let from: OwnedInstanceKey = (ip.clone(), port, "".into());
    let keys = all.range(from..).map(|(key, _)| key).take_while(|key| key.0 == *ip && key.1 == port);
    let keys: Vec<OwnedInstanceKey> = keys.cloned().collect();
    keys.iter().filter_map(|key| all.remove(key)).collect()
}

impl Naming {
    /// Returns the number of last-known instances, including seeds.
    pub fn last_known_count(&self) -> usize {
        self.registry.last_known.count()
    }

    /// Records when the last-known instances were saved.
    pub fn set_last_known_time(&mut self, saved_at: Millis) {
        self.registry.last_known.saved_at = saved_at;
    }

    /// Returns whether last-known instances would be listed: the restart hold lasts, and no member has sent data that
    /// supersede them.
    pub fn needs_last_known(&self, now: Millis) -> bool {
        self.is_in_restart_hold(now) && !self.registry.last_known.is_superseded()
    }

    /// Records that another member has sent all data up to the time `until`.
    pub(super) fn supersede_last_known(&mut self, now: Millis, until: Millis) {
        let known = &mut self.registry.last_known.superseded_until;
        *known = until.max(*known);
        self.discard_last_known(now);
    }

    /// Lists last-known instances until they register again or the restart hold ends. Call this after the initial
    /// load, and before the node serves.
    pub fn restore_last_known(
        &mut self,
        now: Millis,
        lists: impl IntoIterator<Item = (ServiceKey, Vec<Instance>)>,
    ) {
        if !self.needs_last_known(now) {
            return;
        }
        for (service, instances) in lists {
            if self.is_ephemeral(&service) == Some(false) {
                continue;
            }
            for instance in instances {
                self.registry.last_known.add(&service, Instance { ephemeral: true, ..instance });
            }
            let entry = self.registry.services.get(&service);
            for (client, publication) in entry.into_iter().flat_map(|entry| entry.publications.iter()) {
                for instance in publication.instances.iter() {
                    self.registry.last_known.take_registered(client, &service, instance);
                }
            }
            self.registry.invalidate_draft(&service);
            self.mark_changed(now, &service);
        }
    }

    /// Removes a last-known instance that was deregistered. If the list becomes empty, it is pushed without
    /// being held.
    pub(super) fn remove_last_known(&mut self, now: Millis, service: &ServiceKey, ip: &str, port: u16) {
        let seeds = self.registry.last_known.seeds.mark_moved(now, service, ip, port);
        if !self.registry.last_known.take(service, ip, port) && seeds.is_empty() {
            return;
        }
        if self.is_ephemeral(service) != Some(false) {
            self.seeds_changed(now, service);
        }
    }

    /// Lists the ephemeral `instances` that another registry has for `service`, except those whose providers have
    /// registered here. Seeds of an earlier call that are not among them are removed after the grace period.
    ///
    /// # Errors
    /// Returns a [`SeedError`] without changing anything.
    pub fn seed(
        &mut self,
        now: Millis,
        service: &ServiceKey,
        instances: Vec<Instance>,
        lifetime: SeedLifetime,
    ) -> Result<Seeded, SeedError> {
        let service = &self.registry.intern(service);
        let entry = self.registry.services.get(service);
        if entry.is_some_and(|entry| !entry.ephemeral) && !instances.is_empty() {
            return Err(SeedError::Persistent);
        }
        let published = entry.into_iter().flat_map(|entry| entry.instances());
        let registered: HashSet<_> =
            published.map(|instance| (instance.ip.as_str(), instance.port)).collect();
        let last_known = &mut self.registry.last_known;
        let addresses: Vec<_> =
            instances.iter().map(|instance| (instance.ip.clone(), instance.port)).collect();
        let seeded = last_known.seeds.refresh(now, service, instances, lifetime, &registered)?;
        // A last-known instance must not outlast its seed.
        for (ip, port) in addresses {
            last_known.take(service, &ip, port);
        }
        if seeded.changed {
            self.seeds_changed(now, service);
        }
        Ok(seeded)
    }

    /// Lists the seeds that another member has for a service.
    pub(super) fn restore_seeds(&mut self, now: Millis, records: SeededRecords) {
        let service = records.service.clone();
        if self.is_ephemeral(&service) != Some(false) {
            self.registry.last_known.seeds.restore(now, records);
        }
        if self.registry.last_known.seeds.contains_service(&service) {
            self.seeds_changed(now, &service);
        }
    }

    /// In a two-way link, keeps the instances of a connection that has ended listed for the grace period: their
    /// provider may be moving to the other registry.
    pub(super) fn keep_departed(&mut self, now: Millis, service: &ServiceKey, instances: &[Arc<Instance>]) {
        if !self.registry.last_known.seeds.is_linked(service) {
            return;
        }
        let entry = self.registry.services.get(service);
        let published = entry.into_iter().flat_map(|entry| entry.instances());
        let registered: HashSet<_> = published.map(|instance| (&instance.ip, instance.port)).collect();
        for instance in instances.iter().filter(|one| !registered.contains(&(&one.ip, one.port))) {
            self.registry.last_known.seeds.mark_departed(now, service, instance.clone());
        }
        self.seeds_changed(now, service);
    }

    /// Hides the seed of an HTTP client that deregistered on another member.
    pub(super) fn withdraw_seed(&mut self, now: Millis, client: &ClientId, service: &ServiceKey) {
        if !matches!(client, ClientId::Address { ephemeral: true, .. }) {
            return;
        }
        let (ip, port) = client.ip_and_port();
        let Ok(port) = port.parse() else { return };
        if !self.registry.last_known.seeds.mark_moved(now, service, ip, port).is_empty() {
            self.seeds_changed(now, service);
        }
    }

    pub(super) fn expire_seeds(&mut self, now: Millis) {
        for service in self.registry.last_known.seeds.expire(now, self.options.metadata_expiry) {
            self.seeds_changed(now, &service);
        }
    }

    /// A seeded service exists like any other, and its list is pushed even if it becomes empty during the restart hold.
    fn seeds_changed(&mut self, now: Millis, service: &ServiceKey) {
        self.registry.service(now, service, true).ever_published = true;
        self.registry.invalidate_draft(service);
        self.mark_changed(now, service);
    }

    /// Removes a batch of last-known instances, if they are no longer needed. Unless complete data has replaced them,
    /// they are reported as lost. The kind of their clients is not stored, so the cause is that they were not heard from.
    pub(super) fn discard_last_known(&mut self, now: Millis) {
        if self.needs_last_known(now) {
            return;
        }
        for (service, instances) in self.registry.last_known.take_batch() {
            if !self.registry.last_known.is_superseded() {
                self.effects.push(Effect::Lost(service.clone(), instances, Cause::Heartbeat));
            }
            if !self.registry.services.contains_key(&service) {
                self.effects.push(Effect::Unpublish(service.clone()));
            }
            self.registry.invalidate_draft(&service);
            self.mark_changed(now, &service);
        }
    }
}
