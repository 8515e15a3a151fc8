//! Extends the wait for lost clients while other clients are still returning.
//!
//! A client *returns* when it registers the address of a retained or saved instance again. Thousands of
//! clients can take longer for that than the [reconnect grace](crate::naming::NamingOptions::reconnect_grace)
//! or the [restart hold](crate::naming::NamingOptions::restart_hold), and the last providers would be removed
//! although they work. So neither wait ends until no client has returned for a third of its length. For
//! example, with a restart hold of 60 s, a provider that returns after 55 s extends the hold to 75 s.
//!
//! The waits themselves are in `mod.rs` for ended connections, and in `hold.rs` and `last_known.rs` for a
//! restart.

use crate::base::ids::ServiceKey;
use crate::base::time::Millis;
use crate::cluster::PublicationKey;
use crate::model::instance::Instance;
use crate::naming::Naming;
use crate::naming::last_contact::{ContactSource, LastContact};
use std::sync::Arc;

/// Maximum extension of a reconnect grace. Without a limit, a client that keeps being retained and returning
/// would extend the grace of all other clients forever.
///
/// The restart hold needs no limit, because each saved instance is replaced only once.
const MAX_GRACE_EXTENSION: Millis = Millis::from_secs(600);

/// Returns for how long after the latest return a wait of this `length` continues.
fn patience(length: Millis) -> Millis {
    Millis(length.0 / 3)
}

impl Naming {
    /// Extends the restart hold or the reconnect grace if `instances` are the new registration of an awaited
    /// client. Call this before the publication is added. Its first instance decides.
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
            // A retained publication counts as returned only once. Otherwise a provider that keeps crashing
            // would extend the grace each time that it registers its address.
            if self.retained_until(now, &PublicationKey::new(&client, service)).is_some()
                && let Some(retained) = self.registry.publication(&client, service)
                && retained.beat.source() != ContactSource::Returned
            {
                retained.beat = LastContact::new(now, ContactSource::Returned);
                self.retention.returning_until = until;
            }
        }
    }

    /// Returns the actual end of a reconnect grace that would end at `due` without an extension. Further
    /// returns can postpone it again.
    pub(in crate::naming) fn grace_end(&self, due: Millis) -> Millis {
        self.retention.returning_until.clamp(due, due + MAX_GRACE_EXTENSION)
    }
}
