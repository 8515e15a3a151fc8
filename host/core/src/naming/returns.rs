//! Extends the wait for clients while they are still returning.
//!
//! Thousands of clients take longer than the [reconnect grace](super::NamingOptions::reconnect_grace) or the
//! [restart hold](super::NamingOptions::restart_hold) to register again. So neither ends until no client has returned
//! for a third of its length.

use super::Naming;
use super::registry::{ContactSource, LastContact};
use crate::cluster::PublicationKey;
use crate::ids::{ClientId, ServiceKey};
use crate::instance::Instance;
use crate::time::Millis;
use std::sync::Arc;

/// Maximum extension of a reconnect grace, which a client that keeps leaving copies behind would otherwise extend forever. The
/// restart hold needs none, because a last-known instance is replaced only once.
const MAX_GRACE_EXTENSION: Millis = Millis::from_secs(600);

/// After an outage, the Java SDK may connect, register, and at once abandon that connection for another. A connection
/// that ends this soon after its return is therefore no sign that the provider has ended.
const SETTLING_TIME: Millis = Millis::from_secs(3);

/// Returns the time without a return after which a wait of this `length` may end.
fn patience(length: Millis) -> Millis {
    Millis(length.0 / 3)
}

impl Naming {
    /// Notes a connection to this node that is about to replace last-known instances.
    pub(super) fn record_local_return(
        &mut self,
        now: Millis,
        client: &ClientId,
        service: &ServiceKey,
        instances: &[Arc<Instance>],
    ) {
        let last_known = &mut self.registry.last_known;
        let is_connection = matches!(client, ClientId::Connection(_));
        if is_connection && instances.iter().any(|instance| last_known.is_saved(service, instance)) {
            last_known.replaced_at.insert(client.clone(), now);
        }
    }

    /// Ends a connection. Its instances stay for the reconnect grace if the client `is_moving`, or has only just returned.
    pub fn end_connection(&mut self, now: Millis, client: &ClientId, is_moving: bool) {
        let returned_at = self.registry.last_known.replaced_at.remove(client);
        let has_just_returned = returned_at.is_some_and(|at| now.since(at) < SETTLING_TIME);
        if is_moving || has_just_returned { self.detach(now, client) } else { self.disconnect(now, client) }
    }

    /// Records whether a new publication, which is about to be added, is that of a client that was awaited.
    pub(super) fn record_return(&mut self, now: Millis, service: &ServiceKey, instances: &[Arc<Instance>]) {
        let Some(instance) = instances.first() else { return };
        if self.is_in_restart_hold(now) && self.registry.last_known.is_saved(service, instance) {
            let until = now + patience(self.options.restart_hold);
            self.hold_end = self.hold_end.max(until);
            self.registry.last_known.keep_borrowed(until);
        }
        let until = now + patience(self.options.reconnect_grace);
        if self.returning_until >= until {
            return;
        }
        for client in self.connections_at(service, &instance.ip, instance.port) {
            // A copy counts once, however often a provider that keeps crashing registers its address.
            if (self.is_detached(&client) || self.is_orphan(&PublicationKey::new(&client, service)))
                && let Some(copy) = self.registry.publication(&client, service)
                && copy.beat.source() != ContactSource::Returned
            {
                copy.beat = LastContact::new(now, ContactSource::Returned);
                self.returning_until = until;
            }
        }
    }

    /// Returns when a reconnect grace that is due to end at `due` does end, unless more clients return.
    pub(super) fn grace_end(&self, due: Millis) -> Millis {
        self.returning_until.clamp(due, due + MAX_GRACE_EXTENSION)
    }
}
