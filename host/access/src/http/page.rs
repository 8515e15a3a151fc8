//! The pages and redirects of an OIDC login, which a browser gets outside the console.

use http::header::{CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, LOCATION, REFERRER_POLICY};
use http::{HeaderValue, StatusCode};
use muster_protocols::http::reply::{self, HttpResponse};

const POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'; frame-ancestors 'none'";
const STYLE: &str = ":root{color-scheme:light dark}body{font:16px/1.5 \
    system-ui,sans-serif;max-width:40em;margin:15vh auto;padding:0 \
    1em;overflow-wrap:anywhere}code{display:block;padding:1em;border:1px solid;user-select:all}";

/// Explains why a login failed, with a link to the console if its address is known.
pub(super) fn failure(status: StatusCode, message: &str, console_url: Option<&str>) -> HttpResponse {
    let link = console_url.map(|url| format!(r#"<p><a href="{}/">Back to the console</a></p>"#, escape(url)));
    page(
        status,
        "Sign-in failed",
        &format!(r#"<p id="message">{}</p>{}"#, escape(message), link.unwrap_or_default()),
    )
}

/// Shows the code for `muster login --sso`.
pub(super) fn code(account: &str, code: &str) -> HttpResponse {
    let account = escape(account);
    let code = escape(code);
    let body = format!(
        "<p>Paste this code into <kbd>muster login --sso</kbd> within 2 minutes.</p>\
         <code id=\"code\">{code}</code>\n\
         <p><strong>If you did not run that command yourself, close this page.</strong> \
         Whoever gets the code can act as {account}.</p>"
    );
    page(StatusCode::OK, "Sign in to the command line", &body)
}

pub(super) fn redirect(location: HeaderValue) -> HttpResponse {
    let mut response = private(reply::empty(StatusCode::FOUND));
    response.headers_mut().insert(LOCATION, location);
    response
}

fn page(status: StatusCode, title: &str, body: &str) -> HttpResponse {
    let html = format!(
        "<!doctype html><html lang=\"en\"><meta charset=\"utf-8\">\
         <meta name=\"viewport\" content=\"width=device-width\">\n\
         <title>{title} · Muster</title><style>{STYLE}</style><main><h1>{title}</h1>{body}</main></html>"
    );
    let mut response = private(reply::text(status, html));
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("text/html;charset=UTF-8"));
    response.headers_mut().insert(CONTENT_SECURITY_POLICY, HeaderValue::from_static(POLICY));
    response
}

/// Keeps a response out of caches, and its address, which may hold a code, out of other requests.
fn private(mut response: HttpResponse) -> HttpResponse {
    response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response.headers_mut().insert(REFERRER_POLICY, HeaderValue::from_static("no-referrer"));
    response
}

/// Escapes text for an element, or for an attribute in double quotes.
fn escape(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}
