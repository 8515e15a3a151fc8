//! Drains beside members of 0.6.0. The release after 0.7.0 deletes this module.
//!
//! Those members do not replicate retention, so only the member that had a connection knows of its end.
//!
//! Members report publications and not instances, because a client that has moved leaves a publication of
//! the same instance on several members. None of them can tell alone that all those connections have ended.

use crate::http::NamingApi;
use muster_cluster::{Aggregated, BoundedList, MissingMember, RequestKind};
use muster_core::cluster::PublicationKey;
use muster_core::naming::{OriginKind, Origins, RetainedPublications, ServiceSnapshot};
use muster_core::{Instance, Millis, ServiceKey};
use std::sync::Arc;

/// Requests the publications that a member retains in the given services.
pub(crate) const RETAINED: RequestKind = RequestKind { name: "retained-publications" };

/// Maximum number of services in one request, which shares its connection with Raft's heartbeats.
const SERVICES_PER_REQUEST: usize = 4096;
/// Maximum number of services that are read in one step of the naming loop.
const SERVICES_PER_STEP: usize = 64;

type Response = BoundedList<(PublicationKey, Millis)>;

/// Asks all other members what they retain in `services`.
pub(crate) async fn fetch(app: &NamingApi, services: &[ServiceKey]) -> Aggregated<RetainedPublications> {
    let has_ephemeral = |key: &&ServiceKey| {
        app.published().get(key).is_some_and(|found| found.snapshot.instances.iter().any(|one| one.ephemeral))
    };
    let services: Vec<_> = services.iter().filter(has_ephemeral).collect();
    let mut retained = RetainedPublications::new();
    let mut missing = Vec::new();
    for services in services.chunks(SERVICES_PER_REQUEST) {
        let responses = app.peers.request_all::<Response>(RETAINED, &services).await;
        missing.extend(responses.missing);
        for response in responses.value {
            if response.value.truncated {
                missing.push(MissingMember::new(&response.member, "it retains too many instances"));
            }
            retained.extend(response.value.items);
        }
    }
    Aggregated { value: retained, missing: MissingMember::merge(missing) }
}

/// Counts the replacements as 0.6.0 does.
pub(super) fn available_elsewhere(
    service: &ServiceSnapshot,
    origins: &Origins,
    is_here: impl Fn(&Instance) -> bool,
) -> usize {
    let called = service.served().filter(|one| one.enabled && one.healthy && one.weight > 0.0);
    called.filter(|one| !is_here(one) && origins.of(one).kind != OriginKind::Retained).count()
}

/// Handles [`RETAINED`].
pub(crate) async fn respond(app: Arc<NamingApi>, services: Vec<ServiceKey>) -> Option<Response> {
    if services.len() > SERVICES_PER_REQUEST {
        return None;
    }
    let mut retained = RetainedPublications::new();
    for services in services.chunks(SERVICES_PER_STEP) {
        let services = services.to_vec();
        let step = app.naming.step(move |naming, now| naming.retained_publications(now, &services));
        retained.extend(step.await.ok()?);
    }
    Some(retained.into_iter().collect())
}
