//! Compares two versions of a filter on the services and subscribers of this node. Nothing is sent or cached.

use super::binding::ActiveBinding;
use super::candidates::SnapshotCandidates;
use super::subscribers::{ListRecipient, SubscriberInfo};
use super::{FilterBinder, PushFilters};
use crate::naming::NamingError;
use muster_core::naming::{InstanceQuery, ServiceSnapshot, Subscription};
use muster_core::plugin::{Selection, Settings};
use muster_core::rollout::{Comparison, Difference, MAX_DIFFERENCES};
use muster_core::{ClientId, Instance, ServiceKey};
use muster_protocols::grpc::GrpcServer;
use muster_settings::FilterPolicy;
use muster_wasm::{FilterCall, FilterSubscriber, PluginError, PluginVersion, SubscriberReads};
use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

/// Number of subscriber classes that the services share, and its limits per service. A class is the
/// subscribers that neither version tells apart; a filter that reads the address makes each its own.
const CLASS_BUDGET: usize = 10_000;
const CLASSES_PER_SERVICE: RangeInclusive<usize> = 8..=512;
/// Timeout of a call. No subscriber waits for it, and a busy node must not fail a candidate.
const CALL_TIMEOUT: Duration = Duration::from_secs(5);
/// Attempts of a call that a busy node may have made fail, and the delay between them.
const OVERLOAD_ATTEMPTS: u32 = 4;
const OVERLOAD_DELAY: Duration = Duration::from_secs(1);
const MAX_DESCRIPTION_CHARS: usize = 200;

/// The selections of the two versions from one list, as indices.
struct Selections {
    list: Arc<SnapshotCandidates>,
    active: Vec<u32>,
    candidate: Vec<u32>,
    /// The attributes that each version read.
    reads: [SubscriberReads; 2],
    /// The simulated change to the current list, as a conditional clause.
    simulation: Option<&'static str>,
}

