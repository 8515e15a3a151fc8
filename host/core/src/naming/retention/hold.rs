//! Holds back empty lists after a start, until providers have had time to register again.
//!
//! A list that is empty only because no provider has registered yet would make subscribers drop all
//! providers, so it is not pushed during [`restart_hold`](crate::naming::NamingOptions::restart_hold). A list
//! that this node saw become empty is pushed at once. Services with last-known instances are not empty to
//! begin with.

use crate::base::ids::ServiceKey;
use crate::base::time::Millis;
use crate::naming::{Naming, Subscription};
use std::sync::Arc;

impl Naming {
    /// Returns whether the restart hold is still in effect.
    pub fn is_in_restart_hold(&self, now: Millis) -> bool {
        now < self.hold_end
    }

    /// Returns whether this member may lack providers from before a restart: it has loaded no complete data,
    /// and they have had no time to return, or could not because it has never been ready.
    pub(in crate::naming) fn awaits_providers(&self, now: Millis) -> bool {
        let was_never_ready = !self.fitness.has_caught_up && !self.fitness.is_ready();
        self.distro.is_some()
            && !self.has_loaded_complete_data()
            && (self.is_in_restart_hold(now) || was_never_ready)
    }

    /// Extends the hold of a member that has restarted in isolation, since most providers are with members
    /// that it cannot hear. Once it has a quorum, they get the usual time.
    pub(in crate::naming) fn adjust_hold(&mut self, now: Millis) {
        if self.fitness.has_quorum {
            self.hold_end = self.hold_end.min(now + self.options.restart_hold);
        } else if self.fitness.is_ready() && !self.fitness.has_caught_up && self.is_in_restart_hold(now) {
            self.hold_end = self.hold_end.max(self.options.started + self.options.isolation_grace);
        }
    }

    /// Returns when held lists and last-known instances are released, if there are any.
    pub(in crate::naming) fn release_at(&self) -> Option<Millis> {
        let held = (!self.held.is_empty()).then_some(self.hold_end);
        held.into_iter().chain(self.registry.last_known.next_discard(self.hold_end)).min()
    }

    pub(in crate::naming) fn hold(&mut self, service: &ServiceKey, to: &[Arc<Subscription>]) {
        self.held_empty_pushes += 1;
        tracing::debug!(%service, subscribers = to.len(), "holding back an empty list: no instance has \
            registered since startup");
        let waiting = self.held.entry(service.clone()).or_default();
        waiting.extend(to.iter().map(|to| to.client.clone()));
    }

    /// Drops obsolete last-known instances, and pushes the held lists after the hold.
    pub(in crate::naming) fn release(&mut self, now: Millis) {
        self.discard_last_known(now);
        if self.is_in_restart_hold(now) || self.held.is_empty() {
            return;
        }
        let held = std::mem::take(&mut self.held);
        tracing::info!(
            services = held.len(),
            "restart hold ended; pushing empty lists for services without instances"
        );
        for (service, clients) in held {
            for client in clients {
                self.pushes.schedule_one(now, Millis(0), &service, &client);
            }
        }
    }
}
