//! Merges records received from other members.

use super::WriteOrigin;
use crate::base::ids::ClientId;
use crate::base::time::Millis;
use crate::cluster::{NodeId, PublicationKey, PublicationRecord, PublicationState, RemovalReason, Version};
use crate::model::instance::Instance;
use crate::naming::Naming;
use crate::naming::drains::DrainPhase;
use crate::naming::last_contact::{ContactSource, LastContact};
use crate::naming::registry::Publication;
use std::sync::Arc;

impl Naming {
    /// Applies the record if it is newer. If it is older, the sender gets the newer one.
    pub(super) fn merge(&mut self, now: Millis, from: NodeId, record: PublicationRecord) {
        let Some(distro) = &mut self.distro else { return };
        let PublicationRecord { key, version, state, disconnected, deregistered, retained_for } = record;
        if version.is_too_far_ahead(distro.wall_time(now)) {
            distro.counters.future_records += 1;
            tracing::error!(
                from = from.0,
                writer = version.node.0,
                "rejected a record with a timestamp far in the future; check the clocks"
            );
            return;
        }
        distro.clock.observe(now, version);
        if state.removal_reason().is_none() {
            distro.absence.confirm_received(now, &key);
        }
        if let Some(known) = distro.ledger.get(&key)
            && known.version >= version
        {
            let is_sender_behind = known.version > version;
            if is_sender_behind {
                distro.repair(from, key);
            }
            return;
        }
        distro.counters.merged += 1;
        let client =
            self.registry.clients.get_key_value(&key.client).map_or(&key.client, |(interned, _)| interned);
        let key = PublicationKey { client: client.clone(), service: self.registry.intern(&key.service) };
        match state {
            PublicationState::Removed(_) if disconnected => {
                self.merge_removal(now, &key, version, RemovalReason::Disconnected);
            }
            PublicationState::Removed(_) if deregistered => {
                self.merge_removal(now, &key, version, RemovalReason::Deregistered);
            }
            PublicationState::Removed(reason) => self.merge_removal(now, &key, version, reason),
            PublicationState::Live(instances) => self.merge_live(now, &key, version, instances, retained_for),
        }
    }

    fn merge_removal(&mut self, now: Millis, key: &PublicationKey, version: Version, reason: RemovalReason) {
        // Another member may have its new registration, and connect later. Anti-entropy repeats the removal.
        if reason == RemovalReason::Expired && self.awaits_moved_client(now, &key.client) {
            return;
        }
        // An expiry is only an inference from silence, which direct contact with the client refutes.
        let is_inferred = matches!(reason, RemovalReason::Expired | RemovalReason::Deregistered);
        let must_object = is_inferred && self.is_alive_locally(now, key);
        self.put_version(now, key, version, Some(reason));
        if must_object {
            if matches!(key.client, ClientId::Connection(_))
                && let Some(publication) = self.registry.publication(&key.client, &key.service)
            {
                publication.beat = LastContact::new(now, ContactSource::Assumed);
            }
            return self.override_expiry(now, key);
        }
        if reason == RemovalReason::Withdrawn {
            self.withdraw_imported(now, &key.client, &key.service);
        }
        let Some(previous) = self.unpublish(now, &key.client, &key.service, reason.is_loss()) else { return };
        // Its author may have been disconnected. If not, it has ended the drains itself.
        if reason == RemovalReason::Expired {
            self.drains.note_removal(&key.service, &previous.instances, DrainPhase::Unlisted);
        }
        tracing::debug!(client = %key.client, service = %key.service, ?reason, "removed by another node");
        if !self.is_local(&key.client) {
            self.drop_empty_client(&key.client);
        }
    }

    fn merge_live(
        &mut self,
        now: Millis,
        key: &PublicationKey,
        version: Version,
        instances: Vec<Arc<Instance>>,
        retained_for: Option<Millis>,
    ) {
        if !key.client.is_ephemeral() {
            return; // Distro does not replicate persistent data (N337).
        }
        if self.is_orphaned_connection(key, version) {
            self.put_version(now, key, version, None);
            return self.write_removal(now, key);
        }
        let unhealthy = !instances.is_empty() && instances.iter().all(|instance| !instance.healthy);
        // An amendment of a known write says nothing about the client's heartbeats.
        let is_new_write = self.live_version(key) != Some(Version::new(version.stamp, version.node));
        // Only an HTTP client becomes unhealthy by silence, and its heartbeats may arrive here instead.
        let is_marked_silent = is_new_write && unhealthy && matches!(key.client, ClientId::Address { .. });
        let must_object = is_marked_silent && self.is_alive_locally(now, key);
        // Its next registration may arrive here.
        if is_new_write
            && !unhealthy
            && let Some(known) = self.registry.find(&key.client, &key.service)
            && let ([known], [new]) = (&known.instances[..], &instances[..])
        {
            self.repeats.note(now, (&key.client, &key.service), known, new);
        }
        self.put_version(now, key, version, None);
        if let Some((distro, remaining)) = self.distro.as_mut().zip(retained_for) {
            distro.retained.insert(key.clone(), now + remaining);
        }
        self.put_synced(now, key, version, instances, is_new_write && !unhealthy);
        if self.distro.as_ref().is_some_and(|distro| distro.id == version.node) {
            self.announce_retention(now, key);
        }
        if must_object {
            self.registry.set_health(&key.client, &key.service, true);
            self.override_expiry(now, key);
        }
    }

