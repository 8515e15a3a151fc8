//! Manual health changes.

use super::{catch_up, done};
use crate::http::call::Call;
use crate::http::codes;
use crate::http::error::ApiError;
use crate::http::forms;
use muster_core::naming::ServiceSnapshot;
use muster_protocols::http::HttpResult;

/// Sets the health of a persistent instance whose cluster is not checked (N151–N153).
///
/// # Errors
/// Bad parameters, or a cluster that is checked.
pub(crate) async fn set(call: &Call<'_>) -> HttpResult {
    let service = forms::service(call)?;
    let (ip, port) = forms::address(call)?;
    let healthy = healthy(call)?;
    let cluster = forms::cluster(call);
    let is_manual = |snapshot: &ServiceSnapshot| {
        let rules = call.app.published().check_rules();
        let check = match snapshot.find(ip, port, cluster) {
            Some(instance) => rules.select(&service, instance, snapshot.metadata.as_deref()),
            None => snapshot.check_of(&rules, cluster),
        };
        check.settings.checker.is_none()
    };
    catch_up::unless(call, &service, |found| found.is_some_and(is_manual)).await?;
    if !call.app.lists.current(&service)?.is_some_and(|published| is_manual(&published.snapshot)) {
        let grouped = service.grouped();
        let text = format!("health check is still working, service: {grouped}, cluster: {cluster}");
        return Err(ApiError::bad_request(codes::SERVER_ERROR, text));
    }
    call.app.naming.set_health(service, ip, port, healthy).await?;
    Ok(done(call))
}

/// Returns `healthy`, or its 1.x synonym `valid`.
fn healthy(call: &Call<'_>) -> Result<bool, ApiError> {
    let syntax = call.bool_syntax();
    let value = match call.params.flag("healthy", syntax)? {
        Some(healthy) => Some(healthy),
        None => call.params.flag("valid", syntax)?,
    };
    value.ok_or_else(|| ApiError::missing_kind("healthy", "Boolean", false))
}
