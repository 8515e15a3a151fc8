//! Removes the publication of a lost connection when another client registers or deregisters its address.
//!
//! A *publication* is the set of instances that one client has registered in one service. For example,
//! 10.0.0.2:8080 is connected to member A, which crashes, and the provider registers again at member B. B
//! must remove the old publication, or the address would stay listed after the provider has stopped.
//!
//! # Suspects
//!
//! A member that seems down may only be unreachable from here, and a member that seems up may have restarted.
//! So the old publication first becomes a *suspect*. This member sends *inquiries*, which ask whether another
//! member still holds the connection, and removes the suspect after three unanswered inquiries. If that was
//! wrong, the member that holds the connection overrides the removal.
//!
//! A publication becomes a suspect for one of three reasons: a live client has registered the same instances,
//! another client has deregistered the address, or the member that held the connection has been absent too
//! long (`Suspicion::Expired`).
//!
//! A deregistration needs no inquiries for an *orphan*: the publication of a connection whose member is down,
//! is shutting down or has restarted. An orphan is removed at once, so that the client reads its own write.
//! On a standalone node, the same holds for every ended connection.
//!
//! # Settling
//!
//! A new registration is listed at once, but is final only after [`SETTLING_TIME`]. If its connection ends
//! earlier, the instance stays retained. The old publication then remains with its old deadline, so a
//! provider that keeps crashing right after it registers gains no time. A saved or imported instance has no
//! old publication, so the new connection is retained instead.
//!
//! `naming/distro/inquiry.rs` sends and answers the inquiries. To change how a registration replaces a saved
//! or an imported instance, see `last_known.rs`.

use crate::base::hash::{HashMap, HashSet};
use crate::base::ids::{ClientId, ServiceKey};
use crate::base::time::Millis;
use crate::cluster::{PublicationKey, Version};
use crate::model::instance::{Instance, InstanceSortKey};
use crate::naming::Naming;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The time for which a returning client's new connection must last before it replaces the retained instance
/// for good.
///
/// After an outage, the Java SDK may connect, register, and then abandon that connection for another. So a
/// connection that ends this soon is no sign that the provider has ended. The second connection usually takes
/// under a second, and took 8 s in a JVM that was starved of CPU.
const SETTLING_TIME: Millis = Millis::from_secs(10);
/// Number of unanswered inquiries after which a suspect is removed.
const MAX_INQUIRIES: u8 = 3;
/// Time that members have to respond to each inquiry.
const INQUIRY_INTERVAL: Millis = Millis::from_secs(1);
/// Maximum number of publications that one run of a timer handles.
///
/// A member can leave hundreds of thousands behind, and handling all at once would block the registry for
/// seconds and overflow Distro's outboxes.
pub(in crate::naming) const MAX_REMOVALS_PER_ROUND: usize = 16_384;

/// The replacements of retained instances that are not final yet.
#[derive(Debug, Default)]
pub(in crate::naming) struct Replacements {
    suspects: BTreeMap<PublicationKey, Suspect>,
    /// When the next round of inquiries is due. `None` if there are no suspects.
    pub inquire_at: Option<Millis>,
    /// The services in which a client has just registered an instance that another client may publish too.
    /// [`Naming::suspect_replaced`] looks for suspects in them.
    pub contested: BTreeSet<ServiceKey>,
    /// When each open connection last replaced a saved or an imported instance.
    settling: BTreeMap<ClientId, Millis>,
}

impl Replacements {
    /// Returns whether there are more suspects than one round handles. Distro's scans of all publications
    /// pause meanwhile.
    pub(in crate::naming) fn has_backlog(&self) -> bool {
        self.suspects.len() > MAX_REMOVALS_PER_ROUND
    }

    /// Ends the suspicion of a publication whose member has answered an inquiry. Returns the version that was
    /// suspected.
    pub(in crate::naming) fn acquit(&mut self, key: &PublicationKey) -> Option<Version> {
        self.suspects.remove(key)?.version
    }

    /// Forgets a connection that has ended. Returns whether it replaced a saved or an imported instance less
    /// than [`SETTLING_TIME`] ago, so that its instances must be retained.
    pub(super) fn end_settling(&mut self, now: Millis, client: &ClientId) -> bool {
        self.settling.remove(client).is_some_and(|since| now.since(since) < SETTLING_TIME)
    }
}

