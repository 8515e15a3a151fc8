//! Keeps the `muster.*` metadata keys that an update does not name.
//!
//! Nacos's updates replace all metadata. A tool for Nacos knows nothing of these keys, and would turn off
//! the options that they stand for, such as the recorded primary.

use crate::http::call::Call;
use crate::http::error::ApiError;
use crate::http::params::BoolSyntax;
use muster_core::base::ids::ServiceKey;
use muster_core::model::instance::Metadata;
use muster_core::model::service::ServiceMetadata;

const PREFIX: &str = "muster.";

/// Returns `requested` with the omitted keys of the metadata that `select` finds in the stored settings.
///
/// A request with `replaceMetadata`, or with the version that it has read, omits keys on purpose.
pub(super) async fn keep(
    call: &Call<'_>,
    service: &ServiceKey,
    requested: Metadata,
    select: impl FnOnce(&ServiceMetadata) -> Option<&Metadata>,
) -> Result<Metadata, ApiError> {
    let replaces = call.params.flag("replaceMetadata", BoolSyntax::Strict)? == Some(true);
    if replaces || call.params.raw("expectedVersion").is_some() {
        return Ok(requested);
    }
    // A member that lags would drop a key that it has yet to see.
    call.app.naming.read_barrier().await?;
    let stored = call.app.published().get_own(service).and_then(|found| found.snapshot.metadata.clone());
    let pairs = stored.as_deref().and_then(select).into_iter().flat_map(Metadata::iter);
    Ok(pairs.filter(|(key, _)| key.starts_with(PREFIX)).chain(requested.iter()).collect())
}
