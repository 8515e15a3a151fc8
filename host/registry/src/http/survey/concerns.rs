//! The concerns of each instance of one service, from the members that probe them.

use super::situation::Survey;
use crate::http::NamingApi;
use muster_cluster::{Aggregated, MissingMember, RequestKind};
use muster_core::events::InstanceAddress;
use muster_core::verdicts::concern::Concern;
use muster_core::{Instance, ServiceKey};
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

/// Requests the concerns of the instances of a service that a member probes.
pub(crate) const CONCERNS: RequestKind = RequestKind { name: "instance-concerns" };

/// Maximum number of concerns from one member. Bounds the time for which the naming state is locked.
const MAX_CONCERNS: usize = 2_000;

#[derive(Debug, Default)]
pub(crate) struct InstanceConcerns {
    /// By [`Instance::metadata_id`].
    of_checks: HashMap<String, Vec<Concern>>,
    flapping: BTreeMap<InstanceAddress, Concern>,
}

impl InstanceConcerns {
    /// Asks the members only if the `survey` has found a problem with a check of the service.
    pub(crate) async fn fetch(app: &NamingApi, survey: &Survey, key: &ServiceKey) -> Aggregated<Self> {
        let service = survey.situation.services.get(key);
        let flapping = service.map(|service| service.flapping.clone()).unwrap_or_default();
        let mut value = Self { flapping, ..Self::default() };
        if service.is_none_or(|service| service.check_concerns.is_empty()) {
            return Aggregated { value, missing: survey.missing.clone() };
        }
        let Aggregated { value: responses, mut missing } =
            app.peers.gather(CONCERNS, key, local(app, key.clone())).await;
        for response in responses {
            if response.value.len() >= MAX_CONCERNS {
                missing.push(MissingMember::new(&response.member, "too many of its checks have problems"));
            }
            for (id, concern) in response.value {
                concern.add_to(value.of_checks.entry(id).or_default());
            }
        }
        Aggregated { value, missing }
    }

    pub(crate) fn of(&self, instance: &Instance) -> Vec<Concern> {
        let of_check = (!self.of_checks.is_empty()).then(|| self.of_checks.get(&instance.metadata_id()));
        let mut all = of_check.flatten().cloned().unwrap_or_default();
        if let Some(flapping) = self.flapping.get(&instance.into()) {
            flapping.clone().add_to(&mut all);
        }
        all
    }
}

/// Handles [`CONCERNS`].
pub(crate) async fn respond(app: Arc<NamingApi>, service: ServiceKey) -> Option<Vec<(String, Concern)>> {
    local(&app, service).await
}

async fn local(app: &NamingApi, service: ServiceKey) -> Option<Vec<(String, Concern)>> {
    let step = app.naming.step(move |naming, _| naming.view().instance_concerns(&service, MAX_CONCERNS));
    let mut concerns = step.await.ok()?;
    concerns.iter_mut().for_each(|(_, concern)| concern.since = app.clock.date_of(concern.since));
    Some(concerns)
}