/// A publication that is removed unless a member confirms its connection.
#[derive(Debug)]
struct Suspect {
    /// The publication's version when it became a suspect. A newer version ends the suspicion. `None` on a
    /// standalone node.
    version: Option<Version>,
    since: Millis,
    /// The number of inquiries so far.
    inquiries: u8,
    reason: Suspicion,
}

/// Why a publication is a suspect. If several reasons apply, the variant that is declared last counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::naming) enum Suspicion {
    /// A live client of this node publishes the same instances. The suspect is not removed if that client has
    /// gone again.
    Replaced,
    /// The member that held the connection has been absent too long.
    Expired,
    /// Another client has deregistered the address.
    ///
    /// The number is the highest *precedence* of the service's publications at that time. Precedence ranks
    /// the publications of one instance: a later registration ranks higher, and the highest is listed. A
    /// publication above the number has arrived since, and must not get the overrides of the deregistered
    /// instance.
    Deregistered(u64),
}

impl Naming {
    /// Starts the settling time of a connection to this node, if its `instances` replace saved or imported
    /// instances. Call this before they are published.
    pub(in crate::naming) fn begin_settling(
        &mut self,
        now: Millis,
        client: &ClientId,
        service: &ServiceKey,
        instances: &[Arc<Instance>],
    ) {
        let last_known = &self.registry.last_known;
        // A two-way link keeps the instances of every connection that ends for its own grace period, so they
        // need no settling time.
        let is_imported = |one: &Instance| {
            last_known.imported.lists(service, one) && !last_known.imported.is_linked(service)
        };
        let is_connection = matches!(client, ClientId::Connection(_));
        if is_connection && instances.iter().any(|one| last_known.is_saved(service, one) || is_imported(one))
        {
            self.retention.replacements.settling.insert(client.clone(), now);
        }
    }

    /// Suspects the publications that the registrations since the last call replace. The snapshots must be up
    /// to date, because the contested addresses come from the services' lists.
    pub(in crate::naming) fn suspect_replaced(&mut self, now: Millis) {
        while let Some(service) = self.retention.replacements.contested.pop_first() {
            for key in self.duplicates(now, &service) {
                self.suspect(now, key, Suspicion::Replaced);
            }
        }
    }

    /// Suspects the publications of members that are down, if a live client of this node publishes the same
    /// instances.
    ///
    /// Unlike [`Self::suspect_replaced`], this also finds a live client that registered first.
    pub(in crate::naming) fn suspect_duplicates(&mut self, now: Millis, service: &ServiceKey) {
        for key in self.duplicates(now, service) {
            if self.is_holder_down(&key) {
                self.suspect(now, key, Suspicion::Replaced);
            }
        }
    }

    /// Returns the publications in `service` whose instances live clients of this node have taken over, as
    /// [`is_superseded`] defines it. Only connections to other members and ended connections qualify.
    fn duplicates(&self, now: Millis, service: &ServiceKey) -> Vec<PublicationKey> {
        let Some(entry) = self.registry.services.get(service) else { return Vec::new() };
        // For each instance that a live client publishes, the hosts that those clients connect from.
        let mut live = HashMap::<InstanceSortKey<'_>, HashSet<&str>>::default();
        let mut publications = Vec::new();
        for (client, publication) in entry.contested_publications() {
            let key = PublicationKey::new(client, service);
            if self.is_remote_or_ended(client) {
                publications.push((key, &publication.instances));
            } else if self.is_alive_locally(now, &key) {
                publication
                    .instances
                    .iter()
                    .for_each(|instance| live.entry(instance.sort_key()).or_default().extend(host(client)));
            }
        }
        publications.retain(|(key, instances)| {
            let is_same_host =
                |hosts: &HashSet<&str>| host(&key.client).is_some_and(|host| hosts.contains(host));
            let is_taken = |instance: &Instance| live.contains_key(&instance.sort_key());
            is_superseded(instances, is_taken, |instance| {
                live.get(&instance.sort_key()).is_some_and(is_same_host)
            })
        });
        publications.into_iter().map(|(key, _)| key).collect()
    }

