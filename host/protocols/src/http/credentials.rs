//! Extracts credentials from a request, and detects local requests.
//!
//! Source: Nacos `HttpIdentityContextBuilder`.

use super::browser;
use super::client_address::is_forwarded;
use super::header::header_text;
use super::params::Params;
use crate::access::{AccessDenied, Authenticator, Credentials};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::header::{AUTHORIZATION, HOST, HeaderName, ORIGIN};
use http::request::Parts;
use http::{HeaderMap, Uri};
use muster_api::signature::{SIGNATURE_SCHEME, SignedRequest};
use muster_core::access::AccessRequirement;
use std::net::{IpAddr, SocketAddr};

// Parameter and header names, pre-parsed because every heartbeat is searched for them.
static TOKEN: HeaderName = HeaderName::from_static("accesstoken");
static USERNAME: HeaderName = HeaderName::from_static("username");
static PASSWORD: HeaderName = HeaderName::from_static("password");

/// A parsed `Authorization` header, and the session cookie that stands in for it.
pub(super) struct AuthorizationHeader<'a> {
    token: Option<&'a str>,
    signature: Option<&'a str>,
    basic: Option<(String, String)>,
    session: Option<&'a str>,
    has_login_params: bool,
}

impl<'a> AuthorizationHeader<'a> {
    /// Ignores unknown schemes (A014).
    fn parse(headers: &'a HeaderMap) -> Self {
        let value = header_text(headers, AUTHORIZATION).unwrap_or_default();
        let after = |scheme: &str| value.strip_prefix(scheme).map(str::trim).filter(|rest| !rest.is_empty());
        Self {
            token: after("Bearer "),
            signature: after(SIGNATURE_SCHEME),
            basic: after("Basic ").and_then(basic),
            session: None,
            has_login_params: true,
        }
    }

    /// Parses the header, and the session cookie if a route with this requirement accepts it.
    ///
    /// # Errors
    /// See [`browser::session_token`].
    /// With `allows_foreign_origins`, a request of a foreign page has no session instead.
    pub(super) fn with_session(
        head: &'a Parts,
        requirement: AccessRequirement,
        allows_foreign_origins: bool,
        authenticator: &dyn Authenticator,
    ) -> Result<Self, AccessDenied> {
        let session = match browser::session_token(head, requirement, authenticator) {
            Err(AccessDenied::ForeignOrigin) if allows_foreign_origins => None,
            session => session?,
        };
        Ok(Self { session, ..Self::parse(&head.headers) })
    }

    /// Sets whether the parameters `username` and `password` count as credentials.
    pub(super) fn with_login_params(self, has_login_params: bool) -> Self {
        Self { has_login_params, ..self }
    }

    /// Returns the credentials, with Nacos's order of precedence (A013).
    pub(super) fn credentials(
        &'a self,
        (head, params, body): (&'a Parts, &'a Params<'_>, &'a [u8]),
        from: impl FnOnce() -> IpAddr,
    ) -> Credentials<'a> {
        let header =
            |name: &HeaderName| header_text(&head.headers, name).filter(|value| !value.trim().is_empty());
        let lookup = |name: &HeaderName| params.credential(name.as_str()).or_else(|| header(name));
        let token = self.token.or_else(|| lookup(&TOKEN).map(str::trim));
        let token = token.or(self.session.filter(|_| self.basic.is_none()));
        let field = |name: &HeaderName| if self.has_login_params { lookup(name) } else { header(name) };
        let login = || field(&USERNAME).map(str::trim).zip(field(&PASSWORD));
        let basic = || self.basic.as_ref().map(|(name, password)| (&**name, &**password));
        let target = head.uri.path_and_query().map_or("/", |target| target.as_str());
        let signed = SignedRequest { method: head.method.as_str(), target, body };
        let login = if token.is_some() { None } else { login().or_else(basic) };
        let signature = self.signature.map(|signature| (signature, signed));
        // The address is needed only for login throttling.
        let from = if login.is_none() { IpAddr::from([0, 0, 0, 0]) } else { from() };
        Credentials { token, login, signature, from, is_forwarded: is_forwarded(&head.headers) }
    }
}

fn basic(text: &str) -> Option<(String, String)> {
    let decoded = String::from_utf8(STANDARD.decode(text).ok()?).ok()?;
    let (name, password) = decoded.split_once(':')?;
    Some((name.to_owned(), password.to_owned()))
}

/// Headers added by proxies. A proxy on the same machine would otherwise look local.
const FORWARDED: [&str; 4] = ["x-forwarded-for", "x-real-ip", "forwarded", "via"];

