//! Subscriptions to services.

use crate::base::ids::{ClientId, ServiceKey};
use crate::base::time::Millis;
use crate::naming::registry::quota::QuotaResource;
use crate::naming::{Naming, QuotaExceeded, Subscription};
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
        self.schedule_first_push(now, &subscription);
        let subscribers = self.registry.subscribers.entry(service).or_default();
        self.registry.totals.subscriptions += usize::from(subscribers.insert(subscription));
        Ok(())
    }

    /// Removes a subscription.
    pub fn unsubscribe(&mut self, client: &ClientId, service: &ServiceKey) {
        if let Some(entry) = self.registry.clients.get_mut(client) {
            entry.unsubscribe(service);
        }
        if let Some(all) = self.registry.subscribers.get_mut(service) {
            self.registry.totals.subscriptions -= usize::from(all.remove(client));
            if all.by_client().is_empty() {
                self.registry.subscribers.remove(service);
            }
        }
    }
}
