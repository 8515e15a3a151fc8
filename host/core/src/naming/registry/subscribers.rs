//! The subscribers of one service.

use crate::base::ids::ClientId;
use crate::base::time::Millis;
use crate::naming::{ServiceSnapshot, Subscription};
use arcstr::ArcStr;
use std::collections::BTreeMap;
use std::sync::Arc;

#[derive(Debug, Default)]
pub(in crate::naming) struct ServiceSubscribers {
    by_client: BTreeMap<ClientId, Arc<Subscription>>,
    /// The number of subscriptions with each value of [`Subscription::clusters`].
    by_clusters: BTreeMap<ArcStr, usize>,
    /// The latest snapshot while the service has only last-known instances, and so no entry.
    pub(super) last_known_snapshot: Option<Arc<ServiceSnapshot>>,
    /// Since when the restart hold, unfitness or the switch `pushEnabled` has withheld a push.
    pub(in crate::naming) withheld_since: Option<Millis>,
}

impl ServiceSubscribers {
    pub(in crate::naming) const fn by_client(&self) -> &BTreeMap<ClientId, Arc<Subscription>> {
        &self.by_client
    }

    /// Returns the distinct selections of service clusters.
    pub(in crate::naming) fn clusters(&self) -> impl Iterator<Item = &ArcStr> {
        self.by_clusters.keys()
    }

    /// Adds or replaces a client's subscription. Returns whether the client is new.
    pub(in crate::naming) fn insert(&mut self, subscription: Arc<Subscription>) -> bool {
        let was_known = self.remove(&subscription.client);
        *self.by_clusters.entry(subscription.clusters.clone()).or_default() += 1;
        self.by_client.insert(subscription.client.clone(), subscription);
        !was_known
    }

    /// Returns whether the client was subscribed.
    pub(in crate::naming) fn remove(&mut self, client: &ClientId) -> bool {
        let Some(removed) = self.by_client.remove(client) else { return false };
        match self.by_clusters.get_mut(&removed.clusters) {
            Some(count @ 2..) => *count -= 1,
            _ => drop(self.by_clusters.remove(&removed.clusters)),
        }
        true
    }
}
