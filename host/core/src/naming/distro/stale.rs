//! Stale copies: publications of connections that ended together with their member, or because of it.
//!
//! A copy outlives its connection so that lists stay complete while the client reconnects. It is removed when
//! the client registers or deregisters the same instance elsewhere, or when it expires.
//!
//! A member that seems down may only be unreachable from here, and one that seems up may have restarted. So a
//! copy first becomes a *suspect*, and is removed only if no member responds to the
//! [inquiries](super::inquiry) about it. If that was wrong, the member that holds the connection overrides
//! the removal, which restores the copy.

use super::scan::ScanJob;
use crate::cluster::message::MAX_KEYS;
use crate::cluster::{NodeId, PublicationKey, Version};
use crate::ids::{ClientId, ServiceKey};
use crate::instance::{Instance, InstanceSortKey};
use crate::naming::Naming;
use crate::naming::registry::{ContactSource, LastContact};
use crate::time::Millis;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;

/// Number of unanswered inquiries after which a suspect is removed.
const MAX_INQUIRIES: u8 = 3;
/// Time that members have to respond to each inquiry.
const INQUIRY_INTERVAL: Millis = Millis::from_secs(1);
/// Maximum number of copies that one timer handles. A member can leave hundreds of thousands behind, which would
/// block the registry for seconds and overflow the outboxes.
const MAX_COPIES_PER_ROUND: usize = 16_384;

/// Copies that are, or may be, stale.
#[derive(Debug, Default)]
pub(super) struct StaleCopies {
    suspects: BTreeMap<PublicationKey, Suspect>,
    /// Time of the next inquiry.
    pub(super) inquire_at: Option<Millis>,
    /// Copies whose member announced its shutdown, with the end of their reconnect grace.
    pub(super) closed: BTreeMap<PublicationKey, Millis>,
    /// Services in which a client has just registered an instance that another client may publish, too.
    pub(super) contested: BTreeSet<ServiceKey>,
}

impl StaleCopies {
    /// Returns whether there are more suspects than one round handles. Scans of all publications pause meanwhile.
    pub(super) fn has_backlog(&self) -> bool {
        self.suspects.len() > MAX_COPIES_PER_ROUND
    }
}

#[derive(Debug)]
struct Suspect {
    /// A newer version ends the suspicion.
    version: Version,
    inquiries: u8,
    reason: Suspicion,
}

/// Why a copy is a suspect. Of several reasons, the last one counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Suspicion {
    /// A client of this node publishes the same instances. The suspicion ends if that client goes.
    Replaced,
    /// Its member has been absent too long.
    Expired,
    /// A client has deregistered its address.
    Deregistered,
}

impl Naming {
    /// Records that this node is shutting down. It stops reporting its connections as alive, since their
    /// clients are moving to other members.
    pub fn begin_shutdown(&mut self) {
        if let Some(distro) = &mut self.distro {
            distro.shutting_down = true;
        }
    }

    /// Records that `member` is shutting down. The instances of its connections stay listed for the reconnect
    /// grace.
    pub fn handle_member_shutdown(&mut self, now: Millis, member: NodeId) {
        self.start_scan(now, ScanJob::Close { writer: member, until: now + self.options.reconnect_grace });
    }

    /// Ends a connection whose client is expected to register again, here or elsewhere. Its publications stay as
    /// copies for the reconnect grace.
    pub fn detach(&mut self, now: Millis, id: &ClientId) {
        let grace = self.options.reconnect_grace;
        let Some(client) = self.registry.clients.get_mut(id) else { return };
        client.last_contact = LastContact::new(now, ContactSource::Relayed);
        let published: Vec<_> = client.services.iter().cloned().collect();
        let subscribed: Vec<_> = client.subscriptions().map(|entry| entry.service.clone()).collect();
        for service in subscribed {
            self.unsubscribe(id, &service);
        }
        for service in published {
            // A node that resumes may override a removal before it sees that the connection has closed.
            let beat = self.registry.publication(id, &service).map(|publication| publication.beat);
            if beat.is_some_and(|beat| beat.source() == ContactSource::Assumed && now < beat.at() + grace) {
                self.remove_copy(now, &PublicationKey::new(id, &service), "another member had removed it");
            }
        }
        self.drop_empty_client(id);
        self.schedule_idle_check(now + grace, id);
    }

    /// Returns whether the connection `id` waits for the end of its reconnect grace.
    pub(in crate::naming) fn is_detached(&self, id: &ClientId) -> bool {
        self.registry.clients.get(id).is_some_and(|client| client.idle_due.time().is_some())
    }

    /// Returns how many copies a timer may handle now. While a serving member lags, it may lack the registrations
    /// that replace them, so those are sent first.
    pub(super) fn cleanup_budget(&self) -> usize {
        let is_lagging = self.distro.as_ref().is_some_and(|distro| {
            distro
                .outboxes
                .iter()
                .any(|(peer, outbox)| outbox.len() > MAX_KEYS && distro.view.is_serving(*peer))
        });
        if is_lagging { 0 } else { MAX_COPIES_PER_ROUND }
    }

