//! Subscriptions, and the pushes to their subscribers.

use crate::ids::{ClientId, ServiceKey};
use crate::naming::lists::push::{PendingPush, Recipients};
use crate::naming::registry::quota::QuotaResource;
use crate::naming::{Effect, Naming, PUSH_RETRY_DELAY, QuotaExceeded, ServiceSnapshot, Subscription};
use crate::time::Millis;
use std::sync::Arc;

impl Naming {
    /// Adds a subscription. A new or changed subscription triggers a push to that subscriber only.
    pub fn subscribe(&mut self, now: Millis, subscription: Subscription) {
        // Cannot fail: quotas apply only to requests with an address.
        let _ = self.subscribe_from(now, None, subscription);
    }

    /// Subscribes like [`Naming::subscribe`], within the quotas of the `address` that the request came from.
    ///
    /// # Errors
    /// Returns [`QuotaExceeded`], without changing anything, if a new subscription would exceed a quota.
    pub fn subscribe_from(
        &mut self,
        now: Millis,
        address: Option<&str>,
        subscription: Subscription,
    ) -> Result<(), QuotaExceeded> {
        let id = subscription.client.clone();
        let mut is_new = true;
        if let Some(client) = self.registry.clients.get_mut(&id)
            && let Some(old) = client.subscription(&subscription.service)
        {
            is_new = false;
            if **old == subscription {
                client.touch(now);
                return Ok(());
            }
        }
        let usage = self.check_client_quota(address, &id, QuotaResource::Subscriptions, is_new.into())?;
        self.touch_client(now, &id);
        let service = self.registry.intern(&subscription.service);
        let subscription = Subscription { service: service.clone(), ..subscription };
        let (client, _) = self.registry.client(now, &id);
        let subscription = Arc::new(subscription);
        client.subscribe(&subscription, usage);
        let subscribers = self.registry.subscribers.entry(service.clone()).or_default();
        self.registry.totals.subscriptions +=
            usize::from(subscribers.insert(id.clone(), subscription).is_none());
        self.pushes.schedule_one(now, self.options.push_delay, &service, &id);
        Ok(())
    }

    /// Removes a subscription.
    pub fn unsubscribe(&mut self, client: &ClientId, service: &ServiceKey) {
        if let Some(entry) = self.registry.clients.get_mut(client) {
            entry.unsubscribe(service);
        }
        if let Some(all) = self.registry.subscribers.get_mut(service) {
            self.registry.totals.subscriptions -= usize::from(all.remove(client).is_some());
            if all.is_empty() {
                self.registry.subscribers.remove(service);
            }
        }
    }

    /// Schedules a retry of a failed push, if the client is still subscribed.
    pub fn push_failed(&mut self, now: Millis, client: &ClientId, service: &ServiceKey) {
        if self.registry.subscribers.get(service).is_some_and(|all| all.contains_key(client)) {
            self.pushes.schedule_one(now, PUSH_RETRY_DELAY, service, client);
        }
    }

    /// Pushes the matching services again, for when their lists are presented differently although no
    /// instance changed.
    pub fn repush(&mut self, now: Millis, matches: impl Fn(&ServiceKey) -> bool) {
        for service in self.registry.subscribers.keys().filter(|service| matches(service)) {
            self.pushes.schedule_all(now, self.options.push_delay, service);
        }
    }

    pub(in crate::naming) fn push_due(&mut self, now: Millis) {
        for (service, PendingPush { to, since, .. }) in self.pushes.take_due(now, self.options.push_delay) {
            if !self.switches.push_enabled {
                continue;
            }
            let Some(subscribers) = self.registry.subscribers.get(&service) else { continue };
            let to: Vec<Arc<Subscription>> = match to {
                Recipients::All => subscribers.values().cloned().collect(),
                Recipients::Only(ids) => ids.iter().filter_map(|id| subscribers.get(id)).cloned().collect(),
            };
            self.push(now, since, &service, to);
        }
    }

    pub(in crate::naming) fn push(
        &mut self,
        now: Millis,
        since: Millis,
        service: &ServiceKey,
        to: Vec<Arc<Subscription>>,
    ) {
        let entry = self.registry.services.get(service);
        let was_published = entry.is_some_and(|entry| entry.ever_published);
        let snapshot = match entry.and_then(|entry| entry.snapshot.clone()) {
            Some(snapshot) if !self.dirty.contains(service) => Some(snapshot),
            _ => self.refresh(now, service),
        };
        let snapshot = snapshot.unwrap_or_else(|| self.empty_snapshot(service));
        if !self.fitness.serves_list(snapshot.has_ephemeral_instances()) {
            return; // All lists are pushed again when that changes.
        }
        if snapshot.instances.is_empty() && !was_published && self.is_in_restart_hold(now) {
            return self.hold(service, &to);
        }
        self.held.remove(service);
        if !to.is_empty() {
            self.effects.push(Effect::Push { since, snapshot, to });
        }
    }

    /// Returns the snapshot pushed for an unknown service.
    fn empty_snapshot(&mut self, service: &ServiceKey) -> Arc<ServiceSnapshot> {
        self.revision += 1;
        Arc::new(ServiceSnapshot::empty(service.clone(), self.revision))
    }
}