/// Returns whether a request comes from a program on this machine. Requests from foreign web pages are
/// excluded by their origin (CSRF) or host (DNS rebinding).
pub(super) fn is_local(head: &Parts, peer: SocketAddr) -> bool {
    let text = |name| head.headers.get(name).map(|value| value.to_str().unwrap_or("?"));
    let host = text(HOST).map(str::to_owned).or_else(|| head.uri.host().map(str::to_owned));
    let origin = text(ORIGIN).map(|origin| origin.parse::<Uri>().ok());
    let is_cross_origin = |site: &str| !matches!(site, "none" | "same-origin");
    if !peer.ip().to_canonical().is_loopback() {
        return false;
    }
    let is_forwarded = FORWARDED.iter().any(|name| head.headers.contains_key(*name));
    let names_this_machine = host.is_none_or(|host| is_loopback_host(&host));
    let has_local_origin =
        origin.is_none_or(|origin| origin.is_some_and(|origin| origin.host().is_some_and(is_loopback_host)));
    // Browsers omit `Origin` from some requests, such as those for images.
    let is_from_other_site =
        head.headers.get("sec-fetch-site").is_some_and(|site| site.to_str().map_or(true, is_cross_origin));
    !is_forwarded && names_this_machine && has_local_origin && !is_from_other_site
}

/// Returns whether `host`, with an optional port, always denotes this machine.
fn is_loopback_host(host: &str) -> bool {
    let bare = match host.strip_prefix('[') {
        Some(rest) => rest.split(']').next().unwrap_or_default(),
        None => host.rsplit_once(':').filter(|(name, _)| !name.contains(':')).map_or(host, |(name, _)| name),
    };
    let is_address = bare.parse::<IpAddr>().is_ok_and(|address| address.to_canonical().is_loopback());
    is_address || bare.eq_ignore_ascii_case("localhost")
}

#[cfg(test)]
mod tests {
    use super::*;
    use http::Request;

    fn head(headers: &[(&str, &str)]) -> Parts {
        let mut request = Request::get("/nacos/v1/cs/configs?a=b");
        for (name, value) in headers {
            request = request.header(*name, value.as_bytes());
        }
        request.body(()).unwrap().into_parts().0
    }

    fn found(headers: &[(&str, &str)], query: &str) -> (Option<String>, Option<(String, String)>) {
        let (head, params) = (head(headers), Params::parse(Some(query), b"").unwrap());
        let authorization = AuthorizationHeader::parse(&head.headers);
        let found = authorization.credentials((&head, &params, b""), || IpAddr::from([127, 0, 0, 1]));
        let login = found.login.map(|(name, password)| (name.to_owned(), password.to_owned()));
        (found.token.map(str::to_owned), login)
    }

    #[test]
    fn a013_a014_a015_credentials_are_found_in_headers_and_parameters() {
        let token = |text: &str| (Some(text.to_owned()), None);
        assert_eq!(found(&[("authorization", "Bearer t")], ""), token("t"));
        assert_eq!(found(&[], "accessToken=t&username=u&password=p"), token("t"));
        assert_eq!(found(&[], "ACCESSTOKEN=t"), token("t"));
        assert_eq!(found(&[("accessToken", "t")], ""), token("t"));
        assert_eq!(found(&[("accessToken", "h")], "accessToken=t"), token("t"));
        assert_eq!(found(&[("authorization", "Basic bmFjb3M6cA==")], "accessToken=t"), token("t"));
        let login = |name: &str, password: &str| (None, Some((name.to_owned(), password.to_owned())));
        assert_eq!(found(&[], "accessToken=&username=u&password=%20p%20"), login("u", " p "));
        assert_eq!(found(&[("username", "u"), ("password", "p")], ""), login("u", "p"));
        assert_eq!(
            found(&[("username", "u"), ("password", "\u{5bc6}\u{7801}")], ""),
            login("u", "\u{5bc6}\u{7801}")
        );
        assert_eq!(found(&[("authorization", "Basic bmFjb3M6YTpi")], ""), login("nacos", "a:b"));
        for nothing in [&[("authorization", "Digest x")][..], &[("user-agent", "Nacos-Server:v3")]] {
            assert_eq!(found(nothing, "username=u"), (None, None));
        }
    }

    #[test]
    fn cross_origin_and_proxied_requests_are_not_local() {
        let local = |headers: &[(&str, &str)], peer: &str| is_local(&head(headers), peer.parse().unwrap());
        for host in ["127.0.0.1:8848", "localhost", "LOCALHOST:8848", "[::1]:8848", "127.0.0.9"] {
            assert!(local(&[("host", host)], "127.0.0.1:5000"), "{host}");
        }
        assert!(local(&[("host", "localhost"), ("origin", "http://localhost:8848")], "[::ffff:127.0.0.1]:5"));
        for (headers, peer) in [
            (&[("host", "127.0.0.1:8848")][..], "10.0.0.7:5000"),
            (&[("host", "rebound.example:8848")], "127.0.0.1:5000"),
            (&[("host", "127.0.0.1.example")], "127.0.0.1:5000"),
            (&[("host", "localhost"), ("origin", "https://evil.example")], "127.0.0.1:5000"),
            (&[("host", "localhost"), ("origin", "null")], "127.0.0.1:5000"),
            (&[("host", "localhost"), ("sec-fetch-site", "cross-site")], "127.0.0.1:5000"),
            (&[("host", "localhost"), ("x-forwarded-for", "10.0.0.7")], "127.0.0.1:5000"),
        ] {
            assert!(!local(headers, peer), "{headers:?} {peer}");
        }
    }
}
