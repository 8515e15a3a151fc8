//! HTTP requests to the target.

use crate::secrets::{reveal, reveal_text};
use crate::text::{self, lossy};
use crate::{PROBE, ScriptResult, verdicts};
use muster_sdk::health_check::{FetchError, HostNet, Net, Request, Response};
use rhai::{Dynamic, Engine, Map};
use std::rc::Rc;

/// The prefixes of the host's messages when it refuses a malformed request, which is not the target's fault.
///
/// The released `fetch-error` has no case for them, and a plugin cannot link the host's constants.
/// `tests/tests/conformance/script_checks.rs` keeps the two sides in step.
const MALFORMED_REQUEST: [&str; 6] = [
    "invalid method",
    "invalid path",
    "the path must",
    "invalid header name",
    "invalid value for header",
    "too many headers",
];

type Shared = Rc<Response>;

pub(crate) fn register(engine: &mut Engine) {
    engine
        .register_fn("http", send)
        .register_fn("http_get", |path: &str| send("GET", path, Dynamic::UNIT, Map::new()))
        .register_fn("http_get", |path: &str, headers: Map| send("GET", path, Dynamic::UNIT, headers))
        .register_fn("http_post", |path: &str, body: Dynamic| send("POST", path, body, Map::new()))
        .register_fn("http_post", |path: &str, body: Dynamic, headers: Map| send("POST", path, body, headers))
        .register_type_with_name::<Shared>("response")
        .register_get("status", |response: &mut Shared| i64::from(response.status))
        .register_get("body", |response: &mut Shared| body(response).map(lossy))
        .register_get("json", |response: &mut Shared| body(response).and_then(text::parse_json))
        .register_fn("header", |response: &mut Shared, name: &str| {
            response.header(name).map_or(Dynamic::UNIT, Into::into)
        });
}

/// Returns the body if it is complete: a part could match differently.
fn body(response: &Response) -> ScriptResult<&[u8]> {
    const TOO_LARGE: &str = "the response body is larger than 1 MiB";
    match response.status {
        _ if !response.cut => Ok(&response.body),
        status @ 400.. => Err(verdicts::bad_response(format!("status {status}, and {TOO_LARGE}"))),
        // The limit is not the target's fault.
        _ => Err(TOO_LARGE.into()),
    }
}

fn send(method: &str, path: &str, body: Dynamic, headers: Map) -> ScriptResult<Shared> {
    let mut request = Request { method: method.to_owned(), ..Request::get(reveal_text(path)) };
    for (name, value) in &headers {
        if value.is_unit() {
            return Err(format!("the header {name} has no value").into());
        }
        request = request.header(name, &reveal_text(&value.to_string()));
    }
    if body.is_map() || body.is_array() {
        request.body = reveal(text::to_json(&body)?.as_bytes());
        if !headers.keys().any(|name| name.eq_ignore_ascii_case("content-type")) {
            request = request.header("content-type", "application/json");
        }
    } else if !body.is_unit() {
        request.body = reveal(&text::bytes(body)?);
    }
    let result = match PROBE.with_borrow(|probe| probe.tls.clone()) {
        None => Ok(HostNet.fetch(&request)),
        Some(tls) => HostNet.fetch_tls(&tls, &request),
    };
    match result.map_err(verdicts::bad_setting)? {
        Ok(response) => Ok(Rc::new(response)),
        Err(FetchError::Other(reason)) if MALFORMED_REQUEST.iter().any(|start| reason.starts_with(start)) => {
            Err(reason.into())
        }
        Err(error) => Err(verdicts::throw(error.verdict("script"))),
    }
}
