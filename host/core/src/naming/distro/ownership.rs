//! Client ownership, and its transfer when the members change.

use super::scan::ScanJob;
use crate::base::ids::{ClientId, ServiceKey};
use crate::base::time::Millis;
use crate::cluster::{MemberView, NodeId, PublicationKey};
use crate::model::instance::{KEY_BEAT_INTERVAL, timing};
use crate::naming::Naming;
use crate::naming::last_contact::{ContactSource, LastContact};
use crate::naming::registry::OptionalDeadline;
use crate::naming::retention::Suspicion;
use crate::naming::ring::Ring;
use std::collections::BTreeSet;

/// Time after which the connections of a member that is not serving expire (N339). Source: Nacos
/// `nacos.naming.client.expired.time`.
pub const CLIENT_EXPIRY: Millis = Millis::from_secs(180);
/// Interval of the scan for expired connections. Source: Nacos `ConnectionBasedClientManager`.
const SWEEP_INTERVAL: Millis = Millis::from_secs(5);

impl Naming {
    /// Returns the member that tracks the heartbeats of an HTTP client; `None` for connections and on a
    /// standalone node.
    pub(in crate::naming) fn owner_of(&self, client: &ClientId) -> Option<NodeId> {
        self.ring.owner(client).filter(|_| matches!(client, ClientId::Address { .. }))
    }

    /// Returns whether this node tracks the heartbeats of `client`.
    pub(in crate::naming) fn owns(&self, client: &ClientId) -> bool {
        matches!(client, ClientId::Connection(_)) || self.ring.owns(client)
    }

    /// Updates the membership.
    pub fn set_view(&mut self, now: Millis, view: MemberView) {
        let Some(distro) = &mut self.distro else { return };
        distro.outboxes.retain(|peer, _| view.others.contains_key(peer));
        for peer in view.others.keys() {
            distro.outboxes.entry(*peer).or_default();
        }
        let has_other_holders = distro.view.others != view.others;
        distro.view = view;
        distro.verify_at.get_or_insert(now + super::VERIFY_INTERVAL);
        distro.sweep_at.get_or_insert(now + SWEEP_INTERVAL);
        self.update_absent(now);
        self.update_ring(now);
        if has_other_holders && self.checks.scheduler().has_targets() {
            self.review_connections(now);
        }
    }

    /// Divides the clients among the serving members.
    pub(in crate::naming) fn update_ring(&mut self, now: Millis) {
        let Some(distro) = &self.distro else { return };
        let mut members = distro.view.ring(distro.id);
        if self.fitness.is_withdrawn {
            members.remove(&distro.id);
        }
        let previous = self.set_ring(Ring { this: Some(distro.id), members });
        if previous != self.ring && self.registry.totals.ephemeral_addresses > 0 {
            self.start_scan(now, ScanJob::Reassign { previous });
        }
    }

    /// Returns the previous ring.
    pub(super) fn set_ring(&mut self, ring: Ring) -> Ring {
        let suspected = self.distro.as_ref().map(|distro| distro.view.suspected.clone()).unwrap_or_default();
        self.checks.set_ring(if self.checks.freshness().is_disconnected() {
            ring.without_others()
        } else {
            ring.for_checks(&suspected)
        });
        std::mem::replace(&mut self.ring, ring)
    }

    /// Returns whether some clients may have changed their owner, and have not been taken over yet.
    pub(in crate::naming) fn is_reassigning(&self) -> bool {
        self.distro.as_ref().is_some_and(|distro| distro.scans.has_reassignment())
    }

