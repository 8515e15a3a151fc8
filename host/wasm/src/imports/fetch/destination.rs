//! Where a request goes: the target of a check, or a URL from the settings.

use crate::bindings::since_v0_1_8::fetch::FetchError;
use crate::net::tls::TlsHandshake;
use http::Uri;
use muster_core::base::network::parse_ip_literal;
use std::net::SocketAddr;

/// Maximum response body for a lookup or hook, in bytes.
pub(super) const MAX_LOOKUP_BODY_BYTES: usize = 1 << 20;

pub(super) struct FetchDestination {
    pub(super) tls: Option<TlsHandshake>,
    pub(super) host: FetchPeer,
    pub(super) authority: String,
    pub(super) path: String,
    pub(super) max_body: usize,
    /// Whether this is the target of a check, for which the guest may set the `Host` header.
    pub(super) is_target: bool,
}

impl FetchDestination {
    /// Returns the destination of a check's request to `address`, which is one address of `host`.
    ///
    /// The authority names the host that callers ask for. For example, a web server
    /// has one site for `shop.internal:8080`, and responds to `127.0.0.1:8080` with its default site.
    pub(super) fn target(
        address: SocketAddr,
        host: &str,
        tls: Option<TlsHandshake>,
        path: &str,
        max_body: usize,
    ) -> Self {
        let port = address.port();
        let default_port = if tls.is_some() { 443 } else { 80 };
        let authority = match parse_ip_literal(host) {
            Some(ip) => SocketAddr::new(ip, port).to_string(),
            None if port == default_port => host.to_owned(),
            None => format!("{host}:{port}"),
        };
        let host = FetchPeer::Addresses(vec![address]);
        Self { tls, host, authority, path: path.to_owned(), max_body, is_target: true }
    }
}

pub(super) enum FetchPeer {
    Addresses(Vec<SocketAddr>),
    Name(String, u16),
}

pub(super) fn invalid_url(reason: &str) -> FetchError {
    FetchError::Other(format!("the endpoint's URL {reason}"))
}

/// Parses an endpoint URL. A `path` that begins with `?` extends the URL's query, and any other non-empty one
/// replaces the URL's path, never its host. For HTTPS, also returns
/// the name that the certificate must match.
pub(super) fn parse_endpoint(
    url: &str,
    path: &str,
    max_body: usize,
) -> Result<(FetchDestination, Option<String>), FetchError> {
    let invalid = invalid_url;
    let uri: Uri = url.parse().map_err(|_| invalid("is invalid"))?;
    let secure = match uri.scheme_str() {
        Some("http") => false,
        Some("https") => true,
        _ => return Err(invalid("must begin with http:// or https://")),
    };
    let authority = uri.authority().ok_or_else(|| invalid("has no host"))?;
    if authority.as_str().contains('@') {
        return Err(invalid("must not contain user information"));
    }
    let name = authority.host().trim_matches(['[', ']']).to_owned();
    let port = authority.port_u16().unwrap_or(if secure { 443 } else { 80 });
    if port == 0 {
        return Err(invalid("must not use port 0"));
    }
    let url_path = uri.path();
    let url_query = uri.query().filter(|query| !query.is_empty());
    let path = match (path.strip_prefix('?'), url_query) {
        (Some(query), Some(url_query)) => format!("{url_path}?{url_query}&{query}"),
        (Some(query), None) => format!("{url_path}?{query}"),
        (None, Some(url_query)) if path.is_empty() => format!("{url_path}?{url_query}"),
        (None, _) => if path.is_empty() { url_path } else { path }.to_owned(),
    };
    let tls_name = secure.then(|| name.clone());
    let destination = FetchDestination {
        tls: None,
        host: FetchPeer::Name(name, port),
        authority: authority.as_str().to_owned(),
        path,
        max_body,
        is_target: false,
    };
    Ok((destination, tls_name))
}
