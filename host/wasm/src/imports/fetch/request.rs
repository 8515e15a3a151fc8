//! Validates the path and headers of a plugin's request, and builds the HTTP request.
//!
//! The released `fetch-error` has no case for a malformed request, so plugins recognise these errors by their
//! first words; see `MALFORMED_REQUEST` in `script-check`. Do not reword them.

use super::destination::FetchDestination;
use crate::bindings::since_v0_1_8::fetch::{FetchError, Request};
use crate::sanitize::one_line;
use http::{HeaderMap, HeaderName, HeaderValue, Method, Uri, header};
use http_body_util::Full;

/// Maximum size of a header section.
pub(super) const MAX_HEADER_BYTES: usize = 64 << 10;

const MAX_REQUEST_HEADERS: usize = 100;

const MAX_PATH_BYTES: usize = 8 << 10;

pub(super) type OutgoingRequest = http::Request<Full<bytes::Bytes>>;

pub(super) fn prepare(
    destination: &FetchDestination,
    request: Request,
) -> Result<OutgoingRequest, FetchError> {
    let other = |text: &str| FetchError::Other(text.to_owned());
    let method = Method::from_bytes(request.method.as_bytes()).map_err(|_| other("invalid method"))?;
    if method == Method::CONNECT {
        return Err(FetchError::Denied);
    }
    let path = &destination.path;
    if !path.starts_with('/') || path.len() > MAX_PATH_BYTES {
        return Err(other("the path must begin with / and be at most 8 KiB"));
    }
    let uri: Uri = path.parse().map_err(|_| other("invalid path"))?;
    let mut outgoing = http::Request::new(Full::new(bytes::Bytes::from(request.body)));
    *outgoing.method_mut() = method;
    *outgoing.uri_mut() = uri;
    *outgoing.headers_mut() = headers(destination, &request.headers)?;
    Ok(outgoing)
}

/// Sets the `User-Agent` by which a target's access log tells health checks apart, unless the plugin set one.
pub(super) fn identify_as_check(request: &mut OutgoingRequest) {
    request
        .headers_mut()
        .entry(header::USER_AGENT)
        .or_insert(HeaderValue::from_static("Muster-Health-Check"));
}

/// Builds the request headers. Framing headers are reserved for the host.
fn headers(destination: &FetchDestination, provided: &[(String, String)]) -> Result<HeaderMap, FetchError> {
    let other = |text: String| FetchError::Other(one_line(&text, 256));
    if provided.len() > MAX_REQUEST_HEADERS
        || provided.iter().map(|(k, v)| k.len() + v.len()).sum::<usize>() > MAX_HEADER_BYTES
    {
        return Err(other("too many headers".into()));
    }
    let mut headers = HeaderMap::new();
    for (name, value) in provided {
        let name = HeaderName::from_bytes(name.as_bytes())
            .map_err(|_| other(format!("invalid header name {name:?}")))?;
        // The value may be a password, so it is not included in the error.
        let value = HeaderValue::from_bytes(value.as_bytes())
            .map_err(|_| other(format!("invalid value for header {name}")))?;
        // Imported checks often have this header. The host sets it itself, and no verdict depends on it.
        let is_value = |known: &[u8]| value.as_bytes().eq_ignore_ascii_case(known);
        if name == header::CONNECTION && (is_value(b"close") || is_value(b"keep-alive")) {
            continue;
        }
        let framing = [
            header::CONTENT_LENGTH,
            header::TRANSFER_ENCODING,
            header::CONNECTION,
            header::UPGRADE,
            header::TE,
            header::TRAILER,
        ];
        if framing.contains(&name) {
            return Err(FetchError::Denied);
        }
        headers.append(name, value);
    }
    if !destination.is_target || !headers.contains_key(header::HOST) {
        let value = HeaderValue::from_str(&destination.authority).map_err(|e| other(e.to_string()))?;
        headers.insert(header::HOST, value);
    }
    headers.insert(header::CONNECTION, HeaderValue::from_static("close"));
    Ok(headers)
}
