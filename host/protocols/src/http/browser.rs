//! Requests from web browsers: the session cookie, and the defence against cross-site request forgery.

use super::header::header_text;
use crate::access::{AccessDenied, Authenticator};
use http::header::{ACCEPT_ENCODING, AUTHORIZATION, COOKIE, HOST, HeaderName, HeaderValue, ORIGIN};
use http::request::Parts;
use http::{Method, Uri};
use muster_core::access::{AccessRequirement, Action, Principal};

const SESSION_COOKIE: &str = "muster_session";

/// A page of another origin cannot set this header, because the node answers no CORS preflight.
static CONSOLE: HeaderName = HeaderName::from_static("x-muster-console");
/// The path of the console as the browser sees it, which a proxy may have changed.
static CONSOLE_PATH: HeaderName = HeaderName::from_static("x-muster-path");
/// Sent with the changes of a page that shows a user as signed in.
static SIGNED_IN: HeaderName = HeaderName::from_static("x-muster-signed-in");
static FETCH_SITE: HeaderName = HeaderName::from_static("sec-fetch-site");

/// Marks a request that arrived over TLS.
#[derive(Clone, Copy)]
pub(super) struct OverTls;

/// Returns whether a page of another origin sent the request.
///
/// Browsers send `Sec-Fetch-Site` only to HTTPS and loopback addresses.
/// Elsewhere, `Origin` must name the host.
pub fn is_foreign(head: &Parts) -> bool {
    if let Some(site) = head.headers.get(&FETCH_SITE) {
        return site != "same-origin" && site != "none";
    }
    let Some(origin) = head.headers.get(ORIGIN) else { return false };
    let origin = origin.to_str().ok().and_then(|origin| origin.parse::<Uri>().ok());
    let Some(origin) = origin.as_ref().filter(|uri| uri.scheme().is_some()).and_then(Uri::authority) else {
        return true;
    };
    let hosts = [
        header_text(&head.headers, HOST),
        head.uri.authority().map(|authority| authority.as_str()),
        header_text(&head.headers, "x-forwarded-host"),
    ];
    // Proxies often drop the port. A page at another port of that host cannot send the console's header.
    let names = [Some(origin.as_str()), is_console(head).then(|| origin.host())];
    !hosts
        .into_iter()
        .flatten()
        .any(|host| names.iter().flatten().any(|name| name.eq_ignore_ascii_case(host)))
}

fn is_console(head: &Parts) -> bool {
    head.headers.get(&CONSOLE).is_some_and(|value| value == "1")
}

/// Returns whether a large response should be compressed.
/// Only the console's are, to save the node's CPU time.
pub fn wants_gzip(head: &Parts) -> bool {
    is_console(head) && accepts_gzip(head)
}

/// Returns whether the client accepts gzip without a reservation.
pub fn accepts_gzip(head: &Parts) -> bool {
    let codings = header_text(&head.headers, ACCEPT_ENCODING).unwrap_or_default();
    codings.split(',').any(|coding| coding.trim() == "gzip")
}

/// Denies a request that would run anonymously although its page shows a user as signed in.
pub(super) fn check_signed_in(head: &Parts, principal: Principal) -> Result<Principal, AccessDenied> {
    if principal.name().is_none() && head.headers.contains_key(&SIGNED_IN) {
        return Err(AccessDenied::Expired);
    }
    Ok(principal)
}

/// Returns the token in the session cookie, if the request may use it.
///
/// # Errors
/// Denies a change that a foreign page sent without a bearer token, even if it needs no login, and a change
/// with the cookie but without the console's header.
pub(super) fn session_token<'a>(
    head: &'a Parts,
    requirement: AccessRequirement,
    authenticator: &dyn Authenticator,
) -> Result<Option<&'a str>, AccessDenied> {
    let is_safe = matches!(head.method, Method::GET | Method::HEAD);
    let is_write = matches!(requirement, AccessRequirement::Permission(Action::Write, _));
    if header_text(&head.headers, AUTHORIZATION).is_some_and(|value| value.starts_with("Bearer ")) {
        return Ok(None);
    }
    if (is_write || !is_safe) && is_foreign(head) {
        return Err(AccessDenied::ForeignOrigin);
    }
    if !head.headers.contains_key(COOKIE) {
        return Ok(None);
    }
    let token = cookie(head, &cluster_cookie(authenticator)).or_else(|| cookie(head, SESSION_COOKIE));
    let Some(token) = token else { return Ok(None) };
    if is_safe {
        // Nacos has GET routes that change state, and any link can start a GET.
        return Ok((!is_write && !is_foreign(head)).then_some(token));
    }
    if is_console(head) { Ok(Some(token)) } else { Err(AccessDenied::MissingConsoleHeader) }
}