    /// Returns whether the record attributes a connection to this node that it does not have, because the
    /// removal could not be replicated.
    fn is_orphaned_connection(&self, key: &PublicationKey, version: Version) -> bool {
        let Some(distro) = &self.distro else { return false };
        let is_own_connection = version.node == distro.id && matches!(key.client, ClientId::Connection(_));
        // After a restart, the instances of former connections stay listed while their clients reconnect.
        let has_settled = distro.restart_grace_until.is_none() && distro.load.is_done();
        is_own_connection && has_settled && !self.is_local(&key.client)
    }

    fn put_version(
        &mut self,
        now: Millis,
        key: &PublicationKey,
        version: Version,
        removed: Option<RemovalReason>,
    ) {
        if let Some(distro) = &mut self.distro {
            distro.put_version(now, key, version, removed);
        }
    }

    /// `alive` means that some member has received the client's heartbeat.
    fn put_synced(
        &mut self,
        now: Millis,
        key: &PublicationKey,
        version: Version,
        mut instances: Vec<Arc<Instance>>,
        alive: bool,
    ) {
        let client = &key.client;
        let service = &key.service;
        self.arm_idle(now, client);
        self.inherit_overrides(service, &instances, false);
        let is_batch = instances.len() > 1;
        for instance in &mut instances {
            let check = self.local_record(now, (client, service), instance, is_batch);
            if check != instance.check {
                Arc::make_mut(instance).check = check;
            }
        }
        let known = self.registry.publication(client, service);
        let is_identical = known.as_ref().is_some_and(|known| *known.instances == instances[..]);
        let (target, beat_due) =
            known.as_ref().map(|known| (known.target, known.beat_due)).unwrap_or_default();
        let beat = known.map(|known| known.beat);
        if beat.is_none() {
            self.record_return(now, service, &instances);
        }
        // A healthy record counts as a relayed heartbeat, but must not replace direct contact: only that
        // lets this member object to an expiry.
        let beat = beat.filter(|_| !alive || self.is_alive_locally(now, key));
        let beat = beat.unwrap_or(LastContact::new(now, ContactSource::Relayed));
        let publication = Publication {
            instances: instances.into(),
            beat,
            beat_due,
            target,
            precedence: version.stamp,
            usage: None,
        };
        let heartbeat_state = self.registry.publish(now, client, service, true, publication);
        if !is_identical {
            self.checks.sync_target(now, &mut self.registry, client, service);
        }
        if !is_identical || self.registry.set_precedence(client, service, version.stamp) {
            self.mark_changed(service);
        }
        self.expect_beat_with(now, client, service, heartbeat_state);
    }

    /// Overrides another member's expiry of a client that is alive here.
    fn override_expiry(&mut self, now: Millis, key: &PublicationKey) {
        if let Some(distro) = &mut self.distro {
            distro.counters.objections += 1;
        }
        self.record_write(now, &key.client, &key.service, WriteOrigin::Node);
        self.mark_changed(&key.service);
    }

    /// Removes a publication on this node's own authority.
    pub(in crate::naming) fn write_removal(&mut self, now: Millis, key: &PublicationKey) {
        self.remove_as(now, key, WriteOrigin::Node);
    }

    /// Like [`Self::write_removal`], but it is no loss: a client has deregistered the address.
    pub(in crate::naming) fn write_deregistration(&mut self, now: Millis, key: &PublicationKey) {
        self.remove_as(now, key, WriteOrigin::OtherConnection);
    }

    fn remove_as(&mut self, now: Millis, key: &PublicationKey, origin: WriteOrigin) {
        self.unpublish(now, &key.client, &key.service, origin.removal_reason().is_loss());
        if !self.is_local(&key.client) {
            self.drop_empty_client(&key.client);
        }
        if let Some(distro) = &mut self.distro {
            distro.write(now, key.clone(), origin, false);
        }
    }

    pub(super) fn is_local(&self, client: &ClientId) -> bool {
        self.registry
            .clients
            .get(client)
            .is_some_and(|client| client.last_contact.source() == ContactSource::Direct)
    }

    /// Returns whether the client is connected to this node or recently sent it a heartbeat.
    pub(in crate::naming) fn is_alive_locally(&self, now: Millis, key: &PublicationKey) -> bool {
        let Some(publication) = self.registry.find(&key.client, &key.service) else { return false };
        match key.client {
            ClientId::Connection(_) => {
                self.is_local(&key.client) && self.distro.as_ref().is_none_or(|distro| !distro.shutting_down)
            }
            ClientId::Address { .. } => {
                let Some(instance) = publication.instances.first() else { return false };
                let (unhealthy, _) = self.silence_limits(&key.service, instance);
                publication.beat.source() == ContactSource::Direct
                    && now.since(publication.beat.at()) <= unhealthy
            }
        }
    }
}
