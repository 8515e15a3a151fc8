//! Sends the source's ephemeral instances to the node, which lists them as imported instances.

use super::services::{self, SourceServices};
use super::target::is_bad_request;
use crate::source::{Instance, ServiceName};
use muster_api::import::{PutSeeds, SeededInstance, SeededService, SkippedSeed};
use muster_api::naming::{InstanceState, InstanceValues, OriginKind};
use muster_api::reasons::ErrorReason;
use muster_api::views::{ListServiceSummaries, ServiceSummary};
use muster_command::Failure;
use muster_command::node_api::NodeClient;
use std::collections::BTreeMap;
use std::time::Duration;

/// Instances and services per request, far below the node's limit.
const BATCH_SIZE: usize = 2_000;

/// Time in which a provider that has left one side of a two-way link shows on the other, without the pause
/// between rounds: SDKs register again within 3 s, and Nacos's lists lag.
const MOVE_TIME: Duration = Duration::from_secs(5);

const MISSED: &str =
    "a member of Muster does not respond, and may lack Nacos's providers; see `muster status`";

pub(super) struct Seeder {
    /// The seeded services, and whether the last listing lacked them.
    seeded: BTreeMap<ServiceName, bool>,
    /// The grace period, if the link is two-way.
    two_way_grace: Option<Duration>,
}

fn seed(instance: &Instance) -> SeededInstance {
    SeededInstance {
        ip: instance.ip.clone(),
        port: instance.port,
        cluster_name: Some(instance.cluster.clone()),
        weight: Some(instance.weight),
        healthy: Some(instance.healthy),
        enabled: Some(instance.enabled),
        metadata: Some(instance.metadata.iter().collect()),
        instance_id: None,
    }
}

/// Returns the services of a namespace in which the node may have imported instances.
pub(super) async fn list_services(server: &NodeClient, namespace: &str) -> Result<Vec<ServiceName>, Failure> {
    let request = ListServiceSummaries { namespace_id: Some(namespace.to_owned()), ..Default::default() };
    let services = server.call(&request).await?.data.services;
    let name = |ServiceSummary { name, .. }| ServiceName {
        namespace: namespace.to_owned(),
        group: name.0.group().to_owned(),
        name: name.0.name().to_owned(),
    };
    Ok(services.into_iter().filter(|service| service.ephemeral).map(name).collect())
}

/// Returns the imported instances that the node lists for `service`, as the source had them.
pub(super) async fn read_imported(
    server: &NodeClient,
    service: &ServiceName,
) -> Result<Vec<Instance>, Failure> {
    let state = match services::client(server, service).state_with_overrides().await {
        Err(failure) if is_bad_request(&failure) => None,
        state => state?,
    };
    let is_imported =
        |one: &InstanceState| one.origin.as_ref().is_some_and(|origin| origin.kind == OriginKind::Imported);
    let original = |one: InstanceState| {
        let InstanceValues { weight, enabled, metadata } = one.registered.unwrap_or(one.values);
        Instance {
            service: service.clone(),
            cluster: one.cluster_name,
            ip: one.ip,
            port: one.port,
            weight,
            healthy: one.healthy,
            enabled,
            ephemeral: true,
            metadata,
        }
    };
    Ok(state.into_iter().flat_map(|state| state.instances).filter(is_imported).map(original).collect())
}

/// Divides `lists` into requests. There is always one, which tells the node that the source is not silent.
fn batches(lists: &BTreeMap<&ServiceName, Vec<&Instance>>) -> Vec<Vec<SeededService>> {
    let mut batches = Vec::new();
    let mut batch = Vec::new();
    let mut size = 0;
    for (name, instances) in lists {
        if size >= BATCH_SIZE {
            batches.push(std::mem::take(&mut batch));
            size = 0;
        }
        size += 1 + instances.len();
        batch.push(SeededService {
            namespace_id: Some(name.namespace.clone()),
            group_name: Some(name.group.clone()),
            service_name: name.name.clone(),
            instances: instances.iter().copied().map(seed).collect(),
        });
    }
    batches.push(batch);
    batches
}

fn warning(skipped: SkippedSeed) -> String {
    let SkippedSeed { namespace_id, group_name, service_name, address, message, .. } = skipped;
    let item = address.map_or_else(|| "service".to_owned(), |address| format!("instance {address} of"));
    format!("{item} {namespace_id}/{group_name}/{service_name} is not listed on Muster: {message}")
}

impl Seeder {
    pub(super) fn new(is_two_way: bool, interval: Duration) -> Self {
        Self { seeded: BTreeMap::new(), two_way_grace: is_two_way.then_some(MOVE_TIME + interval) }
    }

    /// Sends a complete listing.
    ///
    /// Returns a warning for each instance that the node skipped, and one if a member is down.
    pub(super) async fn send(
        &mut self,
        server: &NodeClient,
        source: &SourceServices,
    ) -> Result<(Vec<String>, Option<&'static str>), Failure> {
        let mut lists: BTreeMap<&ServiceName, Vec<&Instance>> = BTreeMap::new();
        let mut seeded = BTreeMap::new();
        for (name, (_, instances)) in &source.0 {
            let ephemeral: Vec<_> = instances.iter().filter(|one| one.ephemeral).collect();
            seeded.extend((!ephemeral.is_empty()).then(|| (name.clone(), false)));
            // In a two-way link, the node must also know the services of which the source has only exports.
            if !ephemeral.is_empty() || self.seeded.contains_key(name) || self.two_way_grace.is_some() {
                lists.insert(name, ephemeral);
            }
        }
        // Paging can miss a service, so it counts as empty only when two listings agree.
        for (name, was_missing) in self.seeded.iter().filter(|(name, _)| !source.0.contains_key(*name)) {
            if *was_missing {
                lists.insert(name, Vec::new());
            } else {
                seeded.insert(name.clone(), true);
            }
        }
        let grace = self.two_way_grace;
        let mut skipped = Vec::new();
        let mut failure = None;
        let mut missed = None;
        for services in batches(&lists) {
            let request = PutSeeds {
                services,
                source: None,
                ttl_millis: None,
                grace_millis: grace.and_then(|grace| grace.as_millis().try_into().ok()),
                two_way: grace.map(|_| true),
            };
            match server.call(&request).await {
                Ok(report) => skipped.extend(report.data.skipped),
                // The others have the instances, and the member loads them when it starts.
                Err(error) if error.error.has_reason(&ErrorReason::MembersNotSeeded) => missed = Some(MISSED),
                Err(error) => failure = Some(error),
            }
        }
        skipped.retain(|one| {
            let namespace = one.namespace_id.clone();
            let group = one.group_name.clone();
            !lists
                .get(&ServiceName { namespace, group, name: one.service_name.clone() })
                .is_some_and(Vec::is_empty)
        });
        self.seeded = seeded;
        if let Some(failure) = failure {
            return Err(failure.into());
        }
        Ok((skipped.into_iter().map(warning).collect(), missed))
    }
}
