//! Client ownership, and its transfer when the members change.

use crate::cluster::{Key, NodeId, View, owner};
use crate::ids::ClientId;
use crate::naming::Naming;
use crate::naming::registry::{Alarm, Heard, Sign};
use crate::time::Millis;
use std::collections::{BTreeMap, BTreeSet};

/// Time after which the connections of a member that is not serving expire (N339). Source: Nacos
/// `nacos.naming.client.expired.time`.
pub const CLIENT_EXPIRY: Millis = Millis::from_secs(180);
/// Default time for the clients of a member that shut down or restarted to register again. Until then their
/// previous connections stay listed, so that lists remain complete.
pub const RECONNECT_GRACE: Millis = Millis::from_secs(30);
/// Interval of the scan for expired connections. Source: Nacos `ConnectionBasedClientManager`.
const SWEEP_EVERY: Millis = Millis::from_secs(5);

/// Returns the key for rendezvous hashing.
fn tag(client: &ClientId) -> &str {
    match client {
        ClientId::Address { address, .. } => address,
        ClientId::Connection(id) => id,
    }
}

impl Naming {
    /// Returns the member that tracks the heartbeats of an HTTP client; `None` for connections and on a
    /// standalone node.
    pub(in crate::naming) fn owner_of(&self, client: &ClientId) -> Option<NodeId> {
        let distro = self.distro.as_ref()?;
        match client {
            ClientId::Address { address, .. } => owner::owner(&distro.ring, address),
            ClientId::Connection(_) => None,
        }
    }

    /// Returns up to `count` other serving members, in order of their weight for `client`.
    pub(in crate::naming) fn others_for(&self, client: &ClientId, count: usize) -> Vec<NodeId> {
        let Some(distro) = self.distro.as_ref() else { return Vec::new() };
        let ranked = owner::ranked(&distro.ring, tag(client));
        ranked.into_iter().filter(|node| *node != distro.id).take(count).collect()
    }

    /// Returns whether this node tracks the heartbeats of `client`.
    pub(in crate::naming) fn judges(&self, client: &ClientId) -> bool {
        let Some(distro) = &self.distro else { return true };
        self.owner_of(client).is_none_or(|owner| owner == distro.id)
    }

    /// Returns the member that probes the instances of `client`; `None` on a standalone node. It is chosen by
    /// hashing for connections too, although their liveness is tracked by the member that holds them.
    pub(in crate::naming) fn checked_by(&self, client: &ClientId) -> Option<NodeId> {
        owner::owner(&self.distro.as_ref()?.ring, tag(client))
    }

    /// Returns whether this node probes the instances of `client`.
    pub(in crate::naming) fn checks(&self, client: &ClientId) -> bool {
        let own = self.distro.as_ref().map(|distro| distro.id);
        self.checked_by(client).is_none_or(|member| Some(member) == own)
    }

    /// Updates the membership. Newly owned clients get a full timeout, since their heartbeats went elsewhere.
    /// Clients that are no longer owned are handed over with the age of their last heartbeat.
    pub fn set_view(&mut self, now: Millis, view: View) {
        let Some(distro) = &mut self.distro else { return };
        let ring = view.ring(distro.id);
        let former = std::mem::replace(&mut distro.ring, ring.clone());
        distro.outboxes.retain(|peer, _| view.others.contains_key(peer));
        for peer in view.others.keys() {
            distro.outboxes.entry(*peer).or_default();
        }
        distro.view = view;
        distro.verify_at.get_or_insert(now + super::VERIFY_EVERY);
        distro.sweep_at.get_or_insert(now + SWEEP_EVERY);
        self.note_absent(now);
        if ring != former {
            self.change_judges(now, &former, &ring);
        }
    }

    fn change_judges(&mut self, now: Millis, former: &BTreeSet<NodeId>, ring: &BTreeSet<NodeId>) {
        let Some(this) = self.distro.as_ref().map(|distro| distro.id) else { return };
        let (mut taken, mut given) = (Vec::new(), Vec::new());
        for (id, client) in &self.registry.clients {
            let ClientId::Address { address, ephemeral: true } = id else { continue };
            let was = owner::owner(former, address) == Some(this);
            let is = owner::owner(ring, address) == Some(this);
            let keys = client.services.iter().map(|service| Key::new(id, service));
            match (was, is) {
                (false, true) => taken.extend(keys),
                (true, false) => given.extend(keys),
                _ => {}
            }
        }
        taken.iter().for_each(|key| self.take_over(now, key));
        let entries = given.iter().filter_map(|key| self.hand_over(now, key)).collect();
        self.renew(entries);
    }

