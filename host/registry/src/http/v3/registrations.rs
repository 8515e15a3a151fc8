//! `/v3/admin/muster/registrations`: the instances that `muster import --two-way` copies to another registry.

use crate::http::call::Call;
use crate::http::error::ApiError;
use crate::http::router::Table;
use muster_api::import::{ListRegistrations, RegisteredInstance, RegisteredService, RegistrationList};
use muster_api::naming::pairs;
use muster_core::{Instance, naming};
use muster_protocols::http::V3;
use muster_protocols::route;

pub(super) fn routes(table: &mut Table<'_>) {
    route!(table, V3, ListRegistrations => async list);
}

async fn list(call: &Call<'_>, request: ListRegistrations) -> Result<RegistrationList, ApiError> {
    let after = request.run.and_then(|run| run.parse::<u64>().ok()).zip(request.revision);
    let found = call.app.naming.step(move |naming, now| naming.view().registrations(now, after)).await?;
    let found =
        found.ok_or_else(|| ApiError::unavailable(&"this member is starting, or cut off from the others"))?;
    Ok(RegistrationList {
        run: found.run.to_string(),
        revision: found.revision,
        delta: found.is_delta,
        complete: found.is_complete,
        services: found.services.iter().map(service_view).collect(),
    })
}

fn service_view(
    naming::RegisteredService { service, instances, departed }: &naming::RegisteredService,
) -> RegisteredService {
    let registered = instances.iter().map(|instance| instance_view(instance, false));
    RegisteredService {
        namespace_id: service.namespace().to_owned(),
        group_name: service.group().to_owned(),
        service_name: service.name().to_owned(),
        instances: registered.chain(departed.iter().map(|instance| instance_view(instance, true))).collect(),
    }
}

fn instance_view(instance: &Instance, departed: bool) -> RegisteredInstance {
    RegisteredInstance {
        ip: instance.ip.to_string(),
        port: instance.port,
        cluster_name: instance.cluster.to_string(),
        weight: instance.weight,
        healthy: instance.healthy,
        enabled: instance.enabled,
        ephemeral: instance.ephemeral,
        metadata: pairs(&instance.metadata),
        departed,
    }
}
