//! Merges records received from other members.

use super::Word;
use crate::cluster::{Gone, Key, NodeId, Record, State, Version};
use crate::ids::ClientId;
use crate::instance::Instance;
use crate::naming::Naming;
use crate::naming::registry::{Heard, Publication, Sign};
use crate::time::Millis;
use std::sync::Arc;

impl Naming {
    /// Applies the record if it is newer. If it is older, the sender gets the newer one.
    pub(super) fn merge(&mut self, now: Millis, from: NodeId, record: Record) {
        let Some(distro) = &mut self.distro else { return };
        let Record { key, version, state } = record;
        if version.is_of_the_future(distro.date(now)) {
            distro.counters.disbelieved += 1;
            tracing::error!(
                from = from.0,
                writer = version.node.0,
                "rejected a record with a timestamp far in the future; check the clocks"
            );
            return;
        }
        distro.stamps.saw(version);
        if let Some(known) = distro.ledger.get(&key)
            && known.version >= version
        {
            if known.version > version
                && let Some(outbox) = distro.outboxes.get_mut(&from)
            {
                outbox.add(key);
            }
            return;
        }
        distro.counters.merged += 1;
        match state {
            State::Gone(why) => self.merge_gone(now, &key, version, why),
            State::Live(instances) => self.merge_live(now, &key, version, instances),
        }
    }

    fn merge_gone(&mut self, now: Millis, key: &Key, version: Version, why: Gone) {
        let object = why == Gone::Silent && self.hears(now, key);
        self.put(now, key, version, Some(why));
        if object {
            return self.object(now, key);
        }
        let Some(former) = self.registry.unpublish(now, &key.client, &key.service) else { return };
        tracing::debug!(client = %key.client, service = %key.service, ?why, "removed by another node");
        self.forget_target(&former);
        self.changed(now, &key.service);
        if self.registry.clients.get(&key.client).is_some_and(|client| client.seen.heard() != Heard::Here) {
            self.drop_empty_client(&key.client);
        }
    }

    fn merge_live(&mut self, now: Millis, key: &Key, version: Version, instances: Vec<Arc<Instance>>) {
        if !key.client.is_ephemeral() {
            return; // Distro does not replicate persistent data (N337).
        }
        if self.is_a_ghost(key, version) {
            self.put(now, key, version, None);
            return self.write_gone(now, key);
        }
        let sick = !instances.is_empty() && instances.iter().all(|instance| !instance.healthy);
        let object = sick && self.hears(now, key) && matches!(key.client, ClientId::Address { .. });
        self.put(now, key, version, None);
        self.put_synced(now, key, version, instances, !sick);
        if object {
            self.registry.turn(&key.client, &key.service, true);
            self.object(now, key);
        }
    }

    /// Returns whether the record attributes a connection to this node that it does not have, because the
    /// removal could not be replicated.
    fn is_a_ghost(&self, key: &Key, version: Version) -> bool {
        let Some(distro) = &self.distro else { return false };
        version.node == distro.id
            && distro.former_until.is_none()
            && distro.load.is_done()
            && matches!(key.client, ClientId::Connection(_))
            && !self.is_here(&key.client)
    }

    fn put(&mut self, now: Millis, key: &Key, version: Version, gone: Option<Gone>) {
        if let Some(distro) = &mut self.distro {
            distro.ledger.put(now, key, version, gone);
        }
    }

    /// `alive` means that some member has received the client's heartbeat.
    fn put_synced(
        &mut self,
        now: Millis,
        key: &Key,
        version: Version,
        instances: Vec<Arc<Instance>>,
        alive: bool,
    ) {
        let (client, service) = (&key.client, &self.registry.own(&key.service));
        self.arm_idle(now, client);
        let hears = self.hears(now, key);
        let known = self.registry.publication(client, service);
        let same = known.as_ref().is_some_and(|known| *known.instances == instances[..]);
        let target = known.as_ref().and_then(|known| known.target);
        let beat = match &known {
            Some(known) if hears || !alive => known.beat,
            _ => Sign::new(now, Heard::Relayed),
        };
        let beat_due = known.map(|known| known.beat_due).unwrap_or_default();
        let publication = Publication {
            instances: instances.into(),
            beat,
            beat_due,
            target,
            precedence: version.stamp,
            usage: None,
        };
        let pulse = self.registry.publish(now, client, service, true, publication);
        if !same {
            self.aim(now, client, service);
        }
        if !same || self.registry.set_precedence(client, service, version.stamp) {
            self.changed(now, service);
        }
        self.expect_beat_by(now, client, service, pulse);
    }

    /// Overrides another member's expiry of a client that is alive here.
    fn object(&mut self, now: Millis, key: &Key) {
        if let Some(distro) = &mut self.distro {
            distro.counters.objections += 1;
        }
        self.wrote(now, &key.client, &key.service, Word::Node);
        self.changed(now, &key.service);
    }

    /// Removes a publication on this node's own authority.
    pub(super) fn write_gone(&mut self, now: Millis, key: &Key) {
        if let Some(former) = self.registry.unpublish(now, &key.client, &key.service) {
            self.forget_target(&former);
            self.changed(now, &key.service);
        }
        if !self.is_here(&key.client) {
            self.drop_empty_client(&key.client);
        }
        if let Some(distro) = &mut self.distro {
            distro.write(now, key.clone(), Word::Node, false);
        }
    }

    pub(super) fn is_here(&self, client: &ClientId) -> bool {
        self.registry.clients.get(client).is_some_and(|client| client.seen.heard() == Heard::Here)
    }

    /// Returns whether the client is connected to this node or recently sent it a heartbeat.
    pub(super) fn hears(&self, now: Millis, key: &Key) -> bool {
        let service = self.registry.services.get(&key.service);
        let Some(publication) = service.and_then(|service| service.publications.get(&key.client)) else {
            return false;
        };
        match key.client {
            ClientId::Connection(_) => {
                self.is_here(&key.client) && self.distro.as_ref().is_none_or(|distro| !distro.shutting_down)
            }
            ClientId::Address { .. } => {
                let Some(instance) = publication.instances.first() else { return false };
                let (unhealthy, _) = self.silence_limits(&key.service, instance);
                publication.beat.heard() == Heard::Here && now.since(publication.beat.at()) <= unhealthy
            }
        }
    }
}
