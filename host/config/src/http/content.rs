//! Content in responses: embedded in JSON, or raw with metadata in headers.

use crate::LoadedVersion;
use ::http::HeaderMap;
use ::http::header::{
    CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, EXPIRES, HeaderName, HeaderValue, LAST_MODIFIED,
    PRAGMA,
};
use muster_core::config::{ConfigType, GrayRule};
use muster_protocols::http::reply::{self, HttpResponse, ResponseBody};
use muster_protocols::http::router::HttpResult;
use serde::Serialize;

const TYPE: HeaderName = HeaderName::from_static("config-type");
const MD5: HeaderName = HeaderName::from_static("content-md5");
const ENCRYPTED_KEY: HeaderName = HeaderName::from_static("encrypted-data-key");
const IS_BETA: HeaderName = HeaderName::from_static("isbeta");
const TAG: HeaderName = HeaderName::from_static("tag");
pub(super) const VIPSERVER_TAG: HeaderName = HeaderName::from_static("vipserver-tag");

/// Response text for a missing configuration (C026).
pub(super) const MISSING: &str = "config data not exist";

/// Returns the `Content-Type` for a configuration type (C028). Source: Nacos `FileTypeEnum`.
fn media_type(kind: ConfigType) -> HeaderValue {
    match kind {
        ConfigType::Json => const { HeaderValue::from_static("application/json;charset=UTF-8") },
        ConfigType::Xml => const { HeaderValue::from_static("application/xml;charset=UTF-8") },
        ConfigType::Html => const { HeaderValue::from_static("text/html;charset=UTF-8") },
        ConfigType::Text
        | ConfigType::Properties
        | ConfigType::Yaml
        | ConfigType::Toml
        | ConfigType::Unset => const { HeaderValue::from_static("text/plain;charset=UTF-8") },
    }
}

/// Responds with the JSON of `view`, which holds the content in `field`.
pub(super) fn json_response<'a, T: Serialize>(
    found: &'a LoadedVersion,
    field: &str,
    view: impl FnOnce(&'a str) -> T,
) -> HttpResult {
    match found.content.json() {
        Some(json) => reply::json_spliced(&view(""), field, json),
        None => reply::json(&view(found.content())),
    }
}

/// Responds with the content, byte for byte.
pub(super) fn raw_response(found: &LoadedVersion) -> HttpResponse {
    let mut reply = HttpResponse::new(ResponseBody::new(found.content.bytes()));
    let headers = reply.headers_mut();
    // Enough for all headers in one allocation.
    headers.reserve(12);
    let kind = found.version().map(|version| version.kind).unwrap_or_default();
    headers.insert(CONTENT_TYPE, media_type(kind));
    if matches!(kind, ConfigType::Html | ConfigType::Xml) {
        // Otherwise a browser would run published scripts with this node's origin.
        headers.insert(CONTENT_SECURITY_POLICY, const { HeaderValue::from_static("sandbox") });
    }
    add_version_headers(headers, found);
    reply
}

/// Adds headers that forbid caching.
pub(super) fn disable_caching(headers: &mut HeaderMap) {
    headers.insert(PRAGMA, const { HeaderValue::from_static("no-cache") });
    headers.insert(CACHE_CONTROL, const { HeaderValue::from_static("no-cache,no-store") });
    headers.insert(EXPIRES, const { HeaderValue::from_static("Thu, 01 Jan 1970 00:00:00 GMT") });
}

/// Adds the type, MD5 and other metadata of the version as headers (C027, C030).
pub(super) fn add_version_headers(headers: &mut HeaderMap, found: &LoadedVersion) {
    let Some(version) = found.version() else { return };
    let (md5, modified) = found.headers(version);
    disable_caching(headers);
    headers.insert(TYPE, HeaderValue::from_static(version.kind.as_str()));
    headers.insert(MD5, md5);
    headers.insert(LAST_MODIFIED, modified);
    let mut text = |name, text: &str| {
        // Skip invalid header values. Clients that encrypt send Base64.
        if let Ok(value) = HeaderValue::from_bytes(text.as_bytes()) {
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