/// Returns the name of the console's cookie. Browsers share cookies between the ports of a host, where other
/// clusters may be.
pub(super) fn cluster_cookie(authenticator: &dyn Authenticator) -> String {
    authenticator.cluster_id().map_or_else(|| SESSION_COOKIE.into(), |id| format!("{SESSION_COOKIE}_{id}"))
}

pub(super) fn cookie<'a>(head: &'a Parts, name: &str) -> Option<&'a str> {
    // Bytes, because the cookies of other applications on this host need not be ASCII.
    let lines = head.headers.get_all(COOKIE).into_iter();
    let mut pairs = lines.flat_map(|line| line.as_bytes().split(|byte| *byte == b';'));
    let value = pairs.find_map(|pair| pair.trim_ascii().strip_prefix(name.as_bytes())?.strip_prefix(b"="))?;
    std::str::from_utf8(value).ok().filter(|token| !token.is_empty())
}

/// Returns the `Set-Cookie` value that stores `token` for `seconds`, for all routes under the console's path,
/// or else under `context_path`.
pub(super) fn set_cookie(
    head: &Parts,
    authenticator: &dyn Authenticator,
    context_path: &str,
    token: &str,
    seconds: u64,
) -> Option<HeaderValue> {
    // The origin reveals TLS that ends at a proxy.
    let is_secure = head.extensions.get::<OverTls>().is_some()
        || header_text(&head.headers, ORIGIN).is_some_and(|origin| origin.starts_with("https://"));
    let is_path = |path: &&str| {
        path.starts_with('/') && path.bytes().all(|byte| byte.is_ascii_graphic() && byte != b';')
    };
    let (name, path) = match header_text(&head.headers, &CONSOLE_PATH).filter(is_path) {
        Some(path) => (cluster_cookie(authenticator), path.trim_end_matches('/')),
        None => (SESSION_COOKIE.into(), context_path),
    };
    session_cookie(&name, path, is_secure, token, seconds)
}

pub(super) fn session_cookie(
    name: &str,
    path: &str,
    is_secure: bool,
    token: &str,
    seconds: u64,
) -> Option<HeaderValue> {
    let secure = if is_secure { "; Secure" } else { "" };
    let path = if path.is_empty() { "/" } else { path };
    format!("{name}={token}; Path={path}; Max-Age={seconds}; HttpOnly; SameSite=Strict{secure}")
        .try_into()
        .ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn head(headers: &[(&str, &str)]) -> Parts {
        let request = headers
            .iter()
            .fold(http::Request::post("/"), |request, (name, value)| request.header(*name, value.as_bytes()));
        request.header("host", "muster:8848").body(()).unwrap().into_parts().0
    }

    #[test]
    fn only_the_same_host_and_port_are_not_foreign() {
        for (headers, expected) in [
            (&[][..], false),
            (&[("origin", "http://MUSTER:8848")], false),
            (&[("origin", "https://console"), ("x-forwarded-host", "console")], false),
            (&[("origin", "https://console"), ("sec-fetch-site", "same-origin")], false),
            (&[("origin", "http://muster:3000")], true),
            (&[("origin", "http://muster:3000"), ("x-muster-console", "1")], true),
            (&[("origin", "http://console:8002"), ("x-forwarded-host", "console")], true),
            (
                &[
                    ("origin", "http://console:8002"),
                    ("x-forwarded-host", "console"),
                    ("x-muster-console", "1"),
                ],
                false,
            ),
            (&[("origin", "null")], true),
            (&[("sec-fetch-site", "same-site")], true),
        ] {
            assert_eq!(is_foreign(&head(headers)), expected, "{headers:?}");
        }
    }

    #[test]
    fn the_cookie_is_found_among_others() {
        let lines = [("cookie", "muster_session_2=x; a=\u{e9}"), ("cookie", "b=1; muster_session=t.u")];
        assert_eq!(cookie(&head(&lines), SESSION_COOKIE), Some("t.u"));
        assert_eq!(cookie(&head(&[("cookie", "muster_session=")]), SESSION_COOKIE), None);
    }
}
