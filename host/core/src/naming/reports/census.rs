//! Counts of subscribers, clients and checks on this node.

use crate::base::ids::{ClientId, ServiceKey};
use crate::base::time::Millis;
use crate::naming::{MAX_STEP_ITEMS, NamingView};
use arcstr::ArcStr;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// Maximum number of subscriptions of one service whose applications are read. A step ends after as many.
const MAX_READ_SUBSCRIPTIONS: usize = 2_000;
const MAX_APPLICATIONS: usize = 100;

/// The subscribers of a service on one member.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SubscribedApplications {
    /// Their number.
    pub subscribers: usize,
    /// The applications that they name.
    pub names: Vec<ArcStr>,
    /// Whether they may name further ones.
    pub is_partial: bool,
}

/// The registrations and subscriptions of a client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientUsage {
    /// The client.
    pub id: ClientId,
    /// Number of its instances.
    pub instances: usize,
    /// Number of its subscriptions on this node.
    pub subscriptions: usize,
}

impl NamingView<'_> {
    /// Removes as many of `services` as fit into one step, and returns their subscribers on this node.
    pub fn take_applications(
        &self,
        services: &mut Vec<ServiceKey>,
    ) -> Vec<(ServiceKey, SubscribedApplications)> {
        let mut found = Vec::new();
        let mut work = 0;
        while work < MAX_READ_SUBSCRIPTIONS
            && let Some(service) = services.pop()
        {
            let all = self.naming.registry.subscribers.get(&service).map(|all| all.by_client());
            let subscribers = all.map_or(0, BTreeMap::len);
            let read = all.into_iter().flat_map(BTreeMap::values).take(MAX_READ_SUBSCRIPTIONS);
            // SDKs send these in place of a name.
            let is_name = |name: &&ArcStr| !matches!(name.as_str(), "" | "-" | "unknown");
            let names: BTreeSet<_> = read.map(|subscription| &subscription.app).filter(is_name).collect();
            let is_partial = subscribers > MAX_READ_SUBSCRIPTIONS || names.len() > MAX_APPLICATIONS;
            let names = names.into_iter().take(MAX_APPLICATIONS).cloned().collect();
            found.push((service, SubscribedApplications { subscribers, names, is_partial }));
            work += 1 + subscribers;
        }
        found
    }

    /// Returns the number of subscribers on this node, for each service that has any.
    pub fn subscriber_counts(&self) -> Vec<(ServiceKey, usize)> {
        let counts =
            self.naming.registry.subscribers.iter().map(|(key, all)| (key.clone(), all.by_client().len()));
        counts.filter(|(_, count)| *count > 0).collect()
    }

    /// Returns the ephemeral clients that this node is responsible for, with the time of their last activity.
    pub fn own_clients(&self) -> Vec<(ClientId, Millis)> {
        let own = self
            .naming
            .registry
            .clients
            .iter()
            .filter(|(id, _)| id.is_ephemeral() && self.is_responsible_for(id));
        own.map(|(id, client)| (id.clone(), client.last_contact.at())).collect()
    }

    /// Removes as many of `clients` as fit into one step, and counts their use of the services for which
    /// `is_visible` holds. Clients without any are omitted.
    pub fn take_usages(
        &self,
        clients: &mut Vec<ClientId>,
        is_visible: impl Fn(&ServiceKey) -> bool,
    ) -> Vec<ClientUsage> {
        let mut found = Vec::new();
        let mut work = 0;
        while work < MAX_STEP_ITEMS
            && let Some(id) = clients.pop()
        {
            let mut is_visible = |key: &ServiceKey| {
                work += 1;
                is_visible(key)
            };
            if let Some(client) = self.naming.registry.clients.get(&id) {
                let services = client.services.iter().filter(|key| is_visible(key));
                let publications = services.filter_map(|key| self.naming.registry.find(&id, key));
                let instances = publications.map(|publication| publication.instances.len()).sum();
                let subscriptions = client.subscriptions().filter(|entry| is_visible(&entry.service)).count();
                found.extend((instances + subscriptions > 0).then_some(ClientUsage {
                    id,
                    instances,
                    subscriptions,
                }));
            }
            work += 1;
        }
        found
    }

    /// Removes as many of `services` as fit into one step, and counts their instances that this node probes.
    pub fn take_check_count(&self, services: &mut Vec<ServiceKey>) -> usize {
        let mut count = 0;
        let mut work = 0;
        while work < MAX_STEP_ITEMS
            && let Some(key) = services.pop()
        {
            work += 1;
            let Some(service) = self.naming.registry.services.get(&key) else { continue };
            let mut clusters = BTreeMap::new();
            let publications = service.publications.iter().inspect(|(_, one)| work += one.instances.len());
            let own = publications.filter(|(client, _)| self.naming.checks.ring().owns(client));
            let all = own.flat_map(|(client, publication)| {
                self.naming.checks.scheduler().targets_of(&key, client, publication)
            });
            let probed = all.filter(|(_, target)| target.is_some()).filter(|(instance, _)| {
                let candidates = || {
                    self.naming
                        .checks
                        .selector()
                        .candidates(self.naming.registry.view(&key), &instance.cluster)
                };
                let checks = clusters.entry(instance.cluster.clone()).or_insert_with(candidates);
                checks
                    .iter()
                    .find(|check| check.selects(instance))
                    .is_some_and(|check| !check.settings.checker.is_none())
            });
            count += probed.count();
        }
        count
    }
}
