//! Content in responses: embedded in JSON, or raw with metadata in headers.

use crate::Found;
use ::http::HeaderMap;
use ::http::header::{
    CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, EXPIRES, HeaderName, HeaderValue, LAST_MODIFIED,
    PRAGMA,
};
use muster_core::config::{GrayRule, Kind};
use muster_protocols::http::reply::{self, Body, Reply};
use muster_protocols::http::router::Outcome;
use serde::Serialize;

const TYPE: HeaderName = HeaderName::from_static("config-type");
const MD5: HeaderName = HeaderName::from_static("content-md5");
const ENCRYPTED_KEY: HeaderName = HeaderName::from_static("encrypted-data-key");
const IS_BETA: HeaderName = HeaderName::from_static("isbeta");
const TAG: HeaderName = HeaderName::from_static("tag");
pub(super) const VIPSERVER_TAG: HeaderName = HeaderName::from_static("vipserver-tag");

/// Response text for a missing configuration (C-026).
pub(super) const MISSING: &str = "config data not exist";

/// Returns the `Content-Type` for a configuration type (C-028). Source: Nacos `FileTypeEnum`.
fn media_type(kind: Kind) -> HeaderValue {
    match kind {
        Kind::Json => const { HeaderValue::from_static("application/json;charset=UTF-8") },
        Kind::Xml => const { HeaderValue::from_static("application/xml;charset=UTF-8") },
        Kind::Html => const { HeaderValue::from_static("text/html;charset=UTF-8") },
        Kind::Text | Kind::Properties | Kind::Yaml | Kind::Toml | Kind::Unset => {
            const { HeaderValue::from_static("text/plain;charset=UTF-8") }
        }
    }
}

/// Responds with the JSON of `view`, which holds the content in `field`.
pub(super) fn within<'a, T: Serialize>(
    found: &'a Found,
    field: &str,
    view: impl FnOnce(&'a str) -> T,
) -> Outcome {
    match found.text.json() {
        Some(json) => reply::json_around(&view(""), field, json),
        None => reply::json(&view(found.text())),
    }
}

/// Responds with the content, byte for byte.
pub(super) fn bare(found: &Found) -> Reply {
    let mut reply = Reply::new(Body::of(found.text.bytes()));
    let headers = reply.headers_mut();
    // Enough for all headers in one allocation.
    headers.reserve(12);
    let kind = found.version().map(|version| version.kind).unwrap_or_default();
    headers.insert(CONTENT_TYPE, media_type(kind));
    if matches!(kind, Kind::Html | Kind::Xml) {
        // Otherwise a browser would run published scripts with this node's origin.
        headers.insert(CONTENT_SECURITY_POLICY, const { HeaderValue::from_static("sandbox") });
    }
    describe(headers, found);
    reply
}

/// Adds headers that forbid caching.
pub(super) fn not_kept(headers: &mut HeaderMap) {
    headers.insert(PRAGMA, const { HeaderValue::from_static("no-cache") });
    headers.insert(CACHE_CONTROL, const { HeaderValue::from_static("no-cache,no-store") });
    headers.insert(EXPIRES, const { HeaderValue::from_static("Thu, 01 Jan 1970 00:00:00 GMT") });
}

/// Adds the type, MD5 and other metadata of the version as headers (C-027, C-030).
pub(super) fn describe(headers: &mut HeaderMap, found: &Found) {
    let Some(version) = found.version() else { return };
    let (md5, modified) = found.headers(version);
    not_kept(headers);
    headers.insert(TYPE, HeaderValue::from_static(version.kind.word()));
    headers.insert(MD5, md5);
    headers.insert(LAST_MODIFIED, modified);
    let mut text = |name, text: &str| {
        // Skip invalid header values. Clients that encrypt send Base64.
        if let Ok(value) = HeaderValue::from_str(text) {
            headers.insert(name, value);
        }
    };
    let rule = found.rule();
    if rule.is_none() || !version.encrypted_key.is_empty() {
        text(ENCRYPTED_KEY, &version.encrypted_key);
    }
    match rule {
        Some(GrayRule::Beta(_)) => text(IS_BETA, "true"),
        Some(GrayRule::Tag(tag)) => {
            let encoded: String = form_urlencoded::byte_serialize(tag.as_bytes()).collect();
            text(TAG, &encoded);
            text(VIPSERVER_TAG, &encoded);
        }
        Some(GrayRule::Labels(_)) | None => {}
    }
}