    /// Removes the copies of members that shut down more than the reconnect grace ago. A member that has
    /// restarted removes its own, after a new grace period for clients that know no other member.
    pub(super) fn expire_closed(&mut self, now: Millis) {
        let Some(distro) = &mut self.distro else { return };
        let mut closed = std::mem::take(&mut distro.stale.closed);
        let mut budget = self.cleanup_budget();
        closed.retain(|key, until| {
            if budget == 0 || self.grace_end(*until) > now {
                return true;
            }
            budget -= 1;
            if self.is_holder_down(key) {
                self.remove_copy(now, key, "its member has shut down");
            }
            self.live_version(key).is_some()
        });
        if let Some(distro) = &mut self.distro {
            distro.stale.closed = closed;
        }
    }

    /// Suspects the copies that the registrations since the last call replace. Needs current snapshots.
    pub(in crate::naming) fn suspect_replaced(&mut self, now: Millis) {
        while let Some(service) = self.distro.as_mut().and_then(|distro| distro.stale.contested.pop_first()) {
            for key in self.duplicates(now, &service) {
                self.suspect(now, key, Suspicion::Replaced);
            }
        }
    }

    /// Suspects the copies of members that are down where a live client publishes the same instance, even if it registered first.
    pub(super) fn suspect_duplicates(&mut self, now: Millis, service: &ServiceKey) {
        for key in self.duplicates(now, service) {
            if self.is_holder_down(&key) {
                self.suspect(now, key, Suspicion::Replaced);
            }
        }
    }

