//! Read-only views of the naming state for operators.

use crate::base::ids::{ClientId, ServiceKey};
use crate::base::time::Millis;
use crate::checks::health::{CheckProfile, ParamOrigin};
use crate::checks::named_check::CheckSource;
use crate::cluster::NodeId;
use crate::model::instance::Instance;
use crate::model::listed::{Corrections, Listed};
use crate::naming::TargetId;
use crate::naming::last_contact::ContactSource;
use crate::naming::registry::Publication;
use crate::naming::{InstanceOrigin, NamingCounters, NamingView, ProbeState, Subscription};
use std::sync::Arc;

/// An instance with its publisher.
#[derive(Clone, Debug, PartialEq)]
pub struct PublisherView {
    /// The publishing client.
    pub client: ClientId,
    /// The service.
    pub service: ServiceKey,
    /// The instance as registered, without its overlay.
    pub instance: Arc<Instance>,
}

/// Explains the health of an instance.
#[derive(Clone, Debug, PartialEq)]
pub struct HealthExplanation {
    /// Its target, if a check probes it.
    pub target: Option<TargetId>,
    /// The instance as it is listed.
    pub instance: Listed,
    /// The effective checker; `None` for an ephemeral instance that is not checked.
    pub checker: Option<String>,
    /// Whether its check leaves it out, because it is registered in a batch.
    pub is_skipped_batch: bool,
    /// The port that is probed.
    pub check_port: Option<u16>,
    /// Where the check comes from.
    pub check_source: CheckSource,
    /// Parameters of the check.
    pub profile: CheckProfile,
    /// The origin of each parameter.
    pub origins: Vec<ParamOrigin>,
    /// State of the check; `None` if there is none, or it is `NONE`.
    pub probe: Option<ProbeState>,
    /// Whether this node probes the instance or tracks its heartbeats. Other members' state is not included.
    pub is_responsible: bool,
    /// The responsible member, if it is another one. Unknown for connections.
    pub responsible_member: Option<NodeId>,
    /// Time since the last heartbeat or registration; `None` if this node has seen neither.
    pub silent: Option<Millis>,
    /// Why it is listed.
    pub origin: InstanceOrigin,
    /// Time of this explanation.
    pub at: Millis,
}

