//! Keeps a member from refusing a write only because it has yet to apply what another one has acknowledged.

use crate::http::call::Call;
use crate::http::error::ApiError;
use crate::http::forms;
use muster_core::base::ids::ServiceKey;
use muster_core::naming::ServiceSnapshot;

/// Waits for a read barrier, unless the local state of `service` already `allows` the write.
///
/// # Errors
/// Fails if the barrier is needed and there is no quorum.
pub(crate) async fn unless(
    call: &Call<'_>,
    service: &ServiceKey,
    allows: impl FnOnce(Option<&ServiceSnapshot>) -> bool,
) -> Result<(), ApiError> {
    let published = call.app.published().get_own(service);
    if !allows(published.as_ref().map(|published| &*published.snapshot)) {
        call.app.lists.ensure_current(service)?;
        call.app.naming.read_barrier().await?;
    }
    Ok(())
}

/// Catches up if the service is unknown.
pub(crate) async fn with_service(call: &Call<'_>, service: &ServiceKey) -> Result<(), ApiError> {
    unless(call, service, |found| found.is_some()).await
}

/// Catches up if the instance that the request names is unknown.
pub(crate) async fn with_instance(call: &Call<'_>, service: &ServiceKey) -> Result<(), ApiError> {
    let (ip, port) = forms::address(call)?;
    let cluster = forms::cluster(call);
    unless(call, service, |found| found.is_some_and(|found| found.find(ip, port, cluster).is_some())).await
}
