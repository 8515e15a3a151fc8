//! Potentially large responses, which are encoded on a blocking thread while the client reads them.

use super::call::Call;
use super::error::ApiError;
use super::reply;
use super::router::HttpResult;
use crate::catalog::{CatalogCaller, MAX_INLINE_ITEMS};
use muster_protocols::http::wants_gzip;
use serde::Serialize;

/// Returns the sender of the request.
pub(crate) fn caller(call: &Call<'_>) -> CatalogCaller {
    CatalogCaller { principal: call.principal.clone(), address: call.client() }
}

/// Responds with `value`. `items` estimates its encoding cost, in instances.
pub(crate) async fn json(
    call: &Call<'_>,
    items: usize,
    value: impl Serialize + Send + 'static,
) -> HttpResult {
    json_with(call, items, value, wants_gzip(call.head)).await
}

/// Like [`json`], but the caller decides whether a large response `is_compressed`.
pub(crate) async fn json_with(
    call: &Call<'_>,
    items: usize,
    value: impl Serialize + Send + 'static,
    is_compressed: bool,
) -> HttpResult {
    if items <= MAX_INLINE_ITEMS {
        return reply::json(&value);
    }
    let slot = call.app.lists.catalog().download_slot(&caller(call)).await;
    let slot = slot.map_err(|busy| ApiError::unavailable(&busy))?;
    if is_compressed {
        return Ok(reply::json_gzipped(move || value, slot));
    }
    Ok(reply::json_streamed(move |writer| {
        let _slot = slot;
        serde_json::to_writer(writer, &value)
    }))
}
