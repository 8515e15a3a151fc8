//! The publications that the other members retain. Only the member that had a connection knows of its end.
//!
//! Members report publications and not instances, because a client that has moved leaves a publication of
//! the same instance on several members. None of them can tell alone that all those connections have ended.

use crate::http::NamingApi;
use muster_cluster::{Aggregated, BoundedList, MissingMember, RequestKind};
use muster_core::cluster::PublicationKey;
use muster_core::naming::RetainedPublications;
use muster_core::{Millis, ServiceKey};
use std::sync::Arc;

/// Requests the publications that a member retains in the given services.
pub(crate) const RETAINED: RequestKind = RequestKind { name: "retained-publications" };

/// Maximum number of services in one request, which shares its connection with Raft's heartbeats.
const SERVICES_PER_REQUEST: usize = 4096;
/// Maximum number of services that are read in one step of the naming loop.
const SERVICES_PER_STEP: usize = 64;

type Response = BoundedList<(PublicationKey, Millis)>;

/// Asks all other members what they retain in `services`.
pub(crate) async fn fetch(app: &NamingApi, services: &[&ServiceKey]) -> Aggregated<RetainedPublications> {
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
