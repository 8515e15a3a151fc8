//! Where a request goes: the target of a check, or a URL from the settings.

use crate::bindings::since_v0_1_4::fetch::FetchError;
use crate::net::tls::{Plan, Wishes};
use http::Uri;
use std::net::SocketAddr;

/// Maximum response body for a health check, in bytes.
pub(super) const CHECK_BODY: usize = 64 << 10;

/// Maximum response body for a lookup, in bytes.
pub(super) const LOOKUP_BODY: usize = 1 << 20;

pub(super) struct Destination {
    pub(super) tls: Option<Plan>,
    pub(super) host: Peer,
    pub(super) authority: String,
    pub(super) path: String,
    pub(super) most: usize,
    /// Whether the guest may set the `Host` header.
    pub(super) own_host: bool,
}

impl Destination {
    /// Enables TLS to the target. The authority follows the server name, as virtual hosts require.
    pub(super) fn over(self, tls: Plan, how: &Wishes) -> Self {
        let port = match &self.host {
            Peer::Addresses(addresses) => addresses.first().map_or(0, SocketAddr::port),
            Peer::Name(_, port) => *port,
        };
        let authority = how.server_name.as_ref().map(|name| match (name.contains(':'), port) {
            (true, _) => format!("[{name}]:{port}"),
            (false, 443) => name.clone(),
            (false, _) => format!("{name}:{port}"),
        });
        Self { tls: Some(tls), authority: authority.unwrap_or(self.authority), ..self }
    }
}

pub(super) enum Peer {
    Addresses(Vec<SocketAddr>),
    Name(String, u16),
}

pub(super) fn to_target(address: SocketAddr, path: &str) -> Destination {
    Destination {
        tls: None,
        host: Peer::Addresses(vec![address]),
        authority: address.to_string(),
        path: path.to_owned(),
        most: CHECK_BODY,
        own_host: true,
    }
}

pub(super) fn wrong_url(what: &str) -> FetchError {
    FetchError::Other(format!("the endpoint's URL {what}"))
}

/// Parses an endpoint URL. A non-empty `path` replaces the URL's path, never its host. For HTTPS, also
/// returns the name that the certificate must match.
pub(super) fn endpoint_of(
    url: &str,
    path: &str,
    most: usize,
) -> Result<(Destination, Option<String>), FetchError> {
    let wrong = wrong_url;
    let uri: Uri = url.parse().map_err(|_| wrong("is invalid"))?;
    let secure = match uri.scheme_str() {
        Some("http") => false,
        Some("https") => true,
        _ => return Err(wrong("must begin with http:// or https://")),
    };
    let authority = uri.authority().ok_or_else(|| wrong("has no host"))?;
    if authority.as_str().contains('@') {
        return Err(wrong("must not contain user information"));
    }
    let name = authority.host().trim_matches(['[', ']']).to_owned();
    let port = authority.port_u16().unwrap_or(if secure { 443 } else { 80 });
    if port == 0 {
        return Err(wrong("must not use port 0"));
    }
    let own = uri.path_and_query().map_or("/", |path| path.as_str());
    let own_name = secure.then(|| name.clone());
    let destination = Destination {
        tls: None,
        host: Peer::Name(name, port),
        authority: authority.as_str().to_owned(),
        path: if path.is_empty() { own } else { path }.to_owned(),
        most,
        own_host: false,
    };
    Ok((destination, own_name))
}
