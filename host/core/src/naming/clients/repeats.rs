//! Recognises the clients without a connection that register again instead of sending heartbeats.
//!
//! One unchanged registration may come from a new process at the same address, which has to pass its check.
//! A series of them, each within the heartbeat timeout and with no heartbeat in between, comes from one.

use crate::base::hash::HashMap;
use crate::base::ids::{ClientId, ServiceKey};
use crate::base::time::Millis;
use crate::cluster::PublicationKey;
use crate::model::instance::Instance;

/// The time until which the next unchanged registration of a checked instance counts as a heartbeat.
#[derive(Debug, Default)]
pub(in crate::naming) struct RepeatedRegistrations(HashMap<PublicationKey, Millis>);

impl RepeatedRegistrations {
    /// Notes that a client registers `new` in place of `known`, and returns whether that continues a series.
    pub(in crate::naming) fn note(
        &mut self,
        now: Millis,
        (client, service): (&ClientId, &ServiceKey),
        known: &Instance,
        new: &Instance,
    ) -> bool {
        if known.check.revision().is_none() || matches!(client, ClientId::Connection(_)) {
            return false;
        }
        // Clients register as healthy whatever the check says, and leave the id to the node.
        let id = new.id.clone().or_else(|| known.id.clone());
        let new = Instance { id, healthy: known.healthy, ephemeral: known.ephemeral, ..new.clone() };
        if !new.has_same_values(known) {
            self.end(client, service);
            return false;
        }
        let previous = self.0.insert(PublicationKey::new(client, service), now + known.beat_timeout());
        previous.is_some_and(|until| now <= until)
    }

    /// Ends the series of a client that has sent a heartbeat, or whose instance is gone.
    pub(in crate::naming) fn end(&mut self, client: &ClientId, service: &ServiceKey) {
        if !self.0.is_empty() {
            self.0.remove(&PublicationKey::new(client, service));
        }
    }
}
