//! Why the instances of a service are unhealthy, from the members that are responsible for them.

use crate::http::NamingApi;
use muster_cluster::{Aggregated, BoundedList, MissingMember, RequestKind};
use muster_core::naming::{CauseKind, InstanceCause, ServiceSnapshot};
use muster_core::{Instance, ServiceKey};
use std::collections::HashMap;
use std::sync::Arc;

/// Requests the causes that a member knows for a service.
pub(crate) const CAUSES: RequestKind = RequestKind { name: "health-causes" };

/// Maximum number of causes from one member. Bounds the time for which the naming state is locked.
const MAX_CAUSES: usize = 10_000;

/// Causes by [`Instance::metadata_id`], with wall-clock times.
#[derive(Debug, Default)]
pub(crate) struct Causes(HashMap<String, InstanceCause>);

impl Causes {
    pub(crate) async fn fetch(app: &NamingApi, snapshot: &ServiceSnapshot) -> Aggregated<Self> {
        if snapshot.instances.iter().all(|instance| instance.healthy) {
            return Aggregated::complete(Self::default());
        }
        let Aggregated { value: responses, mut missing } =
            app.peers.gather(CAUSES, &snapshot.key, local(app, snapshot.key.clone())).await;
        let mut causes = HashMap::new();
        for response in responses {
            if response.value.truncated {
                missing.push(MissingMember::new(&response.member, "it checks too many unhealthy instances"));
            }
            causes.extend(response.value.items);
        }
        Aggregated { value: Self(causes), missing }
    }

    pub(crate) fn of(&self, instance: &Instance) -> Option<InstanceCause> {
        if !instance.healthy {
            return self.0.get(&instance.metadata_id()).cloned();
        }
        let (code, message) = instance.check.unready_reason()?;
        let [code, message] = [code, message].map(|text| Some(text.to_owned()));
        Some(InstanceCause { kind: CauseKind::Check, since: None, checker: None, code, message })
    }
}

/// Handles [`CAUSES`].
pub(crate) async fn respond(
    app: Arc<NamingApi>,
    service: ServiceKey,
) -> Option<BoundedList<(String, InstanceCause)>> {
    local(&app, service).await
}

async fn local(app: &NamingApi, service: ServiceKey) -> Option<BoundedList<(String, InstanceCause)>> {
    let causes =
        app.naming.step(move |naming, now| naming.view().causes(now, &service, MAX_CAUSES)).await.ok()?;
    let is_full = causes.len() >= MAX_CAUSES;
    let dated = causes.into_iter().map(|(instance, cause)| {
        let since = cause.since.map(|since| app.clock.date_of(since));
        (instance.metadata_id(), InstanceCause { since, ..cause })
    });
    let mut list: BoundedList<_> = dated.collect();
    list.truncated |= is_full;
    Some(list)
}