    fn take_over(&mut self, now: Millis, key: &Key) {
        let Some(publication) = self.registry.publication(&key.client, &key.service) else { return };
        let Some(instance) = publication.instances.first().cloned() else { return };
        let (last, heard) = (publication.beat.at(), publication.beat.heard());
        let (unhealthy, _) = self.silence_limits(&key.service, &instance);
        if heard != Heard::Here || now.since(last) > unhealthy {
            if let Some(publication) = self.registry.publication(&key.client, &key.service) {
                publication.beat = Sign::new(now, Heard::Assumed);
            }
            self.registry.client(now, &key.client);
        }
        self.expect_beat(now, &key.client, &key.service);
    }

    fn hand_over(&mut self, now: Millis, key: &Key) -> Option<(Key, Millis)> {
        let publication = self.registry.publication(&key.client, &key.service)?;
        publication.beat_due = Alarm::default();
        Some((key.clone(), now.since(publication.beat.at())))
    }

    /// Applies heartbeats forwarded by other members.
    pub(super) fn renewed(&mut self, now: Millis, heard: Vec<(Key, Millis)>) {
        for (key, age) in heard {
            if matches!(key.client, ClientId::Connection(_)) {
                self.confirm_connection(now, &key);
                continue;
            }
            let (Key { client, service }, at) = (key, now - age);
            let Some(publication) = self.registry.publication(&client, &service) else { continue };
            if publication.beat.heard() == Heard::Assumed || at > publication.beat.at() {
                publication.beat = Sign::new(at, Heard::Relayed);
                if let Some(known) = self.registry.clients.get_mut(&client) {
                    known.seen = Sign::new(known.seen.at().max(at), known.seen.heard());
                }
                self.expect_beat(now, &client, &service);
            }
        }
    }

    /// Records since when writers have not been serving.
    fn note_absent(&mut self, now: Millis) {
        let Some(distro) = &mut self.distro else { return };
        let away = |writer: &NodeId| *writer != distro.id && !distro.view.serves(*writer);
        let away: BTreeSet<NodeId> = distro.ledger.writers().filter(away).collect();
        let since = |writer: &NodeId| distro.absent.get(writer).copied().unwrap_or(now);
        distro.absent = away.iter().map(|writer| (*writer, since(writer))).collect::<BTreeMap<_, _>>();
    }

    pub(super) fn sweep_due(&mut self, now: Millis) {
        let Some(distro) = &mut self.distro else { return };
        if distro.sweep_at.is_none_or(|at| at > now) {
            return;
        }
        distro.sweep_at = Some(now + SWEEP_EVERY);
        self.note_absent(now);
        self.suspect_connections(now);
        self.forget_former(now);
        self.expire_closed(now);
        self.suspect_duplicates(now);
    }

    /// Suspects the connections of members that have been absent too long. Each is handled by one serving
    /// member.
    fn suspect_connections(&mut self, now: Millis) {
        let Some(distro) = &self.distro else { return };
        let long =
            |(writer, since): (&NodeId, &Millis)| (now.since(*since) >= CLIENT_EXPIRY).then_some(*writer);
        let long: Vec<NodeId> = distro.absent.iter().filter_map(long).collect();
        let keys = long.iter().flat_map(|writer| distro.ledger.written_by(*writer));
        let mine = |key: &Key| match &key.client {
            ClientId::Connection(id) => owner::owner(&distro.ring, id) == Some(distro.id),
            ClientId::Address { .. } => false,
        };
        for key in keys.filter(mine).collect::<Vec<_>>() {
            self.suspect(now, key);
        }
    }

    /// Removes the connections from before this node's restart whose clients have not returned.
    fn forget_former(&mut self, now: Millis) {
        let Some(distro) = &mut self.distro else { return };
        if distro.former_until.is_none_or(|until| until > now) {
            return;
        }
        distro.former_until = None;
        let keys = distro.ledger.written_by(distro.id);
        for key in keys {
            if matches!(key.client, ClientId::Connection(_)) && !self.is_here(&key.client) {
                self.write_gone(now, &key);
            }
        }
    }
}