    /// Returns the copies in `service` that duplicate what live clients of this node publish.
    fn duplicates(&self, now: Millis, service: &ServiceKey) -> Vec<PublicationKey> {
        let Some(entry) = self.registry.services.get(service) else { return Vec::new() };
        let (mut live, mut copies) = (HashMap::<InstanceSortKey<'_>, HashSet<&str>>::new(), Vec::new());
        for (client, publication) in entry.contested_publications() {
            let key = PublicationKey::new(client, service);
            if self.is_copy(client) {
                copies.push((key, &publication.instances));
            } else if self.is_alive_locally(now, &key) {
                publication
                    .instances
                    .iter()
                    .for_each(|instance| live.entry(instance.sort_key()).or_default().extend(host(client)));
            }
        }
        copies.retain(|(key, instances)| {
            let is_same_host =
                |hosts: &HashSet<&str>| host(&key.client).is_some_and(|host| hosts.contains(host));
            let is_taken = |instance: &Instance| live.contains_key(&instance.sort_key());
            is_superseded(instances, is_taken, |instance| {
                live.get(&instance.sort_key()).is_some_and(is_same_host)
            })
        });
        copies.into_iter().map(|(key, _)| key).collect()
    }

    /// Removes stale copies of the addresses that `client` has deregistered: at once if their member is known to be gone, so
    /// that the client reads its own write.
    pub(in crate::naming) fn remove_deregistered_copies(
        &mut self,
        now: Millis,
        client: &ClientId,
        service: &ServiceKey,
        addresses: &HashSet<(&str, u16)>,
    ) {
        let Some(entry) = self.registry.services.get(service) else { return };
        if !addresses.iter().any(|(ip, port)| entry.may_list(ip, *port)) {
            return;
        }
        let is_taken = |instance: &Instance| addresses.contains(&(&*instance.ip, instance.port));
        let copies = entry.publications.iter().filter(|(other, publication)| {
            is_superseded(&publication.instances, is_taken, |instance| {
                is_taken(instance) && host(other) == host(client)
            }) && self.is_copy(other)
        });
        let is_orphan = |key: &PublicationKey| self.distro.is_none() || self.is_orphan(key);
        let (orphans, others): (BTreeSet<_>, BTreeSet<_>) =
            copies.map(|(other, _)| PublicationKey::new(other, service)).partition(is_orphan);
        orphans.iter().for_each(|key| self.remove_deregistered_copy(now, key));
        others.into_iter().for_each(|key| self.suspect(now, key, Suspicion::Deregistered));
    }

    fn remove_deregistered_copy(&mut self, now: Millis, key: &PublicationKey) {
        let copy = self.registry.publication(&key.client, &key.service).map(|copy| copy.instances.clone());
        self.remove_copy(now, key, "it was deregistered over another connection");
        if let Some(instances) = copy {
            self.end_overrides(&key.service, &instances);
        }
    }

    /// Starts the inquiries about a copy, unless they are under way.
    pub(super) fn suspect(&mut self, now: Millis, key: PublicationKey, reason: Suspicion) {
        let (Some(version), Some(distro)) = (self.live_version(&key), &mut self.distro) else { return };
        match distro.stale.suspects.get_mut(&key).filter(|suspect| suspect.version == version) {
            Some(suspect) => suspect.reason = suspect.reason.max(reason),
            None => {
                distro.stale.suspects.insert(key, Suspect { version, inquiries: 0, reason });
            }
        }
        distro.stale.inquire_at.get_or_insert(now);
    }

    /// Ends the suspicion of a copy whose member has responded. That member is alive, so the expiry of its
    /// connections restarts.
    pub(super) fn confirm_connection(&mut self, now: Millis, key: &PublicationKey) {
        let Some(distro) = &mut self.distro else { return };
        if let Some(suspect) = distro.stale.suspects.remove(key) {
            distro.absent.entry(suspect.version.node).and_modify(|since| *since = now);
        }
    }

    /// Repeats the inquiries, and removes the suspects that no member has confirmed.
    pub(super) fn suspects_due(&mut self, now: Millis) {
        let Some(distro) = &mut self.distro else { return };
        if distro.stale.inquire_at.is_none_or(|at| at > now) {
            return;
        }
        let mut suspects = std::mem::take(&mut distro.stale.suspects);
        let (mut budget, mut replaced) = (self.cleanup_budget(), HashMap::new());
        suspects.retain(|key, suspect| {
            if budget == 0 {
                return true;
            }
            budget -= 1;
            if self.live_version(key) != Some(suspect.version) {
                return false;
            }
            if suspect.inquiries == MAX_INQUIRIES {
                match suspect.reason {
                    Suspicion::Replaced if !self.is_still_replaced(now, key, &mut replaced) => {}
                    Suspicion::Replaced | Suspicion::Expired => {
                        self.remove_copy(now, key, "no member holds its connection");
                    }
                    Suspicion::Deregistered => self.remove_deregistered_copy(now, key),
                }
                return false;
            }
            suspect.inquiries += 1;
            self.inquire(key.clone(), INQUIRY_INTERVAL);
            true
        });
        if let Some(distro) = &mut self.distro {
            distro.stale.inquire_at = (!suspects.is_empty()).then_some(now + INQUIRY_INTERVAL);
            distro.stale.suspects = suspects;
        }
    }

    /// Returns whether a live client of this node still replaces a copy. One that reconnects twice in a row does not,
    /// and needs the copy until it registers again. `cache` has the replaced copies of the services seen in this round.
    fn is_still_replaced(
        &mut self,
        now: Millis,
        key: &PublicationKey,
        cache: &mut HashMap<ServiceKey, BTreeSet<PublicationKey>>,
    ) -> bool {
        let replaced = cache.entry(key.service.clone()).or_insert_with(|| {
            if self.dirty.contains(&key.service) {
                self.refresh(now, &key.service);
            }
            self.duplicates(now, &key.service).into_iter().collect()
        });
        replaced.contains(key)
    }

    fn remove_copy(&mut self, now: Millis, key: &PublicationKey, reason: &str) {
        tracing::info!(client = %key.client, service = %key.service, reason, "removed a stale registration");
        self.write_removal(now, key);
    }

    /// Returns whether `client` is a connection to another member, or a former one to this node.
    pub(super) fn is_copy(&self, client: &ClientId) -> bool {
        matches!(client, ClientId::Connection(_)) && !self.is_local(client)
    }

    /// Returns whether a publication is a copy whose member is down, is shutting down, or has restarted.
    pub(in crate::naming) fn is_orphan(&self, key: &PublicationKey) -> bool {
        let is_closed = || self.distro.as_ref().is_some_and(|distro| distro.stale.closed.contains_key(key));
        self.is_copy(&key.client) && (self.is_holder_down(key) || is_closed())
    }

    /// Returns whether the writer of a copy is not serving. That includes this node before its restart.
    fn is_holder_down(&self, key: &PublicationKey) -> bool {
        let holder = self.live_version(key).zip(self.distro.as_ref());
        holder.is_some_and(|(version, distro)| !distro.view.is_serving(version.node))
    }

    fn live_version(&self, key: &PublicationKey) -> Option<Version> {
        let entry = self.distro.as_ref()?.ledger.get(key)?;
        entry.removed.is_none().then_some(entry.version)
    }
}

/// Returns whether other clients have taken over a publication. `is_taken` tests one instance;
/// `is_taken_by_same_host` also requires the client to connect from the publisher's host.
///
/// A batch is removed only as a whole, so a partial match is enough only in the second case: an SDK
/// deregisters part of a batch by registering the rest.
fn is_superseded(
    instances: &[Arc<Instance>],
    is_taken: impl Fn(&Instance) -> bool,
    is_taken_by_same_host: impl Fn(&Instance) -> bool,
) -> bool {
    let is_all_taken = !instances.is_empty() && instances.iter().all(|instance| is_taken(instance));
    is_all_taken || instances.iter().any(|instance| is_taken_by_same_host(instance))
}

/// Returns the host that a connection comes from, or `None` for an HTTP client.
fn host(client: &ClientId) -> Option<&str> {
    matches!(client, ClientId::Connection(_)).then(|| client.ip_and_port().0)
}
