//! Holds back empty lists after a start, until providers have had time to register again.
//!
//! A list that is empty only because no provider has registered yet would make subscribers drop all
//! providers, so it is not pushed during [`restart_hold`](super::NamingOptions::restart_hold). A list that
//! this node saw become empty is pushed at once. Services with last-known instances are not empty to begin
//! with.

use super::{Naming, Subscription};
use crate::ids::ServiceKey;
use crate::time::Millis;
use std::sync::Arc;

impl Naming {
    /// Returns whether the restart hold is still in effect.
    pub fn is_in_restart_hold(&self, now: Millis) -> bool {
        now < self.hold_until()
    }

    /// Returns the end of the restart hold.
    pub(super) fn hold_until(&self) -> Millis {
        self.options.started + self.options.restart_hold
    }

    /// Returns when held lists and last-known instances are released, if there are any.
    pub(super) fn release_at(&self) -> Option<Millis> {
        (!self.held.is_empty() || self.registry.last_known.has_restored()).then(|| self.hold_until())
    }

    pub(super) fn hold(&mut self, service: &ServiceKey, to: &[Arc<Subscription>]) {
        self.held_empty_pushes += 1;
        tracing::debug!(%service, subscribers = to.len(), "holding back an empty list: no instance has registered since startup");
        let waiting = self.held.entry(service.clone()).or_default();
        waiting.extend(to.iter().map(|to| to.client.clone()));
    }

    /// After the hold, drops the last-known instances and pushes the held lists.
    pub(super) fn release(&mut self, now: Millis) {
        if now < self.hold_until() {
            return;
        }
        self.expire_last_known(now);
        if self.held.is_empty() {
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
