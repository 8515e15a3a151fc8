//! Deletes a service, in every version of the API.

use super::call::Call;
use super::error::ApiError;
use super::ops::{catch_up, done};
use super::survey::states;
use muster_core::base::ids::ServiceKey;
use muster_core::model::retirement::CLOCK_MARGIN;
use muster_core::model::service::{KEY_EMPTY_BY, KEY_MAY_BE_EMPTY, ServiceMetadata};
use muster_protocols::http::HttpResult;
use std::collections::BTreeMap;

/// Removes an empty service (N130, N131), and ends its outage.
pub(crate) async fn delete(call: &Call<'_>, service: ServiceKey) -> HttpResult {
    catch_up::unless(call, &service, |found| found.is_some_and(|found| found.instances.is_empty())).await?;
    retire_in_outage(call, &service).await?;
    call.app.naming.delete_service(service).await?;
    Ok(done(call))
}

/// Retires a service without instances that has an outage. Members cannot tell a deletion from an expiry.
async fn retire_in_outage(call: &Call<'_>, service: &ServiceKey) -> Result<(), ApiError> {
    if states::states(call.app).outage(service).is_none() {
        return Ok(());
    }
    let found = states::find(call.app, service).await;
    let Some(snapshot) = found.ok().filter(|snapshot| snapshot.instances.is_empty()) else { return Ok(()) };
    let stored = snapshot.metadata.as_deref().cloned().unwrap_or_default();
    let deadline = (call.app.clock.date() + CLOCK_MARGIN).0.to_string();
    let mut pairs: BTreeMap<_, _> = stored.metadata.iter().collect();
    pairs.extend([(KEY_MAY_BE_EMPTY, "true"), (KEY_EMPTY_BY, &*deadline)]);
    let metadata = pairs.into_iter().collect();
    let retired = ServiceMetadata { ephemeral: snapshot.ephemeral, metadata, ..stored };
    if call.app.published().get_own(service).is_some() {
        call.app.naming.update_service(service.clone(), retired).await?;
    } else {
        call.app.naming.create_service(service.clone(), retired).await?;
    }
    Ok(())
}
