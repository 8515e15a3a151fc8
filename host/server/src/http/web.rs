//! Serves the files of the web console. They contain no data, so they need no login.

use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use http::header::{self, HeaderMap, HeaderName, HeaderValue};
use http::request::Parts;
use http::{Method, StatusCode};
use muster_protocols::http::reply::{self, HttpResponse, ResponseBody};
use sha2::{Digest, Sha256};
use std::collections::HashMap;
use std::io::Write;
use std::sync::OnceLock;

/// The files of the web console: the path and content of each.
pub type ConsoleFiles = &'static [(&'static str, &'static [u8])];

const INDEX: &str = "index.html";
/// The files in this directory have a hash of their content in their name.
const HASHED: &str = "assets/";
/// Where users look for the console, whatever the context path is.
const ENTRANCES: [&str; 3] = ["/", "/nacos", "/nacos/"];

const SECURITY_HEADERS: [(HeaderName, &str); 5] = [
    (
        header::CONTENT_SECURITY_POLICY,
        "default-src 'self'; img-src 'self' data:; object-src 'none'; base-uri 'none'; form-action 'self'; \
         frame-ancestors 'none'",
    ),
    (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    (header::X_FRAME_OPTIONS, "DENY"),
    (header::REFERRER_POLICY, "same-origin"),
    (HeaderName::from_static("cross-origin-resource-policy"), "same-origin"),
];

/// The web console below a context path.
pub(crate) struct WebConsole {
    /// The context path with a trailing slash.
    base: String,
    files: HashMap<&'static str, File>,
}

/// The digest and the compressed form are computed at the first request.
struct File {
    content: &'static [u8],
    etag: OnceLock<String>,
    gzipped: OnceLock<Option<Bytes>>,
}

impl WebConsole {
    pub(crate) fn new(context_path: &str, files: ConsoleFiles) -> Self {
        let file = |content| File { content, etag: OnceLock::new(), gzipped: OnceLock::new() };
        let files = files.iter().map(|(path, content)| (*path, file(*content))).collect();
        Self { base: format!("{context_path}/"), files }
    }

    /// Returns a file or a redirect to the console, or `None` if the request is for something else.
    pub(crate) fn respond(&self, head: &Parts) -> Option<HttpResponse> {
        if !matches!(head.method, Method::GET | Method::HEAD) {
            return None;
        }
        let path = head.uri.path();
        let name = path.strip_prefix(&self.base).map(|name| if name.is_empty() { INDEX } else { name });
        if let Some((name, file)) = name.and_then(|name| self.files.get_key_value(name)) {
            return Some(file.respond(name, &head.headers));
        }
        let is_entrance = ENTRANCES.contains(&path) || self.base.strip_suffix('/') == Some(path);
        if !is_entrance || path == self.base {
            return None;
        }
        let mut response = reply::empty(StatusCode::FOUND);
        response.headers_mut().insert(header::LOCATION, self.base.as_str().try_into().ok()?);
        Some(response)
    }
}

impl File {
    fn respond(&self, name: &str, request: &HeaderMap) -> HttpResponse {
        // Weak, because it is the same for both encodings.
        let etag =
            self.etag.get_or_init(|| format!("\"{}\"", hex::encode(&Sha256::digest(self.content)[..12])));
        let is_cached = list(request, header::IF_NONE_MATCH)
            .any(|tag| tag == "*" || tag.trim_start_matches("W/") == etag);
        let mut response =
            if is_cached { reply::empty(StatusCode::NOT_MODIFIED) } else { self.body(name, request) };
        let caching =
            if name.starts_with(HASHED) { "public, max-age=31536000, immutable" } else { "no-cache" };
        let headers = response.headers_mut();
        headers.extend(HeaderValue::try_from(format!("W/{etag}")).ok().map(|value| (header::ETAG, value)));
        headers.insert(header::CACHE_CONTROL, HeaderValue::from_static(caching));
        headers.insert(header::VARY, HeaderValue::from_static("Accept-Encoding"));
        headers.extend(SECURITY_HEADERS.map(|(name, value)| (name, HeaderValue::from_static(value))));
        response
    }

    fn body(&self, name: &str, request: &HeaderMap) -> HttpResponse {
        let gzipped =
            accepts_gzip(request).then(|| self.gzipped.get_or_init(|| gzip(self.content)).clone()).flatten();
        let encoding =
            gzipped.is_some().then(|| (header::CONTENT_ENCODING, HeaderValue::from_static("gzip")));
        let mut response =
            HttpResponse::new(ResponseBody::new(gzipped.unwrap_or(Bytes::from_static(self.content))));
        response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type(name)));
        response.headers_mut().extend(encoding);
        response
    }
}

