//! Reads request headers as text.

use http::HeaderMap;
use http::header::AsHeaderName;

/// Returns a header whose value is UTF-8. `HeaderValue::to_str` accepts only ASCII, which would make other
/// text look absent.
pub fn header_text(headers: &HeaderMap, name: impl AsHeaderName) -> Option<&str> {
    std::str::from_utf8(headers.get(name)?.as_bytes()).ok()
}
