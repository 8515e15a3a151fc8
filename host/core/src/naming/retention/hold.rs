//! Holds back the pushes of empty lists after a start, until providers have had time to register again.
//!
//! The *restart hold* is the first [`restart_hold`](crate::naming::NamingOptions::restart_hold) of a node's
//! run, 60 s by default. For example, a node starts at 10:00:00 without saved lists. A consumer subscribes at
//! 10:00:02, and the provider registers again at 10:00:05. An empty list at 10:00:02 would make the consumer
//! drop a provider that works. So the push is held until the service gets an instance, or the hold ends.
//!
//! A list that this node has seen become empty is not held. Neither is a service with last-known instances,
//! which is not empty to begin with.
//!
//! `naming/clients/pushes.rs` decides which pushes are held. This file remembers their subscribers, and
//! releases them. `returns.rs` extends the hold while providers return, and `last_known.rs` lists the saved
//! instances during the hold.

use crate::base::ids::ServiceKey;
use crate::base::time::Millis;
use crate::naming::{Naming, Subscription};
use std::sync::Arc;

impl Naming {
    /// Returns whether the restart hold is still in effect.
    pub fn is_in_restart_hold(&self, now: Millis) -> bool {
        now < self.hold_end
    }

    /// Returns whether this member of a cluster may still lack providers from before a restart.
    ///
    /// That is so if no other member has sent it complete data, and the providers have had no chance to
    /// return: the restart hold lasts, or this member has never been ready for clients.
    pub(in crate::naming) fn awaits_providers(&self, now: Millis) -> bool {
        let was_never_ready = !self.fitness.has_caught_up && !self.fitness.is_ready();
        self.distro.is_some()
            && !self.has_loaded_complete_data()
            && (self.is_in_restart_hold(now) || was_never_ready)
    }

    /// Adapts the end of the restart hold to a change of this member's fitness.
    ///
    /// A member that restarts and is isolated cannot hear the members that most providers are connected to.
    /// So its hold lasts for the isolation grace, 15 minutes by default. Once the member has a quorum, at
    /// most one ordinary hold remains. For example, with a start at 10:00 and a quorum at 10:05, the hold
    /// ends at 10:06.
    pub(in crate::naming) fn adjust_hold(&mut self, now: Millis) {
        if self.fitness.has_quorum {
            self.hold_end = self.hold_end.min(now + self.options.restart_hold);
        } else if self.fitness.is_ready() && !self.fitness.has_caught_up && self.is_in_restart_hold(now) {
            self.hold_end = self.hold_end.max(self.options.started + self.options.isolation_grace);
        }
    }

    /// Returns when [`Self::release`] next has work, or `None` if no list is held and no saved instance is
    /// listed.
    pub(in crate::naming) fn release_at(&self) -> Option<Millis> {
        let held = (!self.held.is_empty()).then_some(self.hold_end);
        held.into_iter().chain(self.registry.last_known.next_discard(self.hold_end)).min()
    }

    /// Records that the subscribers `to` were not sent the empty list of `service`, so that they get a push
    /// when the hold ends.
    pub(in crate::naming) fn hold(&mut self, service: &ServiceKey, to: &[Arc<Subscription>]) {
        self.held_empty_pushes += 1;
        tracing::debug!(%service, subscribers = to.len(), "holding back an empty list: no instance has \
            registered since startup");
        let waiting = self.held.entry(service.clone()).or_default();
        waiting.extend(to.iter().map(|to| to.client.clone()));
    }

    /// Discards the saved instances whose time is up. Once the restart hold has ended, also schedules the
    /// pushes that were held.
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