    /// Ends the retained publications at the `addresses` that `client` has deregistered.
    ///
    /// For example, a provider loses its member, reconnects here and deregisters. Its old publication must
    /// not keep the address listed. That publication is removed at once if its member is known to be gone, so
    /// that the client reads its own write. Otherwise it becomes a suspect.
    pub(in crate::naming) fn end_retention_at(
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
        let publications = entry.publications.iter().filter(|(other, publication)| {
            is_superseded(&publication.instances, is_taken, |instance| {
                is_taken(instance) && host(other) == host(client)
            }) && self.is_remote_or_ended(other)
        });
        let is_orphan = |key: &PublicationKey| self.distro.is_none() || self.is_orphan(key);
        let (orphans, others): (BTreeSet<_>, BTreeSet<_>) =
            publications.map(|(other, _)| PublicationKey::new(other, service)).partition(is_orphan);
        let newest = entry.publications.iter().map(|(_, one)| one.precedence).max().unwrap_or_default();
        orphans.iter().for_each(|key| self.remove_deregistered(now, key, newest));
        others.into_iter().for_each(|key| self.suspect(now, key, Suspicion::Deregistered(newest)));
    }

    /// Removes a publication whose address another connection has deregistered, and ends its overrides as any
    /// deregistration does. For `newest`, see [`Suspicion::Deregistered`].
    fn remove_deregistered(&mut self, now: Millis, key: &PublicationKey, newest: u64) {
        let publication = self
            .registry
            .publication(&key.client, &key.service)
            .map(|publication| publication.instances.clone());
        let PublicationKey { client, service } = key;
        tracing::info!(%client, %service, "removed a registration that another connection has ended");
        self.write_deregistration(now, key);
        if let Some(instances) = publication {
            self.end_overrides(&key.service, &instances, newest);
        }
    }

    /// Makes a publication a suspect, which starts the inquiries. If they are already under way for this
    /// version of the publication, only the reason is updated.
    pub(in crate::naming) fn suspect(&mut self, now: Millis, key: PublicationKey, reason: Suspicion) {
        let version = self.live_version(&key);
        match self.retention.replacements.suspects.get_mut(&key).filter(|suspect| suspect.version == version)
        {
            Some(suspect) => suspect.reason = suspect.reason.max(reason),
            None => {
                self.retention
                    .replacements
                    .suspects
                    .insert(key, Suspect { version, since: now, inquiries: 0, reason });
            }
        }
        self.retention.replacements.inquire_at.get_or_insert(now);
    }

    /// Runs a round of inquiries if one is due, and removes the suspects whose [`MAX_INQUIRIES`] inquiries no
    /// member has answered.
    pub(in crate::naming) fn suspects_due(&mut self, now: Millis) {
        if self.retention.replacements.inquire_at.is_none_or(|at| at > now) {
            return;
        }
        let mut suspects = std::mem::take(&mut self.retention.replacements.suspects);
        let mut budget = self.cleanup_budget();
        let mut replaced = HashMap::default();
        suspects.retain(|key, suspect| {
            // A replaced publication stays until the new registration has settled, even after its last
            // inquiry.
            let is_settling =
                suspect.reason == Suspicion::Replaced && now.since(suspect.since) < SETTLING_TIME;
            if budget == 0 || (is_settling && suspect.inquiries == MAX_INQUIRIES) {
                return true;
            }
            budget -= 1;
            // The publication was written again or removed meanwhile, which ends the suspicion.
            if self.live_version(key) != suspect.version {
                return false;
            }
            if suspect.inquiries == MAX_INQUIRIES {
                let is_cleared = matches!(suspect.reason, Suspicion::Replaced)
                    && !self.is_still_replaced(now, key, &mut replaced);
                if is_cleared {
                    return false;
                }
                match suspect.reason {
                    Suspicion::Replaced | Suspicion::Expired => {
                        self.remove_retained(now, key, "no member holds its connection");
                    }
                    Suspicion::Deregistered(newest) => self.remove_deregistered(now, key, newest),
                }
                return false;
            }
            suspect.inquiries += 1;
            self.inquire(key.clone(), INQUIRY_INTERVAL);
            true
        });
        self.retention.replacements.inquire_at = (!suspects.is_empty()).then_some(now + INQUIRY_INTERVAL);
        self.retention.replacements.suspects = suspects;
    }

    /// Returns whether a live client of this node still replaces the publication `key`.
    ///
    /// A client that reconnects twice in a row does not, and needs the old publication until it has
    /// registered again. `cache` has the replaced publications of the services that this round has already
    /// examined.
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
}

/// Returns whether other clients have taken over a publication with these `instances`.
///
/// `is_taken` tests whether another client has registered or deregistered one instance.
/// `is_taken_by_same_host` also requires that client to connect from the host of the publication's client.
///
/// A batch is removed only as a whole, so normally all its instances must be taken. From the same host, one
/// instance is enough, because an SDK deregisters part of a batch by registering the rest. For example, a
/// provider that had ports 8080 and 8081, and returns with only 8080, has given up 8081.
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