/// The two versions, with the settings of one binding.
struct BoundVersions<'a> {
    active: (&'a PluginVersion, Arc<Settings>),
    candidate: (&'a PluginVersion, Arc<Settings>),
    binding: &'a ActiveBinding,
    service: &'a ServiceKey,
}

/// Compares the versions for every service that the filter applies to.
///
/// The candidate also meets cases that have not occurred: a client without labels and one in each labelled network,
/// since HTTP clients do not subscribe; each subscriber's instances turning unhealthy or leaving; and an empty list.
///
/// # Errors
/// Returns a message if the candidate fails where the active version does not.
pub(crate) async fn compare_versions(
    candidate: &PluginVersion,
    active: &PluginVersion,
    binder: &FilterBinder,
    grpc: &GrpcServer,
) -> Result<Comparison, String> {
    let (filters, name) = (&binder.filters, candidate.manifest().plugin.name);
    let bound = binder.naming.published().all().into_iter().filter_map(|service| {
        let binding = filters.binding(&service.snapshot.key).filter(|binding| binding.plugin == name)?;
        Some((service.snapshot.clone(), binding))
    });
    let bound: Vec<_> = bound.collect();
    let max_classes =
        (CLASS_BUDGET / bound.len().max(1)).clamp(*CLASSES_PER_SERVICE.start(), *CLASSES_PER_SERVICE.end());
    let (mut comparison, mut simulates) = (Comparison::default(), true);
    for (snapshot, binding) in &bound {
        let resolve = |version: &PluginVersion| {
            let resolved = binder.secrets.resolve(&version.descriptor(), &binding.configured_settings);
            resolved.map_or_else(|_| binding.settings.load_full(), Arc::new)
        };
        let versions = BoundVersions {
            active: (active, resolve(active)),
            candidate: (candidate, resolve(candidate)),
            binding,
            service: &snapshot.key,
        };
        let subscriptions = subscriptions(binder, &snapshot.key).await;
        let subscribers = subscriptions.iter().map(|subscription| subscriber(filters, grpc, subscription));
        let networks = filters.networks();
        let addresses = networks.iter().map(|network| network.cidr.network().to_string());
        let possible = std::iter::once(String::new()).chain(addresses);
        let possible = possible.map(|ip| {
            (filters.recipient("", &SubscriberInfo { ip: &ip, ..SubscriberInfo::default() }), false)
        });
        let recipients = subscribers.map(|recipient| (recipient, true)).chain(possible);
        let recipients: Box<dyn Iterator<Item = _> + Send> = Box::new(recipients);
        versions.compare_service(snapshot, recipients, max_classes, &mut simulates, &mut comparison).await?;
        if comparison.differences.len() >= MAX_DIFFERENCES {
            break;
        }
    }
    Ok(comparison)
}

async fn subscriptions(binder: &FilterBinder, service: &ServiceKey) -> Vec<Arc<Subscription>> {
    loop {
        let service = service.clone();
        match binder.naming.step(move |naming, _| naming.subscribers(&service)).await {
            Ok(subscriptions) => return subscriptions,
            Err(NamingError::Overloaded) => tokio::time::sleep(OVERLOAD_DELAY).await,
            Err(NamingError::Stopped) => return Vec::new(),
        }
    }
}

/// Returns the attributes that a push to `subscription` would pass to the filter.
fn subscriber(filters: &PushFilters, grpc: &GrpcServer, subscription: &Subscription) -> ListRecipient {
    let Subscription { client, ip, app, agent, clusters, .. } = subscription;
    let connection = match client {
        ClientId::Connection(id) => grpc.connection(id),
        ClientId::Address { .. } => None,
    };
    let info = connection.as_deref().map(SubscriberInfo::from_connection);
    filters.recipient(clusters, &info.unwrap_or(SubscriberInfo { ip, app, agent, labels: None }))
}

impl BoundVersions<'_> {
    /// Compares the lists of one service. Each recipient comes with whether it really subscribes.
    async fn compare_service(
        &self,
        snapshot: &ServiceSnapshot,
        recipients: Box<dyn Iterator<Item = (ListRecipient, bool)> + Send + '_>,
        max_classes: usize,
        simulates: &mut bool,
        comparison: &mut Comparison,
    ) -> Result<(), String> {
        let mut classes: Vec<(String, Selections)> = Vec::new();
        for (ListRecipient { clusters, subscriber }, is_real) in recipients {
            let is_equivalent = |(requested, known): &(String, Selections)| {
                *requested == clusters && known.reads.iter().all(|reads| reads.matches(&subscriber))
            };
            let index = match classes.iter().position(is_equivalent) {
                Some(_) if !is_real => continue,
                Some(index) => index,
                None if classes.len() >= max_classes => break,
                None => {
                    let query =
                        InstanceQuery { clusters: &clusters, enabled_only: true, ..InstanceQuery::default() };
                    let instances = snapshot.select(&query).instances;
                    let Some(selections) = self.compare_class(instances, &subscriber, simulates).await?
                    else {
                        continue;
                    };
                    classes.push((clusters, selections));
                    classes.len() - 1
                }
            };
            comparison.record(classes[index].1.difference(self.service, &subscriber, is_real));
            if comparison.differences.len() >= MAX_DIFFERENCES {
                break;
            }
        }
        Ok(())
    }

    /// Returns the selections from the current list, or from a simulated one if only those differ.
    async fn compare_class(
        &self,
        instances: Vec<Arc<Instance>>,
        subscriber: &FilterSubscriber,
        simulates: &mut bool,
    ) -> Result<Option<Selections>, String> {
        let Some((mut current, answered)) = self.select(instances, subscriber, "").await? else {
            return Ok(None);
        };
        if !*simulates || !answered || current.active != current.candidate {
            return Ok(Some(current));
        }
        let mut unhealthy = current.list.instances().to_vec();
        for index in &current.active {
            if let Some(instance) = unhealthy.get_mut(*index as usize) {
                Arc::make_mut(instance).healthy = false;
            }
        }
        let all = current.list.instances().iter().zip(0..);
        let others = all
            .filter(|(_, index)| current.active.binary_search(index).is_err())
            .map(|(instance, _)| instance.clone());
        let others: Vec<_> = others.collect();
        let cases = [
            (Vec::new(), "if the list is empty"),
            (unhealthy, "if its instances turned unhealthy"),
            (others, "if its instances left"),
        ];
        for (instances, case) in cases {
            let Some((simulated, true)) = self.select(instances, subscriber, &format!(" {case}")).await?
            else {
                // More failures could get the active version quarantined.
                *simulates = false;
                break;
            };
            for (all, reads) in current.reads.iter_mut().zip(simulated.reads) {
                merge_reads(all, reads);
            }
            if simulated.active != simulated.candidate {
                return Ok(Some(Selections { reads: current.reads, simulation: Some(case), ..simulated }));
            }
        }
        Ok(Some(current))
    }

    /// Calls both versions. Also returns whether the active one answered; if not, its fault policy applies.
    /// Returns `None` if nothing can be said about the candidate.
    async fn select(
        &self,
        instances: Vec<Arc<Instance>>,
        subscriber: &FilterSubscriber,
        case: &str,
    ) -> Result<Option<(Selections, bool)>, String> {
        let all: Vec<u32> = (0..).take(instances.len()).collect();
        let list = Arc::new(SnapshotCandidates::new(self.service.clone(), instances));
        let active = self.call(&self.active, &list, subscriber).await;
        let candidate = self.call(&self.candidate, &list, subscriber).await;
        let answered = active.is_ok();
        let ((active, active_reads), (candidate, candidate_reads)) = match (active, candidate) {
            (Ok(active), Ok(candidate)) => (active, candidate),
            (Ok(_), Err(error))
                if !is_host_condition(&error) && !matches!(error, PluginError::Disabled { .. }) =>
            {
                let (subscriber, service) =
                    (describe(subscriber, &subscriber.labels.keys().collect()), self.service);
                return Err(format!(
                    "it fails for subscriber {subscriber} of {service}{case}, but the active version does not: {error}"
                ));
            }
            (Err(error), Ok(candidate)) if !is_host_condition(&error) => {
                let fallback = match self.binding.policy() {
                    FilterPolicy::None => Selection::Only(Vec::new()),
                    FilterPolicy::All | FilterPolicy::Last => Selection::All,
                };
                // Its inputs are unknown, so the result holds for this address only.
                let reads = SubscriberReads {
                    address: Some(subscriber.address.clone()),
                    ..SubscriberReads::default()
                };
                ((fallback, reads), candidate)
            }
            _ => return Ok(None),
        };
        let indices = |selection| match selection {
            Selection::All => all.clone(),
            Selection::Only(indices) => indices,
        };
        let (active, candidate, reads) =
            (indices(active), indices(candidate), [active_reads, candidate_reads]);
        Ok(Some((Selections { list, active, candidate, reads, simulation: None }, answered)))
    }

    async fn call(
        &self,
        (version, settings): &(&PluginVersion, Arc<Settings>),
        list: &Arc<SnapshotCandidates>,
        subscriber: &FilterSubscriber,
    ) -> Result<(Selection, SubscriberReads), PluginError> {
        let call = FilterCall {
            service: self.service.clone(),
            subscriber: subscriber.clone(),
            candidates: list.clone(),
            settings: settings.clone(),
            deadline: CALL_TIMEOUT,
        };
        let mut attempt = 1;
        loop {
            match version.select(call.clone()).await {
                Err(
                    PluginError::Overloaded { .. } | PluginError::Cpu { .. } | PluginError::Deadline { .. },
                ) if attempt < OVERLOAD_ATTEMPTS => attempt += 1,
                result => return result,
            }
            tokio::time::sleep(OVERLOAD_DELAY).await;
        }
    }
}

