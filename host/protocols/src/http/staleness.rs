//! Keeps callers from taking stale durable data for current.

use super::error::ApiError;
use super::reply::HttpResponse;
use super::router::{Prerequisite, Route};
use http::{HeaderValue, StatusCode};
use muster_api::headers::STALE_HEADER;
use muster_base::status::NodeStatus;

/// Adds [`STALE_HEADER`] to a read of durable data that may be stale. Until the node has caught up, it also
/// replaces any 404 with 503.
pub(super) fn mark(
    status: &NodeStatus,
    route: &Route,
    is_read: bool,
    mut reply: HttpResponse,
) -> HttpResponse {
    if route.prerequisite != Prerequisite::Data || reply.status().is_server_error() {
        return reply;
    }
    if reply.status() == StatusCode::NOT_FOUND
        && let Some(reason) = status.data_current.failure()
    {
        let text = format!("it may exist, but the durable data of this node is not up to date: {reason}");
        return ApiError::unavailable(&text).render(route.family.error_format);
    }
    if is_read && let Some(reason) = status.data_fresh.failure() {
        let reason = HeaderValue::from_str(&reason).unwrap_or(HeaderValue::from_static("see its status"));
        reply.headers_mut().insert(STALE_HEADER, reason);
    }
    reply
}

/// Returns the response that ends a long poll when the node withdraws, since no change would reach it.
pub(super) async fn refuse_on_withdrawal(status: &NodeStatus, route: &Route) -> HttpResponse {
    status.withdrawn().await;
    let reason = status.not_loaded_error().unwrap_or_else(|| "try again".to_owned());
    ApiError::unavailable(&reason).render(route.family.error_format)
}
