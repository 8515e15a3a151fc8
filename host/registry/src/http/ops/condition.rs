//! Conditional changes of a service's settings.
//!
//! The condition is checked against the latest committed state before the change is proposed. Conditional
//! changes at one member exclude each other; two that reach different members within one round of replication
//! can both pass.

use super::checker;
use crate::http::call::Call;
use crate::http::codes;
use crate::http::error::ApiError;
use http::StatusCode;
use muster_api::reasons::ErrorReason;
use muster_core::ServiceKey;
use muster_core::cluster::owner::hash;
use muster_core::model::service::ServiceMetadata;
use muster_wasm::PluginHost;
use serde_json::json;
use tokio::sync::MutexGuard;

/// Returns a digest of the stored settings. It omits secrets, which could otherwise be guessed from it.
pub(crate) fn version(plugins: &PluginHost, stored: &ServiceMetadata) -> String {
    let clusters = stored.clusters.iter().map(|(name, settings)| {
        let checker = checker::redacted_view(plugins, &settings.checker);
        json!([name, settings.check_port, settings.use_instance_port, settings.metadata, checker])
    });
    let all =
        json!([stored.protect_threshold, stored.metadata, stored.selector, clusters.collect::<Vec<_>>()]);
    format!("{:016x}", hash(all.to_string().as_bytes()))
}

/// Checks the parameter `expectedVersion`, if there is one.
/// The guard must be held until the change is committed.
pub(super) async fn check<'a>(
    call: &'a Call<'_>,
    service: &ServiceKey,
) -> Result<Option<MutexGuard<'a, ()>>, ApiError> {
    let Some(expected) = call.params.raw("expectedVersion") else { return Ok(None) };
    let guard = call.app.naming.lock_conditional_edit(service).await;
    call.app.naming.read_barrier().await?;
    let stored = call.app.published().get(service).and_then(|published| published.snapshot.metadata.clone());
    if version(&call.app.plugins, &stored.unwrap_or_default()) == expected {
        return Ok(Some(guard));
    }
    let text =
        "the settings of the service have changed since they were read; nothing was saved. Read them again";
    Err(ApiError::coded(StatusCode::CONFLICT, codes::RESOURCE_CONFLICT, text)
        .with_reason(&ErrorReason::ServiceChanged))
}
