//! Seeds the source's ephemeral instances as last-known ones, and carries over which of them are disabled.

use super::services::{SourceServices, client, instance_state};
use crate::Failure;
use crate::naming::client::Request;
use crate::node_api::NodeClient;
use muster_api::import::{PutSeeds, SeededInstance, SeededService, SkippedSeed};
use muster_api::naming::{Pairs, format_address};
use muster_import::{Instance, ServiceName};
use std::collections::{BTreeMap, BTreeSet};

/// Instances and services per request, far below the node's limit.
const BATCH_SIZE: usize = 2_000;

#[derive(Default)]
pub(super) struct Seeder {
    /// The seeded services, and whether the last listing lacked their instances.
    seeded: BTreeMap<ServiceName, bool>,
    /// The instances that were disabled on the target, by address.
    disabled: BTreeSet<(ServiceName, String)>,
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

fn warning(skipped: SkippedSeed) -> String {
    let SkippedSeed { namespace_id, group_name, service_name, address, message, .. } = skipped;
    let name = format!("{namespace_id}/{group_name}/{service_name} {}", address.unwrap_or_default());
    format!("cannot seed {}: {message}", name.trim_end())
}

impl Seeder {
    /// Sends a complete listing. Returns a warning for each seed that the node skipped.
    pub(super) async fn send(
        &mut self,
        server: &NodeClient,
        source: &SourceServices,
    ) -> Result<Vec<String>, Failure> {
        let mut lists: BTreeMap<&ServiceName, Vec<&Instance>> = BTreeMap::new();
        for instance in source.0.values().flat_map(|(_, instances)| instances).filter(|one| one.ephemeral) {
            lists.entry(&instance.service).or_default().push(instance);
        }
        let mut seeded: BTreeMap<_, _> = lists.keys().map(|name| ((*name).clone(), false)).collect();
        // Paging can miss a service, so it counts as empty only when two listings agree.
        for (name, was_missing) in
            self.seeded.iter().filter(|(name, _)| !lists.contains_key(name)).collect::<Vec<_>>()
        {
            if *was_missing {
                lists.insert(name, Vec::new());
            } else {
                seeded.insert(name.clone(), true);
            }
        }
        let (mut warnings, mut batch, mut size) = (Vec::new(), Vec::new(), 0);
        for (position, (name, instances)) in lists.iter().enumerate() {
            size += 1 + instances.len();
            batch.push(SeededService {
                namespace_id: Some(name.namespace.clone()),
                group_name: Some(name.group.clone()),
                service_name: name.name.clone(),
                instances: instances.iter().copied().map(seed).collect(),
            });
            if size >= BATCH_SIZE || position + 1 == lists.len() {
                let request = PutSeeds {
                    services: std::mem::take(&mut batch),
                    ttl_millis: None,
                    grace_millis: None,
                    two_way: None,
                };
                size = 0;
                warnings.extend(server.call(&request).await?.data.skipped.into_iter().map(warning));
            }
        }
        for instance in lists.values().flatten() {
            let id = (instance.service.clone(), format_address(&instance.ip, instance.port));
            if instance.enabled != self.disabled.contains(&id) {
                continue;
            }
            let mut state = instance_state(instance);
            state.values.metadata = Pairs::new();
            match client(server, &instance.service).send(&Request::update(&state, true)).await {
                Ok(()) if instance.enabled => drop(self.disabled.remove(&id)),
                Ok(()) => drop(self.disabled.insert(id)),
                Err(reason) => {
                    warnings.push(format!("cannot enable or disable {} of {}: {reason}", id.1, id.0.name))
                }
            }
        }
        self.seeded = seeded;
        Ok(warnings)
    }
}
