//! `muster service retire`: declares that a service without instances is not down.

use crate::scope::ServiceArgs;
use crate::{Failure, print_line};
use muster_api::codes::SERVICE_NOT_EXIST;
use muster_api::naming::ServiceContents;
use muster_api::overview::ListIncidents;
use muster_api::views::{GetServiceDetail, ServiceSummary};
use muster_command::service_client::{Request, ServiceClient};
use muster_core::model::retirement::CLOCK_MARGIN;
use muster_core::model::service::{KEY_EMPTY_BY, KEY_KEEP, KEY_MAY_BE_EMPTY, KEY_RETIRED_AT};

/// Milliseconds in which the remaining instances of a retired service may stop.
const STOP_TIME: u64 = 600_000;

pub(super) async fn run(service: &ServiceArgs, keep: bool) -> Result<(), Failure> {
    let client = service.client().await?;
    let mut current = client.current_state().await?;
    let exists = current.is_some();
    if !exists {
        // A service of another kind would refuse its providers.
        let former = removed(&client).await?.filter(|former| !is_only_elsewhere(former));
        current = former.map(|former| ServiceContents { ephemeral: former.ephemeral, ..Default::default() });
    }
    let mut state = client.existing(current)?;
    let is_running = state.instances.iter().any(|one| one.values.enabled && one.values.weight > 0.0);
    let was_permanent = state.metadata.remove(KEY_EMPTY_BY).is_none()
        && state.metadata.get(KEY_MAY_BE_EMPTY).is_some_and(|value| value == "true");
    state.metadata.insert(KEY_MAY_BE_EMPTY.into(), "true".into());
    state.metadata.extend(keep.then(|| (KEY_KEEP.into(), "true".into())));
    let is_permanent = keep || was_permanent;
    let now = node_time(&client).await?;
    state.metadata.insert(KEY_RETIRED_AT.into(), now.to_string());
    if !is_permanent {
        let limit = now + if is_running { STOP_TIME } else { CLOCK_MARGIN.0 };
        state.metadata.insert(KEY_EMPTY_BY.into(), limit.to_string());
    }
    client.send(&Request::save_service(&state, exists)).await?;
    let condition = match (is_permanent, is_running) {
        (true, _) => "whenever it has no instances, unless they had been failing",
        (false, true) => "if its instances stop within ten minutes",
        (false, false) => "until a provider registers",
    };
    print_line(&format!("Retired service {}: it is idle, not down, {condition}.", client.label()));
    super::site_copies::print_destination(&client).await;
    Ok(())
}

/// Returns whether a service that [`removed`] has found is shown only because other sites have it.
pub(super) const fn is_only_elsewhere(service: &ServiceSummary) -> bool {
    !service.removed && !service.fallback_sites.is_empty()
}

/// Returns a service that does not exist here, if the node shows it all the same.
pub(super) async fn removed(client: &ServiceClient<'_>) -> Result<Option<ServiceSummary>, Failure> {
    match client.server.call(&GetServiceDetail { service: client.service() }).await {
        Ok(detail) => Ok(Some(detail.data.service)),
        Err(failure) if failure.error.has_code(SERVICE_NOT_EXIST) => Ok(None),
        Err(failure) => Err(failure.into()),
    }
}

/// The clock of this machine may differ from those of the members.
async fn node_time(client: &ServiceClient<'_>) -> Result<u64, Failure> {
    let request = ListIncidents {
        namespace_id: Some(client.key.namespace().to_owned()),
        group_name: Some(client.key.group().to_owned()),
        service_name: Some(client.key.name().to_owned()),
    };
    Ok(client.server.call(&request).await?.data.time)
}
