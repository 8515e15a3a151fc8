//! Replicates what a publication's holder adds to it: the passes of its instances, and its retention.
//!
//! Such a write is an *amendment* of the current [`Version`]. It keeps the writer and the precedence, and
//! loses to every other write, so it can neither revive a removed instance nor hide a newer registration.
//! An HTTP client has no connection, so the member that probes it acts as its holder.

use super::Distro;
use super::scan::ScanJob;
use crate::base::ids::ClientId;
use crate::base::time::Millis;
use crate::cluster::message::MAX_RECORDS;
use crate::cluster::{DistroMessage, NodeId, PublicationKey, Version};
use crate::naming::Naming;
use crate::verdicts::check_state::CheckUpdate;
use std::collections::BTreeMap;

impl Distro {
    /// Sends a live publication to all members again, with the end of its retention if it is retained.
    pub(in crate::naming) fn amend(&mut self, now: Millis, key: &PublicationKey, retained: Option<Millis>) {
        let Some(version) = self.live_version(key) else { return };
        self.put_version(now, key, version.amended(self.id, now), None);
        self.retained.extend(retained.map(|until| (key.clone(), until)));
        for outbox in self.outboxes.values_mut() {
            outbox.add(key.clone());
        }
    }

    pub(super) fn live_version(&self, key: &PublicationKey) -> Option<Version> {
        self.ledger.get(key).filter(|entry| entry.removed.is_none()).map(|entry| entry.version)
    }

    /// Returns until when the holder of a publication has said that it retains it.
    pub(in crate::naming) fn retained_until(&self, key: &PublicationKey) -> Option<Millis> {
        self.retained.get(key).copied()
    }

    /// Returns the holder of a publication, if that is another member.
    fn remote_holder(&self, key: &PublicationKey) -> Option<NodeId> {
        let writer = self.live_version(key)?.node;
        (matches!(key.client, ClientId::Connection(_)) && writer != self.id).then_some(writer)
    }

    /// Returns a member that passes messages on to `holder`, if the link to that one may be broken.
    fn relay_to(&self, holder: NodeId) -> Option<NodeId> {
        let is_reachable = |node: &NodeId| self.view.is_serving(*node) && !self.view.suspected.contains(node);
        self.view.others.keys().copied().find(is_reachable).filter(|_| !is_reachable(&holder))
    }
}

impl Naming {
    /// Applies the findings about the publications that this node holds, and sends on the others.
    /// A lost message needs no retry, because the next probe finds the same difference.
    pub(in crate::naming) fn deliver_updates(&mut self, now: Millis, all: Vec<CheckUpdate>, may_relay: bool) {
        let mut outgoing = BTreeMap::<_, Vec<_>>::new();
        for update in all {
            let key = PublicationKey::new(&update.client, &update.service);
            match self.distro.as_ref().and_then(|distro| distro.remote_holder(&key)) {
                Some(holder) => outgoing.entry(holder).or_default().push(update),
                None => self.apply_update(now, &update),
            }
        }
        for (holder, updates) in outgoing {
            let relay = self.distro.as_ref().filter(|_| may_relay).and_then(|distro| distro.relay_to(holder));
            for part in updates.chunks(MAX_RECORDS) {
                let message = DistroMessage::Findings { updates: part.to_vec(), relay: relay.is_some() };
                self.send(relay.unwrap_or(holder), message);
            }
        }
    }

    pub(super) fn receive_findings(&mut self, now: Millis, mut updates: Vec<CheckUpdate>, relay: bool) {
        updates.retain(|update| matches!(update.client, ClientId::Connection(_)));
        if relay {
            self.deliver_updates(now, updates, false);
        } else {
            updates.iter().for_each(|update| self.apply_update(now, update));
        }
    }

    /// Reviews all connections, after their holders may have gone or returned.
    pub(in crate::naming) fn review_connections(&mut self, now: Millis) {
        let is_queued = self.distro.as_ref().is_some_and(|distro| distro.scans.has_queued_review());
        if !is_queued && self.registry.totals.connections > 0 {
            self.start_scan(now, ScanJob::ReviewConnections);
        }
    }

    /// Tells the other members if this one has lost the connection of a publication, also by a restart.
    /// A member that shuts down has told them of all its connections at once.
    pub(in crate::naming) fn announce_retention(&mut self, now: Millis, key: &PublicationKey) {
        let is_due = self.distro.as_ref().is_some_and(|distro| {
            self.is_remote_or_ended(&key.client)
                && distro.remote_holder(key).is_none()
                && distro.retained_until(key).is_none()
                && !distro.shutting_down
        });
        if is_due && let Some(distro) = &mut self.distro {
            distro.amend(now, key, Some(now + self.options.reconnect_grace));
        }
    }
}
