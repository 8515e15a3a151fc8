//! The instances that any member retains. Only the member that had a connection knows that it has ended.

use crate::http::NamingApi;
use muster_cluster::{Aggregated, BoundedList, MissingMember, RequestKind};
use muster_core::naming::OriginKind;
use muster_core::{Instance, ServiceKey};
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

/// Requests the instances that a member retains in the given services.
pub(crate) const RETAINED: RequestKind = RequestKind { name: "retained-instances" };

/// Maximum number of services in one request, which shares its connection with Raft's heartbeats.
const SERVICES_PER_REQUEST: usize = 4096;
/// Maximum number of services that are read in one step of the naming loop.
const SERVICES_PER_STEP: usize = 64;

/// Services with the [`Instance::metadata_id`] of each retained instance.
type Response = BoundedList<(ServiceKey, Vec<String>)>;

/// The instances that the other members retain.
#[derive(Debug, Default)]
pub(crate) struct RetainedByPeers(HashMap<ServiceKey, HashSet<String>>);

impl RetainedByPeers {
    pub(crate) async fn fetch(app: &NamingApi, services: &[&ServiceKey]) -> Aggregated<Self> {
        let mut retained = Self::default();
        let mut missing = Vec::new();
        for services in services.chunks(SERVICES_PER_REQUEST) {
            let responses = app.peers.request_all::<Response>(RETAINED, &services).await;
            missing.extend(responses.missing);
            for response in responses.value {
                if response.value.truncated {
                    missing.push(MissingMember::new(&response.member, "it retains too many instances"));
                }
                for (service, ids) in response.value.items {
                    retained.0.entry(service).or_default().extend(ids);
                }
            }
        }
        Aggregated { value: retained, missing: MissingMember::merge(missing) }
    }

    pub(crate) fn contains(&self, service: &ServiceKey, instance: &Instance) -> bool {
        self.0.get(service).is_some_and(|ids| ids.contains(&instance.metadata_id()))
    }
}

/// Handles [`RETAINED`].
pub(crate) async fn respond(app: Arc<NamingApi>, services: Vec<ServiceKey>) -> Option<Response> {
    if services.len() > SERVICES_PER_REQUEST {
        return None;
    }
    let mut retained = HashMap::new();
    for services in services.chunks(SERVICES_PER_STEP) {
        let keys = services.to_vec();
        let step = app
            .naming
            .step(move |naming, now| keys.iter().map(|key| naming.origins(now, key)).collect::<Vec<_>>());
        for (key, origins) in services.iter().zip(step.await.ok()?) {
            let Some(service) = app.published().get(key) else { continue };
            let instances = service.snapshot.instances.iter();
            let ids: Vec<_> = instances
                .filter(|instance| origins.of(instance).kind == OriginKind::Retained)
                .map(|instance| instance.metadata_id())
                .collect();
            if !ids.is_empty() {
                retained.insert(key.clone(), ids);
            }
        }
    }
    Some(retained.into_iter().collect())
}