impl NamingView<'_> {
    /// Returns the statistics of this node.
    pub fn counters(&self) -> NamingCounters {
        let totals = &self.naming.registry.totals;
        NamingCounters {
            services: self.naming.registry.services.len(),
            instances: totals.instances,
            subscriptions: totals.subscriptions,
            clients: self.naming.registry.clients.len(),
            connections: totals.connections,
            ephemeral_addresses: totals.ephemeral_addresses,
            persistent_addresses: totals.persistent_addresses,
            writes: self.naming.write_executors.each_ref().map(|executor| executor.counts),
            pending_pushes: self.naming.pushes.pending(),
            held_empty_pushes: self.naming.held_empty_pushes,
            held_services: self.naming.held.len(),
            last_known: self.naming.registry.last_known.count(),
            imported: self.naming.registry.last_known.imported.count(),
            ..self.naming.checks.counters(&self.naming.registry)
        }
    }

    /// Returns the member that probes `ip:port` or checks its heartbeats, or `None` on a standalone node.
    pub fn responsible_member(&self, ip: &str, port: u16) -> Option<NodeId> {
        self.naming.owner_of(&ClientId::address(ip, port, true))
    }

    /// Returns the numbers of clients and of instances that this node is responsible for.
    pub fn responsible_counts(&self) -> (usize, usize) {
        let clients = self.naming.registry.clients.keys().filter(|id| self.is_responsible_for(id)).count();
        let publications =
            self.naming.registry.services.values().flat_map(|service| service.publications.iter());
        let owned = publications.filter(|(id, _)| self.is_responsible_for(id));
        (clients, owned.map(|(_, publication)| publication.instances.len()).sum())
    }

    /// Returns whether this node is responsible for a client. An HTTP client with instances belongs to its
    /// owner; a connection or a subscriber to the member that it contacts.
    pub fn is_responsible_for(&self, id: &ClientId) -> bool {
        let Some(client) = self.naming.registry.clients.get(id) else { return false };
        match id {
            ClientId::Address { .. } if !client.services.is_empty() => self.naming.owns(id),
            _ => self.naming.distro.is_none() || client.last_contact.source() == ContactSource::Direct,
        }
    }

    /// Returns all clients, unordered.
    pub fn clients(&self) -> Vec<ClientId> {
        self.naming.registry.clients.keys().cloned().collect()
    }

    /// Returns the clients that publish in, or subscribe to, a service for which `is_visible` holds.
    /// A client is repeated for each such service.
    pub fn clients_of(&self, is_visible: impl Fn(&ServiceKey) -> bool) -> Vec<ClientId> {
        let services = self.naming.registry.services.iter().filter(|(key, _)| is_visible(key));
        let subscribed = self.naming.registry.subscribers.iter().filter(|(key, _)| is_visible(key));
        let publishers =
            services.flat_map(|(_, service)| service.publications.iter().map(|(client, _)| client));
        publishers.chain(subscribed.flat_map(|(_, all)| all.by_client().keys())).cloned().collect()
    }

    /// Returns whether a client publishes in, or subscribes to, a service for which `is_visible` holds.
    pub fn is_client_of(&self, id: &ClientId, is_visible: impl Fn(&ServiceKey) -> bool) -> bool {
        self.naming.registry.clients.get(id).is_some_and(|client| {
            client
                .services
                .iter()
                .chain(client.subscriptions().map(|subscription| &subscription.service))
                .any(is_visible)
        })
    }

    /// Returns the time of a client's last activity, if the client exists.
    pub fn last_seen(&self, client: &ClientId) -> Option<Millis> {
        self.naming.registry.clients.get(client).map(|client| client.last_contact.at())
    }

    /// Returns a client's instances, if the client exists.
    pub fn published_by(&self, id: &ClientId) -> Option<Vec<PublisherView>> {
        let client = self.naming.registry.clients.get(id)?;
        let views = client.services.iter().flat_map(|key| {
            let instances =
                self.naming.registry.find(id, key).map_or(&[][..], |publication| &publication.instances);
            instances.iter().map(|instance| publisher_view(id, key, instance))
        });
        Some(views.collect())
    }

    /// Returns a client's subscriptions, if the client exists.
    pub fn subscribed_by(&self, id: &ClientId) -> Option<Vec<Arc<Subscription>>> {
        Some(self.naming.registry.clients.get(id)?.subscriptions().cloned().collect())
    }

    /// Returns the instances of a service with their publishers.
    pub fn publishers(&self, service: &ServiceKey) -> Vec<PublisherView> {
        let Some(entry) = self.naming.registry.services.get(service) else { return Vec::new() };
        entry
            .sorted()
            .flat_map(|(id, p)| p.instances.iter().map(|i| publisher_view(id, service, i)))
            .collect()
    }

    /// Returns the subscriptions to a service.
    pub fn subscribers(&self, service: &ServiceKey) -> Vec<Arc<Subscription>> {
        let all = self.naming.registry.subscribers.get(service);
        all.map(|all| all.by_client().values().cloned().collect()).unwrap_or_default()
    }

    /// Returns `instance` as the next snapshot would list it.
    pub(in crate::naming) fn as_listed(&self, service: &ServiceKey, instance: &Arc<Instance>) -> Listed {
        let id = instance.metadata_id();
        let overlay = self.naming.registry.overlays.get(service).and_then(|all| all.get(&id));
        let mask = self.naming.checks.roles().masks(service).and_then(|masks| masks.get(&id)).copied();
        let primary = self.naming.checks.roles().primary_rules(service);
        Listed::new(instance, overlay, Corrections { mask, primary: primary.as_ref() })
    }

    /// Explains the health of the instance at `ip:port`, if it exists.
    pub fn explain(
        &self,
        now: Millis,
        service: &ServiceKey,
        ip: &str,
        port: u16,
    ) -> Option<HealthExplanation> {
        let entry = self.naming.registry.services.get(service);
        let publications = entry.into_iter().flat_map(|entry| entry.publications.iter());
        let has_address = |i: &Arc<Instance>| &*i.ip == ip && i.port == port;
        let found = publications.filter(|(_, p)| p.instances.iter().any(has_address));
        let (client, publication) = found.min_by_key(|(client, one)| one.rank(client)).unzip();
        let (registered, target) = match client.zip(publication) {
            Some((client, publication)) => self
                .naming
                .checks
                .scheduler()
                .targets_of(service, client, publication)
                .find(|(one, _)| has_address(one))?,
            None => (self.naming.registry.last_known.instances(service).find(|one| has_address(one))?, None),
        };
        let instance = self.as_listed(service, registered);
        let check = self.naming.select_check(service, registered);
        let (profile, origins) = self.explain_profile(service, &instance.cluster, &check);
        let (is_responsible, responsible) = match (client, target) {
            (None, _) => (true, None),
            (Some(client), Some(_)) => {
                (self.naming.checks.ring().owns(client), self.naming.checks.ring().owner(client))
            }
            (Some(client), None) => (self.is_responsible_for(client), self.naming.owner_of(client)),
        };
        let is_checked = !instance.ephemeral || target.is_some();
        let target = target.filter(|_| !check.settings.checker.is_none());
        Some(HealthExplanation {
            is_skipped_batch: !is_checked
                && publication.is_some_and(Publication::is_batch)
                && check.covers_ephemeral(),
            check_port: target.map(|_| check.port_of(registered)),
            checker: is_checked.then_some(check.settings.checker.kind),
            check_source: check.source,
            profile,
            origins,
            target,
            probe: target.and_then(|id| self.naming.checks.state(id)),
            is_responsible,
            responsible_member: responsible.filter(|_| !is_responsible),
            silent: publication.map(|publication| now.since(publication.beat.at())),
            origin: self.naming.origins(now, service).of(registered),
            at: now,
            instance,
        })
    }
}

fn publisher_view(client: &ClientId, service: &ServiceKey, instance: &Arc<Instance>) -> PublisherView {
    PublisherView { client: client.clone(), service: service.clone(), instance: instance.clone() }
}