/// Returns the items of a comma-separated header.
fn list(headers: &HeaderMap, name: HeaderName) -> impl Iterator<Item = &str> {
    let values = headers.get_all(name).into_iter().filter_map(|value| value.to_str().ok());
    values.flat_map(|value| value.split(',')).map(str::trim)
}

fn accepts_gzip(request: &HeaderMap) -> bool {
    list(request, header::ACCEPT_ENCODING).any(|item| {
        let (coding, parameter) = item.split_once(';').unwrap_or((item, ""));
        let weight = parameter.split_once('=').and_then(|(_, weight)| weight.trim().parse::<f32>().ok());
        coding.trim().eq_ignore_ascii_case("gzip") && weight.is_none_or(|weight| weight > 0.0)
    })
}

/// Returns `None` if compression saves less than a tenth, as for fonts and images.
fn gzip(content: &[u8]) -> Option<Bytes> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
    encoder.write_all(content).ok()?;
    encoder.finish().ok().filter(|gzipped| gzipped.len() < content.len() / 10 * 9).map(Bytes::from)
}

fn content_type(name: &str) -> &'static str {
    match name.rsplit_once('.').map_or("", |(_, extension)| extension) {
        "html" => "text/html; charset=utf-8",
        "js" => "text/javascript; charset=utf-8",
        "css" => "text/css; charset=utf-8",
        "txt" | "md" => "text/plain; charset=utf-8",
        "json" => "application/json",
        "svg" => "image/svg+xml",
        "png" => "image/png",
        "ico" => "image/x-icon",
        "woff2" => "font/woff2",
        _ => "application/octet-stream",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILES: ConsoleFiles = &[("index.html", b"<!doctype html>"), ("assets/a-1.js", &[b'a'; 1000])];

    fn get(context_path: &str, path: &str, headers: &[(&str, &str)]) -> Option<HttpResponse> {
        let request = headers
            .iter()
            .fold(http::Request::get(path), |request, (name, value)| request.header(*name, *value));
        WebConsole::new(context_path, FILES).respond(&request.body(()).unwrap().into_parts().0)
    }

    #[test]
    fn entrances_redirect_to_any_context_path() {
        for (context_path, paths) in [
            ("/nacos", &["/", "/nacos"][..]),
            ("/a/b", &["/", "/nacos", "/nacos/", "/a/b"]),
            ("", &["/nacos", "/nacos/"]),
        ] {
            let base = format!("{context_path}/");
            for path in paths {
                assert_eq!(get(context_path, path, &[]).unwrap().headers()["location"], *base, "{path}");
            }
            assert_eq!(get(context_path, &base, &[]).unwrap().status(), StatusCode::OK);
            assert!(get(context_path, &format!("{base}assets/b.js"), &[]).is_none());
        }
        assert!(get("/nacos", "/assets/a-1.js", &[]).is_none());
    }

    #[test]
    fn files_are_compressed_only_for_clients_that_accept_it() {
        let is_gzipped = |accepted| {
            let response = get("", "/assets/a-1.js", &[("accept-encoding", accepted)]).unwrap();
            response.headers().contains_key("content-encoding")
        };
        assert_eq!(
            ["br, GZIP", "gzip;q=0.5", "gzip; q=0", "br", ""].map(is_gzipped),
            [true, true, false, false, false]
        );
    }
}
