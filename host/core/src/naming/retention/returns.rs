//! Extends the wait for clients while they are still returning.
//!
//! Thousands of clients take longer than the [reconnect grace](crate::naming::NamingOptions::reconnect_grace)
//! or the [restart hold](crate::naming::NamingOptions::restart_hold) to register again. So neither ends until
//! no client has returned for a third of its length.

use crate::base::ids::ServiceKey;
use crate::base::time::Millis;
use crate::cluster::PublicationKey;
use crate::model::instance::Instance;
use crate::naming::Naming;
use crate::naming::last_contact::{ContactSource, LastContact};
use std::sync::Arc;

/// Maximum extension of a reconnect grace, which a client that keeps being retained would otherwise extend
/// forever. The restart hold needs none, because a last-known instance is replaced only once.
const MAX_GRACE_EXTENSION: Millis = Millis::from_secs(600);

/// Returns the time without a return after which a wait of this `length` may end.
fn patience(length: Millis) -> Millis {
    Millis(length.0 / 3)
}

impl Naming {
    /// Records whether a new publication, which is about to be added, is that of a client that was awaited.
    pub(in crate::naming) fn record_return(
        &mut self,
        now: Millis,
        service: &ServiceKey,
        instances: &[Arc<Instance>],
    ) {
        let Some(instance) = instances.first() else { return };
        if self.is_in_restart_hold(now) && self.registry.last_known.is_saved(service, instance) {
            let until = now + patience(self.options.restart_hold);
            self.hold_end = self.hold_end.max(until);
            self.registry.last_known.keep_borrowed(until);
        }
        let until = now + patience(self.options.reconnect_grace);
        if self.retention.returning_until >= until {
            return;
        }
        for client in self.connections_at(service, &instance.ip, instance.port) {
            // It counts once, however often a provider that keeps crashing registers its address.
            if self.retained_until(now, &PublicationKey::new(&client, service)).is_some()
                && let Some(retained) = self.registry.publication(&client, service)
                && retained.beat.source() != ContactSource::Returned
            {
                retained.beat = LastContact::new(now, ContactSource::Returned);
                self.retention.returning_until = until;
            }
        }
    }

    /// Returns when a reconnect grace that is due to end at `due` does end, unless more clients return.
    pub(in crate::naming) fn grace_end(&self, due: Millis) -> Millis {
        self.retention.returning_until.clamp(due, due + MAX_GRACE_EXTENSION)
    }
}