impl Selections {
    fn difference(
        &self,
        service: &ServiceKey,
        subscriber: &FilterSubscriber,
        is_real: bool,
    ) -> Option<Difference> {
        if self.active == self.candidate {
            return None;
        }
        let addresses = |indices: &[u32]| addresses(&self.list, indices);
        let read_labels = self.reads.iter().flat_map(|reads| reads.labels.keys()).collect();
        let mut description = describe(subscriber, &read_labels);
        if !is_real && !subscriber.address.is_empty() {
            description.insert_str(0, "such as ");
        }
        description.extend(self.simulation.map(|case| format!(" ({case})")));
        Difference::filter(service, description, &addresses(&self.active), &addresses(&self.candidate))
    }
}

/// Returns the `address:port` of the instances at `indices`.
pub(super) fn addresses(list: &SnapshotCandidates, indices: &[u32]) -> BTreeSet<String> {
    let instances = indices.iter().filter_map(|index| list.instances().get(*index as usize));
    let address = |instance: &Arc<Instance>| match instance.ip.contains(':') && !instance.ip.starts_with('[')
    {
        true => format!("[{}]:{}", instance.ip, instance.port),
        false => format!("{}:{}", instance.ip, instance.port),
    };
    instances.map(address).collect()
}

/// Returns the subscriber's address and those of its labels that are in `names`.
pub(super) fn describe(subscriber: &FilterSubscriber, names: &BTreeSet<&String>) -> String {
    if subscriber.address.is_empty() {
        return "without labels".to_owned();
    }
    let labels = subscriber.labels.iter().filter(|(name, _)| names.contains(name));
    let labels: Vec<String> = labels.map(|(name, value)| format!("{name}={value}")).collect();
    let labels = if labels.is_empty() { String::new() } else { format!(" ({})", labels.join(" ")) };
    format!("{}{labels}", subscriber.address).chars().take(MAX_DESCRIPTION_CHARS).collect()
}

pub(super) fn merge_reads(
    all: &mut SubscriberReads,
    SubscriberReads { address, app, agent, labels }: SubscriberReads,
) {
    for (known, read) in [(&mut all.address, address), (&mut all.app, app), (&mut all.agent, agent)] {
        *known = known.take().or(read);
    }
    all.labels.extend(labels);
}

/// Returns whether the call failed for a reason that says nothing about the version.
const fn is_host_condition(error: &PluginError) -> bool {
    matches!(error, PluginError::Overloaded { .. } | PluginError::Stopped { .. })
}