    /// Gives newly owned clients a full timeout, since their heartbeats went elsewhere.
    /// Those that are no longer owned are handed over with the age of their last heartbeat.
    pub(super) fn reassign<'a>(
        &mut self,
        now: Millis,
        previous: &Ring,
        keys: impl Iterator<Item = &'a PublicationKey>,
    ) {
        let mut released = Vec::new();
        for key in keys {
            match (previous.owns(&key.client), self.ring.owns(&key.client)) {
                (false, true) => self.take_over(now, key),
                (true, false) => released.extend(self.hand_over(now, key)),
                _ => {}
            }
        }
        self.send_renewals(released);
    }

    fn take_over(&mut self, now: Millis, key: &PublicationKey) {
        let Some(publication) = self.registry.publication(&key.client, &key.service) else { return };
        let Some(instance) = publication.instances.first().cloned() else { return };
        let interval = timing(&instance.metadata, KEY_BEAT_INTERVAL)
            .unwrap_or(Millis(self.switches.client_beat_interval));
        // Even a client that has used only this member may have sent an overdue heartbeat to another.
        if !publication.beat.is_exclusive() || now.since(publication.beat.at()) > interval {
            self.assume_heartbeat(now, &key.client, &key.service);
        }
        self.expect_beat(now, &key.client, &key.service);
    }

    /// Restarts the timeouts of a client whose heartbeats may have gone to another member.
    pub(in crate::naming) fn assume_heartbeat(
        &mut self,
        now: Millis,
        client: &ClientId,
        service: &ServiceKey,
    ) {
        if let Some(publication) = self.registry.publication(client, service) {
            publication.beat = LastContact::new(now, ContactSource::Assumed);
        }
        self.registry.client(now, client);
    }

    fn hand_over(&mut self, now: Millis, key: &PublicationKey) -> Option<(PublicationKey, Millis)> {
        let publication = self.registry.publication(&key.client, &key.service)?;
        publication.beat_due = OptionalDeadline::default();
        Some((key.clone(), now.since(publication.beat.at())))
    }

    /// Applies heartbeats forwarded by other members.
    pub(super) fn apply_renewals(&mut self, now: Millis, heartbeats: Vec<(PublicationKey, Millis)>) {
        for (key, age) in heartbeats {
            if matches!(key.client, ClientId::Connection(_)) {
                self.confirm_connection(now, &key);
                continue;
            }
            let PublicationKey { client, service } = key;
            let at = now - age;
            let Some(publication) = self.registry.publication(&client, &service) else { continue };
            if publication.beat.source() == ContactSource::Assumed || at > publication.beat.at() {
                publication.beat = LastContact::new(at, ContactSource::Relayed);
                if let Some(known) = self.registry.clients.get_mut(&client) {
                    known.last_contact =
                        LastContact::new(known.last_contact.at().max(at), known.last_contact.source());
                }
                self.expect_beat(now, &client, &service);
            }
        }
    }

    /// Records since when writers have not been serving.
    fn update_absent(&mut self, now: Millis) {
        let Some(distro) = &mut self.distro else { return };
        let absent = |writer: &NodeId| *writer != distro.id && !distro.view.is_serving(*writer);
        let absent: BTreeSet<NodeId> = distro.ledger.writers().filter(absent).collect();
        let since = |writer: &NodeId| distro.absent.get(writer).copied().unwrap_or(now);
        distro.absent = absent.iter().map(|writer| (*writer, since(writer))).collect();
    }

    pub(super) fn sweep_due(&mut self, now: Millis) {
        let Some(distro) = &mut self.distro else { return };
        if distro.sweep_at.is_none_or(|at| at > now) {
            return;
        }
        distro.sweep_at = Some(now + SWEEP_INTERVAL);
        let is_busy = distro.scans.has_cleanup();
        self.update_absent(now);
        if is_busy {
            return;
        }
        if !self.keeps_clients_of_others(now) {
            self.suspect_connections(now);
            self.expire_restarted_connections(now);
            self.expire_closed(now);
        }
        if self
            .distro
            .as_ref()
            .is_some_and(|distro| !distro.absent.is_empty() && !self.retention.replacements.has_backlog())
        {
            self.start_scan(now, ScanJob::SuspectDuplicates);
        }
    }

    /// Suspects the connections of members that have been absent too long.
    fn suspect_connections(&mut self, now: Millis) {
        let Some(distro) = self.distro.as_ref().filter(|_| !self.retention.replacements.has_backlog()) else {
            return;
        };
        let expired =
            |(writer, since): (&NodeId, &Millis)| (now.since(*since) >= CLIENT_EXPIRY).then_some(*writer);
        for writer in distro.absent.iter().filter_map(expired).collect::<Vec<_>>() {
            self.start_scan(now, ScanJob::SuspectExpired { writer });
        }
    }

    /// Suspects an expired connection, if this is the serving member that handles it.
    pub(super) fn suspect_expired(&mut self, now: Millis, key: &PublicationKey) {
        if self.ring.owns(&key.client) {
            self.suspect(now, key.clone(), Suspicion::Expired);
        }
    }

    /// Removes the connections from before this node's restart whose clients have not returned.
    fn expire_restarted_connections(&mut self, now: Millis) {
        let Some(distro) = &self.distro else { return };
        if distro.restart_grace_until.is_some_and(|until| self.grace_end(until) <= now) {
            let job = ScanJob::RemoveRestarted { writer: distro.id, budget: self.cleanup_budget() };
            self.start_scan(now, job);
        }
    }
}
