//! The `X-Request-Id` header of HTTP and gRPC.

use http::{HeaderMap, HeaderName, HeaderValue};
use muster_base::request_trace::RequestId;

const REQUEST_ID: HeaderName = HeaderName::from_static("x-request-id");

/// Returns the id that the caller or a proxy chose if it is valid, or else a new one.
pub(crate) fn from_request(headers: &HeaderMap) -> RequestId {
    let chosen = headers.get(REQUEST_ID).and_then(|value| RequestId::parse(value.as_bytes()));
    chosen.unwrap_or_else(RequestId::generate)
}

/// Adds `id` to the headers of a response.
pub(crate) fn add_to_response(headers: &mut HeaderMap, id: RequestId) {
    if let Ok(mut value) = HeaderValue::from_str(id.as_str()) {
        // Keeps values that never repeat out of the HPACK table of every HTTP/2 connection.
        value.set_sensitive(true);
        headers.insert(REQUEST_ID, value);
    }
}
